//! The formats that a schema can demand of a string. They accept the same strings as Kubernetes, which sometimes
//! differs from the standards. `testdata/formats.json` records Kubernetes' verdicts.

use std::{net::Ipv6Addr, sync::LazyLock};

use golang::url::Url;
use regex::Regex;

use crate::prelude::*;

/// Whether a text has a format.
type Fits = fn(&str) -> bool;

/// The names have no dashes: `date-time` is `datetime`.
const FORMATS: [(&str, Fits); 26] = [
    ("bsonobjectid", |text| is_hex(text, 24)),
    ("byte", is_base64),
    ("cidr", |text| Cidr::parse(text).is_some()),
    ("creditcard", is_card),
    ("date", is_date),
    ("datetime", is_date_time),
    ("duration", is_duration),
    ("email", is_email),
    ("hexcolor", |text| [3, 6].into_iter().any(|len| is_hex(text.strip_prefix('#').unwrap_or(text), len))),
    ("hostname", is_hostname),
    ("ipv4", |text| text.contains('.') && parse_ip(text).is_some()),
    ("ipv6", |text| text.parse::<Ipv6Addr>().is_ok()),
    ("isbn", |text| is_isbn10(text) || is_isbn13(text)),
    ("isbn10", is_isbn10),
    ("isbn13", is_isbn13),
    ("k8slongname", |text| Format::DnsSubdomain.fits(text)),
    ("k8sshortname", |text| Format::DnsLabel.fits(text)),
    ("mac", is_mac),
    ("password", |_| true),
    ("rgbcolor", is_rgb),
    ("ssn", |text| has_shape(&text.replace(' ', "-"), "000-00-0000")),
    ("uri", Url::is_request_target),
    ("uuid", |text| uuid(text).is_some()),
    ("uuid3", |text| uuid(text).is_some_and(|(version, _)| version == b'3')),
    ("uuid4", |text| uuid(text) == Some((b'4', true))),
    ("uuid5", |text| uuid(text) == Some((b'5', true))),
];

fn named(format: &str) -> Option<fn(&str) -> bool> {
    if format.starts_with("k8s") && !release::is_at_least(35) {
        return None;
    }
    let letters = || format.bytes().filter(|byte| *byte != b'-');
    FORMATS.iter().find(|(name, _)| name.bytes().eq(letters())).map(|(_, fits)| *fits)
}

/// Whether a format has an effect on values of a type.
pub(crate) fn is_known(kind: &str, format: &str) -> bool {
    match kind {
        "" | "string" => named(format).is_some(),
        "integer" => matches!(format, "int32" | "int64"),
        "number" => matches!(format, "float" | "double"),
        _ => false,
    }
}

/// Any string matches an unknown format.
pub(super) fn fits(format: &str, text: &str) -> bool {
    named(format).is_none_or(|fits| fits(text))
}

fn is_hex(text: &str, len: usize) -> bool {
    text.len() == len && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether a string matches `shape`, in which 0 stands for any digit.
fn has_shape(text: &str, shape: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| if wanted == b'0' { byte.is_ascii_digit() } else { byte == wanted };
    text.len() == shape.len() && text.bytes().zip(shape.bytes()).all(fits)
}

fn is_base64(text: &str) -> bool {
    let letters = text.trim_end_matches('=');
    !letters.is_empty()
        && text.len().is_multiple_of(4)
        && text.len() - letters.len() <= 2
        && letters.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
}

fn is_date(text: &str) -> bool {
    has_shape(text, "0000-00-00")
        && Moment::parse(&format!("{text}T00:00:00Z")).is_some_and(|moment| moment.text().starts_with(text))
}

fn is_date_time(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let mut parts = text.split('t');
    let date = parts.next().unwrap_or_default();
    let time = parts.next().unwrap_or_default();
    let Some((clock, rest)) = time.split_at_checked("00:00:00".len()) else { return false };
    let is_zone = |zone: &str| zone == "z" || has_shape(zone, "+00:00") || has_shape(zone, "-00:00");
    // Any character can precede the fraction.
    let mut letters = rest.chars();
    letters.next();
    let zone = letters.as_str().trim_start_matches(|letter: char| letter.is_ascii_digit());
    is_date(date)
        && has_shape(clock, "00:00:00")
        && clock.split(':').zip(["23", "59", "59"]).all(|(part, max)| part <= max)
        && (is_zone(rest) || (zone.len() < letters.as_str().len() && is_zone(zone)))
}

/// A Go duration, or any string with a number before a unit, such as `3 days`.
fn is_duration(text: &str) -> bool {
    kube_cel::schema_duration(text).is_some()
}

/// `local@domain`, alone or in angle brackets after a name (RFC 5322, 3.4).
fn is_email(text: &str) -> bool {
    let is_atom = |text: &str| {
        !text.is_empty()
            && text.chars().all(|letter| {
                !letter.is_ascii() || (letter.is_ascii_graphic() && !"()<>[]:;@\\,\".".contains(letter))
            })
    };
    let is_dotted = |text: &str| text.split('.').all(is_atom);
    let is_quoted = |text: &str| text.len() > 2 && text.starts_with('"') && text.ends_with('"');
    let text = text.trim_matches([' ', '\t']);
    let text = text
        .strip_suffix(')')
        .and_then(|text| text.rsplit_once('('))
        .map_or(text, |(before, _)| before.trim_end());
    let address = match text.strip_suffix('>').and_then(|text| text.rsplit_once('<')) {
        Some((name, address))
            if is_quoted(name.trim())
                || name.split([' ', '.']).all(|word| word.is_empty() || is_atom(word)) =>
        {
            address
        }
        _ => text,
    };
    address.rsplit_once('@').is_some_and(|(local, domain)| {
        let literal = domain.strip_prefix('[').and_then(|domain| domain.strip_suffix(']'));
        (is_dotted(local) || is_quoted(local)) && (is_dotted(domain) || literal.and_then(parse_ip).is_some())
    })
}

/// Labels of letters, digits and symbols. With several labels, the last has only letters. A lone label can have a dash
/// only as its second character.
fn is_hostname(text: &str) -> bool {
    static SYMBOL: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^[0-9\p{S}\p{L}]*$").ok());
    let is_plain = |text: &str| SYMBOL.as_ref().is_some_and(|symbol| symbol.is_match(text));
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.split('-').all(is_plain)
    };
    let fits = match text.rsplit_once('.') {
        Some((labels, last)) => {
            labels.split('.').all(is_label)
                && last.chars().count() > 1
                && last.chars().all(char::is_alphabetic)
        }
        None => match text.split_once('-') {
            Some((first, rest)) => first.chars().count() == 1 && is_plain(first) && is_plain(rest),
            None => is_label(text),
        },
    };
    fits && text.len() <= 255 && text.split('.').all(|label| label.len() <= 63)
}

