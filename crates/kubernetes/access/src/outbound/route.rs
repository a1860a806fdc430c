//! Opens a connection, directly or through a proxy. A route never falls back to another one, and a proxy gets the host's
//! name unresolved.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use http::{HeaderValue, Request, StatusCode, header};
use hyper::client::conn::http1;
use hyper_util::{
    client::legacy::connect::{HttpConnector, proxy::SocksV5},
    rt::TokioIo,
};
use rustls::{AlertDescription, ClientConfig, Error, pki_types::ServerName};
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{UnixStream, lookup_host},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use tower::Service;

use super::{client::Socket, konnectivity};

/// Idle time after which the kernel checks whether the other end still exists.
const PROBE_AFTER: Duration = Duration::from_secs(30);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The client's side of TLS.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The trusted authorities, and the own certificate.
    pub config: Arc<ClientConfig>,
    /// The name that the server's certificate must have.
    pub name: String,
}

impl Tls {
    async fn secure(&self, stream: Box<dyn Stream>) -> Result<Box<dyn Stream>, String> {
        let name = ServerName::try_from(self.name.clone()).map_err(|error| error.to_string())?;
        let handshake = TlsConnector::from(Arc::clone(&self.config)).connect(name, stream);
        let stream = timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(|_| "TLS handshake timeout")?;
        Ok(Box::new(stream.map_err(|error| format!("tls: {}", tls::explain(&error)))?))
    }

    /// Whether the handshake fails over ciphers or keys, rather than over the connection.
    pub(super) async fn is_incompatible(&self, stream: Box<dyn Stream>) -> bool {
        let Ok(name) = ServerName::try_from(self.name.clone()) else { return false };
        let failure = TlsConnector::from(Arc::clone(&self.config)).connect(name, stream).await.err();
        matches!(
            failure.as_ref().and_then(|error| error.get_ref()?.downcast_ref::<Error>()),
            Some(
                Error::InvalidCertificate(_)
                    | Error::PeerIncompatible(_)
                    | Error::AlertReceived(
                        AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity
                    )
            )
        )
    }
}

/// The way to other servers.
#[derive(Clone, Debug, Default)]
pub enum Route {
    /// No proxy.
    #[default]
    Direct,
    /// A tunnel by HTTP's `CONNECT`, from a proxy at a TCP port.
    ConnectTcp {
        /// The proxy's address.
        proxy: Socket,
        /// TLS to the proxy.
        tls: Option<Tls>,
        /// The value of `Proxy-Authorization`.
        login: Option<HeaderValue>,
    },
    /// The same from a proxy at a Unix socket.
    ConnectUnix(PathBuf),
    /// A tunnel by SOCKS 5.
    Socks {
        /// The proxy's address.
        proxy: Socket,
        /// A user and a password.
        login: Option<(String, String)>,
    },
    /// Konnectivity's gRPC service at a Unix socket.
    Konnectivity(PathBuf),
}

impl Route {
    /// Whether this machine resolves names and connects.
    pub fn is_direct(&self) -> bool {
        matches!(self, Route::Direct)
    }

    /// Connects to a server. The handshake has a timeout of its own.
    ///
    /// # Errors
    /// Says why the connection failed. Errors that clients recognize use the same text as Kubernetes.
    pub async fn connect(
        &self,
        to: &Socket,
        tls: Option<&Tls>,
        dial_timeout: Duration,
    ) -> Result<Box<dyn Stream>, String> {
        let dialed = timeout(dial_timeout, self.dial(to)).await;
        let stream = dialed.map_err(|_| format!("dial tcp {to}: i/o timeout"))??;
        match tls {
            Some(tls) => tls.secure(stream).await,
            None => Ok(stream),
        }
    }

    async fn dial(&self, to: &Socket) -> Result<Box<dyn Stream>, String> {
        match self {
            Route::Direct => dial_tcp(to).await,
            Route::ConnectTcp { proxy, tls, login } => {
                let mut stream = dial_tcp(proxy).await.map_err(|why| format!("proxyconnect tcp: {why}"))?;
                if let Some(tls) = tls {
                    stream = tls.secure(stream).await.map_err(|why| format!("proxyconnect tcp: {why}"))?;
                }
                tunnel(stream, to, login.as_ref()).await
            }
            Route::Socks { proxy, login } => socks(proxy, login.clone(), to)
                .await
                .map_err(|why| format!("socks connect tcp {proxy}->{to}: {why}")),
            Route::ConnectUnix(path) => tunnel(Box::new(dial_unix(path).await?), to, None).await,
            Route::Konnectivity(path) => {
                let path = path.clone();
                let to = to.to_string();
                super::thread::run(async move { konnectivity::dial(dial_unix(&path).await?, to).await })
                    .await?
            }
        }
    }
}

async fn dial_tcp(to: &Socket) -> Result<Box<dyn Stream>, String> {
    let open = async {
        let addresses: Vec<_> = lookup_host((to.host.as_str(), to.port)).await?.collect();
        let stream = dial::families::connect(&addresses, None).await?;
        stream.set_nodelay(true)?;
        let probes = TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_AFTER);
        SockRef::from(&stream).set_tcp_keepalive(&probes)?;
        Ok::<_, io::Error>(stream)
    };
    match open.await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(format!("dial tcp {to}: connect: connection refused"))
        }
        Err(error) => Err(format!("dial tcp {to}: {error}")),
    }
}

async fn socks(
    proxy: &Socket,
    login: Option<(String, String)>,
    to: &Socket,
) -> Result<Box<dyn Stream>, String> {
    let url = |socket: &Socket| format!("http://{socket}").parse().map_err(|_| "the address is invalid");
    let mut tcp = HttpConnector::new();
    tcp.set_nodelay(true);
    tcp.set_keepalive(Some(PROBE_AFTER));
    let mut socks = SocksV5::new(url(proxy)?, tcp);
    if let Some((user, password)) = login {
        socks = socks.with_auth(user, password);
    }
    Ok(Box::new(socks.call(url(to)?).await.map_err(|error| error.to_string())?.into_inner()))
}

async fn dial_unix(path: &PathBuf) -> Result<UnixStream, String> {
    UnixStream::connect(path).await.map_err(|error| format!("dial unix {}: {error}", path.display()))
}

async fn tunnel(
    stream: Box<dyn Stream>,
    to: &Socket,
    login: Option<&HeaderValue>,
) -> Result<Box<dyn Stream>, String> {
    let failed = |error: hyper::Error| format!("the proxy does not answer CONNECT {to}: {error}");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    // Dropping the set closes the connection, unless it has become the tunnel.
    let mut driver = JoinSet::new();
    driver.spawn(connection.with_upgrades());
    let mut request = Request::connect(to.to_string()).header(header::HOST, to.to_string());
    if let Some(login) = login {
        request = request.header(header::PROXY_AUTHORIZATION, login);
    }
    let request = request.body(String::new()).map_err(|error| format!("{to} is no address: {error}"))?;
    let response = sender.send_request(request).await.map_err(failed)?;
    if response.status() != StatusCode::OK {
        return Err(format!("proxy error while dialing {to}, code {}", response.status()));
    }
    Ok(Box::new(TokioIo::new(hyper::upgrade::on(response).await.map_err(failed)?)))
}
