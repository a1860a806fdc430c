//! Times as people type them. `jiff` reads periods, and `parse_datetime` the dates of GNU's `date`.

use backup::Time;
use jiff::{
    Span, Timestamp, ZonedDateTime,
    tz::{Offset, TimeZone},
};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

const TEXT_BYTES_MAX: usize = 100;
/// As in "1 hour 30 minutes ago".
const WORDS_MAX: usize = 5;

/// Reads a time, and says on standard error how it was understood, unless it is in the form that commands print.
pub(crate) fn read(text: &str) -> Done<Time> {
    let zone = TimeZone::system();
    let time = parse(text, backup::clock(), &zone).map_err(|why| {
        Failed::misused(format!("{text:?} is not a time{why}")).next(
            "2h, \"1 week ago\", 09:48, \"yesterday 14:00\", 2026-12-21T04:05:06Z, or @ with Unix seconds; a revision needs --revision",
        )
    })?;
    if !text.ends_with('Z') {
        output::eprint_text(&format!("{text:?} is {}\n", echo(time, &zone)));
    }
    Ok(time)
}

/// Refuses a time of several words without quotes, whose end would be taken for a key.
pub(crate) fn check_quoted(words: &[String]) -> Done {
    let words = words.split(|word| word == "--").next().unwrap_or_default();
    let is_end = |word: &str| {
        ["ago", "utc", "gmt", "am", "pm"].contains(&word.to_lowercase().as_str())
            || word.starts_with(|c: char| c.is_ascii_digit()) && word.contains(':')
    };
    for (at, name) in words.iter().enumerate() {
        if ![flag::AT, flag::BEFORE, flag::SINCE].iter().any(|flag| name.strip_prefix("--") == Some(flag.0)) {
            continue;
        }
        let rest = &words[at + 1..];
        for last in (1..rest.len().min(WORDS_MAX)).rev().filter(|last| is_end(&rest[*last])) {
            let text = rest[..=last].join(" ");
            if parse(&text, backup::clock(), &TimeZone::system()).is_ok() {
                return Err(Failed::misused(format!(
                    "the time {text:?} has several words, and needs quotes"
                ))
                .next(format!(
                    "{name} {}; or, if {:?} is a key, -- before it",
                    output::quoted(&text),
                    rest[last]
                )));
            }
        }
    }
    Ok(())
}

/// Refuses a time that can mean two, for a command `name` that takes data back to it.
pub(crate) fn check_one_meaning(context: &Context, name: &str) -> Done {
    let zone = TimeZone::system();
    for flag in [flag::AT, flag::BEFORE] {
        let text = context.flags.optional(flag).unwrap_or_default();
        let times = meanings(text, backup::clock(), &zone);
        if times.len() > 1 {
            let names: Vec<String> = times.iter().map(|time| format!("for {}", echo(*time, &zone))).collect();
            let commands = times.iter().map(|time| context.retyped(name, &[(flag.0, &exact(*time))]));
            let what = format!("{text:?} names no time zone, and can mean more than one time");
            let failed = Failed::in_doubt(&what, names.iter().map(String::as_str).zip(commands));
            return Err(Failed { code: crate::fail::MISUSED, ..failed });
        }
    }
    Ok(())
}

/// A spelling that means this time everywhere, and later on.
pub(crate) fn exact(time: Time) -> String {
    in_zone(time, &TimeZone::UTC).map_or_else(|| time.to_string(), |time| time.timestamp().to_string())
}

/// The times that a text can mean, in ascending order. A date with a year is read as UTC, but `date` prints it in the local
/// zone. And when clocks go back, a local time occurs twice.
fn meanings(text: &str, now: Time, zone: &TimeZone) -> Vec<Time> {
    let text = text.trim();
    // A text has no zone if its reading depends on the reader's.
    let readings = [0, 1].map(|seconds| {
        let fixed = TimeZone::fixed(Offset::from_seconds(seconds).ok()?);
        date_in(text, in_zone(now, &fixed)?, &fixed)
    });
    let is_period =
        text.bytes().all(|byte| byte.is_ascii_digit()) || text.parse::<Span>().is_ok() && !text.contains(':');
    let ([Some(in_utc), Some(beside)], false) = (readings, is_period) else { return Vec::new() };
    if in_utc == beside {
        return Vec::new();
    }
    let to_time = |moment: Timestamp| moment.as_millisecond().try_into().ok().map(Time);
    let (read, clock) = if has_year(text) {
        (to_time(in_utc), Some(TimeZone::UTC.to_datetime(in_utc)))
    } else {
        let read = parse(text, now, zone).ok();
        (read, read.and_then(|time| in_zone(time, zone)).map(|local| local.datetime()))
    };
    let local = clock.into_iter().flat_map(|clock| {
        let ambiguous = zone.to_ambiguous_timestamp(clock);
        [ambiguous.earlier(), ambiguous.later()]
    });
    let all: std::collections::BTreeSet<Time> =
        local.filter_map(|moment| to_time(moment.ok()?)).chain(read).collect();
    all.into_iter().collect()
}

