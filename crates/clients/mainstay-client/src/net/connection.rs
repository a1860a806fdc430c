//! An HTTP/2 connection to one endpoint. It is closed if the server stops responding.

use std::{
    future::poll_fn,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use h2::{Ping, PingPong, client::SendRequest};
use tokio::{
    sync::oneshot,
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};

use super::{
    Endpoint,
    dial::{Heard, dial},
    reason,
    tls::Files,
};

/// Maximum number of unread bytes per stream.
const STREAM_WINDOW: u32 = 1 << 20;
/// Maximum number of unread bytes on all streams together. This is the highest possible value, so that an
/// unread watch does not block other streams.
const CONNECTION_WINDOW: u32 = (1 << 31) - 1;
/// Minimum time between pings. etcd closes connections of clients that ping more often than every 5 seconds.
const PING_GAP: Duration = Duration::from_secs(6);

/// Number of streams kept in reserve if the server limits concurrent streams. The reserve covers concurrent calls that
/// pick the same connection, and short calls when all connections are full.
const SPARE_STREAMS: usize = 8;

/// The error if a server accepts the connection but does not respond.
pub(crate) const SILENT: &str = "it did not answer in time";
/// The error if a server closes a TLS connection immediately after the handshake.
const REFUSED: &str =
    "the server closed the connection at once; perhaps it wants a client certificate, or rejected ours";

/// How long a server may stay silent before the client reacts.
#[derive(Clone, Copy, Debug)]
pub struct Silence {
    /// Timeout for the first data on a new connection.
    pub first: Duration,
    /// Time without data before a ping, while calls are waiting for a reply.
    pub due: Duration,
    /// Time without data before a ping, if there are only streams that may stay silent.
    pub open: Duration,
    /// Time without data before a ping, while there are no calls; `None` for no pings.
    pub unused: Option<Duration>,
    /// Timeout for the response to a ping.
    pub pinged: Duration,
}

impl Default for Silence {
    fn default() -> Silence {
        Silence {
            first: Duration::from_secs(5),
            due: Duration::from_secs(1),
            open: Duration::from_secs(10),
            unused: None,
            pinged: Duration::from_millis(1500),
        }
    }
}

/// A connection. Clones share it, and it is closed when the last one is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) requests: SendRequest<Bytes>,
    pub(crate) load: Arc<Load>,
    driver: Arc<Driver>,
}

/// The task that reads from and writes to the socket.
#[derive(Debug)]
struct Driver(AbortHandle);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The current calls on a connection.
#[derive(Debug)]
pub(crate) struct Load {
    begun: Instant,
    /// Time of the last received data, in milliseconds since `begun`; 0 before the first data.
    heard: AtomicU64,
    /// Number of calls that are waiting for a reply.
    pub(crate) waiting: AtomicUsize,
    /// Number of streams that may stay silent.
    pub(crate) open: AtomicUsize,
    /// Whether a call has shown that a member is behind the connection, and not only a proxy.
    pub(crate) reaches_member: AtomicBool,
}

impl Load {
    pub(crate) fn hear(&self) {
        let now = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
        self.heard.store(now, Ordering::Relaxed);
    }

    /// Number of current calls.
    pub(crate) fn calls(&self) -> usize {
        self.waiting.load(Ordering::Relaxed) + self.open.load(Ordering::Relaxed)
    }

    /// The time since the last received data.
    pub(crate) fn silence(&self) -> Duration {
        let heard = Duration::from_millis(self.heard.load(Ordering::Relaxed));
        self.begun.elapsed().saturating_sub(heard)
    }
}

impl Connection {
    /// Connects, and waits for the first data from the server. An established TCP connection is not enough,
    /// because the kernel also accepts connections for a process that hangs.
    ///
    /// # Errors
    /// Returns the reason as text.
    pub(crate) async fn open(
        endpoint: &Endpoint,
        tls: Option<&Files>,
        silence: Silence,
    ) -> Result<Connection, String> {
        let connected = timeout(silence.first, connect(endpoint, tls, silence)).await;
        let connected = connected.unwrap_or_else(|_| Err(SILENT.to_owned()));
        connected.map_err(|reason| format!("cannot connect to {endpoint}: {reason}"))
    }

