//! The local time zone. It is determined as in Go, so that log times match those of etcd on the same machine.

use std::{
    env, fs,
    path::Path,
    sync::OnceLock,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tz::TimeZone;

use super::text::timestamp;

/// Directories with time zone files.
const FOLDERS: [&str; 4] =
    ["/usr/share/zoneinfo", "/usr/share/lib/zoneinfo", "/usr/lib/locale/TZ", "/etc/zoneinfo"];

/// Formats a time as `2006-01-02T15:04:05.000000+0100` in local time, with `Z` instead of a zero offset.
pub fn local_timestamp(time: SystemTime) -> String {
    static ZONE: OnceLock<Option<TimeZone>> = OnceLock::new();
    let zone = ZONE.get_or_init(|| find(env::var("TZ").ok().as_deref()));
    in_zone(time, offset_secs(zone.as_ref(), time))
}

/// Formats a time for file names, with milliseconds: `2006-01-02T15-04-05.000`.
pub(super) fn file_timestamp(time: SystemTime, local: bool) -> String {
    let text = if local { local_timestamp(time) } else { timestamp(time) };
    text[.."2006-01-02T15:04:05.000".len()].replace(':', "-")
}

/// The time zone in `TZ`, or that of the machine; `None` for UTC.
fn find(variable: Option<&str>) -> Option<TimeZone> {
    let read = |path: &Path| TimeZone::from_tz_data(&fs::read(path).ok()?).ok();
    let name = match variable {
        None => return read(Path::new("/etc/localtime")),
        Some(name) => name.strip_prefix(':').unwrap_or(name),
    };
    if name.is_empty() {
        return None;
    }
    if name.starts_with('/') {
        return read(Path::new(name));
    }
    FOLDERS.iter().find_map(|folder| read(&Path::new(folder).join(name)))
}

fn offset_secs(zone: Option<&TimeZone>, time: SystemTime) -> i32 {
    let secs = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let secs = i64::try_from(secs).unwrap_or(i64::MAX);
    zone.and_then(|zone| zone.find_local_time_type(secs).ok()).map_or(0, |found| found.ut_offset())
}

fn in_zone(time: SystemTime, offset_secs: i32) -> String {
    let size = Duration::from_secs(u64::from(offset_secs.unsigned_abs()));
    let shifted = if offset_secs < 0 { time.checked_sub(size) } else { time.checked_add(size) };
    let mut text = timestamp(shifted.unwrap_or(time));
    if offset_secs != 0 {
        let minutes = offset_secs.unsigned_abs() / 60;
        let sign = if offset_secs < 0 { '-' } else { '+' };
        text.pop();
        text.push_str(&format!("{sign}{:02}{:02}", minutes / 60, minutes % 60));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Central European Time in a file of version 2 without transitions. Everything follows from the rule at
    /// its end.
    fn central_europe() -> TimeZone {
        let header = |types: u8, chars: u8| {
            let mut bytes = b"TZif2".to_vec();
            bytes.extend([0; 15]);
            for count in [0, 0, 0, 0, types, chars] {
                bytes.extend([0, 0, 0, count]);
            }
            bytes
        };
        let mut file = header(1, 4);
        file.extend(3600_i32.to_be_bytes());
        file.extend(*b"\0\0CET\0");
        let block = file.clone();
        file.extend(block);
        file.extend(*b"\nCET-1CEST,M3.5.0,M10.5.0/3\n");
        TimeZone::from_tz_data(&file).unwrap()
    }

    #[test]
    fn times_have_the_offset_of_their_season() {
        let zone = central_europe();
        for (secs, text) in [
            (1_767_225_599, "2026-01-01T00:59:59.000000+0100"),
            (1_782_864_000, "2026-07-01T02:00:00.000000+0200"),
        ] {
            let time = UNIX_EPOCH + Duration::from_secs(secs);
            assert_eq!(in_zone(time, offset_secs(Some(&zone), time)), text);
        }
        let time = UNIX_EPOCH + Duration::from_secs(86_400);
        assert_eq!(in_zone(time, -12_600), "1970-01-01T20:30:00.000000-0330");
        assert_eq!(in_zone(time, offset_secs(None, time)), "1970-01-02T00:00:00.000000Z");
    }

    #[test]
    fn an_empty_or_unknown_name_is_utc() {
        for name in ["", ":", "No/Such_Zone", "/no/such/file"] {
            assert_eq!(find(Some(name)), None, "{name}");
        }
    }

    #[test]
    fn names_of_files_have_milliseconds() {
        let time = UNIX_EPOCH + Duration::from_micros(951_782_400_123_456);
        assert_eq!(file_timestamp(time, false), "2000-02-29T00-00-00.123");
    }
}
