//! Finds the changes that are too recent to be reduced. Their age is measured by the times that writers have recorded,
//! because clocks can jump and writers can stop for weeks. Neither a jump nor an outage should make the last good state
//! count as old.

use super::Catalogue;
use crate::decide::time::{HOUR, Time};

/// A gap between two recorded times counts as at most this many milliseconds. If changes are further apart than this,
/// they are kept for longer than the configured period.
const APART: u64 = HOUR;

impl Catalogue {
    /// The start of the period in which every change is kept, for a retention of `points` milliseconds.
    pub(crate) fn exact_since(&self, points: u64, now: Time) -> Time {
        let times = self.recorded();
        let mut at = times.first().map_or(now, |newest| now.max(*newest));
        let mut since = at;
        let mut left = points;
        for time in times {
            let passed = at.since(time).min(APART);
            if passed > left {
                return since.min(Time(at.0 - left));
            }
            left -= passed;
            // If the clock was set back, newer changes have earlier times.
            since = since.min(time);
            at = time;
        }
        since
    }

    /// The times of all full backups and deltas. Begins with the time of the object that was written last, even if the
    /// clock has jumped.
    fn recorded(&self) -> Vec<Time> {
        let mut times = Vec::new();
        for history in &self.lineages {
            let lineage = history.lineage;
            times.extend(history.fulls.iter().map(|full| (lineage, full.revision(), full.time())));
            times.extend(history.deltas.iter().map(|delta| (lineage, delta.first, delta.time)));
        }
        times.sort_unstable();
        times.into_iter().rev().map(|(_, _, time)| time).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::{catalogue::tests::catalogue, names::DeltaName, time::DAY};

    /// A catalogue with a delta in each half hour of the first ten days, and then at these hours.
    fn busy(hours: &[u64]) -> Catalogue {
        let regular = (0..480).map(|half| half * HOUR / 2);
        let mut found = catalogue(&[(1, 1, 0)], &[(1, 2, 2)]);
        let history = &mut found.lineages[0];
        let delta = history.deltas[0];
        let times = regular.chain(hours.iter().map(|hour| hour * HOUR));
        let delta = |(at, time)| DeltaName { first: at, last: at, time: Time(time), ..delta };
        history.deltas = (2..).zip(times).map(delta).collect();
        found
    }

    #[test]
    fn neither_jumps_nor_pauses_make_changes_old() {
        let exact = |hours: &[u64], now: u64| busy(hours).exact_since(2 * DAY, Time(now * HOUR)).0;
        assert_eq!(exact(&[], 240), 8 * DAY);
        // The clock jumps ahead, or the writer was down for a year. The whole gap counts as one hour.
        assert_eq!(exact(&[], 9000), 8 * DAY + HOUR / 2);
        assert_eq!(exact(&[9000, 9001], 9001), 8 * DAY + 3 * HOUR / 2);
        // The clock is corrected after the jump.
        assert_eq!(exact(&[9000, 240, 241], 241), 8 * DAY + 3 * HOUR / 2);
        // The clock is set back: nothing newer than the jump is reduced.
        assert_eq!(exact(&[0, 1], 1), 0);
        assert_eq!(busy(&[]).exact_since(0, Time(240 * HOUR)).0, 10 * DAY);
    }
}
