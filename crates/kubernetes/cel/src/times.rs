//! Functions on times and durations.

use super::{
    meter::Trouble,
    operators::moved,
    value::{Outcome, Val, span},
};
use golang::quote;
use kube_model::{clock::Moment, zones};

const DAY: i64 = 24 * 60 * 60;

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    Some(match (name, args) {
        ("duration", [Val::Text(text)]) => {
            span(text).map(Val::Duration).ok_or_else(|| format!("invalid duration {}", quote(text)).into())
        }
        ("duration", [Val::Duration(span)]) => Ok(Val::Duration(*span)),
        ("timestamp", [Val::Text(text)]) => Moment::parse(text)
            .map(Val::Time)
            .ok_or_else(|| format!("invalid timestamp {}", quote(text)).into()),
        ("timestamp", [Val::Time(time)]) => Ok(Val::Time(*time)),
        ("timestamp", [Val::Int(seconds)]) => moved(Moment { seconds: *seconds, nanos: 0 }, 0),
        (_, [Val::Time(time), rest @ ..]) if name.starts_with("get") => {
            let zone = match rest {
                [] => Ok(0),
                [Val::Text(zone)] => offset(zone, *time),
                _ => return None,
            };
            zone.and_then(|zone| part(name, Moment { seconds: time.seconds + zone, nanos: time.nanos }))
        }
        (_, [Val::Duration(span)]) => {
            let unit = match name {
                "getHours" => 3_600_000_000_000,
                "getMinutes" => 60_000_000_000,
                "getSeconds" => 1_000_000_000,
                "getMilliseconds" => 1_000_000,
                _ => return None,
            };
            Ok(Val::Int(span / unit))
        }
        _ => return None,
    })
}

/// The offset of a time zone from UTC at a time, in seconds. The server's own zone counts as UTC.
fn offset(zone: &str, time: Moment) -> Result<i64, Trouble> {
    let unknown = || Trouble::from(format!("unknown time zone {zone}"));
    if matches!(zone, "" | "UTC" | "Local") {
        return Ok(0);
    }
    if let Some(offset) = zones::offset_secs(zone, time) {
        return Ok(offset.into());
    }
    let (sign, rest) = match zone.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, zone.strip_prefix('+').unwrap_or(zone)),
    };
    let (hours, minutes) = rest.split_once(':').ok_or_else(unknown)?;
    let number = |text: &str, max: i64| {
        text.parse::<i64>().ok().filter(|number| (0..max).contains(number)).ok_or_else(unknown)
    };
    Ok(sign * (number(hours, 24)? * 3600 + number(minutes, 60)? * 60))
}

fn part<'v>(name: &str, time: Moment) -> Outcome<'v> {
    let text = time.text();
    let digits = |from: usize, to: usize| {
        let digits = text.get(from..to).and_then(|digits| digits.parse::<i64>().ok());
        digits.ok_or_else(|| Trouble::from("the timestamp has no valid date"))
    };
    let day = time.seconds.div_euclid(DAY);
    Ok(Val::Int(match name {
        "getFullYear" => digits(0, 4)?,
        "getMonth" => digits(5, 7)? - 1,
        "getDate" => digits(8, 10)?,
        "getDayOfMonth" => digits(8, 10)? - 1,
        // The first of January 1970 was a Thursday.
        "getDayOfWeek" => (day + 4).rem_euclid(7),
        "getDayOfYear" => {
            let first = text.get(..4).and_then(|year| Moment::parse(&format!("{year}-01-01T00:00:00Z")));
            day - first.ok_or("the timestamp has no valid date")?.seconds.div_euclid(DAY)
        }
        "getHours" => digits(11, 13)?,
        "getMinutes" => digits(14, 16)?,
        "getSeconds" => digits(17, 19)?,
        "getMilliseconds" => i64::from(time.nanos / 1_000_000),
        _ => return Err(super::operators::no_overload(name)),
    }))
}
