//! Keeps members of different foundings apart ([`node::FoundingId`]).
//!
//! Each request for raft or a repair, and each response, carries the claim of its sender. A stream remembers the claim of
//! its other end, because this member may learn its own founding while the stream is open.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use http::{HeaderMap, HeaderValue};
use node::{FoundingClaim, FoundingId, Origin};

use crate::rejection::Rejection;

/// Only Mainstay sends this header.
pub(crate) const HEADER: &str = "x-mainstay-founding";
/// The text of a refusal.
pub(crate) const MISMATCH: &str = "the members belong to different foundings of the cluster";

/// The claim of this member. It only ever moves from pending, through missing, to known.
#[derive(Debug, Default)]
pub(crate) struct OwnFounding {
    id: AtomicU64,
    is_missing: AtomicBool,
    origin: OnceLock<Option<Origin>>,
}

impl OwnFounding {
    pub(crate) fn set(&self, claim: FoundingClaim) {
        match claim {
            FoundingClaim::Pending(origin) => _ = self.origin.set(origin),
            FoundingClaim::Missing => self.is_missing.store(true, Relaxed),
            FoundingClaim::Known(id) => self.id.store(id.0.get(), Relaxed),
        }
    }

    pub(crate) fn claim(&self) -> FoundingClaim {
        match self.id.load(Relaxed).try_into() {
            Ok(id) => FoundingClaim::Known(FoundingId(id)),
            Err(_) if self.is_missing.load(Relaxed) => FoundingClaim::Missing,
            Err(_) => FoundingClaim::Pending(self.origin.get().copied().flatten()),
        }
    }

    /// Why this member must exchange nothing with one that makes this claim.
    pub(crate) fn conflict(&self, other: Option<FoundingClaim>) -> Option<Rejection> {
        let own = self.claim();
        let theirs = other.filter(|theirs| own.contradicts(*theirs))?;
        Some(match own.id().zip(theirs.id()) {
            Some((own, theirs)) => Rejection::OtherFounding { own, theirs },
            None => Rejection::OtherOrigin { own: own.origin()?, theirs: theirs.origin()? },
        })
    }

    pub(crate) fn differs_from(&self, other: Option<FoundingClaim>) -> bool {
        self.conflict(other).is_some()
    }
}

pub(crate) fn claim_in(headers: &HeaderMap) -> Option<FoundingClaim> {
    FoundingClaim::parse(headers.get(HEADER)?.to_str().ok()?)
}

pub(crate) fn add(claim: FoundingClaim, headers: &mut HeaderMap) {
    headers.insert(HEADER, HeaderValue::try_from(claim.to_string()).expect("letters and digits"));
}
