//! State shared by the connections of one network thread.

use std::{
    cell::{Cell, OnceCell, RefCell},
    future::Future,
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use crate::{
    budget::Share,
    buffers::{Buffered, Buffers},
    config::{Keepalive, Limits, Notice},
    offenders::Offenders,
    pacing::Pacer,
    rare::Rare,
    relay::Relay,
};

/// The phases of a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// No shutdown has begun.
    Serving,
    /// No new connections or calls are accepted. Streams end, and calls finish.
    Draining,
    /// Everything is closed.
    Closing,
}

/// Work that continues after its client has disconnected. It must end by itself, but it is aborted when the
/// server closes.
pub(crate) type DetachedTask = Pin<Box<dyn Future<Output = ()>>>;

/// Memory reserved for each detached task, in bytes.
const TASK_BYTES: usize = 2 << 10;

/// Maximum number of bytes in one read from a connection.
const READ_MAX: usize = 64 << 10;

/// Number of TLS handshakes, of streams, and of requests with long queries, that begin between two polls of the sockets.
const HANDSHAKES_PER_POLL: usize = 8;
const STREAMS_PER_POLL: usize = 4;
const LONG_QUERIES_PER_POLL: usize = 1;

/// State shared by all threads of a server.
pub(crate) struct Common {
    pub(crate) limits: Limits,
    pub(crate) keepalive: Keepalive,
    pub(crate) notify: Arc<dyn Fn(Notice) + Send + Sync>,
    pub(crate) offenders: Offenders,
}

/// State shared by the connections of one network thread and its [`crate::App`].
pub struct Thread {
    /// Its number, starting at 0.
    pub index: usize,
    /// Its share of the memory budget for requests.
    pub share: Rc<Share>,
    /// The phase of the shutdown.
    pub phase: watch::Receiver<Phase>,
    pub(crate) common: Arc<Common>,
    /// The read buffer of all connections. It holds data only while a connection is polled.
    pub(crate) buffer: RefCell<Vec<u8>>,
    pub(crate) buffers: Rc<RefCell<Buffers>>,
    /// Sends detached tasks to the thread's main loop.
    pub(crate) detached: mpsc::UnboundedSender<DetachedTask>,
    pub(crate) clock: Clock,
    pub(crate) scheduler: Scheduler,
}

/// Keeps bursts of new work from delaying the requests that have begun.
pub(crate) struct Scheduler {
    handshakes: Pacer,
    streams: Pacer,
    long_queries: Pacer,
    /// Started by the first request that needs it.
    relay: OnceCell<Relay>,
}

impl Default for Scheduler {
    fn default() -> Scheduler {
        Scheduler {
            handshakes: Pacer::new(HANDSHAKES_PER_POLL),
            streams: Pacer::new(STREAMS_PER_POLL),
            long_queries: Pacer::new(LONG_QUERIES_PER_POLL),
            relay: OnceCell::new(),
        }
    }
}

/// The clock of a thread. The time is read only once while a connection runs its calls, since each call takes
/// only microseconds.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    reading: Cell<Reading>,
    /// The earliest deadline that the running call is waiting for.
    alarm: Cell<Option<Instant>>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Reading {
    /// No connection is running its calls.
    #[default]
    None,
    /// The clock was not read yet.
    Begun,
    Read(Instant),
}

impl Clock {
    /// Runs the calls of a connection, which all see the same time.
    pub(crate) fn cached<T>(&self, run: impl FnOnce() -> T) -> T {
        /// Clears the cached time even on a panic, which ends only one connection. The other connections must
        /// not see a frozen clock.
        struct End<'a>(&'a Cell<Reading>);

        impl Drop for End<'_> {
            fn drop(&mut self) {
                self.0.set(Reading::None);
            }
        }

        self.reading.set(Reading::Begun);
        let _end = End(&self.reading);
        run()
    }

    #[inline]
    pub(crate) fn now(&self) -> Instant {
        match self.reading.get() {
            Reading::None => Instant::now(),
            Reading::Begun => {
                let now = Instant::now();
                self.reading.set(Reading::Read(now));
                now
            }
            Reading::Read(now) => now,
        }
    }

    /// Whether `time` has passed. If not, the connection polls the running call again at that time. `None` if
    /// no connection is running its calls.
    pub(crate) fn has_passed(&self, time: Instant) -> Option<bool> {
        if let Reading::None = self.reading.get() {
            return None;
        }
        let passed = self.now() >= time;
        if !passed {
            self.alarm.set(earlier(self.alarm.get(), time));
        }
        Some(passed)
    }

    /// The time at which the call that was just polled must be polled again.
    pub(crate) fn take_alarm(&self) -> Option<Instant> {
        self.alarm.take()
    }
}

