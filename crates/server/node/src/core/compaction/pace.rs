//! Limits the deletes of a compaction to the rate that the backend can sustain.
//!
//! To delete a row, the backend reads its page. From the disk, that takes a hundred times longer than from memory.
//! Meanwhile, all new writes wait in memory behind the deletes, and are refused once there are too many.

use std::time::Duration;

use crate::api::input::Deletes;

/// How long the deletes of one batch should take.
const BATCH_TIME: Duration = Duration::from_millis(100);
/// Rows for the first batch of a compaction. It deletes the oldest rows, which are the least likely to be in memory.
const ROWS_FIRST: usize = 1000;
const ROWS_MIN: usize = 50;
/// Bounds the delay if the next rows are much slower than the last ones.
const ROWS_MAX: usize = 10_000;

/// How many rows may be deleted between two commits of the backend.
#[derive(Debug)]
pub(super) struct Pace {
    rows: usize,
    used: usize,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace { rows: ROWS_FIRST, used: 0 }
    }
}

impl Pace {
    /// Rows that may still be deleted before the next commit.
    pub(super) fn left(&self) -> usize {
        self.rows.saturating_sub(self.used)
    }

    pub(super) fn deleted(&mut self, rows: usize) {
        self.used += rows;
    }

    /// A batch with `deletes` was committed.
    pub(super) fn committed(&mut self, deletes: Deletes) {
        self.used = 0;
        // Timing a few deletes, such as those for leases, is not meaningful.
        if deletes.count >= ROWS_MIN {
            let fitting = BATCH_TIME.as_nanos() * deletes.count as u128 / deletes.took.as_nanos().max(1);
            self.rows = (fitting.min(2 * self.rows as u128) as usize).clamp(ROWS_MIN, ROWS_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of the next batches, if each delete takes this long.
    fn batches<const N: usize>(pace: &mut Pace, micros: u64) -> [usize; N] {
        [(); N].map(|()| {
            let count = pace.left();
            pace.deleted(count);
            assert_eq!(pace.left(), 0);
            pace.committed(Deletes { count, took: Duration::from_micros(micros * count as u64) });
            count
        })
    }

    #[test]
    fn batches_follow_the_speed_of_the_backend() {
        let mut pace = Pace::default();
        assert_eq!(batches(&mut pace, 500), [1000, 200, 200]);
        assert_eq!(batches(&mut pace, 0), [200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
        assert_eq!(batches(&mut pace, 20_000), [10_000, 50, 50]);
    }

    #[test]
    fn a_batch_without_rows_changes_nothing() {
        let mut pace = Pace::default();
        pace.committed(Deletes { count: 1, took: Duration::from_secs(1) });
        assert_eq!(pace.left(), ROWS_FIRST);
    }
}
