//! The figures of a member over the last half hour, in bounded memory.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use serde_json::Value;

/// Time between two samples.
pub const STEP: Duration = Duration::from_secs(5);
/// The methods whose latency is charted. Others, such as locks, wait on purpose.
pub const KEY_METHODS: [&str; 4] = ["Range", "Put", "DeleteRange", "Txn"];
/// Number of samples in half an hour.
const SAMPLES_MAX: usize = 360;

/// Counts since the process started.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// Puts and deletions.
    pub writes: u64,
    /// Ranges.
    pub reads: u64,
    /// Calls of [`KEY_METHODS`].
    pub requests: u64,
    /// Their total duration.
    pub request_seconds: f64,
    /// The histogram of log syncs: the cumulative count for each upper bound in seconds, and the total count.
    pub syncs: (Vec<(f64, u64)>, u64),
    /// The present size of the database.
    pub db_bytes: i64,
}

/// The names of the series.
pub const NAMES: [&str; 5] = ["writes", "reads", "request_seconds", "sync_seconds", "db_bytes"];

/// The figures of one step, in the order of [`NAMES`].
type Sample = [Option<f64>; 5];

impl Totals {
    /// The figures of a step of this length, which began with the counts `before`.
    pub fn since(&self, before: &Totals, step: Duration) -> Sample {
        let rate = |now: u64, before: u64| Some(now.saturating_sub(before) as f64 / step.as_secs_f64());
        // The mean, because etcd's histogram begins at 5 ms, above most requests.
        let request_seconds = (self.requests > before.requests).then(|| {
            (self.request_seconds - before.request_seconds).max(0.0)
                / (self.requests - before.requests) as f64
        });
        let syncs = Some(slowest_of_100(&before.syncs, &self.syncs));
        [
            rate(self.writes, before.writes),
            rate(self.reads, before.reads),
            request_seconds,
            syncs,
            Some(self.db_bytes as f64),
        ]
        .map(|value| value.map(|value| (value * 1e6).round() / 1e6))
    }
}

/// The samples, oldest first.
#[derive(Debug, Default)]
pub struct Ring {
    before: Option<(Instant, Totals)>,
    /// Each with the beginning and the end of its step.
    samples: VecDeque<(Instant, Instant, Sample)>,
}

impl Ring {
    /// A ring whose first step begins with these counts.
    pub fn after(at: Instant, totals: Totals) -> Ring {
        Ring { before: Some((at, totals)), ..Ring::default() }
    }

    /// Ends a step. `None` if the member did not answer. A step in which the process was frozen stays a gap.
    pub fn push(&mut self, at: Instant, now: Option<Totals>) {
        if let Some(((begun, before), now)) = self.before.as_ref().zip(now.as_ref())
            && at - *begun < 2 * STEP
        {
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            self.samples.push_back((*begun, at, now.since(before, at - *begun)));
        }
        self.before = now.map(|now| (at, now));
    }

    /// The 99th percentile of the duration of log syncs in the last step; 0 if there were none.
    pub fn sync_seconds(&self) -> f64 {
        self.samples.back().and_then(|(.., [.., sync_seconds, _])| *sync_seconds).unwrap_or(0.0)
    }

    /// All series by name, with a value for each step before `now`, so that those of all members have the same times. Values
    /// that are not known are null.
    pub fn series(&self, now: Instant) -> Value {
        let sample = |steps: u32| {
            let at = self.samples.partition_point(|(_, ended, _)| now - *ended > STEP * steps);
            self.samples.get(at).filter(|(begun, ..)| now - *begun >= STEP * steps).map(|(.., sample)| sample)
        };
        let samples: Vec<_> = (1..=SAMPLES_MAX as u32).rev().map(sample).collect();
        let series = |at: usize| -> Value {
            samples.iter().map(|sample| sample.and_then(|sample| sample[at])).collect()
        };
        NAMES.iter().enumerate().map(|(at, name)| (*name, series(at))).collect()
    }
}

/// The 99th percentile, in seconds, of the observations between two snapshots of a histogram. Like
/// Prometheus, it interpolates linearly within a bucket.
pub fn slowest_of_100(before: &(Vec<(f64, u64)>, u64), now: &(Vec<(f64, u64)>, u64)) -> f64 {
    let all = now.1.saturating_sub(before.1);
    if all == 0 {
        return 0.0;
    }
    let rank = 0.99 * all as f64;
    let mut bound_below = 0.0;
    let mut count_below = 0.0;
    for (index, (bound, count)) in now.0.iter().enumerate() {
        let earlier = before.0.get(index).map_or(0, |(_, count)| *count);
        let count = count.saturating_sub(earlier) as f64;
        if count >= rank {
            return bound_below
                + (bound - bound_below) * (rank - count_below) / (count - count_below).max(1.0);
        }
        (bound_below, count_below) = (*bound, count);
    }
    bound_below
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn totals(n: u64) -> Totals {
        let syncs = (vec![(0.001, 90 * n), (0.002, 100 * n)], 100 * n);
        Totals {
            writes: 10 * n,
            reads: 50 * n,
            requests: 4 * n,
            request_seconds: n as f64,
            syncs,
            db_bytes: n as i64,
        }
    }

    #[test]
    fn samples_are_rates_within_a_bound() {
        let mut ring = Ring::default();
        let start = Instant::now();
        (1..=400).for_each(|n| ring.push(start + STEP * n, Some(totals(n.into()))));
        assert_eq!(ring.samples.len(), SAMPLES_MAX);
        let last = ["writes", "reads", "request_seconds", "sync_seconds", "db_bytes"]
            .map(|name| ring.series(start + STEP * 400 + STEP / 2)[name][SAMPLES_MAX - 1].take());
        assert_eq!(last, [2.0, 10.0, 0.25, 0.0019, 400.0]);
    }

    #[test]
    fn a_missed_step_and_a_pause_are_gaps_and_shift_nothing() {
        let start = Instant::now();
        let mut ring = Ring::after(start, totals(0));
        for (step, n) in [(1, Some(5)), (2, None), (3, Some(6)), (4, Some(7)), (7, Some(900)), (8, Some(901))]
        {
            ring.push(start + STEP * step, n.map(totals));
        }
        assert_eq!(
            json!(ring.series(start + STEP * 8 + STEP / 2)["writes"].as_array().unwrap()[SAMPLES_MAX - 9..]),
            json!([null, 10.0, null, null, 2.0, null, null, null, 2.0])
        );
    }

    #[test]
    fn a_quiet_disk_has_no_slowest_sync() {
        assert_eq!(slowest_of_100(&totals(3).syncs, &totals(3).syncs), 0.0);
        let beyond = (vec![(0.001, 0)], 10);
        assert_eq!(
            slowest_of_100(&(vec![(0.001, 0)], 0), &beyond),
            0.001,
            "there is no end to the last bucket"
        );
    }
}
