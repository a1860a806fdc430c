//! The request to stop a member, which any thread can make.

use std::{
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use os::IgnorePoison;

/// Interval between checks of whether a member has exited.
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// Clones share the request.
#[derive(Clone, Debug, Default)]
pub struct Stop {
    /// Whether the stop is a kill; `None` until a stop is requested.
    state: Arc<(Mutex<Option<bool>>, Condvar)>,
    /// Set when a stop is requested, for code that polls instead of blocking.
    pub(crate) flag: Arc<AtomicBool>,
}

impl Stop {
    /// Requests a graceful stop.
    pub fn request(&self) {
        self.set(false);
    }

    /// Requests an abrupt stop, as if the process were killed.
    pub(crate) fn kill(&self) {
        self.set(true);
    }

    fn set(&self, is_kill: bool) {
        self.state.0.lock().ignore_poison().get_or_insert(is_kill);
        self.flag.store(true, Ordering::Relaxed);
        self.state.1.notify_all();
    }

    /// Whether a stop was requested.
    pub fn came(&self) -> bool {
        self.comes_within(Duration::ZERO)
    }

    pub(crate) fn is_kill(&self) -> bool {
        *self.state.0.lock().ignore_poison() == Some(true)
    }

    /// Waits for the request, for at most `time`. Returns whether it was made.
    pub(crate) fn comes_within(&self, time: Duration) -> bool {
        let state = self.state.0.lock().ignore_poison();
        let waited = self.state.1.wait_timeout_while(state, time, |state| state.is_none());
        waited.ignore_poison().0.is_some()
    }

    /// Waits until a stop is requested or `ended` returns `true`. Calls `ended` twice a second. Returns whether a stop
    /// was requested.
    pub fn wait(&self, mut ended: impl FnMut() -> bool) -> bool {
        while !self.comes_within(WATCH_INTERVAL) && !ended() {}
        self.came()
    }
}