fn in_zone(time: Time, zone: &TimeZone) -> Option<ZonedDateTime> {
    Some(Timestamp::from_millisecond(time.0.try_into().ok()?).ok()?.to_zoned_datetime(zone.clone()))
}

fn echo(time: Time, zone: &TimeZone) -> String {
    let utc = time.to_string().replace('T', " ").replace('Z', " UTC");
    match in_zone(time, zone).filter(|local| local.offset().seconds() != 0) {
        Some(local) => format!("{utc}, or {} in your zone", local.strftime("%Y-%m-%d %H:%M:%S %:z")),
        None => utc,
    }
}

/// The error continues "is not a time".
fn parse(text: &str, now: Time, zone: &TimeZone) -> Result<Time, String> {
    let text = text.trim();
    // The spellings of 1.0 come first. In them, a date without a zone is in UTC.
    if let Ok(time) = Time::parse(text, now) {
        return Ok(time);
    }
    // As in journalctl, a day alone is its beginning. To GNU it is the present time on that day.
    let text = match text.to_lowercase().as_str() {
        day @ ("today" | "yesterday") => format!("{day} 00:00"),
        lower if let Some(("a" | "an", rest)) = lower.split_once(' ') => format!("1 {rest}"),
        _ => text.to_owned(),
    };
    let text = text.as_str();
    let here = in_zone(now, zone).filter(|_| text.len() <= TEXT_BYTES_MAX).ok_or("")?;
    let moment = if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A shorter number is more likely a revision, a year or an hour.
        text.parse()
            .ok()
            .filter(|_| text.len() == 10)
            .and_then(|seconds| Timestamp::from_second(seconds).ok())
    } else if let Some(span) = text.parse::<Span>().ok().filter(|_| !text.contains([':', '+'])) {
        here.checked_sub(span.abs()).ok().map(|then| then.timestamp())
    } else {
        date(text, here)
    };
    let time = Time(moment.and_then(|moment| moment.as_millisecond().try_into().ok()).ok_or("")?);
    if time > now { Err(format!(" in the past: it is {}", echo(time, zone))) } else { Ok(time) }
}

fn date(text: &str, here: ZonedDateTime) -> Option<Timestamp> {
    // Without a zone, a date with a year is in UTC, however it is spelled.
    let zone = if has_year(text) { TimeZone::UTC } else { here.time_zone().clone() };
    date_in(text, here, &zone)
}

fn has_year(text: &str) -> bool {
    let is_year = |word: &str| {
        word.get(..4).is_some_and(|year| year.bytes().all(|byte| byte.is_ascii_digit()) && year >= "1970")
            && (word.len() == 4 || word[4..].starts_with('-'))
    };
    text.split([' ', ',']).any(is_year) && !text.ends_with("ago")
}

