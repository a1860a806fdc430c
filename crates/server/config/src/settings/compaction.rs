//! The settings of compactions.

use std::time::Duration;

use golang::duration;

use super::Problem;
use crate::values::Values;

/// The number of nanoseconds in an hour.
const HOUR: i64 = 3_600_000_000_000;

/// The settings of compactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Automatic compaction.
    pub auto: AutoCompaction,
    /// Whether the member defragments itself, and clears NOSPACE alarms.
    pub auto_maintenance: bool,
    /// Number of revisions per step, never 0.
    pub batch_limit: u64,
    /// Pause between two steps.
    pub sleep: Duration,
}

/// Automatic compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// Disabled.
    Off,
    /// Revisions that are younger than this are kept. Never zero.
    Periodic(Duration),
    /// This number of revisions is kept. Never zero.
    Revision(i64),
}

/// # Errors
/// Fails if the retention is invalid.
pub(super) fn build(values: &Values) -> Result<Compaction, Problem> {
    let batch_limit = match values.signed("compaction-batch-limit") {
        0 => 1000,
        limit => u64::try_from(limit).unwrap_or(1),
    };
    Ok(Compaction {
        auto_maintenance: values.bool("auto-maintenance"),
        auto: auto(&values.text("auto-compaction-mode"), &values.text("auto-compaction-retention"))?,
        batch_limit,
        sleep: values.wait_or("compaction-sleep-interval", Duration::from_millis(10)),
    })
}

/// A plain number means hours or revisions, depending on the mode. Anything else is a duration; in mode `revision`, its
/// nanoseconds are used as a number of revisions (upstream: server/embed/etcd.go). The mode has already been validated.
fn auto(mode: &str, retention: &str) -> Result<AutoCompaction, Problem> {
    let periodic = mode == "periodic";
    let retention = if retention.is_empty() { "0" } else { retention };
    let invalid = |reason: String| Problem::Start(format!("error parsing CompactionRetention: {reason}"));
    let amount = match decimal(retention) {
        Some(number) if periodic => number.saturating_mul(HOUR),
        Some(number) => number,
        None if periodic => units::parse_duration(retention).map_err(invalid)?,
        None => duration::parse(retention).map_err(invalid)?,
    };
    match amount {
        0 => Ok(AutoCompaction::Off),
        // etcd accepts these values, but then compacts continuously.
        ..0 => Err(Problem::Start(format!(
            "--auto-compaction-retention must not be negative (set to {})",
            golang::quote(retention)
        ))),
        nanos if periodic => Ok(AutoCompaction::Periodic(duration::wait(nanos))),
        revisions => Ok(AutoCompaction::Revision(revisions)),
    }
}

/// Parses a non-negative decimal number with an optional sign.
fn decimal(text: &str) -> Option<i64> {
    text.strip_prefix('+').unwrap_or(text).parse::<i64>().ok().filter(|number| *number >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retentions() {
        let periodic = |secs| AutoCompaction::Periodic(Duration::from_secs(secs));
        for (mode, retention, expected) in [
            ("periodic", "", AutoCompaction::Off),
            ("periodic", "0", AutoCompaction::Off),
            ("periodic", "0s", AutoCompaction::Off),
            ("periodic", "2", periodic(7200)),
            ("periodic", "5m", periodic(300)),
            ("periodic", "1h30m", periodic(5400)),
            ("revision", "1000", AutoCompaction::Revision(1000)),
            ("revision", "1us", AutoCompaction::Revision(1000)),
            ("revision", "0", AutoCompaction::Off),
        ] {
            assert_eq!(auto(mode, retention).unwrap(), expected, "{mode} {retention}");
        }
    }

    #[test]
    fn mistakes() {
        for (retention, text) in [
            ("x", r#"error parsing CompactionRetention: time: invalid duration "x""#),
            ("-1", r#"error parsing CompactionRetention: time: missing unit in duration "-1""#),
            ("-1h", r#"--auto-compaction-retention must not be negative (set to "-1h")"#),
        ] {
            assert_eq!(auto("periodic", retention).unwrap_err().to_string(), text);
        }
    }
}
