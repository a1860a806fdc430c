//! Signals that stop the process.

use std::{
    sync::{Arc, OnceLock},
    thread::{self, JoinHandle},
};

use anyhow::{Context, Result};
use mainstay_server::program::Stop;
use signal_hook::{
    consts::{SIGINT, SIGTERM},
    iterator::{Handle, Signals},
};
use telemetry::log;

use crate::allocator;

/// Catches SIGINT and SIGTERM on a separate thread.
pub(crate) struct StopSignal {
    /// The stop is requested when a signal arrives.
    pub(crate) stop: Stop,
    came: Arc<OnceLock<i32>>,
    handle: Handle,
    waiter: Option<JoinHandle<()>>,
}

impl StopSignal {
    pub(crate) fn catch() -> Result<StopSignal> {
        let mut signals = Signals::new([SIGINT, SIGTERM]).context("signals cannot be caught")?;
        let stop = Stop::default();
        let came = Arc::new(OnceLock::new());
        let handle = signals.handle();
        let stops = stop.clone();
        let comes = Arc::clone(&came);
        let waiter = thread::Builder::new().name("signals".into()).spawn(move || {
            if let Some(signal) = signals.forever().next() {
                let name = if signal == SIGINT { "interrupt" } else { "terminated" };
                log!(Info, "received signal; shutting down", "signal" => name);
                comes.get_or_init(|| signal);
                stops.request();
            }
        })?;
        Ok(StopSignal { stop, came, handle, waiter: Some(waiter) })
    }

    /// The signal, if one has arrived.
    pub(crate) fn came(&self) -> Option<i32> {
        self.came.get().copied()
    }

    /// Waits for a signal, or until `ended` returns `true`. Meanwhile, unused memory is returned to the system.
    pub(crate) fn wait(&self, ended: impl Fn() -> bool) {
        self.stop.wait(|| {
            allocator::return_memory();
            ended()
        });
    }
}

impl Drop for StopSignal {
    fn drop(&mut self) {
        self.handle.close();
        // The thread exits after the handle is closed.
        let _ = self.waiter.take().map(JoinHandle::join);
    }
}
