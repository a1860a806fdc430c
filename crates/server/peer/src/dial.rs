//! Connections to other members, each of which carries one request at a time.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderValue, Request, Response, header::HOST};
use http_body_util::BodyExt;
use hyper::{
    body::Incoming,
    client::conn::http1::{self, SendRequest},
};
use hyper_util::rt::TokioIo;
use os::IgnorePoison;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tls::der::Names;
use tokio::{
    io::{AsyncBufRead, AsyncWrite, BufReader},
    net::UnixStream,
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use crate::{
    Body,
    config::DialOptions,
    lookup::Lookups,
    urls::{Address, Url},
};

/// Maximum length of an error response's body. The rest is cut off.
pub(crate) const REFUSAL_BYTES_MAX: usize = 16 << 10;
/// Size of the buffer for reads from the socket. Larger reads bypass it.
const READ_BYTES: usize = 64 << 10;
/// Idle time after which TCP keepalive probes the other machine.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// Timeout for the TLS handshake, as in etcd. It takes the other member's CPU, so it can be slow on a healthy network.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection, with or without TLS.
pub(crate) trait Io: AsyncBufRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncBufRead + AsyncWrite + Send + Unpin> Io for T {}

/// Opens connections.
#[derive(Clone)]
pub(crate) struct Dialer {
    pub(crate) way: DialOptions,
    pub(crate) timeout: Duration,
    lookups: Lookups,
    /// The certificate that each URL has last presented.
    certificates: Arc<Mutex<BTreeMap<String, Names>>>,
}

/// A connection that carries one request at a time. Dropping it closes it.
#[derive(Debug)]
pub(crate) struct Link {
    sender: SendRequest<Body>,
    _driver: JoinSet<hyper::Result<()>>,
    url: Url,
}

impl Link {
    /// The URL it is connected to.
    pub(crate) fn url(&self) -> &Url {
        &self.url
    }
}

fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::other(error)
}

impl Dialer {
    pub(crate) fn new(way: DialOptions, timeout: Duration) -> Dialer {
        Dialer { way, timeout, lookups: Lookups::default(), certificates: Arc::default() }
    }

    /// The certificate of the last connection to `url`.
    pub(crate) fn certificate_at(&self, url: &Url) -> Option<Names> {
        self.certificates.lock().ignore_poison().get(&url.to_string()).cloned()
    }

    /// Connects to `url`.
    pub(crate) async fn open(&self, url: &Url) -> io::Result<Link> {
        let stream = self.connect(url).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(other)?;
        // A connection error is also reported to the request in progress, so this task's result is not
        // needed.
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok(Link { sender, _driver: driver, url: url.clone() })
    }

    /// Connects to `url`, with a buffer for reads from the socket. By itself, TLS reads 4 KiB at a time.
    pub(crate) async fn connect(&self, url: &Url) -> io::Result<Box<dyn Io>> {
        let timed_out = |what| io::Error::new(io::ErrorKind::TimedOut, format!("dial {url}: {what} timeout"));
        let (stream, host) =
            timeout(self.timeout, self.open_socket(url)).await.map_err(|_| timed_out("i/o"))??;
        if !url.secure {
            return Ok(stream);
        }
        timeout(HANDSHAKE_TIMEOUT, self.handshake(stream, host, url))
            .await
            .map_err(|_| timed_out("TLS handshake"))?
    }

    /// Returns the socket, and the name that the other side's certificate must have.
    async fn open_socket<'a>(&self, url: &'a Url) -> io::Result<(Box<dyn Io>, &'a str)> {
        Ok(match &url.address {
            Address::Tcp { host, port } => {
                let addresses = self.lookups.find(host, *port).await?;
                let stream = ::dial::families::connect(&addresses, self.way.source).await?;
                stream.set_nodelay(true)?;
                let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
                SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
                (Box::new(BufReader::with_capacity(READ_BYTES, stream)), host)
            }
            Address::Unix(path) => (
                Box::new(BufReader::with_capacity(READ_BYTES, UnixStream::connect(path).await?)),
                "localhost",
            ),
        })
    }

    async fn handshake(&self, stream: Box<dyn Io>, host: &str, url: &Url) -> io::Result<Box<dyn Io>> {
        let source = self.way.tls.as_ref().ok_or_else(|| other("no TLS settings for a secure peer URL"))?;
        let mut config = source().map_err(other)?;
        if !config.alpn_protocols.is_empty() {
            Arc::make_mut(&mut config).alpn_protocols.clear();
        }
        let name = ServerName::try_from(host.to_owned()).map_err(other)?;
        let secured = TlsConnector::from(config).connect(name, stream).await.map_err(tls::explained)?;
        if let Some(names) =
            secured.get_ref().1.peer_certificates().and_then(|chain| tls::der::names(chain.first()?))
        {
            self.certificates.lock().ignore_poison().insert(url.to_string(), names);
        }
        Ok(Box::new(secured))
    }

    /// Sends `request` to `url`. Uses the connection in `link` if it is still open, otherwise opens a new one
    /// and stores it there. After a failure `link` is empty.
    pub(crate) async fn request(
        &self,
        link: &mut Option<Link>,
        url: &Url,
        mut request: Request<Body>,
    ) -> io::Result<Response<Incoming>> {
        let host = HeaderValue::from_str(url.authority()).map_err(other)?;
        request.headers_mut().insert(HOST, host);
        let mut live = match link.take().filter(|live| live.url == *url) {
            Some(mut live) => match live.sender.ready().await {
                Ok(()) => live,
                Err(_) => self.open(url).await?,
            },
            None => self.open(url).await?,
        };
        let response = live.sender.send_request(request).await.map_err(other)?;
        *link = Some(live);
        Ok(response)
    }
}

/// Reads the body of an error response.
pub(crate) async fn refusal(body: Incoming) -> String {
    let limited = http_body_util::Limited::new(body, REFUSAL_BYTES_MAX);
    match limited.collect().await {
        Ok(collected) => refusal_text(&collected.to_bytes()),
        Err(error) => error.to_string(),
    }
}

pub(crate) fn refusal_text(body: &[u8]) -> String {
    String::from_utf8_lossy(body).trim_end_matches('\n').to_owned()
}
