//! What a member uses, from the metrics that etcd and Mainstay both have.

use std::time::Instant;

use doctor::Metrics;
use serde::{Deserialize, Serialize};

/// Sums over the time in which the trial has watched a member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) seconds: f64,
    pub(super) cpu_seconds: f64,
    pub(super) log_syncs: f64,
    pub(super) log_sync_seconds: f64,
    pub(super) database_commits: f64,
    /// The largest sample.
    pub(super) resident_bytes: u64,
}

/// The counters of a process at one time.
pub(super) struct Sample {
    at: Instant,
    counters: Vec<f64>,
}

const COUNTERS: [&str; 4] = [
    "process_cpu_seconds_total",
    "etcd_disk_wal_fsync_duration_seconds_count",
    "etcd_disk_wal_fsync_duration_seconds_sum",
    "etcd_disk_backend_commit_duration_seconds_count",
];

impl Usage {
    /// Adds what was used since the `last` sample, which is replaced. An interval with a restart is left out.
    pub(super) fn add(&mut self, last: &mut Option<Sample>, page: &Metrics) {
        let Some(counters) = COUNTERS.iter().map(|name| page.value(name)).collect::<Option<Vec<_>>>() else {
            return;
        };
        let resident = page.value("process_resident_memory_bytes").unwrap_or(0.0) as u64;
        self.resident_bytes = self.resident_bytes.max(resident);
        let Some(before) = last.replace(Sample { at: Instant::now(), counters: counters.clone() }) else {
            return;
        };
        let gains = counters.iter().zip(&before.counters).map(|(now, before)| now - before);
        if gains.clone().all(|gain| gain.is_finite() && gain >= 0.0) {
            self.seconds += before.at.elapsed().as_secs_f64();
            let sums = [
                &mut self.cpu_seconds,
                &mut self.log_syncs,
                &mut self.log_sync_seconds,
                &mut self.database_commits,
            ];
            sums.into_iter().zip(gains).for_each(|(sum, gain)| *sum += gain);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_used_during_the_trial_counts() {
        let (mut usage, mut last) = (Usage::default(), None);
        for value in [100, 103, 1, 5] {
            usage.add(&mut last, &Metrics::read(&COUNTERS.map(|name| format!("{name} {value}\n")).concat()));
        }
        assert_eq!((usage.cpu_seconds, usage.database_commits), (7.0, 7.0));
    }
}
