//! Logs why connections fail before they have a request.

use std::{
    collections::BTreeSet,
    sync::Mutex,
    time::{Duration, Instant},
};

use os::IgnorePoison;
use serve::Notice;
use telemetry::log;

/// Each reason is logged once in this time, since load balancers and retrying clients repeat theirs.
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of reasons in one window.
const REASONS_MAX: usize = 32;

/// The reasons that were logged in the current window, and its start.
#[derive(Default)]
pub(super) struct Notices(Mutex<(BTreeSet<String>, Option<Instant>)>);

impl Notices {
    pub(super) fn log(&self, notice: Notice) {
        match notice {
            Notice::Rejected { remote, error, .. } => {
                if self.is_new(&error, Instant::now()) {
                    log!(Warn, "rejected connection", "remote-addr" => remote, "error" => error);
                }
            }
            Notice::AcceptFailed { error } => log!(Warn, "accept failed; trying again", "error" => error),
            Notice::TlsReloadFailed { error } => {
                log!(Warn, "changed TLS files cannot be used; the old ones stay in force", "error" => error);
            }
        }
    }

    fn is_new(&self, reason: &str, now: Instant) -> bool {
        let (reasons, start) = &mut *self.0.lock().ignore_poison();
        if start.is_none_or(|start| now >= start + WINDOW) {
            reasons.clear();
            *start = Some(now);
        }
        reasons.len() < REASONS_MAX && reasons.insert(reason.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_logged_once_in_a_window() {
        let notices = Notices::default();
        let now = Instant::now();
        assert!(
            notices.is_new("a", now) && notices.is_new("b", now) && !notices.is_new("a", now + WINDOW / 2)
        );
        assert!(notices.is_new("a", now + WINDOW));
        assert_eq!(
            (0..100).filter(|number| notices.is_new(&number.to_string(), now + WINDOW)).count(),
            REASONS_MAX - 1
        );
    }
}
