//! Passes a write that has waited for a leader in vain on to another member.
//!
//! etcd's Go client never repeats a write that has failed. But gRPC's library repeats a call once, at its next endpoint,
//! if the stream is refused. A member does that only when the write's time is up, in place of the error. Any earlier, the
//! call could fail at a second member although a leader would have returned in time.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use super::Call;
use crate::slow::Asked;

/// How many writes are remembered at least.
const REMEMBERED: usize = 4096;

/// The writes that one network thread has passed on. One that comes back gets etcd's error, because its client would not
/// repeat it again.
#[derive(Default)]
pub(crate) struct PassedOn {
    hasher: RandomState,
    recent: HashSet<u64>,
    older: HashSet<u64>,
}

impl PassedOn {
    /// Whether this write is not back from being passed on. It is then remembered.
    fn is_new(&mut self, remote: &str, request: &[u8]) -> bool {
        let write = self.hasher.hash_one((remote, request));
        if self.recent.remove(&write) || self.older.remove(&write) {
            return false;
        }
        if self.recent.len() >= REMEMBERED {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(write)
    }
}

impl Call {
    /// Refuses the stream of a write that was never proposed, if the client will repeat it. Only short requests are still
    /// at hand, and those are well within what the client keeps for a second attempt.
    pub(super) fn pass_on(&mut self) {
        if let Some(Asked::Later(request)) = &self.asked
            && self.repeats_refused
            && self.thread.passed_on.borrow_mut().is_new(&self.remote, request)
        {
            self.exchange.refuse_stream();
        }
    }
}
