//! Points in time, and their text form.

use std::{fmt, time::Duration};

use jiff::{Span, SpanRelativeTo, Timestamp, civil};
use serde::{Deserialize, Serialize};

/// Milliseconds since 1970, in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Time(pub u64);

pub(crate) const SECOND: u64 = 1000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub(crate) const HOUR: u64 = 60 * MINUTE;
pub(crate) const DAY: u64 = 24 * HOUR;

impl Time {
    /// Milliseconds since `earlier`; 0 if that is later than this time.
    #[must_use]
    pub fn since(self, earlier: Time) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Days since 1970.
    pub(crate) fn day(self) -> u64 {
        self.0 / DAY
    }

    /// Parses a time in RFC 3339, such as `2026-12-21T04:05:06Z`. `None` also for a time before 1970.
    #[must_use]
    pub fn parse(text: &str) -> Option<Time> {
        text.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok().map(Time)
    }
}

/// Parses a period such as `12h` or `1 minute`. Returns milliseconds.
pub(crate) fn parse_span(text: &str) -> Option<u64> {
    let span: Span = text.trim().parse().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_millis().try_into().ok()
}

/// Parses `HH:MM`, `HH:MM:SS` or `HH:MM:SS.FRACTION`. Returns milliseconds since midnight.
pub(crate) fn parse_clock(text: &str) -> Option<u64> {
    let time = ["%H:%M", "%H:%M:%S%.f"].iter().find_map(|format| civil::Time::strptime(format, text).ok())?;
    time.duration_since(civil::Time::midnight()).as_millis().try_into().ok()
}

/// Formats whole seconds as in RFC 3339.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The name of a stored object may contain a time after the last date that can be shown.
        let time = civil::datetime(1970, 1, 1, 0, 0, 0, 0).saturating_add(Duration::from_millis(self.0));
        f.pad(&format!("{time:.0}Z"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_and_times_of_day_are_read() {
        assert_eq!(
            ["12h", " 1 minute", "2 days", "90 secs"].map(parse_span),
            [12 * HOUR, MINUTE, 2 * DAY, 90 * SECOND].map(Some)
        );
        assert_eq!(["", "2", "-5m", "5m ago", "1 month"].map(parse_span), [None; 5]);
        assert_eq!(
            ["9:05", "23:00:01.5"].map(parse_clock),
            [9 * HOUR + 5 * MINUTE, 23 * HOUR + 1500].map(Some)
        );
        assert_eq!(["", "9", "24:00", "09:00Z"].map(parse_clock), [None; 4]);
    }

    #[test]
    fn printed_times_can_be_parsed() {
        for days in (0..60_000).step_by(13) {
            let time = Time(days * DAY + 45_296_000);
            assert_eq!(Time::parse(&time.to_string()), Some(time));
        }
        assert_eq!(Time(951_827_696_500).to_string(), "2000-02-29T12:34:56Z");
        assert_eq!(Time(u64::MAX).to_string(), "9999-12-31T23:59:59Z");
        assert_eq!(Time::parse("1969-01-01T00:00:00Z"), None);
    }
}