    /// Whether the next call should use another connection. Servers and proxies can limit the streams per
    /// connection, and watches occupy their streams for a long time.
    pub(crate) fn is_full(&self) -> bool {
        let max = self.requests.current_max_send_streams().max(1);
        self.load.calls() >= max - SPARE_STREAMS.min(max / 2)
    }

    /// Closes the connection even if it is still in use. Its calls fail.
    pub(crate) fn close(&self) {
        self.driver.0.abort();
    }

    /// Whether the connection is known to be closed.
    pub(crate) fn has_ended(&self) -> bool {
        self.driver.0.is_finished()
    }
}

async fn connect(endpoint: &Endpoint, tls: Option<&Files>, silence: Silence) -> Result<Connection, String> {
    let secure = endpoint.secure;
    let text = |error: io::Error| reason::of(&error, secure);
    let config = match tls {
        Some(files) => Some(files.config().await?),
        None => None,
    };
    let socket = dial(endpoint, config, tls.and_then(Files::server_name)).await.map_err(text)?;
    let load = Arc::new(Load {
        begun: Instant::now(),
        heard: AtomicU64::new(0),
        reaches_member: AtomicBool::new(false),
        waiting: AtomicUsize::new(0),
        open: AtomicUsize::new(0),
    });
    let (sender, first_word) = oneshot::channel();
    let heard = Heard { socket, load: Arc::clone(&load), secure, sender: Some(sender) };
    let (requests, mut connection) = h2::client::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_frame_size(64 << 10)
        .enable_push(false)
        .handshake::<_, Bytes>(heard)
        .await
        .map_err(|error| error.into_io().map_or_else(|| REFUSED.to_owned(), text))?;
    let pings = connection.ping_pong();
    let minded = Arc::clone(&load);
    let task = tokio::spawn(async move {
        tokio::select! {
            _ = connection => {}
            () = fall_silent(pings, &minded, silence) => {}
        }
    });
    let driver = Arc::new(Driver(task.abort_handle()));
    match first_word.await {
        Ok(Ok(())) => Ok(Connection { requests, load, driver }),
        Ok(Err(reason)) => Err(reason),
        // The server's TLS alert can be lost if the server closes the connection before it reads our first
        // data.
        Err(_) if secure => Err(REFUSED.to_owned()),
        Err(_) => Err(reason::hung_up(false).to_owned()),
    }
}

/// Returns when the server no longer responds to pings.
async fn fall_silent(pings: Option<PingPong>, load: &Load, silence: Silence) {
    let Some(mut pings) = pings else { return std::future::pending().await };
    let (mut last, mut late): (Option<Instant>, bool) = (None, false);
    loop {
        sleep(silence.due / 2).await;
        let bound = match (load.waiting.load(Ordering::Relaxed), load.open.load(Ordering::Relaxed)) {
            (0, 0) => silence.unused,
            (0, _) => Some(silence.open),
            _ => Some(silence.due),
        };
        let fine = bound.is_none_or(|bound| load.silence() < bound);
        if fine || last.is_some_and(|last| last.elapsed() < PING_GAP) {
            continue;
        }
        last = Some(Instant::now());
        let answer = async {
            if late {
                // The library allows no further ping before the late response has been read.
                poll_fn(|cx| pings.poll_pong(cx)).await?;
            }
            pings.ping(Ping::opaque()).await
        };
        let answered = timeout(silence.pinged, answer).await;
        late = answered.is_err();
        match answered {
            Ok(Ok(_)) => {}
            // The pong is late, but data is still arriving: the pong may be queued behind a large reply.
            Err(_) if load.silence() < silence.pinged => {}
            _ => return,
        }
    }
}
