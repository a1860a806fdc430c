//! Opens listening sockets and distributes accepted connections to the network threads.

use std::{
    fmt, fs, io,
    net::{Ipv4Addr, SocketAddr, ToSocketAddrs},
    os::unix::net::UnixListener as StdUnixListener,
    path::PathBuf,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use socket2::{Domain, Protocol, SockRef, Socket as RawSocket, TcpKeepalive, Type};
use tokio::{
    net::{TcpListener, UnixListener},
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch},
    time::sleep,
};

use crate::{
    acceptor::Acceptor,
    config::{Address, Listener, Notice, Traffic},
    held::{Held, RawStream},
    pause::Pause,
    thread::Phase,
};

/// Connections that the kernel queues for a listener.
const BACKLOG: i32 = 4096;
/// Pause after a failed accept, for example because no file descriptor is left. It doubles with each further
/// failure.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// The longest pause.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Shortest time between two reports of failed accepts. More frequent ones would only repeat the same error.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Number of connections that are accepted before other tasks get their turn. Otherwise, a client that
/// connects and disconnects in a loop could block the thread.
const CONNECTIONS_PER_POLL: usize = 8;
/// Idle time after which the kernel checks whether the other end still exists.
const PROBE_AFTER: Duration = Duration::from_secs(30);

/// A listening socket.
#[derive(Debug)]
pub(crate) enum Listening {
    Tcp(std::net::TcpListener),
    /// The file is removed when the last handle of the socket is dropped.
    Unix(StdUnixListener, Arc<SocketFile>),
}

impl Listening {
    pub(crate) fn try_clone(&self) -> io::Result<Listening> {
        Ok(match self {
            Listening::Tcp(socket) => Listening::Tcp(socket.try_clone()?),
            Listening::Unix(socket, file) => Listening::Unix(socket.try_clone()?, Arc::clone(file)),
        })
    }
}

/// The actual address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bound {
    /// The address with the actual port.
    Tcp(SocketAddr),
    /// The path of the Unix socket.
    Unix(PathBuf),
}

impl fmt::Display for Bound {
    /// Prints `host:port`, or the path.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bound::Tcp(address) => address.fmt(f),
            Bound::Unix(path) => path.display().fmt(f),
        }
    }
}

/// Removes a socket file when its listener is dropped.
#[derive(Debug)]
pub(crate) struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The file may already have been removed.
        let _ = fs::remove_file(&self.0);
    }
}

/// Binds a socket. A TCP socket refuses connections until [`begin`].
///
/// # Errors
/// Returns the text that Go would return, because operators search for it.
pub(crate) fn open(listener: &Listener, reuse_port: bool) -> Result<(Listening, Bound), String> {
    match &listener.address {
        Address::Tcp(address) => {
            open_tcp(address, reuse_port).map_err(|e| format!("listen tcp {address}: bind: {}", os_text(&e)))
        }
        Address::Unix(path) => {
            open_unix(path).map_err(|e| format!("listen unix {}: bind: {}", path.display(), os_text(&e)))
        }
    }
}

/// Lets the kernel accept connections.
///
/// # Errors
/// As for [`open`].
pub(crate) fn begin(socket: &Listening) -> Result<(), String> {
    let Listening::Tcp(socket) = socket else { return Ok(()) };
    SockRef::from(socket).listen(BACKLOG).map_err(|error| {
        let address = socket.local_addr().map(|own| own.to_string()).unwrap_or_default();
        format!("listen tcp {address}: bind: {}", os_text(&error))
    })
}

/// The text of an error without the number that Rust appends.
fn os_text(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    chars.next().map(|first| first.to_lowercase().chain(chars).collect()).unwrap_or_default()
}

