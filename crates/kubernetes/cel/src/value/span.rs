//! Durations as text.

const UNITS: [(&str, f64); 7] =
    [("ns", 1.0), ("us", 1e3), ("µs", 1e3), ("ms", 1e6), ("s", 1e9), ("m", 60e9), ("h", 3600e9)];

/// Parses a duration such as `1h30m` or `-1.5s`. The result is in nanoseconds.
pub fn span(text: &str) -> Option<i64> {
    let (sign, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (-1.0, rest),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Some(0);
    }
    if rest.is_empty() {
        return None;
    }
    let mut total = 0.0;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..end].parse().ok()?;
        let behind = &rest[end..];
        let unit_end = behind.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(behind.len());
        let (_, size) = UNITS.into_iter().find(|(unit, _)| *unit == &behind[..unit_end])?;
        total += number * size;
        rest = &behind[unit_end..];
    }
    (total < i64::MAX as f64).then_some((sign * total).round() as i64)
}

/// Formats a duration in seconds, as `string()` does.
pub(crate) fn span_text(span: i64) -> String {
    let (sign, size) = (if span < 0 { "-" } else { "" }, span.unsigned_abs());
    let parts = format!("{:09}", size % 1_000_000_000);
    let parts = parts.trim_end_matches('0');
    let point = if parts.is_empty() { "" } else { "." };
    format!("{sign}{}{point}{parts}s", size / 1_000_000_000)
}
