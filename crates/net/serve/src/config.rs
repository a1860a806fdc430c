//! The settings of a server. They do not change while it runs.

use std::{path::PathBuf, sync::Arc, time::Duration};

use tls::ServerTls;

/// The listeners that [`crate::open`] opens.
#[derive(Clone, Debug, Default)]
pub struct Listen {
    /// Their addresses and purposes.
    pub listeners: Vec<Listener>,
    /// Required if a listener for clients is secure.
    pub client_tls: Option<ServerTls>,
    /// Further settings for `client_tls`, if client certificates are optional.
    pub client_extras: tls::Extras,
    /// Required if a listener for other members is secure.
    pub peer_tls: Option<ServerTls>,
    /// The organization that marks the certificates of members. If set, other certificates are refused
    /// at the listeners for members, and `ca.crl` beside a trusted `ca.crt` is a revocation list.
    pub members: Option<&'static str>,
    /// The members whose certificates are refused at the listeners for members, and are those of users elsewhere.
    pub removed: crate::RemovedMembers,
    /// When the listeners for clients wait for [`Listen::distrust`] to be brought up to date.
    pub hangs: crate::Hangs,
    /// The certificates that all listeners refuse, whatever their files say.
    pub distrust: tls::distrust::Distrust,
    /// `SO_REUSEPORT` on TCP listeners (`--socket-reuse-port`).
    pub reuse_port: bool,
}

/// Settings for [`crate::start`].
#[derive(Clone)]
pub struct Config {
    /// Limits for clients.
    pub limits: Limits,
    /// Network threads; at least one.
    pub threads: usize,
    /// Stack of each thread, in bytes.
    pub stack_bytes: usize,
    /// When to ping silent clients, and how often clients may ping.
    pub keepalive: Keepalive,
    /// Receives events for the log.
    pub notify: Arc<dyn Fn(Notice) + Send + Sync>,
}

impl Default for Config {
    /// One thread; notices are discarded.
    fn default() -> Self {
        Config {
            limits: Limits::default(),
            threads: 1,
            stack_bytes: 2 << 20,
            keepalive: Keepalive::default(),
            notify: Arc::new(|_| {}),
        }
    }
}

/// One listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its address.
    pub address: Address,
    /// Whether it uses TLS: scheme `https` or `unixs`.
    pub secure: bool,
    /// Its purpose.
    pub traffic: Traffic,
}

/// The address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// `host:port`. An empty host means all interfaces; port 0 lets the system choose one.
    Tcp(String),
    /// The path of a Unix socket. An existing file is replaced, and the socket is removed when the server
    /// stops.
    Unix(PathBuf),
}

/// The purpose of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// gRPC and web pages. The client's first bytes show which one it wants.
    All,
    /// Only gRPC (`--listen-client-urls` when `--listen-client-http-urls` is also set).
    Grpc,
    /// Only web pages (`--listen-client-http-urls`).
    Http,
    /// `/metrics` and health (`--listen-metrics-urls`).
    Metrics,
    /// Requests between members, over HTTP/1.1 (`--listen-peer-urls`).
    Peer,
}

/// Why the URL of a listener is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The scheme is not http, https, unix or unixs, or there is none.
    #[error("{0}: URL scheme must be http, https, unix, or unixs")]
    Scheme(String),
    /// There is no `host:port`.
    #[error("{0}: URL address does not have the form \"host:port\"")]
    HostPort(String),
    /// There is something after the port.
    #[error("{0}: URL must not contain a path")]
    Path(String),
}

impl Listener {
    /// Parses the URL of a listener.
    ///
    /// # Errors
    /// Fails if the URL is not a valid address for a listener.
    pub fn parse(url: &str, traffic: Traffic) -> Result<Listener, UrlError> {
        let (scheme, rest) = url.split_once("://").ok_or_else(|| UrlError::Scheme(url.into()))?;
        let secure = matches!(scheme, "https" | "unixs");
        let address = match scheme {
            "unix" | "unixs" => Address::Unix(rest.into()),
            "http" | "https" => Address::Tcp(tcp_address(url, rest)?),
            _ => return Err(UrlError::Scheme(url.into())),
        };
        Ok(Listener { address, secure, traffic })
    }
}

impl std::fmt::Display for Listener {
    /// Prints the URL.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.address, self.secure) {
            (Address::Tcp(address), false) => write!(f, "http://{address}"),
            (Address::Tcp(address), true) => write!(f, "https://{address}"),
            (Address::Unix(path), false) => write!(f, "unix://{}", path.display()),
            (Address::Unix(path), true) => write!(f, "unixs://{}", path.display()),
        }
    }
}

