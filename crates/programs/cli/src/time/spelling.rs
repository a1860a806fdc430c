//! The spellings of times: those of the manual, and those that the web UI, `date` and logs print.

use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::DateTime,
    fmt::strtime::BrokenDownTime,
    tz::{Offset, TimeZone},
};

/// Formats of `strptime`, in which a space is optional. A date is a day and a time of day, or one of them.
const DAYS: [&str; 13] = [
    "",
    "%Y-%m-%d",
    "%Y-%m-%dt",
    "%d %b",
    "%d %B",
    "%b %d",
    "%B %d",
    "%d %b %Y",
    "%d %B %Y",
    "%b %d %Y",
    "%B %d %Y",
    "%a %d %b %Y",
    "%a %b %d %Y",
];
const CLOCKS: [&str; 5] = ["%H:%M", "%H:%M:%S%.f", "%I %p", "%I:%M %p", "%I:%M:%S %p"];
const OFFSETS: [&str; 4] = ["", "%z", "%:z", "%:::z"];
/// As `date` and Git print it, with the year after the time of day.
const C_TIME: &str = "%a %b %d %H:%M:%S %Y";

/// What a text says about a time.
#[derive(Clone, Copy)]
pub(super) enum TypedTime {
    /// A period before now, Unix seconds, or a time with a zone but no year.
    Exact(Timestamp),
    /// A time without a year or a zone, which is on the user's clock.
    Local(DateTime),
    /// A date with a year, and the offset of its zone if it names one.
    WithYear(DateTime, Option<Offset>),
}

/// Reads a text that was typed at the time and in the zone of `here`.
pub(super) fn read(text: &str, here: &ZonedDateTime) -> Option<TypedTime> {
    let text = text.trim();
    // Without the `@`, a number of another length is more likely a revision, a year or an hour.
    let seconds = text.strip_prefix('@').or((text.len() == 10).then_some(text));
    if let Some(seconds) = seconds.and_then(|seconds| seconds.parse().ok()) {
        return Timestamp::from_second(seconds).ok().map(TypedTime::Exact);
    }
    match period(text) {
        // In UTC, every day has 24 hours.
        Some(span) => {
            let then = here.timestamp().to_zoned_datetime(TimeZone::UTC).checked_sub(span.abs()).ok()?;
            Some(TypedTime::Exact(then.timestamp()))
        }
        None => date(&text.to_lowercase(), here),
    }
}

fn period(text: &str) -> Option<Span> {
    match text.split_once(' ') {
        None if text.eq_ignore_ascii_case("now") => Some(Span::new()),
        Some(("a" | "an", unit)) => format!("1 {unit}").parse().ok(),
        // To the library, `09:48:08` is a period too.
        _ => text.parse().ok().filter(|_| !text.contains([':', '+'])),
    }
}

fn date(text: &str, here: &ZonedDateTime) -> Option<TypedTime> {
    let text = text.strip_suffix('z').map_or_else(|| text.to_owned(), |rest| format!("{rest} utc"));
    let (mut days_ago, mut named_offset, mut words) = (None, None, Vec::new());
    for word in text.split([' ', ',']).filter(|word| !word.is_empty()) {
        match word {
            "today" if days_ago.is_none() => days_ago = Some(0),
            "yesterday" if days_ago.is_none() => days_ago = Some(1),
            // The web UI's month, in British English.
            "sept" => words.push("sep"),
            _ if let (None, Some(offset)) = (named_offset, zone_offset(word, here)) => {
                named_offset = Some(offset);
            }
            _ => words.push(word),
        }
    }
    let text = words.join(" ");
    let mut fields = formats().find_map(|format| BrokenDownTime::parse(format, &text).ok())?;
    let offset = fields.offset().or(named_offset);
    let has_year = fields.year().is_some();
    let today = offset.unwrap_or(here.offset()).to_datetime(here.timestamp()).date();
    let day = match (fields.day(), days_ago) {
        (Some(_), None) => {
            fields.set_year(fields.year().or(Some(today.year()))).ok()?;
            fields.to_date().ok()?
        }
        (None, Some(days)) => today.checked_sub(Span::new().days(days)).ok()?,
        (None, None) if fields.hour().is_some() => today,
        _ => return None,
    };
    // As in journalctl, a day alone is its beginning.
    let clock = day.to_datetime(fields.to_time().ok()?);
    match offset {
        _ if has_year => Some(TypedTime::WithYear(clock, offset)),
        Some(offset) => offset.to_timestamp(clock).ok().map(TypedTime::Exact),
        None => Some(TypedTime::Local(clock)),
    }
}

fn formats() -> impl Iterator<Item = String> {
    let with_clock =
        DAYS.iter().flat_map(|day| CLOCKS.map(|clock| format!("{day} {clock}"))).chain([C_TIME.to_owned()]);
    // Only a time of day has an offset, or `2026-10-26-14:00` would be a midnight.
    let with_offset =
        with_clock.flat_map(|start| OFFSETS.map(|offset| format!("{start} {offset}").trim().to_owned()));
    DAYS.map(str::to_owned).into_iter().chain(with_offset)
}

/// The offset of UTC, or of a name that the user's zone has in winter or in summer. Other names are not read, because
/// CST and IST, for example, stand for several zones.
fn zone_offset(name: &str, here: &ZonedDateTime) -> Option<Offset> {
    if matches!(name, "utc" | "gmt") {
        return Some(Offset::UTC);
    }
    let (zone, now) = (here.time_zone(), here.timestamp());
    let seasons = [now].into_iter().chain(zone.preceding(now).take(2).map(|change| change.timestamp()));
    let mut offsets = seasons.map(|time| zone.to_offset_info(time));
    offsets.find(|info| info.abbreviation().eq_ignore_ascii_case(name)).map(|info| info.offset())
}
