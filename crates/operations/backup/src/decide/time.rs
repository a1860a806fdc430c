//! Points in time, and their text form.

use std::fmt;

use chrono::{DateTime, NaiveDate, NaiveTime, SecondsFormat};
use serde::{Deserialize, Serialize};

/// Milliseconds since 1970, in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Time(pub u64);

pub(crate) const SECOND: u64 = 1000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub(crate) const HOUR: u64 = 60 * MINUTE;
pub(crate) const DAY: u64 = 24 * HOUR;
/// The last second of the year 9999.
const SECONDS_MAX: u64 = 253_402_300_799;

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

    /// Parses a date such as `2026-12-21T04:05:06Z`, or a time before `now`, such as `10m ago`. Dates may have a fraction,
    /// another offset, or a space instead of the `T`. The seconds and the offset are optional; the default is UTC.
    ///
    /// # Errors
    /// Describes the format.
    pub fn parse(text: &str, now: Time) -> Result<Time, String> {
        let text = text.trim();
        let parsed = match text.strip_suffix(" ago") {
            Some(span) => parse_span(span).map(|span| Time(now.0.saturating_sub(span))),
            None => parse_date(text),
        };
        parsed.ok_or_else(|| {
            format!(
                "{text:?} is not a time: write it as 2026-12-21T04:05:06Z, or as \"10m ago\" or \"2h ago\""
            )
        })
    }
}

/// Parses a number with a unit, such as `12h` or `1 minute`. Returns milliseconds.
pub(crate) fn parse_span(text: &str) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let unit = match unit.trim_start() {
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
        "h" | "hour" | "hours" => HOUR,
        "d" | "day" | "days" => DAY,
        _ => return None,
    };
    digits(number)?.checked_mul(unit)
}

/// Parses digits, without a sign or spaces.
fn digits(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

fn parse_date(text: &str) -> Option<Time> {
    let (date, rest) = text.split_at_checked(10)?;
    let mut parts = date.splitn(3, '-').map(digits);
    let year = parts.next()??;
    let month = parts.next()??;
    let day = parts.next()??;
    let date = NaiveDate::from_ymd_opt(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?)?;
    // Fails for dates before 1970.
    let midnight = u64::try_from(date.and_time(NaiveTime::MIN).and_utc().timestamp()).ok()? * SECOND;
    if rest.is_empty() {
        return Some(Time(midnight));
    }
    let clock = rest.strip_prefix(['T', 't', ' '])?;
    let zone_at = clock.find(['Z', 'z', '+', '-']).unwrap_or(clock.len());
    let (clock, zone) = clock.split_at(zone_at);
    let local = midnight + parse_clock(clock.trim())?;
    let offset = |text: &str| {
        let (hours, minutes) = text.split_once(':').or_else(|| text.split_at_checked(2))?;
        let hours = digits(hours)?;
        let minutes = if minutes.is_empty() { 0 } else { digits(minutes)? };
        (hours < 24 && minutes < 60).then(|| hours * HOUR + minutes * MINUTE)
    };
    match zone.split_at_checked(1) {
        None | Some(("Z" | "z", "")) => Some(Time(local)),
        Some(("+", text)) => local.checked_sub(offset(text)?).map(Time),
        Some(("-", text)) => Some(Time(local + offset(text)?)),
        Some(_) => None,
    }
}

/// Parses `HH:MM`, `HH:MM:SS` or `HH:MM:SS.FRACTION`. Returns milliseconds since midnight.
pub(crate) fn parse_clock(text: &str) -> Option<u64> {
    let mut parts = text.splitn(3, ':');
    let hours = digits(parts.next()?)?;
    let minutes = digits(parts.next()?)?;
    let (seconds, fraction) = match parts.next() {
        None => (0, 0),
        Some(text) => match text.split_once('.') {
            None => (digits(text)?, 0),
            Some((seconds, fraction)) => {
                digits(fraction)?;
                let padded: String = fraction.chars().chain("000".chars()).take(3).collect();
                (digits(seconds)?, digits(&padded)?)
            }
        },
    };
    // Second 60, a leap second, counts as the first second of the next minute.
    (hours < 24 && minutes < 60 && seconds <= 60)
        .then(|| hours * HOUR + minutes * MINUTE + seconds * SECOND + fraction)
}

/// Formats whole seconds as in RFC 3339.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The name of a stored object may contain a time after the last date that can be shown.
        let seconds = (self.0 / SECOND).min(SECONDS_MAX).cast_signed();
        let time = DateTime::from_timestamp(seconds, 0).ok_or(fmt::Error)?;
        f.pad(&time.to_rfc3339_opts(SecondsFormat::Secs, true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        let now = Time(1_800_000_000_000);
        let read = |text| Time::parse(text, now).map(|time| time.0);
        assert_eq!(read("1970-01-01T00:00:00Z"), Ok(0));
        assert_eq!(read("2000-02-29T12:34:56.5Z"), Ok(951_827_696_500));
        assert_eq!(read(" 2000-02-29 12:34 "), Ok(951_827_640_000));
        assert_eq!(read("2000-02-29"), Ok(951_782_400_000));
        assert_eq!(read("2000-02-29T14:34:56+02:00"), Ok(951_827_696_000));
        assert_eq!(read("2000-02-29T10:04:56-0230"), Ok(951_827_696_000));
        assert_eq!(read("10m ago"), Ok(now.0 - 600_000));
        assert_eq!(read("1 minute ago"), Ok(now.0 - 60_000));
        assert_eq!(read("2 hours ago"), Ok(now.0 - 7_200_000));
        for wrong in [
            "",
            "now",
            "1969-01-01",
            "2001-02-29",
            "2001-13-01",
            "2001-01-01T25:00",
            "2001-01-01T12:9999999999999999999",
            "2001-01-01T12:00+9999999999999999999:00",
            "-5m ago",
            "12:00",
            "1 month ago",
            "minute ago",
            "é ago",
        ] {
            assert!(read(wrong).unwrap_err().contains("is not a time"), "{wrong}");
        }
    }

    #[test]
    fn printed_times_can_be_parsed() {
        for days in (0..60_000).step_by(13) {
            let time = Time(days * DAY + 45_296_000);
            assert_eq!(Time::parse(&time.to_string(), Time(0)), Ok(time));
        }
        assert_eq!(Time(951_827_696_500).to_string(), "2000-02-29T12:34:56Z");
    }
}