fn tcp_address(url: &str, authority: &str) -> Result<String, UrlError> {
    if authority.contains('/') {
        return Err(UrlError::Path(url.into()));
    }
    let has_port = authority.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (host.starts_with('[') == host.ends_with(']'))
    });
    if has_port { Ok(authority.into()) } else { Err(UrlError::HostPort(url.into())) }
}

/// Limits for the resources that clients can occupy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Concurrent streams of one HTTP/2 connection; `u32::MAX` for no limit.
    pub streams_max: u32,
    /// Concurrent connections; further ones wait to be accepted.
    pub connections_max: usize,
    /// While that many are open, those that have had no login ([`crate::Peer::note_login`]) for this long are closed.
    pub anonymous_timeout: Option<Duration>,
    /// A connection without an open request is closed after this long. It is for servers of pages: gRPC calls do not count.
    pub idle_timeout: Option<Duration>,
    /// Total size of the headers of one request, in bytes.
    pub header_bytes_max: u32,
    /// Number of headers of an HTTP/1.1 request. `None` for 100, which need no allocation.
    pub http1_headers_max: Option<usize>,
    /// Memory in the buffers of each thread's connections, in bytes. Beyond it, stalled connections are closed.
    pub buffer_bytes_max: Option<usize>,
    /// Longest message of a gRPC call, in bytes, before and after decompression.
    pub message_bytes_max: usize,
    /// Memory for requests, replies and open calls together, over all connections, in bytes.
    pub bytes_in_flight_max: usize,
    /// Some answers hold a shared resource. If the client reads nothing of such an answer for this long, the answer is
    /// aborted.
    pub reader_timeout: Duration,
    /// Timeout for the rest of a message that a client has begun to send, because the received part occupies
    /// memory. The timer restarts after each 256 KiB. In a call with only one request, it also limits the
    /// wait for the first byte.
    pub sender_timeout: Duration,
    /// Write timeout for connections from other members ([`Traffic::Peer`]).
    pub peer_write_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            streams_max: u32::MAX,
            connections_max: usize::MAX >> 4,
            anonymous_timeout: None,
            idle_timeout: None,
            header_bytes_max: 64 << 10,
            http1_headers_max: None,
            buffer_bytes_max: None,
            message_bytes_max: 2 << 20,
            bytes_in_flight_max: 512 << 20,
            reader_timeout: Duration::from_secs(60),
            sender_timeout: Duration::from_secs(60),
            peer_write_timeout: Duration::from_secs(5),
        }
    }
}

/// Settings for pings: when the server sends them, and how often clients may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// `--grpc-keepalive-min-time`: the shortest permitted time between two pings of a client.
    pub min_time: Duration,
    /// `--grpc-keepalive-interval`: a client that has sent nothing for this long is pinged; zero disables
    /// these pings.
    pub interval: Duration,
    /// `--grpc-keepalive-timeout`: timeout for the client's answer to a ping.
    pub timeout: Duration,
}

impl Default for Keepalive {
    fn default() -> Self {
        Keepalive {
            min_time: Duration::from_secs(5),
            interval: Duration::from_secs(2 * 60 * 60),
            timeout: Duration::from_secs(20),
        }
    }
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A connection was refused or closed before a request was served.
    Rejected {
        /// The purpose of its listener.
        traffic: Traffic,
        /// The client's address.
        remote: String,
        /// The reason.
        error: String,
    },
    /// Accepting a connection failed, for example because file descriptors ran out. It is retried.
    AcceptFailed {
        /// The reason.
        error: String,
    },
    /// Changed TLS files are invalid; the old ones remain in use.
    TlsReloadFailed {
        /// The reason.
        error: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        let tcp = |text: &str| Address::Tcp(text.into());
        let cases = [
            ("http://127.0.0.1:2379", Some((tcp("127.0.0.1:2379"), false))),
            ("https://[::1]:0", Some((tcp("[::1]:0"), true))),
            ("http://:2379", Some((tcp(":2379"), false))),
            ("unix://localhost:m0", Some((Address::Unix("localhost:m0".into()), false))),
            ("unixs:///tmp/sock", Some((Address::Unix("/tmp/sock".into()), true))),
            ("tcp://1.2.3.4:5", None),
            ("http://1.2.3.4", None),
            ("http://h:1/path", None),
            ("nothing", None),
        ];
        for (url, expected) in cases {
            let listener = Listener::parse(url, Traffic::All).ok();
            assert!(listener.as_ref().is_none_or(|listener| listener.to_string() == url));
            let parsed = listener.map(|l| (l.address, l.secure));
            assert_eq!(parsed, expected, "{url}");
        }
    }
}
