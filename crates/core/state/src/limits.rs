//! How much work is done at a time, and how much memory sorted lists may use.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use crate::rejection::Failure;

/// Limits of one member. They never affect the result of an entry, so members may have different limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Number of rows in a slice of a large read; at least 1.
    pub slice_rows: usize,
    /// Number of operations or deleted keys in a part of an entry, each taking about a microsecond; at least 1.
    pub part_keys: usize,
    /// Number of in-memory rows that one operation of a transaction reads without interruption.
    pub inline_rows: usize,
    /// Memory of all sorted lists together, in bytes.
    pub sorted_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { slice_rows: 4096, part_keys: 1000, inline_rows: 64, sorted_bytes: 384 << 20 }
    }
}

impl Limits {
    /// Number of index entries that a slice visits. Some of their keys may not exist at the slice's revision.
    pub(crate) fn slice_looks(&self) -> usize {
        4 * self.slice_rows
    }

    /// Number of index entries that one operation of a transaction visits without interruption.
    pub(crate) fn inline_looks(&self) -> usize {
        4 * self.inline_rows
    }
}

/// The cost of finding both ends of a range, in the unit of [`Limits::part_keys`].
pub(crate) const RANGE_COST: usize = 16;

/// For lists up to this size, the total budget is raised by a twelfth, so that the small sorted lists used by locks
/// still work when large lists have exhausted the budget.
const SMALL_LIST_BYTES: usize = 256 << 10;

/// The memory that sorted lists use.
#[derive(Clone, Debug, Default)]
pub(crate) struct Budget {
    used: Arc<AtomicUsize>,
}

impl Budget {
    /// An empty reservation, within a total of `total_max` bytes.
    pub(crate) fn charge(&self, total_max: usize) -> Charge {
        Charge { budget: self.clone(), total_max, bytes: 0 }
    }
}

/// The memory reserved for one list. Dropping this releases the reservation, on any thread.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Budget,
    total_max: usize,
    bytes: usize,
}

impl Charge {
    /// Reserves `bytes` in total, unless more is reserved already.
    ///
    /// # Errors
    /// `OverBudget`.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<(), Failure> {
        let Some(more) = bytes.checked_sub(self.bytes).filter(|more| *more > 0) else { return Ok(()) };
        let max = self.total_max + if bytes <= SMALL_LIST_BYTES { self.total_max / 12 } else { 0 };
        let add = |used: usize| Some(used + more).filter(|used| *used <= max);
        self.budget.used.try_update(Relaxed, Relaxed, add).map_err(|_| Failure::OverBudget)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Shrinks the reservation to `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let less = self.bytes.saturating_sub(bytes);
        self.budget.used.fetch_sub(less, Relaxed);
        self.bytes -= less;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// A step of a job ends after this many bytes of rows.
pub(crate) const STEP_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_lists_leave_room_for_small_ones() {
        const TOTAL: usize = 12 * SMALL_LIST_BYTES;
        let budget = Budget::default();
        let mut large = budget.charge(TOTAL);
        let mut other = budget.charge(TOTAL);
        large.grow_to(TOTAL).unwrap();
        assert!(large.grow_to(TOTAL + 1).is_err());
        other.grow_to(SMALL_LIST_BYTES).unwrap();
        assert!(budget.charge(TOTAL).grow_to(1).is_err());
        assert!(other.grow_to(SMALL_LIST_BYTES + 1).is_err());
        drop(large);
        other.grow_to(TOTAL).unwrap();
    }
}
