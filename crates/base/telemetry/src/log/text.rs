//! Times, durations and sizes in the format of etcd's log.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use golang::duration::format_length as duration;
use jiff::civil::datetime;

/// The last second of the year 9999.
const SINCE_MAX: Duration = Duration::from_secs(253_402_300_799);

/// Formats a time as `2006-01-02T15:04:05.000000Z` in UTC.
pub fn timestamp(time: SystemTime) -> String {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default().min(SINCE_MAX);
    format!("{:.6}Z", datetime(1970, 1, 1, 0, 0, 0, 0).saturating_add(since))
}

/// Formats a size with decimal units: `37 kB`, `2.1 GB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    let exponent = bytes.checked_ilog10().map_or(0, |digits| digits as usize / 3);
    if exponent == 0 {
        return format!("{bytes} B");
    }
    let value = (bytes as f64 / 1000_f64.powi(exponent as i32) * 10.0 + 0.5).floor() / 10.0;
    let digits = usize::from(value < 10.0);
    format!("{value:.digits$} {}", UNITS[exponent])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps() {
        for (secs, text) in [
            (0, "1970-01-01T00:00:00.000000Z"),
            (1 << 62, "9999-12-31T23:59:59.000000Z"),
            (951_782_400, "2000-02-29T00:00:00.000000Z"),
            (1_767_225_599, "2025-12-31T23:59:59.000000Z"),
        ] {
            assert_eq!(timestamp(UNIX_EPOCH + Duration::from_secs(secs)), text);
        }
    }

    #[test]
    fn durations_and_sizes_look_like_gos() {
        for (time, text) in [
            (Duration::ZERO, "0s"),
            (Duration::from_nanos(22_594), "22.594µs"),
            (Duration::from_millis(1500), "1.5s"),
            (Duration::from_secs(120), "2m0s"),
            (Duration::from_millis(3_725_500), "1h2m5.5s"),
        ] {
            assert_eq!(duration(time), text);
        }
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (36_864, "37 kB"),
            (2 << 30, "2.1 GB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }
}
