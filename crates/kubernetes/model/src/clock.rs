//! Times as the API writes them: RFC 3339, in UTC.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::{
    Timestamp,
    civil::{DateTime, datetime},
    fmt::temporal::Pieces,
    tz::Offset,
};

/// A billion years. Protobuf can carry later times, which cannot be formatted as dates.
const SECONDS_MAX: i64 = 1 << 55;
/// The calendar repeats every 400 years.
const CYCLE_YEARS: i64 = 400;
const CYCLE_SECONDS: i64 = 146_097 * 24 * 60 * 60;
const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// A point in time, in seconds and nanoseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    pub seconds: i64,
    pub nanos: u32,
}

impl Moment {
    /// The zero value of Go's times, which is written as null.
    pub const ZERO: Moment = Moment { seconds: -62_135_596_800, nanos: 0 };

    pub fn now() -> Moment {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Moment { seconds: since.as_secs().cast_signed(), nanos: since.subsec_nanos() }
    }

    /// As `2026-12-21T08:30:00Z`, without fractions of a second.
    pub fn text(self) -> String {
        let seconds = self.seconds.clamp(-SECONDS_MAX, SECONDS_MAX);
        // Whole cycles are counted apart, because the library's dates end with the year 9999.
        let time = Timestamp::from_second(seconds % CYCLE_SECONDS).expect("it is within 400 years of 1970");
        let time = Offset::UTC.to_datetime(time);
        let year = i64::from(time.year()) + seconds / CYCLE_SECONDS * CYCLE_YEARS;
        // Padded formats would take ten times as long, and an object has several times.
        let mut text = String::with_capacity(27);
        match year {
            1000.. => text.push_str(itoa::Buffer::new().format(year)),
            _ => text.push_str(&format!("{year:04}")),
        }
        for (sign, number) in [
            ('-', time.month()),
            ('-', time.day()),
            ('T', time.hour()),
            (':', time.minute()),
            (':', time.second()),
        ] {
            text.push(sign);
            text.extend([number / 10, number % 10].map(|digit| char::from(b'0' + digit.cast_unsigned())));
        }
        text + "Z"
    }

    /// The day in UTC: `2026-12-21`.
    pub fn date(self) -> String {
        self.text().split('T').next().unwrap_or_default().to_owned()
    }

    /// As `2026-12-21T08:30:00.000000Z`.
    pub fn micro_text(self) -> String {
        format!("{}.{:06}Z", self.text().trim_end_matches('Z'), self.nanos / 1000)
    }

    /// Parses either form, with any offset from UTC.
    pub fn parse(text: &str) -> Option<Moment> {
        let (clock, rest) = text.split_at_checked("2026-12-21T08:30:00".len())?;
        let (fraction, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
        // The library reads all of ISO 8601, and leap seconds. Go does not, but takes any number of digits in a fraction.
        let is_strict = matches!(clock.as_bytes(), [.., b'T' | b't', _, _, b':', _, _, b':', b'0'..=b'5', _])
            && matches!(fraction.as_bytes(), [] | [b'.', ..])
            && fraction.bytes().skip(1).all(|byte| byte.is_ascii_digit())
            && matches!(zone.as_bytes(), [_] | [b'+' | b'-', _, _, b':', _, _]);
        let text = [clock, fraction.get(..".123456789".len()).unwrap_or(fraction), zone].concat();
        let pieces = Pieces::parse(&text).ok().filter(|_| is_strict)?;
        let time = pieces.date().to_datetime(pieces.time()?);
        let offset =
            Some(pieces.to_numeric_offset()?.seconds()).filter(|seconds| seconds.abs() < 24 * 3600)?;
        // The library's timestamps end before the last day of 9999, but its dates do not.
        let whole = time.with().subsec_nanosecond(0).build().ok()?.duration_since(EPOCH).as_secs();
        Some(Moment { seconds: whole - i64::from(offset), nanos: time.subsec_nanosecond().cast_unsigned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_written() {
        for (text, seconds) in [
            ("1970-01-01T00:00:00Z", 0),
            ("2000-02-29T12:34:56Z", 951_827_696),
            ("2026-12-21T02:18:06Z", 1_797_819_486),
            ("1969-12-31T23:59:59Z", -1),
            ("0001-01-01T00:00:00Z", -62_135_596_800),
            ("9999-12-31T23:59:59Z", 253_402_300_799),
        ] {
            let moment = Moment::parse(text).unwrap();
            assert_eq!((moment.seconds, moment.text().as_str()), (seconds, text));
        }
        for seconds in [i64::MIN, i64::MAX] {
            assert_eq!(Moment::parse(&Moment { seconds, nanos: 0 }.text()), None);
        }
        let local = Moment::parse("2026-12-21T04:18:06.123456789+02:00").unwrap();
        assert_eq!(local.micro_text(), "2026-12-21T02:18:06.123456Z");
        assert_eq!(Moment::parse("2026-12-21t02:18:06.123456789999z"), Some(local));
        assert_eq!(Moment::parse("1969-12-31T23:59:59.5Z"), Some(Moment { seconds: -1, nanos: 500_000_000 }));
    }

    #[test]
    fn invalid_times_are_refused() {
        for text in [
            "",
            "2026",
            "2026-13-01T00:00:00Z",
            "2025-02-29T00:00:00Z",
            "2026-12-21T02:18:06",
            "2026-12-21 02:18:06Z",
            "2026-12-21T02:18:06.Z",
            "2026-12-21T02:18:06,5Z",
            "2026-12-21T02:18:06.123456789xZ",
            "2026-12-21T02:18Z",
            "20261221T021806Z",
            "2026-12-21T02:18:06+0200",
            "2026-12-21T02:18:06Z[UTC]",
            "2026-12-21T24:00:00Z",
            "2016-12-31T23:59:60Z",
            "2026-12-21T02:18:06+2:00",
            "2026-12-21T02:18:06+-2:00",
            "2026-12-21T02:18:06+24:00",
            "2026-12-21T02:18:06\u{2212}02:00",
            "2026-12-21T02:18:0éZ",
            "+026-12-21T02:18:06Z",
        ] {
            assert_eq!(Moment::parse(text), None, "{text}");
        }
    }
}
