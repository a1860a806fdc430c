//! Durations as text.

/// Parses a duration such as `1h30m` or `-1.5s`. The result is in nanoseconds.
pub(crate) fn span(text: &str) -> Option<i64> {
    golang::duration::parse(text).ok()
}

/// Parses a string of the format `duration` in a schema, into nanoseconds. Besides Go's syntax, it can name its units in
/// words, as in `1d` or `3 weeks and 2 hours`. Any other text around them is ignored.
pub fn schema_duration(text: &str) -> Option<i64> {
    if let Some(nanos) = span(text) {
        return Some(nanos);
    }
    let mut total = None;
    let mut rest = text;
    while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
        let behind = rest[start..].trim_start_matches(|letter: char| letter.is_ascii_digit());
        let count = &rest[start..rest.len() - behind.len()];
        let word = behind.trim_ascii_start();
        rest = word.trim_start_matches(|letter: char| letter.is_ascii_alphabetic() || letter == 'µ');
        let word = &word[..word.len() - rest.len()];
        if word.is_empty() {
            continue;
        }
        let count: i64 = count.parse().ok()?;
        if let Some(nanos) = unit(&word.to_ascii_lowercase()) {
            // The sum wraps around in Kubernetes, too.
            total = Some(count.wrapping_mul(nanos).wrapping_add(total.unwrap_or(0)));
        }
    }
    total
}

/// The nanoseconds of a unit, given by an abbreviation or by a word with any ending.
fn unit(word: &str) -> Option<i64> {
    const SECOND: i64 = 1_000_000_000;
    const UNITS: [(&[&str], &str, i64); 8] = [
        (&["ns"], "nano", 1),
        (&["us", "µs"], "micro", 1000),
        (&["ms"], "milli", 1_000_000),
        (&["s"], "sec", SECOND),
        (&["m"], "min", 60 * SECOND),
        (&["h", "hr"], "hour", 3600 * SECOND),
        (&["d"], "day", 86_400 * SECOND),
        (&["w", "wk"], "week", 7 * 86_400 * SECOND),
    ];
    let found = UNITS.iter().find(|(short, stem, _)| short.contains(&word) || word.starts_with(stem));
    found.map(|(.., nanos)| *nanos)
}

/// Formats a duration in seconds, as `string()` does.
pub(crate) fn span_text(span: i64) -> String {
    let sign = if span < 0 { "-" } else { "" };
    let size = span.unsigned_abs();
    let parts = format!("{:09}", size % 1_000_000_000);
    let parts = parts.trim_end_matches('0');
    let point = if parts.is_empty() { "" } else { "." };
    format!("{sign}{}{point}{parts}s", size / 1_000_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_in_schemas_may_have_days_and_words() {
        for (text, same) in
            [("1d", "24h"), ("1 Week and 2hrs, 3 min", "168h3m"), ("1.5d", "120h"), ("-1.5s", "-1.5s")]
        {
            assert_eq!(schema_duration(text), span(same), "{text}");
        }
        for text in ["", "5", "d", "1 year", "99999999999999999999d"] {
            assert_eq!(schema_duration(text), None, "{text}");
        }
    }
}
