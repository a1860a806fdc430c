//! Keeps members of different foundings ([`node::FoundingId`]) or histories ([`node::LogSamples`]) apart.
//!
//! Each request for raft or a repair, and each response, carries the claim of its sender. A stream remembers the claim of
//! its other end, because this member may learn its own founding, or commit other entries, while the stream is open.

use std::sync::{
    Mutex, OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use http::{HeaderMap, HeaderValue};
use node::{FoundingClaim, FoundingId, LogSamples, Origin};
use os::IgnorePoison;

use crate::rejection::Rejection;

/// Only Mainstay sends this header.
const HEADER: &str = "x-mainstay-founding";
/// Nor this one.
const LOG_HEADER: &str = "x-mainstay-log";
/// The text of a refusal.
pub(crate) const MISMATCH: &str = "the members belong to different foundings or histories of the cluster";

/// The claim of this member. It only ever moves from pending, through missing, to known.
#[derive(Debug, Default)]
pub(crate) struct OwnFounding {
    id: AtomicU64,
    is_missing: AtomicBool,
    origin: OnceLock<Option<Origin>>,
    samples: Mutex<LogSamples>,
    /// Counts the changes of `samples`, so that a stream need not compare them for each message.
    samples_version: AtomicU64,
}

/// What another member has said in a request or a response.
pub(crate) struct Claims {
    pub(crate) founding: Option<FoundingClaim>,
    samples: Option<LogSamples>,
    /// The version of this member's samples with which they agree.
    agreed_version: u64,
}

impl Claims {
    pub(crate) fn of(headers: &HeaderMap) -> Claims {
        let samples = headers.get(LOG_HEADER).and_then(|value| LogSamples::parse(value.to_str().ok()?));
        Claims { founding: claim_in(headers), samples, agreed_version: 0 }
    }
}

impl OwnFounding {
    pub(crate) fn set(&self, claim: FoundingClaim) {
        match claim {
            FoundingClaim::Pending(origin) => _ = self.origin.set(origin),
            FoundingClaim::Missing => self.is_missing.store(true, Relaxed),
            FoundingClaim::Known(id) => self.id.store(id.0.get(), Relaxed),
        }
    }

    pub(crate) fn set_samples(&self, samples: &LogSamples) {
        self.samples.lock().ignore_poison().clone_from(samples);
        self.samples_version.fetch_add(1, Relaxed);
    }

    /// Adds the claims of this member to a request or a response.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        add(self.claim(), headers);
        let samples = self.samples.lock().ignore_poison().to_string();
        headers.insert(LOG_HEADER, HeaderValue::try_from(samples).expect("digits and separators"));
    }

    fn claim(&self) -> FoundingClaim {
        match self.id.load(Relaxed).try_into() {
            Ok(id) => FoundingClaim::Known(FoundingId(id)),
            Err(_) if self.is_missing.load(Relaxed) => FoundingClaim::Missing,
            Err(_) => FoundingClaim::Pending(self.origin.get().copied().flatten()),
        }
    }

    /// Why this member must exchange nothing with one that makes these claims.
    pub(crate) fn conflict(&self, other: &mut Claims) -> Option<Rejection> {
        self.other_founding(other.founding).or_else(|| self.other_history(other))
    }

    fn other_history(&self, other: &mut Claims) -> Option<Rejection> {
        let version = self.samples_version.load(Relaxed);
        let theirs = other.samples.as_ref().filter(|_| other.agreed_version != version)?;
        let index = self.samples.lock().ignore_poison().differ_at(theirs);
        if index.is_none() {
            other.agreed_version = version;
        }
        index.map(|index| Rejection::OtherHistory { index })
    }

    fn other_founding(&self, other: Option<FoundingClaim>) -> Option<Rejection> {
        let own = self.claim();
        let theirs = other.filter(|theirs| own.contradicts(*theirs))?;
        Some(match own.id().zip(theirs.id()) {
            Some((own, theirs)) => Rejection::OtherFounding { own, theirs },
            None => Rejection::OtherOrigin { own: own.origin()?, theirs: theirs.origin()? },
        })
    }

    pub(crate) fn differs_from(&self, other: &mut Claims) -> bool {
        self.conflict(other).is_some()
    }
}

pub(crate) fn claim_in(headers: &HeaderMap) -> Option<FoundingClaim> {
    FoundingClaim::parse(headers.get(HEADER)?.to_str().ok()?)
}

pub(crate) fn add(claim: FoundingClaim, headers: &mut HeaderMap) {
    headers.insert(HEADER, HeaderValue::try_from(claim.to_string()).expect("letters and digits"));
}
