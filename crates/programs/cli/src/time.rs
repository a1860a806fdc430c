//! Times as people type them: how commands echo them, and which they refuse. [`spelling`] reads them.

mod spelling;

use std::collections::BTreeSet;

use backup::Time;
use jiff::{
    Timestamp, ZonedDateTime,
    tz::{Offset, TimeZone},
};

use self::spelling::TypedTime;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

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
    let (clock, in_utc) = match in_zone(now, zone).and_then(|here| spelling::read(text, &here)) {
        Some(TypedTime::Local(clock)) => (clock, None),
        Some(TypedTime::WithYear(clock, None)) => (clock, TimeZone::UTC.to_timestamp(clock).ok()),
        _ => return Vec::new(),
    };
    let local = zone.to_ambiguous_timestamp(clock);
    let all = [in_utc, local.earlier().ok(), local.later().ok()];
    BTreeSet::from_iter(all.into_iter().flatten().filter_map(to_time)).into_iter().collect()
}

fn to_time(moment: Timestamp) -> Option<Time> {
    moment.as_millisecond().try_into().ok().map(Time)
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
    let typed = in_zone(now, zone).and_then(|here| spelling::read(text, &here)).ok_or("")?;
    let moment = match typed {
        TypedTime::Exact(moment) => Ok(moment),
        TypedTime::Local(clock) => zone.to_timestamp(clock),
        TypedTime::WithYear(clock, offset) => offset.unwrap_or(Offset::UTC).to_timestamp(clock),
    };
    let time = moment.ok().and_then(to_time).ok_or("")?;
    // A full date may come from a machine whose clock is ahead.
    if time > now && !matches!(typed, TypedTime::WithYear(..)) {
        return Err(format!(" in the past: it is {}", echo(time, zone)));
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_noon_in(zone: &str, text: &str) -> Result<String, String> {
        let now = Time::parse("2027-01-03T12:00:00Z").unwrap();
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
            ("Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T00:30:00Z"),
            ("Sun Jan 3 10:48:00 2027 +0100", "2027-01-03T09:48:00Z"),
            ("Sun 03 Jan 2027 10:48:00 AM CET", "2027-01-03T09:48:00Z"),
            ("Sun, 03 Jan 2027 09:48:00 GMT", "2027-01-03T09:48:00Z"),
            ("January 3, 2027 9:48", "2027-01-03T09:48:00Z"),
            ("2027-01-03 04:48:00.5 -0500", "2027-01-03T09:48:00Z"),
            ("2027-01-03 10:48:00 +0100 CET", "2027-01-03T09:48:00Z"),
            ("2027-01-03T10:48+01", "2027-01-03T09:48:00Z"),
            ("2027-01-03T09:48:00.123456789Z", "2027-01-03T09:48:00Z"),
            ("2027-01-03T12:00:05Z", "2027-01-03T12:00:05Z"),
            (" 2027-01-03 ", "2027-01-03T00:00:00Z"),
            ("2 Jan 14:00", "2027-01-02T13:00:00Z"),
            ("Jan 2", "2027-01-01T23:00:00Z"),
            ("yesterday 2pm", "2027-01-02T13:00:00Z"),
            ("yesterday 14:00 UTC", "2027-01-02T14:00:00Z"),
            ("100 days ago", "2026-09-25T12:00:00Z"),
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
            "2001-01-01T25:00",
            "2026-10-26-14:00",
            "26-10-26",
            "3 Jan 14",
            "Mon Jan 3 09:48:00 2027",
            "09:48 IST",
            "2027-01-03 09:48 UTC CET",
            "2M",
            "@-1",
            "today 3 Jan",
            "1969-01-01",
            "99999999999 years ago",
        ] {
            assert!(at_noon_in(BERLIN, text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_date_without_a_zone_can_mean_two_times() {
        let now = Time::parse("2026-10-26T12:00:00Z").unwrap();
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
