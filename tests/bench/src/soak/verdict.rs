//! The figures of each minute, and the targets that they must meet.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::delays::Delays;

/// The label of a minute without faults.
pub(super) const CALM: &str = "calm";
/// The limit for the p99 of writes and of watch events, in microseconds.
const P99_MAX: u64 = 100_000;

/// Pause between two syncs that measure the disk.
pub(super) const PROBE_PAUSE: Duration = Duration::from_millis(10);

/// The measurements of one minute. Delays count from the time when a call, the write of an event, or a sync was due.
#[derive(Clone, Debug, Default)]
pub(super) struct Minute {
    /// [`CALM`], or the name of a fault; empty until the minute has ended.
    pub(super) label: &'static str,
    pub(super) writes: Delays,
    pub(super) watches: Delays,
    pub(super) gets: Delays,
    syncs: Delays,
    /// How often running members have answered with each error.
    failures: BTreeMap<String, u64>,
    /// The sum of the members' peaks.
    pub(super) resident_mib: u64,
}

impl Minute {
    /// The probe makes one sync at a time. Syncs that became due meanwhile are recorded too, as for writes.
    /// Otherwise a disk stall of one second would show up as thousands of slow writes, but as only one slow sync.
    pub(super) fn add_sync(&mut self, took: Duration) {
        std::iter::successors(Some(took), |took| took.checked_sub(PROBE_PAUSE))
            .for_each(|took| self.syncs.add(took));
    }

    pub(super) fn add_failure(&mut self, error: &str) {
        *self.failures.entry(error.to_owned()).or_default() += 1;
    }

    pub(super) fn json(&self) -> Value {
        let ms = |delays: &Delays, part| (delays.part(part) as f64 / 100.0).round() / 10.0;
        json!({
            "label": self.label,
            "p50_ms": ms(&self.writes, 0.5),
            "p99_ms": ms(&self.writes, 0.99),
            "worst_ms": ms(&self.writes, 1.0),
            "watch_p99_ms": ms(&self.watches, 0.99),
            "get_p99_ms": ms(&self.gets, 0.99),
            "disk_p99_ms": ms(&self.syncs, 0.99),
            "failures": self.failures,
            "resident_mib": self.resident_mib,
        })
    }

    /// Writes that were passed to a killed leader may fail.
    fn is_good(&self) -> bool {
        let is_fast = |delays: &Delays| delays.count() > 0 && delays.part(0.99) < P99_MAX;
        is_fast(&self.writes)
            && is_fast(&self.watches)
            && (self.failures.is_empty() || self.label == "restart")
    }
}

/// Prints the figures with those of the minutes, and fails if one of these has missed a target.
pub(super) fn print(mut figures: Value, minutes: &[Minute]) -> Result<()> {
    figures["minutes"] = minutes.iter().map(Minute::json).collect();
    println!("{figures}");
    let missed = Vec::from_iter(minutes.iter().filter(|minute| !minute.is_good()).map(|minute| minute.label));
    ensure!(
        missed.is_empty(),
        "minutes with a p99 above {} ms, or a failed call: {missed:?}",
        P99_MAX / 1000
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_sync_delays_those_that_were_due() {
        let mut minute = Minute::default();
        [1, 25].map(Duration::from_millis).into_iter().for_each(|took| minute.add_sync(took));
        assert_eq!(minute.syncs.count(), 4);
    }

    #[test]
    fn each_target_can_be_missed() {
        let minute = |write, watch| {
            let mut minute = Minute::default();
            minute.writes.add(Duration::from_millis(write));
            minute.watches.add(Duration::from_millis(watch));
            minute
        };
        let mut failed = minute(90, 90);
        assert!(failed.is_good());
        failed.add_failure("too many requests");
        assert!(![failed, minute(100, 1), minute(1, 100), Minute::default()].iter().any(Minute::is_good));
    }
}
