//! Remembers this server's latest writes, so that it does not build on a cached entry that it has itself replaced.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::atomic::{AtomicI64, Ordering},
};

use mainstay_client::Revision;

/// Keys share the slots. The cache lags by a few writes, so it is rare that one of them has the slot of another key.
const SLOTS: usize = 512;

#[derive(Debug)]
pub(super) struct OwnWrites([AtomicI64; SLOTS]);

impl Default for OwnWrites {
    fn default() -> OwnWrites {
        OwnWrites([const { AtomicI64::new(0) }; SLOTS])
    }
}

impl OwnWrites {
    fn slot(&self, key: &str) -> &AtomicI64 {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        &self.0[hasher.finish() as usize % SLOTS]
    }

    pub(super) fn note(&self, key: &str, revision: Revision) {
        self.slot(key).fetch_max(revision.0, Ordering::Relaxed);
    }

    /// This server has not written the key after this revision.
    pub(super) fn latest(&self, key: &str) -> Revision {
        Revision(self.slot(key).load(Ordering::Relaxed))
    }
}