fn open_tcp(address: &str, reuse_port: bool) -> io::Result<(Listening, Bound)> {
    let every = address.strip_prefix(':').or_else(|| address.strip_prefix("0.0.0.0:"));
    let mut candidates: Vec<SocketAddr> = match every {
        // As in Go, this means all interfaces, with IPv4 and, if available, IPv6.
        Some(port) => format!("[::]:{port}")
            .to_socket_addrs()?
            .chain(format!("0.0.0.0:{port}").to_socket_addrs()?)
            .collect(),
        None => {
            let mut found = resolve(address)?;
            found.sort_by_key(SocketAddr::is_ipv6);
            found
        }
    };
    candidates.dedup();
    let mut last = io::Error::new(io::ErrorKind::NotFound, "no such host");
    for candidate in candidates {
        match bind_tcp(candidate, reuse_port) {
            Ok(listener) => {
                let bound = listener.local_addr()?;
                return Ok((Listening::Tcp(listener), Bound::Tcp(bound)));
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Resolves `HOST:PORT`. `localhost` works even in a container without a hosts file (RFC 6761).
fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    let local = address.strip_prefix("localhost:").and_then(|port| port.parse().ok());
    match (address.to_socket_addrs(), local) {
        (Err(_), Some(port)) => Ok(vec![(Ipv4Addr::LOCALHOST, port).into()]),
        (found, _) => Ok(found?.collect()),
    }
}

fn bind_tcp(address: SocketAddr, reuse_port: bool) -> io::Result<std::net::TcpListener> {
    let socket = RawSocket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    if reuse_port {
        socket.set_reuse_port(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

fn open_unix(path: &PathBuf) -> io::Result<(Listening, Bound)> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = StdUnixListener::bind(path)?;
    listener.set_nonblocking(true)?;
    Ok((Listening::Unix(listener, Arc::new(SocketFile(path.clone()))), Bound::Unix(path.clone())))
}

/// A connection on its way to a network thread.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub(crate) socket: RawStream,
    pub(crate) remote: String,
    pub(crate) listener: usize,
    /// Counts towards the limit of concurrent connections.
    pub(crate) permit: OwnedSemaphorePermit,
}

/// The queue of a network thread for new connections.
#[derive(Clone)]
pub(crate) struct ThreadQueue {
    pub(crate) sender: mpsc::UnboundedSender<Accepted>,
    /// The number of connections that the thread serves.
    pub(crate) load: Arc<AtomicUsize>,
}

/// The properties of a listener that matter for its connections.
#[derive(Clone)]
pub(crate) struct Purpose {
    pub(crate) traffic: Traffic,
    pub(crate) tls: Option<Arc<Acceptor>>,
    /// Whether clients without TLS are served on the same socket.
    pub(crate) mixed: bool,
    /// See [`crate::Sockets::for_pages`].
    pub(crate) pages_only: bool,
    /// Shared by all handles of the listener.
    pub(crate) held: Held,
}

/// Accepts connections and assigns each to the thread that has the fewest connections.
pub(crate) struct Dispatcher {
    pub(crate) queues: Vec<ThreadQueue>,
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) phase: watch::Receiver<Phase>,
    pub(crate) notify: Arc<dyn Fn(Notice) + Send + Sync>,
}

enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Dispatcher {
    /// Accepts connections of one listener until a shutdown begins, beginning with those that are `held`.
    pub(crate) async fn run(self: Rc<Self>, index: usize, listening: Listening, held: Held) {
        let (socket, _file) = match listening {
            Listening::Tcp(listener) => (TcpListener::from_std(listener).map(Socket::Tcp), None),
            Listening::Unix(listener, file) => {
                (UnixListener::from_std(listener).map(Socket::Unix), Some(file))
            }
        };
        let socket = match socket {
            Ok(socket) => socket,
            Err(error) => return (self.notify)(Notice::AcceptFailed { error: error.to_string() }),
        };
        let mut phase = self.phase.clone();
        tokio::select! {
            // An error means that the server has stopped.
            _ = phase.wait_for(|phase| *phase >= Phase::Draining) => {}
            () = self.accept_all(index, &socket, held) => {}
        }
    }

    async fn accept_all(&self, listener: usize, socket: &Socket, held: Held) {
        let mut failures = Failures { pause: RETRY_PAUSE, reported: None };
        let mut held = held.take().into_iter();
        for accepted in 1_usize.. {
            if accepted.is_multiple_of(CONNECTIONS_PER_POLL) {
                Pause::take().await;
            }
            let next = match held.next() {
                Some(connection) => Ok(connection),
                None => self.accept(socket).await,
            };
            match next {
                Ok((socket, remote)) => {
                    failures.pause = RETRY_PAUSE;
                    // At most one connection per listener waits here for a permit; the others wait in the
                    // kernel.
                    let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else {
                        return;
                    };
                    self.assign(Accepted { socket, remote, listener, permit });
                }
                Err(error) => {
                    let (pause, is_reported) = failures.add(Instant::now());
                    if is_reported {
                        (self.notify)(Notice::AcceptFailed { error: error.to_string() });
                    }
                    sleep(pause).await;
                }
            }
        }
    }

    async fn accept(&self, socket: &Socket) -> io::Result<(RawStream, String)> {
        match socket {
            Socket::Tcp(listener) => {
                let (stream, remote) = listener.accept().await?;
                let stream = stream.into_std()?;
                // A socket that refuses options still works.
                let _ = tune(&stream);
                // On a socket for IPv4 and IPv6, the address of an IPv4 client has the form
                // `::ffff:192.0.2.1`.
                let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
                Ok((RawStream::Tcp(stream), remote.to_string()))
            }
            Socket::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                Ok((RawStream::Unix(stream.into_std()?), "@".to_owned()))
            }
        }
    }

    fn assign(&self, accepted: Accepted) {
        let queue = self
            .queues
            .iter()
            .min_by_key(|queue| queue.load.load(Relaxed))
            .expect("there is a network thread");
        queue.load.fetch_add(1, Relaxed);
        // The send fails when the thread has exited, because the server is stopping.
        let _ = queue.sender.send(accepted);
    }
}

/// Failed accepts of one listener.
struct Failures {
    /// The pause after the next failure.
    pause: Duration,
    reported: Option<Instant>,
}

impl Failures {
    /// Returns the pause after a failure, and whether to report it.
    fn add(&mut self, now: Instant) -> (Duration, bool) {
        let pause = self.pause;
        self.pause = (2 * pause).min(RETRY_PAUSE_MAX);
        let is_reported = self.reported.is_none_or(|time| now.duration_since(time) >= REPORT_INTERVAL);
        if is_reported {
            self.reported = Some(now);
        }
        (pause, is_reported)
    }
}

fn tune(stream: &std::net::TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let probes = TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_AFTER);
    SockRef::from(stream).set_tcp_keepalive(&probes)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_lack_of_file_descriptors_does_not_fill_the_log() {
        let start = Instant::now();
        let mut failures = Failures { pause: RETRY_PAUSE, reported: None };
        let mut time = Duration::ZERO;
        let mut reports = 0;
        let mut count = 0;
        while time < 2 * REPORT_INTERVAL {
            let (pause, is_reported) = failures.add(start + time);
            (time, reports, count) = (time + pause, reports + u32::from(is_reported), count + 1);
        }
        assert_eq!(reports, 2);
        assert!(count < 130, "{count} attempts in two minutes");
    }

    /// A client stops reading when `curl` is piped into `less`. A TCP user timeout would treat such a client as dead.
    #[test]
    fn a_client_may_stop_reading() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        tune(&accepted).unwrap();
        assert_eq!(SockRef::from(&accepted).tcp_user_timeout().unwrap(), None);
    }
}
