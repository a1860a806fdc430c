//! Signals that stop the process.

use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, channel},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::{Context, Result};
use signal_hook::{
    consts::{SIGINT, SIGTERM},
    iterator::{Handle, Signals},
};
use telemetry::log;

use crate::allocator;

/// Interval at which the member's end and stop signals are checked.
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// Waits for a signal that stops the process.
///
/// # Errors
/// Fails if signals cannot be caught.
pub fn wait_for_signal() -> Result<()> {
    StopSignal::catch()?.wait(|| false);
    Ok(())
}

/// Catches SIGINT and SIGTERM on a separate thread.
pub(crate) struct StopSignal {
    received: Receiver<i32>,
    /// The received signal.
    came: Cell<Option<i32>>,
    /// Set when a signal arrives, for other threads.
    pub(crate) flag: Arc<AtomicBool>,
    handle: Handle,
    waiter: Option<JoinHandle<()>>,
}

impl StopSignal {
    pub(crate) fn catch() -> Result<StopSignal> {
        let mut signals = Signals::new([SIGINT, SIGTERM]).context("signals cannot be caught")?;
        let (sender, received) = channel();
        let handle = signals.handle();
        let flag = Arc::new(AtomicBool::new(false));
        let came = Arc::clone(&flag);
        let waiter = thread::Builder::new().name("signals".into()).spawn(move || {
            if let Some(signal) = signals.forever().next() {
                came.store(true, Ordering::Relaxed);
                // The receiver no longer exists if the member has ended by itself.
                let _ = sender.send(signal);
            }
        })?;
        Ok(StopSignal { received, came: Cell::default(), flag, handle, waiter: Some(waiter) })
    }

    /// The signal, if one has arrived.
    pub(crate) fn came(&self) -> Option<i32> {
        if let Ok(signal) = self.received.try_recv() {
            self.take(signal);
        }
        self.came.get()
    }

    /// Waits for this time, and returns whether a signal has arrived.
    pub(crate) fn comes_within(&self, pause: Duration) -> bool {
        if let Ok(signal) = self.received.recv_timeout(pause) {
            self.take(signal);
        }
        self.came.get().is_some()
    }

    /// Waits for a signal. Returns `None` if `ended` returns `true` before. Meanwhile, unused memory is
    /// returned to the system.
    pub(crate) fn wait(&self, ended: impl Fn() -> bool) -> Option<i32> {
        while self.came().is_none() {
            match self.received.recv_timeout(WATCH_INTERVAL) {
                Ok(signal) => self.take(signal),
                Err(RecvTimeoutError::Timeout) if !ended() => allocator::return_memory(),
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
        }
        self.came.get()
    }

    fn take(&self, signal: i32) {
        log!(Info, "received signal; shutting down", "signal" => signal_name(signal));
        self.came.set(Some(signal));
    }
}

impl Drop for StopSignal {
    fn drop(&mut self) {
        self.handle.close();
        // The thread ends after the handle is closed.
        let _ = self.waiter.take().map(JoinHandle::join);
    }
}

fn signal_name(signal: i32) -> &'static str {
    if signal == SIGINT { "interrupt" } else { "terminated" }
}