/// 6, 8 or 20 bytes in hexadecimal: in pairs, in fours, or without separators.
fn is_mac(text: &str) -> bool {
    [6, 8, 20].into_iter().any(|bytes| {
        let has_groups = |(separator, len): (char, usize)| {
            text.split(separator).count() * len == 2 * bytes
                && text.split(separator).all(|group| is_hex(group, len))
        };
        is_hex(text, 2 * bytes) || [(':', 2), ('-', 2), ('.', 4)].into_iter().any(has_groups)
    })
}

fn is_rgb(text: &str) -> bool {
    let is_byte = |part: &str| part.trim().parse::<u8>().is_ok_and(|byte| byte.to_string() == part.trim());
    let parts = text.strip_prefix("rgb(").and_then(|text| text.strip_suffix(')'));
    parts.is_some_and(|parts| parts.split(',').count() == 3 && parts.split(',').all(is_byte))
}

/// The version of a UUID, and whether it has the variant of RFC 9562. Each dash can be left out.
fn uuid(text: &str) -> Option<(u8, bool)> {
    let mut rest = text;
    let mut firsts = Vec::new();
    for (at, len) in [8, 4, 4, 4, 12].into_iter().enumerate() {
        let (group, behind) =
            rest.strip_prefix('-').filter(|_| at > 0).unwrap_or(rest).split_at_checked(len)?;
        firsts.push(group.bytes().next().filter(|_| is_hex(group, len))?);
        rest = behind;
    }
    rest.is_empty().then(|| (firsts[2], b"89abAB".contains(&firsts[3])))
}

/// The digit values of an ISBN. `X` is 10.
fn book_digits(text: &str) -> Option<Vec<u32>> {
    let letters = text.chars().filter(|letter| *letter != '-' && !letter.is_ascii_whitespace());
    letters.map(|letter| letter.to_digit(10).or((letter == 'X').then_some(10))).collect()
}

fn is_isbn10(text: &str) -> bool {
    book_digits(text).is_some_and(|digits| {
        digits.len() == 10
            && !digits[..9].contains(&10)
            && digits.iter().zip(1..).map(|(digit, weight)| digit * weight).sum::<u32>() % 11 == 0
    })
}

fn is_isbn13(text: &str) -> bool {
    book_digits(text).is_some_and(|digits| {
        let weights = [1, 3].into_iter().cycle();
        digits.len() == 13
            && !digits.contains(&10)
            && digits.iter().zip(weights).map(|(digit, weight)| digit * weight).sum::<u32>() % 10 == 0
    })
}

/// Whether the digits start with the prefix of a major card issuer, and pass the Luhn check.
fn is_card(text: &str) -> bool {
    const ISSUERS: [(usize, &[&str]); 4] = [
        (13, &["4"]),
        (14, &["300", "301", "302", "303", "304", "305", "36", "38"]),
        (15, &["34", "37", "1800", "2131"]),
        (16, &["4", "51", "52", "53", "54", "55", "6011", "65", "35"]),
    ];
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let is_issued = ISSUERS
        .iter()
        .any(|(len, starts)| digits.len() == *len && starts.iter().any(|start| digits.starts_with(start)));
    let weighted = digits
        .bytes()
        .rev()
        .zip([1, 2].into_iter().cycle())
        .map(|(digit, weight)| u32::from(digit - b'0') * weight);
    is_issued && weighted.map(|value| value / 10 + value % 10).sum::<u32>() % 10 == 0
}
