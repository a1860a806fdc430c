//! Writes of a controller that its informers may not have received yet.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use mainstay_client::{Key, Revision};

/// The writes of one task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Own {
    /// The written keys and their revisions.
    keys: Vec<(Key, Revision)>,
    /// The last revision that may have changed any key.
    anywhere: Revision,
    /// Number of writes with an unknown result.
    open: u32,
}

impl Own {
    /// Records the start of a write.
    pub(crate) fn begin(&mut self) {
        self.open += 1;
    }

    /// Records that the result of a write is known.
    pub(crate) fn end(&mut self) {
        self.open = self.open.saturating_sub(1);
    }

    pub(crate) fn changed(&mut self, key: Key, revision: Revision) {
        self.keys.push((key, revision));
    }

    pub(crate) fn changed_anything(&mut self, revision: Revision) {
        self.anywhere = self.anywhere.max(revision);
    }

    /// Whether any write has an unknown result. If so, the current revision must be fetched from the store.
    pub(crate) fn is_unknown(&self) -> bool {
        self.open > 0
    }

    /// The revision of the last write under a prefix. The informer receives an event for that write.
    pub(crate) fn below(&self, prefix: &[u8]) -> Revision {
        let below = self.keys.iter().filter(|(key, _)| key.starts_with(prefix));
        below.map(|(_, revision)| *revision).max().unwrap_or_default()
    }

    /// The last revision that may have changed keys under any prefix. An informer may receive no event for it.
    pub(crate) fn anywhere(&self) -> Revision {
        self.anywhere
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_prefix_waits_for_its_own_keys() {
        let mut own = Own::default();
        own.changed("a/1".into(), Revision(5));
        own.changed("b/1".into(), Revision(7));
        own.changed("a/2".into(), Revision(4));
        assert_eq!(
            (own.below(b"a/"), own.below(b""), own.below(b"c/")),
            (Revision(5), Revision(7), Revision(0))
        );
        own.begin();
        own.begin();
        own.end();
        assert!(own.is_unknown());
        own.end();
        assert!(!own.is_unknown());
    }
}
