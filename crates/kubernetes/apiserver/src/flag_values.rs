//! Values of flags, in the formats of Go.

use std::time::Duration;

use crate::cel::span;

/// Parses a boolean as Go does.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a duration in the format of Go, such as `1h30m` or `90s`.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    span(text).and_then(|nanos| u64::try_from(nanos).ok()).map(Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        assert_eq!(duration("1h0m0s"), Some(Duration::from_secs(3600)));
        assert_eq!(duration("90s"), Some(Duration::from_secs(90)));
        assert_eq!(duration("0"), Some(Duration::ZERO));
        assert_eq!(duration("250ms"), Some(Duration::from_millis(250)));
        assert!(["", "5", "h", "1x", "99999999999h"].into_iter().all(|text| duration(text).is_none()));
    }
}
