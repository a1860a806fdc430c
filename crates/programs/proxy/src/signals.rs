//! Handles SIGINT and SIGTERM.

use std::io;

use signal_hook::{
    consts::{SIGINT, SIGTERM},
    low_level::emulate_default_handler,
};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Catches termination signals. PID 1, as in a container, receives them only if it has a handler.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// # Errors
    /// When signals cannot be caught.
    pub(crate) fn catch() -> io::Result<StopSignals> {
        Ok(StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for a signal and returns its number.
    pub(crate) async fn came(&mut self) -> i32 {
        tokio::select! {
            _ = self.interrupt.recv() => SIGINT,
            _ = self.terminate.recv() => SIGTERM,
        }
    }
}

/// Terminates the process with the signal's default action, so that the parent process sees the signal.
pub(crate) fn end_by(signal: i32) {
    telemetry::log::flush();
    if std::process::id() != 1 {
        // If this fails, the caller exits.
        let _ = emulate_default_handler(signal);
    }
}
