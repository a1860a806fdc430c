//! The state that the cache's readers share with the task that fills the cache.

use std::{
    sync::{Mutex, MutexGuard, atomic::AtomicBool},
    time::Duration,
};

use mainstay_client::Revision;
use os::IgnorePoison;
use tokio::{
    runtime::Handle,
    sync::{Notify, watch},
    time::Instant,
};

use super::{by_node::Indexes, state::State};

#[derive(Debug)]
pub(super) struct Shared {
    begun: Instant,
    state: Mutex<State>,
    /// All changes up to this revision have been received. Updated after each change of the state.
    pub(super) seen: watch::Sender<Revision>,
    /// Whether the progress that the store reports is reliable, which depends on its version.
    pub(super) trusted: AtomicBool,
    /// Whether a reader has timed out although the store responds, and the watch has sent nothing since.
    pub(super) silent: AtomicBool,
    /// Notified when a reader needs to know up to which revision the watch is complete.
    pub(super) ask: Notify,
    pub(super) by_node: Indexes,
    /// The runtime of the task that fills the cache.
    pub(super) runtime: Handle,
}

impl Shared {
    pub(super) fn new(state: State, trusted: bool) -> Shared {
        Shared {
            begun: Instant::now(),
            seen: watch::Sender::new(state.newest.revision),
            state: Mutex::new(state),
            trusted: AtomicBool::new(trusted),
            silent: AtomicBool::new(false),
            ask: Notify::new(),
            by_node: Indexes::default(),
            runtime: Handle::current(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }

    /// Changes the state, and wakes the readers that wait for a revision.
    pub(super) fn change(&self, change: impl FnOnce(&mut State, Duration)) {
        let mut state = self.state();
        change(&mut state, self.begun.elapsed());
        self.seen.send_replace(state.newest.revision);
    }
}
