//! Durations as text.

/// Parses a duration such as `1h30m` or `-1.5s`. The result is in nanoseconds.
pub(crate) fn span(text: &str) -> Option<i64> {
    golang::duration::parse(text).ok()
}

/// Formats a duration in seconds, as `string()` does.
pub(crate) fn span_text(span: i64) -> String {
    let (sign, size) = (if span < 0 { "-" } else { "" }, span.unsigned_abs());
    let parts = format!("{:09}", size % 1_000_000_000);
    let parts = parts.trim_end_matches('0');
    let point = if parts.is_empty() { "" } else { "." };
    format!("{sign}{}{point}{parts}s", size / 1_000_000_000)
}