/// The earlier of two times; the first is optional.
pub(crate) fn earlier(known: Option<Instant>, time: Instant) -> Option<Instant> {
    Some(known.map_or(time, |known| known.min(time)))
}

/// Creates the read buffer for the connections of one thread.
pub(crate) fn read_buffer() -> RefCell<Vec<u8>> {
    RefCell::new(vec![0; READ_MAX])
}

impl Thread {
    /// Waits until a handshake may begin. Thousands of clients can send their first message in the same
    /// moment. This never waits for a client, so a slow client cannot hold up others.
    pub(crate) async fn handshake_permit(&self) {
        self.scheduler.handshakes.wait().await;
    }

    /// Waits until a stream that is costly to open, such as a watch, may begin.
    pub async fn stream_permit(&self) {
        self.scheduler.streams.wait_apart().await;
    }

    /// Waits until a long query may be parsed. These have their own queue, because callers need no login to fill it.
    pub async fn long_query_permit(&self) {
        self.scheduler.long_queries.wait_apart().await;
    }

    /// Runs a request that other threads wake, so that it does not starve while this thread is busy with its sockets.
    /// This costs an allocation.
    pub async fn relayed<T>(&self, request: Pin<&mut impl Future<Output = T>>) -> T {
        self.scheduler.relay.get_or_init(Relay::start).run(request).await
    }

    /// The account for the buffers of a new connection. `None` if they are not limited.
    pub(crate) fn buffered(&self) -> Option<Buffered> {
        self.limits().buffer_bytes_max.map(|bytes_max| Buffered::new(&self.buffers, bytes_max))
    }

    /// The limits that the server was started with.
    pub fn limits(&self) -> &Limits {
        &self.common.limits
    }

    /// The current time. While a connection runs its calls, this is cached and may be slightly stale.
    #[inline]
    pub fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Runs a task that uses `bytes` of memory and may outlive its connection. If the memory budget is
    /// exhausted, the task is dropped instead.
    pub fn run_detached(&self, bytes: usize, task: impl Future<Output = ()> + 'static) {
        if let Some(hold) = self.share.hold(TASK_BYTES + bytes) {
            let task = async move {
                task.await;
                drop(hold);
            };
            // An error means that the server has stopped.
            let _ = self.detached.send(Box::pin(task));
        }
    }

    /// Ready when a shutdown has begun.
    pub async fn draining(&self) {
        let mut phase = self.phase.clone();
        // An error means that the server has stopped, which counts as a shutdown too.
        let _ = phase.wait_for(|phase| *phase >= Phase::Draining).await;
    }
}

/// Returns each phase of a shutdown once.
pub(crate) struct Phases {
    /// Never marked as seen, so `has_changed` stays true after the first phase change since this value was created.
    started: watch::Receiver<Phase>,
    rare: Rare,
    next: Pin<Box<dyn Future<Output = (Phase, watch::Receiver<Phase>)>>>,
}

impl Phases {
    pub(crate) fn new(receiver: watch::Receiver<Phase>) -> Phases {
        let started = receiver.clone();
        Phases { started, rare: Rare::default(), next: Box::pin(Phases::wait(receiver, Phase::Serving)) }
    }

    async fn wait(mut receiver: watch::Receiver<Phase>, after: Phase) -> (Phase, watch::Receiver<Phase>) {
        // An error means that the server has stopped.
        let phase = receiver.wait_for(|phase| *phase > after).await.map_or(Phase::Closing, |phase| *phase);
        (phase, receiver)
    }

    /// The next phase, when it begins.
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Phase> {
        let may_be_ready = self.started.has_changed().unwrap_or(true);
        let (phase, receiver) = ready!(self.rare.poll(self.next.as_mut(), may_be_ready, cx));
        self.next = Box::pin(Phases::wait(receiver, phase));
        Poll::Ready(phase)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    #[test]
    fn a_panic_does_not_stop_the_clock() {
        let clock = Clock::default();
        let failed = catch_unwind(AssertUnwindSafe(|| clock.cached::<()>(|| panic!("a call fails"))));
        assert!(failed.is_err());
        assert_eq!(clock.has_passed(Instant::now()), None, "no connection runs its calls");
    }
}
