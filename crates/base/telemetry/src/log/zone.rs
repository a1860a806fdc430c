//! Times in the local time zone, which is that in `TZ`, or else that of the machine.

use std::{sync::LazyLock, time::SystemTime};

use jiff::{Timestamp, tz::TimeZone};

use super::text::timestamp;

/// Formats a time as `2006-01-02T15:04:05.000000+0100` in local time, with `Z` instead of a zero offset.
pub fn local_timestamp(time: SystemTime) -> String {
    // Read once, as in Go: no log line waits for a file. An unknown zone has the offset zero.
    static ZONE: LazyLock<TimeZone> = LazyLock::new(TimeZone::system);
    in_zone(time, &ZONE)
}

/// Formats a time for file names, with milliseconds: `2006-01-02T15-04-05.000`.
pub(super) fn file_timestamp(time: SystemTime, local: bool) -> String {
    let text = if local { local_timestamp(time) } else { timestamp(time) };
    text[.."2006-01-02T15:04:05.000".len()].replace(':', "-")
}

fn in_zone(time: SystemTime, zone: &TimeZone) -> String {
    match Timestamp::try_from(time).map(|time| time.to_zoned_datetime(zone.clone())) {
        Ok(local) if local.offset().seconds() != 0 => local.strftime("%Y-%m-%dT%H:%M:%S%.6f%z").to_string(),
        _ => timestamp(time),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn times_have_the_offset_of_their_season() {
        const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";
        for (zone, secs, text) in [
            (BERLIN, 1_767_225_599, "2026-01-01T00:59:59.000999+0100"),
            (BERLIN, 1_782_864_000, "2026-07-01T02:00:00.000999+0200"),
            ("NST3:30", 86_400, "1970-01-01T20:30:00.000999-0330"),
            ("UTC0", 86_400, "1970-01-02T00:00:00.000999Z"),
        ] {
            let time = UNIX_EPOCH + Duration::new(secs, 999_999);
            assert_eq!(in_zone(time, &TimeZone::posix(zone).unwrap()), text);
        }
    }

    #[test]
    fn names_of_files_have_milliseconds() {
        let time = UNIX_EPOCH + Duration::from_micros(951_782_400_123_456);
        assert_eq!(file_timestamp(time, false), "2000-02-29T00-00-00.123");
    }
}