/// A date that names no zone is in `zone`.
fn date_in(text: &str, here: ZonedDateTime, zone: &TimeZone) -> Option<Timestamp> {
    let (own_zone, offset) = (here.strftime("%Z").to_string(), here.strftime("%z").to_string());
    let mut words = Vec::new();
    for word in text.split([' ', ',']).filter(|word| !word.is_empty()) {
        // To GNU, a single letter is a military zone: `2x` would be two o'clock somewhere.
        let letters = word.trim_start_matches(|c: char| c.is_ascii_digit() || ".:+-".contains(c));
        if letters.len() == 1 && letters != "Z" {
            return None;
        }
        // Abbreviations such as CST and IST stand for several zones. `date` has printed the user's own.
        words.push(if word == own_zone && !["UTC", "GMT"].contains(&word) { offset.as_str() } else { word });
    }
    let text = Some(words.join(" ")).filter(|text| {
        *text != offset && text.contains(char::is_alphanumeric) && !text.contains(['/', '('])
    })?;
    let here = here.timestamp().to_zoned_datetime(zone.clone());
    Some(parse_datetime::parse_datetime_at_date(here, text).ok()?.into_zoned()?.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_noon_in(zone: &str, text: &str) -> Result<String, String> {
        let now = Time::parse("2027-01-03T12:00:00Z", Time(0)).unwrap();
        parse(text, now, &TimeZone::posix(zone).unwrap()).map(|time| time.to_string())
    }

    #[test]
    fn the_end_of_a_time_is_no_key() {
        let check = |line: &str| check_quoted(&Vec::from_iter(line.split(' ').map(str::to_owned)));
        for line in [
            "undo --at 4s ago --yes",
            "get k --at yesterday 14:00",
            "history --since 2 hours ago",
            "undo --before 2020-01-04 06:13:49 UTC k",
        ] {
            assert!(check(line).unwrap_err().text().contains("needs quotes"), "{line}");
        }
        for line in [
            "get --at 4s k",
            "get --at 4s -- ago",
            "get ago --at 4s",
            "get --at 4s 7:a",
            "lock a -- x --at 4s ago",
        ] {
            check(line).unwrap();
        }
    }

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

    #[test]
    fn typed_and_printed_times_are_read() {
        let cases = [
            ("now", "2027-01-03T12:00:00Z"),
            ("today", "2027-01-02T23:00:00Z"),
            ("Yesterday", "2027-01-01T23:00:00Z"),
            ("an hour ago", "2027-01-03T11:00:00Z"),
            ("2h", "2027-01-03T10:00:00Z"),
            ("-2h", "2027-01-03T10:00:00Z"),
            ("1m30s ago", "2027-01-03T11:58:30Z"),
            ("1.5m ago", "2027-01-03T11:58:30Z"),
            ("9.1 s ago", "2027-01-03T11:59:50Z"),
            ("1 hr ago", "2027-01-03T11:00:00Z"),
            ("1 hour 30 minutes ago", "2027-01-03T10:30:00Z"),
            ("1 week ago", "2026-12-27T12:00:00Z"),
            ("09:48", "2027-01-03T08:48:00Z"),
            ("09:48:08Z", "2027-01-03T09:48:08Z"),
            ("09:48:08 UTC", "2027-01-03T09:48:08Z"),
            ("yesterday 14:00", "2027-01-02T13:00:00Z"),
            ("1798969680", "2027-01-03T09:48:00Z"),
            ("@1798969680", "2027-01-03T09:48:00Z"),
            ("Sun Jan  3 10:48:00 CET 2027", "2027-01-03T09:48:00Z"),
            ("Sun Jan  3 09:48:00 UTC 2027", "2027-01-03T09:48:00Z"),
            ("3 Jan 2027, 09:48:00 UTC", "2027-01-03T09:48:00Z"),
            ("3 Sept 2026, 09:48:00 UTC", "2026-09-03T09:48:00Z"),
            ("2027-01-03 09:48:00 UTC", "2027-01-03T09:48:00Z"),
            ("2027-01-03 10:48:00 +01:00", "2027-01-03T09:48:00Z"),
            ("2027-01-03 09:48", "2027-01-03T09:48:00Z"),
            ("2027-01-03 09:48 am", "2027-01-03T09:48:00Z"),
            ("2027-1-3 09:48", "2027-01-03T09:48:00Z"),
            ("3 Jan 2027 09:48", "2027-01-03T09:48:00Z"),
            ("3 Jan 09:48", "2027-01-03T08:48:00Z"),
            ("09:48 CET", "2027-01-03T08:48:00Z"),
            ("Sun Oct 25 02:30:00 CET 2026", "2026-10-25T01:30:00Z"),
        ];
        let read = cases.map(|(text, time)| (text, time, at_noon_in(BERLIN, text)));
        let wrong: Vec<_> = read.iter().filter(|(_, time, read)| read.as_deref() != Ok(time)).collect();
        assert!(wrong.is_empty(), "{wrong:?}");
        assert_eq!(at_noon_in("CST-8", "Sun Jan  3 01:00:00 CST 2027").unwrap(), "2027-01-02T17:00:00Z");
    }

    #[test]
    fn what_could_be_misread_is_refused() {
        for text in [
            "",
            ",",
            "CET",
            "47",
            "2027",
            "2x",
            "1 a",
            "1/2/2026",
            "14:00",
            "tomorrow",
            "+2h",
            "soon",
            "é ago",
            "2001-02-29",
            "1969-01-01",
            "99999999999 years ago",
        ] {
            assert!(at_noon_in(BERLIN, text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_date_without_a_zone_can_mean_two_times() {
        let now = Time::parse("2026-10-26T12:00:00Z", Time(0)).unwrap();
        let all = |zone, text| {
            Vec::from_iter(meanings(text, now, &TimeZone::posix(zone).unwrap()).into_iter().map(exact))
        };
        for text in ["2026-10-26 09:48", "2026-10-26T09:48:00", "26 Oct 2026 09:48", "2026-10-26 9:48 am"] {
            assert_eq!(all(BERLIN, text), ["2026-10-26T08:48:00Z", "2026-10-26T09:48:00Z"], "{text}");
            assert_eq!(all("UTC0", text).len(), 1, "{text}");
        }
        assert_eq!(
            all(BERLIN, "2026-10-26 12:50:00.5"),
            ["2026-10-26T11:50:00.5Z", "2026-10-26T12:50:00.5Z"]
        );
        assert_eq!(all(BERLIN, "2026-10-26"), ["2026-10-25T23:00:00Z", "2026-10-26T00:00:00Z"]);
        assert_eq!(all(BERLIN, "yesterday 02:30"), ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"]);
        for text in [
            "",
            "2026",
            "0230",
            "2h",
            "1 week ago",
            "now",
            "today",
            "09:48",
            "yesterday 14:00",
            "@1792890000",
            "1792890000",
            "2026-10-25T01:30:00Z",
            "2026-10-25 02:30+01:00",
            "2026-10-26 09:48:00 UTC",
            "Sun Oct 25 02:30:00 CET 2026",
            "35 hours ago",
        ] {
            assert!(all(BERLIN, text).len() < 2, "{text}");
        }
    }

    #[test]
    fn the_echo_has_both_zones() {
        let text = echo(Time(1_798_969_680_000), &TimeZone::posix(BERLIN).unwrap());
        assert_eq!(text, "2027-01-03 09:48:00 UTC, or 2027-01-03 10:48:00 +01:00 in your zone");
    }
}
