//! Parses and prints durations like Go. A duration is a signed number of nanoseconds.

use std::time::Duration;

/// The absolute value of the most negative duration.
const SIZE_MAX: u64 = i64::MIN.unsigned_abs();

/// The units and their nanoseconds.
const UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Parses `1h30m`, `1.5s`, `-2m` or `0`. Returns nanoseconds.
///
/// # Errors
/// Returns the reason with the text of Go's `time.ParseDuration`.
pub fn parse(text: &str) -> Result<i64, String> {
    let invalid = || format!("time: invalid duration {}", quote(text));
    let (body, negative) = match text.strip_prefix('-') {
        Some(rest) => (rest, true),
        None => (text.strip_prefix('+').unwrap_or(text), false),
    };
    if body == "0" {
        return Ok(0);
    }
    if body.is_empty() {
        return Err(invalid());
    }
    let mut rest = body;
    let mut nanos: u64 = 0;
    while !rest.is_empty() {
        let (whole, tail) = split_digits(rest);
        let (fraction, tail) = tail.strip_prefix('.').map_or(("", tail), split_digits);
        let unit_end = tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit_end);
        let whole = if whole.is_empty() && !fraction.is_empty() { Some(0) } else { whole.parse().ok() };
        let whole = whole.filter(|whole| *whole <= SIZE_MAX).ok_or_else(invalid)?;
        if unit.is_empty() {
            return Err(format!("time: missing unit in duration {}", quote(text)));
        }
        let Some((_, scale)) = UNITS.iter().find(|(name, _)| *name == unit) else {
            return Err(format!("time: unknown unit {} in duration {}", quote(unit), quote(text)));
        };
        let sum = u128::from(whole) * u128::from(*scale) + u128::from(part_of(*scale, fraction) + nanos);
        nanos = u64::try_from(sum).ok().filter(|sum| *sum <= SIZE_MAX).ok_or_else(invalid)?;
        rest = tail;
    }
    if negative {
        0i64.checked_sub_unsigned(nanos).ok_or_else(invalid)
    } else {
        i64::try_from(nanos).map_err(|_| invalid())
    }
}

/// The digits at the start of a text, and the rest.
fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

/// The fraction of `unit` given by the digits after the decimal point. Uses floats like Go, whose result can
/// differ from the exact value by a nanosecond.
fn part_of(unit: u64, digits: &str) -> u64 {
    let mut numerator = 0_u64;
    let mut denominator = 1.0;
    for digit in digits.bytes() {
        let longer = numerator.checked_mul(10).and_then(|tens| tens.checked_add(u64::from(digit - b'0')));
        let Some(longer) = longer.filter(|longer| *longer <= SIZE_MAX) else { break };
        (numerator, denominator) = (longer, denominator * 10.0);
    }
    (numerator as f64 * (unit as f64 / denominator)) as u64
}

/// Quotes a text for an error of [`parse`]. Unlike `%q`, this escapes each byte that is not printable ASCII.
fn quote(text: &str) -> String {
    let escaped = text.bytes().map(|byte| match byte {
        b'"' | b'\\' => format!("\\{}", char::from(byte)),
        b' '..=0x7f => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// Like [`parse`], for a duration that cannot be negative.
#[must_use]
pub fn parse_length(text: &str) -> Option<Duration> {
    u64::try_from(parse(text).ok()?).ok().map(Duration::from_nanos)
}

/// Like [`format()`]. Durations are capped at 292 years.
#[must_use]
pub fn format_length(time: Duration) -> String {
    format(i64::try_from(time.as_nanos()).unwrap_or(i64::MAX))
}

/// Converts nanoseconds to a time to wait; zero if negative.
#[must_use]
pub fn wait(nanos: i64) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))
}

/// Prints nanoseconds like Go: `0s`, `1.5s`, `100ms`, `2h0m0s`.
pub fn format(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    let size = nanos.unsigned_abs();
    if size == 0 {
        return "0s".into();
    }
    if size < 1_000_000_000 {
        let (unit, scale) = match size {
            0..1_000 => ("ns", 1),
            1_000..1_000_000 => ("\u{b5}s", 1_000),
            _ => ("ms", 1_000_000),
        };
        return format!("{sign}{}{unit}", decimal(size, scale));
    }
    let minutes = size / 60_000_000_000;
    let rest = size % 60_000_000_000;
    let seconds = decimal(rest, 1_000_000_000);
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{sign}{seconds}s"),
        (0, minutes) => format!("{sign}{minutes}m{seconds}s"),
        (hours, minutes) => format!("{sign}{hours}h{minutes}m{seconds}s"),
    }
}

/// `value / scale` without trailing zeros. `scale` must be a power of ten.
fn decimal(value: u64, scale: u64) -> String {
    let whole = value / scale;
    let rest = value % scale;
    if rest == 0 {
        return whole.to_string();
    }
    let width = scale.ilog10() as usize;
    format!("{whole}.{}", format!("{rest:0width$}").trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_go_reads() {
        for (text, millis) in [
            ("0", 0),
            ("5s", 5_000),
            ("1h30m", 5_400_000),
            ("1.5s", 1_500),
            (".5s", 500),
            ("100ms", 100),
            ("+2m", 120_000),
            ("-1s", -1_000),
            ("0.25h", 900_000),
        ] {
            assert_eq!(parse(text), Ok(millis * 1_000_000), "{text}");
        }
        assert_eq!(parse("1.0000000019s"), Ok(1_000_000_001));
        assert_eq!(parse("9223372036854775807ns"), Ok(i64::MAX));
        assert_eq!(parse("-9223372036854775808ns"), Ok(i64::MIN));
    }

    #[test]
    fn invalid_durations_give_the_reason() {
        for (text, reason) in [
            ("", r#"time: invalid duration """#),
            ("s", r#"time: invalid duration "s""#),
            (".s", r#"time: invalid duration ".s""#),
            ("--1s", r#"time: invalid duration "--1s""#),
            ("1.2.3s", r#"time: missing unit in duration "1.2.3s""#),
            ("99999999h", r#"time: invalid duration "99999999h""#),
            ("-1", r#"time: missing unit in duration "-1""#),
            ("1x", r#"time: unknown unit "x" in duration "1x""#),
            ("1 s", r#"time: unknown unit " s" in duration "1 s""#),
        ] {
            assert_eq!(parse(text), Err(reason.to_string()), "{text}");
        }
    }

    #[test]
    fn lengths_are_not_negative() {
        assert_eq!(parse_length("1h0m0s"), Some(Duration::from_secs(3600)));
        assert_eq!(parse_length("0"), Some(Duration::ZERO));
        assert_eq!(["-1s", "5", "99999999999h"].map(parse_length), [None; 3]);
        assert_eq!(format_length(Duration::from_millis(3_725_500)), "1h2m5.5s");
        assert_eq!(format_length(Duration::MAX), format(i64::MAX));
    }

    #[test]
    fn prints_as_go() {
        for text in [
            "0s",
            "1ns",
            "1.5\u{b5}s",
            "100ms",
            "5s",
            "1m0s",
            "2h0m0s",
            "1.5s",
            "-1m0.25s",
            "1h0m0.000000001s",
        ] {
            assert_eq!(format(parse(text).unwrap()), text);
        }
        assert_eq!(format(i64::MIN), "-2562047h47m16.854775808s");
    }
}
