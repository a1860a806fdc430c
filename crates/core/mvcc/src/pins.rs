//! Pins: a read that takes several steps pins its revision.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use crate::{MvccError, limits::PINNED_REVISIONS_MAX};

/// Keeps the rows that are visible at a revision from being deleted. Released when it is dropped, on any
/// thread.
///
/// A later compaction is accepted, and hides older revisions from new reads, but it deletes nothing until the
/// pin is dropped. So the owner of a pin must limit its lifetime.
#[derive(Clone, Debug)]
pub struct Pin {
    revision: i64,
    holders: Arc<()>,
}

impl Pin {
    /// The revision that remains readable.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

/// The pinned revisions.
#[derive(Default)]
pub(crate) struct Pins {
    /// Entries without any remaining pin are removed by the next call.
    by_revision: BTreeMap<i64, Weak<()>>,
}

impl Pins {
    /// Pins a revision that is readable now.
    ///
    /// # Errors
    /// `TooManyPins`.
    pub(crate) fn pin(&mut self, revision: i64) -> Result<Pin, MvccError> {
        let pin = self.hold(revision);
        let is_new = Arc::strong_count(&pin.holders) == 1;
        if is_new && self.by_revision.len() > PINNED_REVISIONS_MAX {
            Err(MvccError::TooManyPins)
        } else {
            Ok(pin)
        }
    }

    /// Like [`Pins::pin`], regardless of the number of pins.
    pub(crate) fn hold(&mut self, revision: i64) -> Pin {
        if let Some(holders) = self.by_revision.get(&revision).and_then(Weak::upgrade) {
            return Pin { revision, holders };
        }
        if self.by_revision.len() >= PINNED_REVISIONS_MAX {
            self.drop_released();
        }
        let holders = Arc::new(());
        self.by_revision.insert(revision, Arc::downgrade(&holders));
        Pin { revision, holders }
    }

    /// Whether `pin` belongs to this store.
    pub(crate) fn holds(&self, pin: &Pin) -> bool {
        self.by_revision
            .get(&pin.revision)
            .is_some_and(|holders| std::ptr::eq(holders.as_ptr(), Arc::as_ptr(&pin.holders)))
    }

    /// The lowest pinned revision.
    pub(crate) fn oldest(&mut self) -> Option<i64> {
        self.drop_released();
        self.by_revision.keys().next().copied()
    }

    fn drop_released(&mut self) {
        self.by_revision.retain(|_, holders| holders.strong_count() > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn are_shared_bounded_and_released_by_drop() {
        let mut pins = Pins::default();
        let first = pins.pin(5).unwrap();
        let again = pins.pin(5).unwrap();
        let lower = pins.pin(3).unwrap();
        assert!(pins.holds(&first) && pins.holds(&lower));
        assert!(!Pins::default().holds(&first));
        drop(lower);
        assert_eq!(pins.oldest(), Some(5));
        drop(first);
        assert_eq!(pins.oldest(), Some(5));
        drop(again);
        assert_eq!(pins.oldest(), None);

        let mut held: Vec<_> = (0..PINNED_REVISIONS_MAX as i64).map(|rev| pins.pin(rev).unwrap()).collect();
        assert!(matches!(pins.pin(-1), Err(MvccError::TooManyPins)));
        assert!(pins.pin(7).is_ok(), "this revision is already pinned");
        held.truncate(1);
        assert!(pins.pin(1_000_000).is_ok(), "released pins no longer count");
    }
}
