//! The figures of a long run, and the targets that they must meet.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

/// How much the p99 latency of updates may exceed the p99 latency of disk syncs, in milliseconds.
const BEYOND_DISK_MAX: f64 = 25.0;
const RESIDENT_MIB_MAX: u64 = 1024;
/// Memory use counts as flat if its peak in the last third of the run is at most this multiple of the earlier peak.
const GROWTH_MAX: f64 = 1.1;

/// Pause between two syncs that measure the disk.
pub(super) const PROBE_PAUSE: Duration = Duration::from_millis(10);

/// The measurements of one minute.
#[derive(Clone, Debug, Default)]
pub(super) struct Minute {
    /// Update latencies in microseconds, measured from the time each update was due.
    updates: Vec<u32>,
    /// Sync latencies of the disk probe, also measured from the time each sync was due.
    syncs: Vec<Duration>,
    /// Number of retried updates: the member answered "too many requests", or the previous update of the same
    /// object was still pending.
    pub(super) refusals: u64,
    resident_mib: u64,
}

impl Minute {
    pub(super) fn add_update(&mut self, took: Duration) {
        self.updates.push(u32::try_from(took.as_micros()).unwrap_or(u32::MAX));
    }

    /// The probe makes one sync at a time. Syncs that became due meanwhile are recorded too, as for updates.
    /// Otherwise a disk stall of one second would show up as thousands of slow updates, but as only one slow sync.
    pub(super) fn add_sync(&mut self, took: Duration) {
        self.syncs.extend(std::iter::successors(Some(took), |took| took.checked_sub(PROBE_PAUSE)));
    }

    pub(super) fn add_resident(&mut self, bytes: u64) {
        self.resident_mib = self.resident_mib.max(bytes >> 20);
    }

    fn update_ms(&mut self, share: f64) -> f64 {
        f64::from(quantile(&mut self.updates, share)) / 1e3
    }

    fn sync_ms(&mut self, share: f64) -> f64 {
        quantile(&mut self.syncs, share).as_micros() as f64 / 1e3
    }

    pub(super) fn json(&mut self) -> Value {
        json!({
            "p50_ms": self.update_ms(0.5),
            "p99_ms": self.update_ms(0.99),
            "worst_ms": self.update_ms(1.0),
            "disk_p99_ms": self.sync_ms(0.99),
            "disk_worst_ms": self.sync_ms(1.0),
            "refusals": self.refusals,
            "resident_mib": self.resident_mib,
        })
    }
}

fn quantile<T: Ord + Copy + Default>(values: &mut [T], share: f64) -> T {
    let Some(last) = values.len().checked_sub(1) else { return T::default() };
    *values.select_nth_unstable((last as f64 * share) as usize).1
}

fn whole(minutes: &[Minute]) -> Minute {
    Minute {
        updates: minutes.iter().flat_map(|minute| &minute.updates).copied().collect(),
        syncs: minutes.iter().flat_map(|minute| &minute.syncs).copied().collect(),
        refusals: minutes.iter().map(|minute| minute.refusals).sum(),
        resident_mib: resident_max(minutes),
    }
}

fn resident_max(minutes: &[Minute]) -> u64 {
    minutes.iter().map(|minute| minute.resident_mib).max().unwrap_or(0)
}

/// The targets that were missed.
fn missed(minutes: &[Minute]) -> Vec<&'static str> {
    let (earlier, last) = minutes.split_at(minutes.len() - minutes.len() / 3);
    let is_slow = |minutes| {
        let mut all = whole(minutes);
        all.update_ms(0.99) - all.sync_ms(0.99) > BEYOND_DISK_MAX
    };
    let limits = [
        (is_slow(minutes), "p99"),
        (is_slow(last), "p99 in the last third"),
        (resident_max(minutes) > RESIDENT_MIB_MAX, "resident memory"),
        (resident_max(last) as f64 > GROWTH_MAX * resident_max(earlier) as f64, "flat memory"),
    ];
    limits.into_iter().filter(|(is_missed, _)| *is_missed).map(|(_, limit)| limit).collect()
}

/// Prints the figures, and fails if a target was missed. `database` is the database size at the end, in bytes.
pub(super) fn print(mut minutes: Vec<Minute>, database: f64, backup: Duration) -> Result<()> {
    let missed = missed(&minutes);
    let all = whole(&minutes).json();
    let minutes: Vec<Value> = minutes.iter_mut().map(Minute::json).collect();
    println!(
        "{}",
        json!({ "database_gb": (database / 1e8).round() / 10.0, "backup_seconds": backup.as_secs(), "all": all, "minutes": minutes, "missed": missed })
    );
    ensure!(missed.is_empty(), "missed: {}", missed.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_sync_delays_those_that_were_due() {
        let mut minute = Minute::default();
        [1, 25].map(Duration::from_millis).into_iter().for_each(|took| minute.add_sync(took));
        assert_eq!(minute.syncs, [1, 25, 15, 5].map(Duration::from_millis));
    }

    #[test]
    fn each_limit_can_be_missed() {
        let minute = |(update, sync, resident_mib): (u32, u64, u64)| Minute {
            updates: vec![update * 1000; 100],
            syncs: vec![Duration::from_millis(sync); 100],
            refusals: 0,
            resident_mib,
        };
        let missed = |first, last| missed(&[first, first, last].map(minute));
        assert!(missed((30, 5, 1000), (30, 5, 1024)).is_empty());
        assert_eq!(missed((31, 5, 500), (1, 5, 500)), ["p99"]);
        assert_eq!(missed((1, 40, 500), (31, 5, 500)), ["p99 in the last third"]);
        assert_eq!(missed((1, 1, 1025), (1, 1, 500)), ["resident memory"]);
        assert_eq!(missed((1, 1, 500), (1, 1, 551)), ["flat memory"]);
    }
}
