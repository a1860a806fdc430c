//! Opens the socket for an address, with TLS if the endpoint uses it.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, UnixStream, lookup_host},
    sync::oneshot,
};
use tokio_rustls::TlsConnector;

use super::{
    Endpoint,
    connection::Load,
    race::first,
    reason,
    tunnel::{self, Proxy},
};

/// Idle time before TCP keepalive probes start, as in Go. Connections without calls are not pinged, so the loss of a
/// machine would otherwise go unnoticed.
const KERNEL_KEEPALIVE: Duration = Duration::from_secs(15);

/// How long sent data may stay unacknowledged. Otherwise the kernel would retransmit it for 15 minutes after
/// the loss of a machine, and calls without a time limit, such as those that a proxy forwards, would wait just as long.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(20);

/// A bidirectional connection.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// Connects to an endpoint. The server's certificate must be valid for `name` if given, otherwise for the endpoint's
/// host.
///
/// # Errors
/// Returns an I/O error; [`reason::of`] converts it into text.
pub(crate) async fn dial(
    endpoint: &Endpoint,
    tls: Option<Arc<ClientConfig>>,
    name: Option<&str>,
) -> io::Result<Box<dyn Io>> {
    let socket: Box<dyn Io> = match &endpoint.socket {
        Some(path) => Box::new(UnixStream::connect(path).await?),
        None => Box::new(match tunnel::proxy_for(endpoint) {
            Some(proxy) => through(&proxy, endpoint).await?,
            None => connect(endpoint.host(), endpoint.port()).await?,
        }),
    };
    let Some(tls) = tls else { return Ok(socket) };
    let name = ServerName::try_from(name.unwrap_or(endpoint.host()).to_owned()).map_err(io::Error::other)?;
    Ok(Box::new(TlsConnector::from(tls).connect(name, socket).await?))
}

async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    // A name can have several addresses, and some of them may not respond.
    let addresses = lookup_host((host, port)).await?;
    let none = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    let socket = first(addresses.map(TcpStream::connect), none).await?;
    prepare(&socket)?;
    Ok(socket)
}

async fn through(Proxy { host, port, login }: &Proxy, endpoint: &Endpoint) -> io::Result<TcpStream> {
    let failed = |error: io::Error| io::Error::other(format!("the proxy at {host}, port {port}: {error}"));
    let mut socket = connect(host, *port).await.map_err(failed)?;
    tunnel::open(&mut socket, &endpoint.authority, login.as_deref()).await.map_err(failed)?;
    Ok(socket)
}

/// Sets the options of a new connection.
fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let socket = SockRef::from(socket);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_MAX))?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KERNEL_KEEPALIVE).with_interval(KERNEL_KEEPALIVE))
}

/// A socket that records when the server sends data. The kernel also accepts connections for a process that
/// hangs, but an HTTP/2 server always sends data first.
pub(crate) struct Heard {
    pub(crate) socket: Box<dyn Io>,
    pub(crate) load: Arc<Load>,
    /// Whether the connection uses TLS.
    pub(crate) secure: bool,
    /// Receives the result of the first read; `None` after that.
    pub(crate) sender: Option<oneshot::Sender<Result<(), String>>>,
}

impl AsyncRead for Heard {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = ready!(Pin::new(&mut self.socket).poll_read(cx, buf));
        let said = &buf.filled()[before..];
        if !said.is_empty() {
            self.load.hear();
        }
        if let Some(sender) = self.sender.take() {
            let heard = match &read {
                Ok(()) if said.is_empty() => Err(reason::hung_up(self.secure).to_owned()),
                Ok(()) => reason::of_first_bytes(said).map_or(Ok(()), |reason| Err(reason.to_owned())),
                Err(error) => Err(reason::of(error, self.secure)),
            };
            // An error means that the caller has timed out and is no longer waiting.
            let _ = sender.send(heard);
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for Heard {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn sent_data_must_be_acknowledged_in_time() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            prepare(&socket).unwrap();
            let limit = SockRef::from(&socket).tcp_user_timeout().unwrap();
            assert_eq!(limit, Some(UNACKNOWLEDGED_MAX));
        });
    }
}
