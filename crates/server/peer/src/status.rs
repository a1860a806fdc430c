//! Whether another member can be reached.

use std::{
    fmt,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU8, Ordering},
    },
    time::{Duration, Instant},
};

use node::FoundingClaim;
use os::IgnorePoison;
use telemetry::{log, metrics};

use crate::{Stream, announcement::Location, rejection::Rejection};

/// See [`node::Peers::founding`].
const CLAIM_AGE_MAX: Duration = Duration::from_secs(8);

/// Set when a stream opens, and cleared when the member is found to refuse connections.
const HAS_RUN: u8 = 1 << 7;

/// Reachability of one member.
#[derive(Debug)]
pub(crate) struct Status {
    local: String,
    remote: String,
    since: Mutex<Option<Instant>>,
    /// Whether `since` is set, for callers that check on every frame.
    is_active: AtomicBool,
    /// The last version that the member reported.
    version: Mutex<Option<String>>,
    fails_over: AtomicBool,
    location: Mutex<Location>,
    /// One bit for each open stream from the member, and [`HAS_RUN`].
    streams: AtomicU8,
    /// What it has last said about its founding, and when it was asked.
    founding: Mutex<Option<(FoundingClaim, Instant)>>,
    /// Why it has refused the last dial.
    rejection: Mutex<Option<Rejection>>,
}

impl Status {
    pub(crate) fn new(local: impl fmt::Display, remote: impl fmt::Display) -> Status {
        Status {
            local: local.to_string(),
            remote: remote.to_string(),
            since: Mutex::new(None),
            is_active: AtomicBool::new(false),
            version: Mutex::default(),
            fails_over: AtomicBool::new(false),
            location: Mutex::default(),
            streams: AtomicU8::new(0),
            founding: Mutex::default(),
            rejection: Mutex::default(),
        }
    }

    fn since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.since.lock().ignore_poison()
    }

    pub(crate) fn active_since(&self) -> Option<Instant> {
        *self.since()
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// The member's server version; `None` while it does not respond.
    pub(crate) fn version(&self) -> Option<String> {
        self.version.lock().ignore_poison().clone()
    }

    pub(crate) fn set_version(&self, version: Option<String>) {
        *self.version.lock().ignore_poison() = version;
    }

    pub(crate) fn location(&self) -> MutexGuard<'_, Location> {
        self.location.lock().ignore_poison()
    }

    /// See [`node::Peers::fails_over`].
    pub(crate) fn fails_over(&self) -> bool {
        self.fails_over.load(Ordering::Relaxed)
    }

    /// Records that the member has opened a stream, and whether it announced fast failover.
    pub(crate) fn opened(&self, stream: Stream, fails_over: bool) {
        self.fails_over.store(fails_over, Ordering::Relaxed);
        self.streams.fetch_or(HAS_RUN | 1 << stream as u8, Ordering::Relaxed);
    }

    pub(crate) fn closed(&self, stream: Stream) {
        self.streams.fetch_and(!(1 << stream as u8), Ordering::Relaxed);
    }

    /// Records that the member refuses connections. Returns `true` the first time after all its streams have closed.
    ///
    /// The dial of one stream is enough. Linux can drop a SYN that meets a closing listener, and that dial is refused
    /// only a second later.
    pub(crate) fn refused(&self) -> bool {
        self.streams.compare_exchange(HAS_RUN, 0, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// See [`node::Peers::founding`]. An open stream shows that the member knows this one.
    pub(crate) fn founding(&self) -> Option<FoundingClaim> {
        let (claim, asked_at) = (*self.founding.lock().ignore_poison())?;
        (self.streams.load(Ordering::Relaxed) != 0 && asked_at.elapsed() < CLAIM_AGE_MAX).then_some(claim)
    }

    pub(crate) fn set_founding(&self, claim: Option<FoundingClaim>, asked_at: Instant) {
        *self.founding.lock().ignore_poison() = claim.map(|claim| (claim, asked_at));
    }

    pub(crate) fn rejection(&self) -> Option<Rejection> {
        self.rejection.lock().ignore_poison().clone()
    }

    /// Logs a rejection when it begins.
    pub(crate) fn set_rejection(&self, rejection: Option<Rejection>) {
        let mut last = self.rejection.lock().ignore_poison();
        if let Some(why) = rejection.as_ref().filter(|_| last.is_none()) {
            log!(Warn, "another member refuses to send messages to this one", "local-member-id" => self.local.clone(),
                "remote-peer-id" => self.remote.clone(), "reason" => why.to_string());
        }
        *last = rejection;
    }

    /// Records that a message was delivered.
    pub(crate) fn activate(&self) {
        let mut since = self.since();
        if since.is_none() {
            log!(Info, "peer became active", "peer-id" => self.remote.clone());
            *since = Some(Instant::now());
            self.is_active.store(true, Ordering::Relaxed);
            metrics().network_active_peers.with(&[&self.local, &self.remote]).add(1);
        }
    }

    /// Records that `action` on `what` has failed.
    pub(crate) fn deactivate(&self, action: &str, what: &str, reason: &dyn fmt::Display) {
        let error = || format!("failed to {action} {} on {what} ({reason})", self.remote);
        let mut since = self.since();
        self.is_active.store(false, Ordering::Relaxed);
        if since.take().is_none() {
            return log!(Debug, "peer deactivated again", "peer-id" => self.remote.clone(), "error" => error());
        }
        log!(Warn, "peer became inactive (message send to peer failed)",
            "peer-id" => self.remote.clone(), "error" => error());
        self.count_lost();
        metrics().network_disconnected_peers_total.with(&[&self.local, &self.remote]).inc();
    }

    fn count_lost(&self) {
        metrics().network_active_peers.with(&[&self.local, &self.remote]).add(-1);
    }
}

impl Drop for Status {
    fn drop(&mut self) {
        if self.since().is_some() {
            self.count_lost();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_refusal_reports_a_member_whose_streams_have_all_closed() {
        let status = Status::new("a3", "b4");
        assert!(!status.refused(), "it has never run");
        for _restart in 0..2 {
            status.opened(Stream::Message, true);
            status.opened(Stream::MsgApp, true);
            status.closed(Stream::Message);
            assert!(!status.refused(), "a stream is open");
            status.closed(Stream::MsgApp);
            assert!(status.refused());
            assert!(!status.refused(), "it has been reported");
        }
    }

    #[test]
    fn a_change_is_logged_once() {
        let status = Status::new("a1", "b2");
        let gauge = metrics().network_active_peers.with(&["a1", "b2"]);
        let lost = metrics().network_disconnected_peers_total.with(&["a1", "b2"]);
        status.activate();
        let since = status.active_since().unwrap();
        status.activate();
        assert_eq!((status.active_since(), gauge.value()), (Some(since), 1));
        status.deactivate("dial", "stream Message", &"no");
        status.deactivate("dial", "stream Message", &"no");
        assert_eq!((status.active_since(), gauge.value(), lost.value()), (None, 0, 1));
        status.activate();
        drop(status);
        assert_eq!((gauge.value(), lost.value()), (0, 1));
    }
}
