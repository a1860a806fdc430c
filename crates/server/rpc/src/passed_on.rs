//! Remembers the writes that were passed on to another member; see `call::pass_on`.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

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
    pub(crate) fn is_new(&mut self, remote: &str, request: &[u8]) -> bool {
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
