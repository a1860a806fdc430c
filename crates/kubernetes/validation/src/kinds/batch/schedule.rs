//! Validates the schedules of cron jobs, such as `0 3 * * *` or `@daily`, and their time zones.
//!
//! Cron libraries use different dialects from Kubernetes: they accept seconds, years, `L` or a 7 for Sunday.

use golang::quote;

use std::num::IntErrorKind;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
/// Minimum and maximum of each field, and the names of its values.
const FIELDS: [(u64, u64, &[&str]); 5] =
    [(0, 59, &[]), (0, 23, &[]), (1, 31, &[]), (1, 12, &MONTHS), (0, 6, &DAYS)];
const NAMED: [&str; 7] = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];

/// Returns the error message of Kubernetes if a schedule is invalid.
pub(super) fn problem(schedule: &str) -> Option<String> {
    if let Some(rest) = schedule.strip_prefix("TZ=").or(schedule.strip_prefix("CRON_TZ=")) {
        // A zone in the schedule is refused anyway.
        let (zone, _) = rest.split_once(' ')?;
        return time_zone_problem(zone).map(|why| format!("provided bad location {zone}: {why}"));
    }
    if let Some(time) = schedule.strip_prefix("@every ") {
        return golang::duration::parse(time)
            .err()
            .map(|why| format!("failed to parse duration {schedule}: {why}"));
    }
    if schedule.starts_with('@') {
        return (!NAMED.contains(&schedule)).then(|| format!("unrecognized descriptor: {schedule}"));
    }
    let given: Vec<&str> = schedule.split_whitespace().collect();
    if given.len() != FIELDS.len() {
        return Some(format!("expected exactly 5 fields, found {}: [{}]", given.len(), given.join(" ")));
    }
    let parts = given.iter().zip(FIELDS).flat_map(|(text, (min, max, names))| {
        text.split(',').filter(|part| !part.is_empty()).map(move |part| check(part, min, max, names))
    });
    parts.filter_map(Result::err).next()
}

/// Checks a part of a field, such as `5`, `1-5` or `*/2`.
fn check(part: &str, min: u64, max: u64, names: &[&str]) -> Result<(), String> {
    let value = |text: &str| {
        names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(text))
            .map_or_else(|| number(text), |at| Ok(min + u64::try_from(at).unwrap_or_default()))
    };
    let (range, step) = part.split_once('/').map_or((part, None), |(range, step)| (range, Some(step)));
    let (low, high) = range.split_once('-').map_or((range, None), |(low, high)| (low, Some(high)));
    let (first, last) = match (low, high) {
        ("*" | "?", _) => (min, max),
        (_, Some(high)) if high.contains('-') => return Err(format!("too many hyphens: {part}")),
        (_, Some(high)) => (value(low)?, value(high)?),
        (_, None) => {
            let first = value(low)?;
            (first, if step.is_some() { max } else { first })
        }
    };
    let step = match step {
        Some(step) if step.contains('/') => return Err(format!("too many slashes: {part}")),
        Some(step) => number(step)?,
        None => 1,
    };
    if first < min {
        return Err(format!("beginning of range ({first}) below minimum ({min}): {part}"));
    }
    if last > max {
        return Err(format!("end of range ({last}) above maximum ({max}): {part}"));
    }
    if first > last {
        return Err(format!("beginning of range ({first}) beyond end of range ({last}): {part}"));
    }
    if step == 0 { Err(format!("step of range should be a positive number: {part}")) } else { Ok(()) }
}

fn number(text: &str) -> Result<u64, String> {
    let why = match text.parse::<i64>() {
        Ok(number) => {
            return u64::try_from(number)
                .map_err(|_| format!("negative number ({number}) not allowed: {text}"));
        }
        Err(error) if matches!(error.kind(), IntErrorKind::PosOverflow | IntErrorKind::NegOverflow) => {
            "value out of range"
        }
        Err(_) => "invalid syntax",
    };
    Err(format!("failed to parse int from {text}: strconv.Atoi: parsing {}: {why}", quote(text)))
}

/// Returns the error message of Kubernetes if a name is not in the time zone database.
pub(super) fn time_zone_problem(name: &str) -> Option<String> {
    if name.is_empty() {
        Some("timeZone must be nil or non-empty string".to_owned())
    } else if name.eq_ignore_ascii_case("Local") {
        Some(
            "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones".to_owned(),
        )
    } else {
        (!kube_model::zones::exists(name)).then(|| format!("unknown time zone {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_are_validated() {
        for good in ["0 3 * * *", "*/5 1-5,7 ? JAN-mar Mon", "@daily", "@every 1h30m", "5/10 0 1 1 0"] {
            assert_eq!(problem(good), None, "{good}");
        }
        for (wrong, why) in [
            ("often", "expected exactly 5 fields, found 1: [often]"),
            ("", "expected exactly 5 fields, found 0: []"),
            ("60 * * * *", "end of range (60) above maximum (59): 60"),
            ("* * 0 * *", "beginning of range (0) below minimum (1): 0"),
            ("5-1 * * * *", "beginning of range (5) beyond end of range (1): 5-1"),
            ("*/0 * * * *", "step of range should be a positive number: */0"),
            ("1-2-3 * * * *", "too many hyphens: 1-2-3"),
            ("x * * * *", "failed to parse int from x: strconv.Atoi: parsing \"x\": invalid syntax"),
            ("@never", "unrecognized descriptor: @never"),
        ] {
            assert_eq!(problem(wrong).as_deref(), Some(why), "{wrong}");
        }
    }
}
