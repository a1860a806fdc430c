//! Signals for tools that must release something before they exit: a lock, a leadership, or a cluster.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Catches the interrupt and termination signals, so that they no longer terminate the process.
#[derive(Debug)]
pub struct Interrupt {
    int: Signal,
    term: Signal,
}

impl Interrupt {
    /// Starts to catch both signals.
    ///
    /// # Errors
    /// Fails if the operating system refuses.
    pub fn new() -> io::Result<Interrupt> {
        Ok(Interrupt { int: signal(SignalKind::interrupt())?, term: signal(SignalKind::terminate())? })
    }

    /// Waits for a signal. Cancel-safe.
    pub async fn wait(&mut self) {
        tokio::select! {
            _ = self.int.recv() => {}
            _ = self.term.recv() => {}
        }
    }
}
