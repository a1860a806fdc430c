//! Decides when the next full backup is due.

use super::time::{DAY, MINUTE, Time, parse_clock, parse_span};

/// When full backups are taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// This many milliseconds after the last full backup.
    Every(u64),
    /// At these times of day in UTC, in milliseconds since midnight, ascending.
    At(Vec<u64>),
}

/// Minimum interval. A shorter interval is useless, and a large cluster would be taking full backups constantly.
const EVERY_MIN: u64 = MINUTE;

impl Schedule {
    /// Parses `every 12h` or `at 00:00,12:00`.
    ///
    /// # Errors
    /// Describes the format.
    pub fn parse(text: &str) -> Result<Schedule, String> {
        let usage = || {
            format!(
                "{text:?} is not a schedule: write \"every 12h\", or \"at 00:00,12:00\" for times of day in UTC"
            )
        };
        match text.trim().split_once(char::is_whitespace) {
            Some(("every", span)) => match parse_span(span).ok_or_else(usage)? {
                span if span < EVERY_MIN => {
                    Err(format!("{text:?} is too frequent: the shortest interval is one minute"))
                }
                span => Ok(Schedule::Every(span)),
            },
            Some(("at", times)) => {
                let times = times.split(',').map(|time| parse_clock(time.trim())).collect::<Option<Vec<_>>>();
                let mut times = times.ok_or_else(usage)?;
                times.sort_unstable();
                times.dedup();
                Ok(Schedule::At(times))
            }
            _ => Err(usage()),
        }
    }

    /// Whether a full backup is due if the last one began at `last`. If the clock was set back, the size of the jump
    /// does not delay the next full backup.
    #[must_use]
    pub fn is_due(&self, last: Time, now: Time) -> bool {
        match self {
            Schedule::Every(span) => now.0.abs_diff(last.0) >= *span,
            Schedule::At(times) => {
                let reached = |time: &u64| {
                    let today = now.day() * DAY + time;
                    let newest = if today <= now.0 { today } else { today.saturating_sub(DAY) };
                    newest > last.0
                };
                now.0.abs_diff(last.0) >= DAY || times.iter().any(reached)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::time::HOUR;

    #[test]
    fn schedules() {
        let every = Schedule::parse("every 12h").unwrap();
        assert_eq!(every, Schedule::Every(12 * HOUR));
        let noon = Time(20_000 * DAY + 12 * HOUR);
        assert!(!every.is_due(noon, Time(noon.0 + 12 * HOUR - 1)));
        assert!(every.is_due(noon, Time(noon.0 + 12 * HOUR)));
        assert!(!every.is_due(noon, Time(noon.0 - HOUR)) && every.is_due(noon, Time(noon.0 - 12 * HOUR)));
        let at = Schedule::parse(" at 12:30, 00:00").unwrap();
        assert_eq!(at, Schedule::At(vec![0, 12 * HOUR + 30 * MINUTE]));
        let due = |last: u64, now: u64| at.is_due(Time(noon.0 + last * MINUTE), Time(noon.0 + now * MINUTE));
        assert!(!due(0, 29) && due(0, 30) && due(29, 31) && !due(30, 31) && !due(31, 60));
        // The next day begins.
        assert!(due(31, 12 * 60));
    }

    #[test]
    fn errors_describe_valid_schedules() {
        for wrong in ["", "12h", "every", "every x", "at 25:00", "at", "every 9999999999999999999d"] {
            assert!(Schedule::parse(wrong).unwrap_err().contains("every 12h"), "{wrong}");
        }
        assert!(Schedule::parse("every 5s").unwrap_err().contains("too frequent"));
    }
}
