//! Go's durations, with days.

use crate::number::{scale, split};

const DAY_NANOS: u64 = 24 * 3600 * 1_000_000_000;

/// Parses a duration of Go into nanoseconds. It may begin with days of 24 hours, as in `7d`, `2 days` or `1d12h`.
///
/// # Errors
/// Go's error for the text.
pub fn parse_duration(text: &str) -> Result<i64, String> {
    golang::duration::parse(text).or_else(|error| with_days(text).ok_or(error))
}

fn with_days(text: &str) -> Option<i64> {
    let (number, rest) = split(text);
    let rest = ["days", "day", "d"].iter().find_map(|unit| rest.strip_prefix(unit))?.trim_start();
    let days = i64::try_from(scale(number, DAY_NANOS)?).ok()?;
    match rest {
        "" => Some(days),
        _ if rest.starts_with(['+', '-']) => None,
        _ => days.checked_add(golang::duration::parse(rest).ok()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_take_days() {
        for (text, same) in
            [("7d", "168h"), ("1.5d", "36h"), ("1d12h30m", "36h30m"), ("2 days", "48h"), ("-1s", "-1s")]
        {
            assert_eq!(parse_duration(text), golang::duration::parse(same), "{text}");
        }
        for text in ["d", "-1d", "1d-1h", "1d1", "1dd", "1h1d", "200000d", "7"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
