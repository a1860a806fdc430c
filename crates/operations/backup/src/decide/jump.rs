//! The revision at which a restored, recovered or migrated cluster begins. It must be above all revisions that clients have
//! seen, also those of earlier attempts that have left no record.
//!
//! So every such cluster begins at a revision that only depends on the date, and that grows faster than clusters write. None
//! is ever ahead of it, however many recoveries have led to it.

use super::time::{DAY, Time};

/// No cluster writes this many revisions after its last backup, so only a jump leads above it.
pub(crate) const RAISED_BY: i64 = 1_000_000_000;
/// What each millisecond adds.
const PER_MILLISECOND: i64 = 100;
/// The smallest jump.
const JUMP_MIN: i64 = 1000 * PER_MILLISECOND;
/// Jumps are multiples of this, by which readers of a lineage tell a jump alone from one with unknown changes after it.
const STEP: i64 = 10_000;
/// The beginning of 2026.
const EPOCH: Time = Time(1_767_225_600_000);
/// A clock that is far ahead adds no more than these times, which leaves room for later jumps.
const SINCE_EPOCH_MAX: u64 = 16 * 365 * DAY;
const SINCE_WRITTEN_MAX: u64 = 365 * DAY;
/// No clock raises a revision beyond this. Clients in Lua round numbers from 10^14 on.
const CEILING: i64 = 90_000_000_000_000;

/// The first revision of a cluster that follows one whose `newest` known revision was `written` at that time. `None` if it
/// would overflow.
#[must_use]
pub fn raised_revision(newest: i64, written: Option<Time>, now: Time) -> Option<i64> {
    let since = |time: Time, max: u64| now.since(time).min(max).cast_signed() * PER_MILLISECOND;
    let of_date = since(EPOCH, SINCE_EPOCH_MAX);
    let jump = if of_date - JUMP_MIN >= newest.max(RAISED_BY) {
        of_date - newest
    } else {
        // This clock is behind or stands still, or an earlier one was ahead. With the age, a second attempt still begins higher.
        let by_age = RAISED_BY + written.map_or(0, |time| since(time, SINCE_WRITTEN_MAX));
        by_age.min(CEILING.saturating_sub(newest)).max(RAISED_BY)
    };
    newest.checked_add(jump - jump % STEP)
}

/// Whether the revisions from `first`, which follows the end of a lineage, to `last` are exactly those that a jump skips.
pub(crate) fn is_jump(first: i64, last: i64) -> bool {
    let skipped = last - first + 1;
    last >= RAISED_BY && skipped >= JUMP_MIN && skipped % STEP == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::time::{HOUR, SECOND};

    const NOW: Time = Time(EPOCH.0 + 400 * DAY + 123);

    fn after(millis: u64) -> Time {
        Time(NOW.0 + millis)
    }

    #[test]
    fn a_second_attempt_begins_above_the_first_whatever_their_sources() {
        let sources = [(50, Some(Time(NOW.0 - 30 * DAY))), (9_000_000, Some(NOW)), (70, None)];
        for (first, written) in sources {
            let reached = raised_revision(first, written, NOW).unwrap() + 50_000;
            for (second, written) in sources {
                assert!(raised_revision(second, written, after(SECOND)).unwrap() > reached);
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn each_recovery_begins_above_all_earlier_ones_whichever_it_knows_of(
            steps in proptest::collection::vec((0..99usize, 0..99i64, 10 * SECOND..HOUR, 0..80i64), 1..9),
        ) {
            // The first and last revision of each cluster, and when it began.
            let mut clusters = vec![(1, 5000, NOW)];
            let mut now = NOW;
            for (source, known_percent, lifetime, writes_per_millisecond) in steps {
                let (first, last, begun) = clusters[source % clusters.len()];
                let start = raised_revision(first + (last - first) * known_percent / 100, Some(begun), now).unwrap();
                proptest::prop_assert!(clusters.iter().all(|&(_, last, _)| start > last));
                clusters.push((start, start + lifetime.cast_signed() * writes_per_millisecond, now));
                now = Time(now.0 + lifetime);
            }
        }
    }

    #[test]
    fn attempts_after_a_clock_that_was_ahead_grow_too() {
        let newest = raised_revision(50, None, after(DAY)).unwrap() + 7;
        let [first, second] = [1, 2].map(|n| raised_revision(newest, Some(NOW), after(n * SECOND)).unwrap());
        assert_eq!([first - newest, second - first], [RAISED_BY + 100_000, 100_000]);
    }

    #[test]
    fn a_wrong_clock_neither_lowers_the_revision_nor_uses_up_the_range() {
        for now in [Time(0), Time(NOW.0 - HOUR)] {
            assert!(raised_revision(50, Some(NOW), now) >= Some(50 + RAISED_BY));
        }
        let mut newest = raised_revision(50, Some(Time(0)), Time(u64::MAX)).unwrap();
        assert!(newest < CEILING * 2 / 3);
        for _ in 0..1000 {
            let next = raised_revision(newest, Some(Time(0)), Time(u64::MAX)).unwrap();
            assert!(next >= newest + RAISED_BY && next < 100_000_000_000_000);
            newest = next;
        }
        assert_eq!(raised_revision(i64::MAX - 5, None, NOW), None);
    }

    #[test]
    fn a_jump_is_told_from_changes_after_it() {
        for start in [raised_revision(53, Some(NOW), after(4567)).unwrap(), 53 + RAISED_BY] {
            assert!(is_jump(54, start) && !is_jump(54, start + 1) && !is_jump(53, start));
        }
        let first = raised_revision(53, None, NOW).unwrap();
        assert!(is_jump(first + 1, raised_revision(first, Some(NOW), after(2 * SECOND)).unwrap()));
        assert!(!is_jump(1, JUMP_MIN));
    }
}
