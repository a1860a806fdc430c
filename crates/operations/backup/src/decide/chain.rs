//! Ties each object to the history before it: a running hash over all revisions, of which deltas and seals record some
//! values. Two objects that record different values for one revision belong to different histories.

use serde::{Deserialize, Serialize};

use super::{
    delta::{Builder, Row},
    follow::Mask,
};

/// Set in the id of a chain whose hashes are masked.
const MASKED: u32 = 1;

/// The value of a chain's hash at one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Link {
    /// The last revision that the hash covers.
    pub(crate) revision: i64,
    /// Identifies the revision at which the chain began, in 31 bits. Only links of one chain can be compared. A new
    /// chain begins after objects without links, so a difference always means another history, never another writer.
    pub(crate) chain: u32,
    pub(crate) hash: u32,
}

/// Computes the links for the deltas of one writer.
#[derive(Clone, Debug)]
pub(crate) struct Chain {
    /// Hides the hashes of an encrypted backup, which could confirm guesses of values.
    mask: Option<Mask>,
    /// The unmasked link at the end of the last closed delta.
    closed: Link,
    /// The unmasked link at the newest revision.
    newest: Link,
    /// The link of the open delta whose revision has the most trailing zero bits. Writers of two histories cut their
    /// deltas at different revisions, but both record these, so they can be compared without a private key.
    roundest: Option<Link>,
}

impl Chain {
    /// A chain whose next revision is `next`. It continues `last` if that is the link of the revision before.
    pub(crate) fn new(next: i64, last: Option<Link>, mask: Option<Mask>) -> Chain {
        let revision = next - 1;
        let masked = if mask.is_some() { MASKED } else { 0 };
        let newest = match last.filter(|last| last.revision == revision && last.chain & MASKED == masked) {
            Some(last) => toggle_mask(last, mask.as_ref()),
            None => {
                let chain = (crc32c::crc32c(&next.to_le_bytes()) >> 2) << 1 | masked;
                Link { revision, chain, hash: 0 }
            }
        };
        Chain { mask, closed: newest, newest, roundest: None }
    }

    /// Adds a revision to the open delta.
    pub(crate) fn add(&mut self, delta: &mut Builder, revision: i64, rows: &[Row]) {
        delta.revision(revision, rows);
        let hash = crc32c::crc32c_append(self.newest.hash, &delta.last_checksum().to_le_bytes());
        self.newest = Link { revision, hash, ..self.newest };
        if self.roundest.is_none_or(|known| revision.trailing_zeros() > known.revision.trailing_zeros()) {
            self.roundest = Some(self.newest);
        }
    }

    /// Records the links in the open delta, which is complete.
    pub(crate) fn close(&mut self, delta: &mut Builder) {
        let before = std::mem::replace(&mut self.closed, self.newest);
        let mut links =
            Vec::from_iter([Some(before), self.roundest.take(), Some(self.newest)].into_iter().flatten());
        links.dedup();
        for link in links {
            delta.link(toggle_mask(link, self.mask.as_ref()));
        }
    }

    /// The link at the end of the last closed delta, as it is stored.
    pub(crate) fn link(&self) -> Link {
        toggle_mask(self.closed, self.mask.as_ref())
    }
}

/// Masks an unmasked link, and unmasks a masked one.
fn toggle_mask(link: Link, mask: Option<&Mask>) -> Link {
    mask.map_or(link, |mask| Link { hash: link.hash ^ mask.pad(link.chain, link.revision), ..link })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extended(mut chain: Chain, revisions: std::ops::RangeInclusive<i64>, byte: u8) -> Link {
        let mut delta = Builder::default();
        for revision in revisions {
            chain.add(&mut delta, revision, &[Row { tombstone: false, row: vec![byte] }]);
        }
        chain.close(&mut delta);
        chain.link()
    }

    #[test]
    fn a_link_depends_on_the_history_and_not_on_the_writer() {
        for mask in [None, Some(Mask::new(b"secret"))] {
            let begin = |next, last| Chain::new(next, last, mask.clone());
            let whole = extended(begin(5, None), 5..=20, 1);
            let half = extended(begin(5, None), 5..=9, 1);
            assert_eq!(extended(begin(10, Some(half)), 10..=20, 1), whole);
            let other_half = extended(begin(5, None), 5..=9, 2);
            let other = extended(begin(10, Some(other_half)), 10..=20, 1);
            assert!(other.chain == whole.chain && other.hash != whole.hash, "only earlier revisions differ");
            assert_ne!(extended(begin(10, None), 10..=20, 1).chain, whole.chain);
        }
    }

    #[test]
    fn masked_hashes_depend_on_the_secret() {
        let hash = |mask| extended(Chain::new(5, None, mask), 5..=9, 1).hash;
        let hashes = [None, Some(Mask::new(b"a")), Some(Mask::new(b"b"))].map(hash);
        assert!(hashes[0] != hashes[1] && hashes[1] != hashes[2]);
    }
}
