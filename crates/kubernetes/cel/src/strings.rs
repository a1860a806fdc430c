//! Functions on strings. Positions are counted in characters, not bytes.

use super::{
    meter::{ELEMENT_LOOKS, Effort, Meter, Trouble},
    shown::{LENGTH_MAX, shown},
    value::{Outcome, Val},
};

/// Maximum number of decimal places in `format`.
const DIGITS_MAX: usize = 1000;
/// `findAll` stops after this many matches, which cost more than an expression may.
const FOUND_MAX: usize = 1 << 20;

pub(super) fn call<'v>(meter: &mut Meter, name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    if let ("strings.quote", [Val::Text(text)]) = (name, args) {
        return Some(bounded(literal(text)));
    }
    let (text, rest) = match args {
        [Val::Text(text), rest @ ..] => (text.as_ref(), rest),
        [Val::List(list), rest @ ..] if name == "join" => {
            let between = match rest {
                [] => "",
                [Val::Text(between)] => between.as_ref(),
                _ => return None,
            };
            let size: usize = list.iter(&meter.effort).map(|item| item.size() + between.len()).sum();
            if size > LENGTH_MAX + between.len() {
                return Some(Err(too_long()));
            }
            let parts: Option<Vec<String>> =
                list.iter(&meter.effort).map(|item| item.as_text().map(str::to_owned)).collect();
            return Some(bounded(parts?.join(between)));
        }
        _ => return None,
    };
    let plain = |text: String| Some(Ok(Val::text(text)));
    match (name, rest) {
        ("contains", [Val::Text(part)]) => Some(Ok(Val::Bool(text.contains(part.as_ref())))),
        ("startsWith", [Val::Text(part)]) => Some(Ok(Val::Bool(text.starts_with(part.as_ref())))),
        ("endsWith", [Val::Text(part)]) => Some(Ok(Val::Bool(text.ends_with(part.as_ref())))),
        ("matches" | "find" | "findAll", [Val::Text(pattern), rest @ ..]) => {
            Some(search(meter, name, text, pattern, rest))
        }
        ("lowerAscii", []) => plain(text.to_ascii_lowercase()),
        ("upperAscii", []) => plain(text.to_ascii_uppercase()),
        ("trim", []) => plain(text.trim().to_owned()),
        ("charAt" | "substring", _) => Some(part(name, text, rest)),
        ("indexOf" | "lastIndexOf", [Val::Text(part), rest @ ..]) => Some(index(name, text, part, rest)),
        ("replace", [Val::Text(from), Val::Text(to), rest @ ..]) => {
            let max = match rest {
                [] => usize::MAX,
                [Val::Int(max)] => usize::try_from(*max).unwrap_or(usize::MAX),
                _ => return None,
            };
            let times = text.matches(from.as_ref()).count().min(max);
            if text.len().saturating_add(times.saturating_mul(to.len())) > LENGTH_MAX {
                return Some(Err(too_long()));
            }
            plain(text.replacen(from.as_ref(), to, max))
        }
        ("split", [Val::Text(by), rest @ ..]) => {
            let max = match rest {
                [] => usize::MAX,
                [Val::Int(max)] => usize::try_from(*max).unwrap_or(usize::MAX),
                _ => return None,
            };
            // The parts are paid for before they are made, since each takes much more memory than its text.
            let parts = text.matches(by.as_ref()).take(max).count();
            Some(meter.pay(parts * ELEMENT_LOOKS).map(|()| Val::list(split(text, by, max))))
        }
        ("format", [Val::List(list)]) => {
            Some(format(&meter.effort, text, &list.iter(&meter.effort).collect::<Vec<_>>()))
        }
        _ => None,
    }
}

/// Implements `strings.quote`. Unlike Go's `%q`, it escapes only characters that have a short escape.
fn literal(text: &str) -> String {
    const ESCAPED: &str = "\u{7}\u{8}\u{c}\n\r\t\u{b}\\\"";
    const NAMES: &[u8] = b"abfnrtv\\\"";
    let mut out = String::from('"');
    for letter in text.chars() {
        match ESCAPED.find(letter) {
            Some(index) => out.extend(['\\', char::from(NAMES[index])]),
            None => out.push(letter),
        }
    }
    out.push('"');
    out
}

fn too_long() -> Trouble {
    format!("a string may have at most {LENGTH_MAX} bytes").into()
}

fn bounded<'v>(text: String) -> Outcome<'v> {
    if text.len() > LENGTH_MAX { Err(too_long()) } else { Ok(Val::text(text)) }
}

fn search<'v>(meter: &mut Meter, name: &str, text: &str, pattern: &str, rest: &[Val<'v>]) -> Outcome<'v> {
    // Each character may be compared with each part of the pattern.
    meter.pay((text.len() + 1) * pattern.len() / 4)?;
    let regex = meter.pattern(pattern)?;
    let max = match rest {
        [Val::Int(max)] => usize::try_from(*max).unwrap_or(usize::MAX),
        _ => usize::MAX,
    };
    Ok(match name {
        "matches" => Val::Bool(regex.is_match(text)),
        "find" => Val::text(regex.find(text, 1).concat()),
        _ => {
            let found = regex.find(text, max.min(FOUND_MAX));
            meter.pay(found.len() * ELEMENT_LOOKS)?;
            Val::list(found.into_iter().map(|found| Val::text(found.to_owned())).collect())
        }
    })
}

fn split<'v>(text: &str, by: &str, max: usize) -> Vec<Val<'v>> {
    let own = |text: &str| Val::text(text.to_owned());
    match (max, by) {
        (0, _) => Vec::new(),
        (_, "") => {
            let letters: Vec<char> = text.chars().collect();
            let alone = if max >= letters.len() { letters.len() } else { max - 1 };
            let mut parts: Vec<Val<'v>> =
                letters[..alone].iter().map(|letter| own(&letter.to_string())).collect();
            if alone < letters.len() {
                parts.push(Val::text(letters[alone..].iter().collect::<String>()));
            }
            parts
        }
        _ => text.splitn(max, by).map(own).collect(),
    }
}

fn part<'v>(name: &str, text: &str, indexes: &[Val<'v>]) -> Outcome<'v> {
    let letters = text.chars().count();
    let index = |value: &Val<'v>| match value {
        Val::Int(at) => {
            let known = usize::try_from(*at).ok().filter(|at| *at <= letters);
            known.ok_or_else(|| Trouble::from(format!("index out of range: {at}")))
        }
        _ => Err(super::operators::no_overload(name)),
    };
    let (from, to) = match (name, indexes) {
        ("charAt", [at]) => {
            let at = index(at)?;
            (at, (at + 1).min(letters))
        }
        ("substring", [from]) => (index(from)?, letters),
        ("substring", [from, to]) => (index(from)?, index(to)?),
        _ => return Err(super::operators::no_overload(name)),
    };
    if from > to {
        return Err(format!("invalid substring range. start: {from}, end: {to}").into());
    }
    Ok(Val::text(text.chars().skip(from).take(to - from).collect::<String>()))
}

fn index<'v>(name: &str, text: &str, part: &str, rest: &[Val<'v>]) -> Outcome<'v> {
    let byte_of = |at: usize| text.char_indices().nth(at).map_or(text.len(), |(byte, _)| byte);
    let bound = match rest {
        [] => None,
        [Val::Int(at)] => match usize::try_from(*at) {
            Ok(at) if at >= text.chars().count() && !part.is_empty() => return Ok(Val::Int(-1)),
            Ok(at) => Some(at),
            Err(_) => return Err(format!("index out of range: {at}").into()),
        },
        _ => return Err(super::operators::no_overload(name)),
    };
    let found = if name == "indexOf" {
        let from = byte_of(bound.unwrap_or_default());
        text[from..].find(part).map(|at| from + at)
    } else {
        let end = bound.map_or(text.len(), |at| (byte_of(at) + part.len()).min(text.len()));
        // The match has to end at a character boundary. The computed end can be inside a character, since
        // characters have different lengths.
        let end = (0..=end).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
        text[..end].rfind(part)
    };
    Ok(Val::Int(found.map_or(-1, |byte| text[..byte].chars().count() as i64)))
}

/// Implements `format`, with placeholders such as `%s`, `%d` and `%.2f`.
fn format<'v>(effort: &Effort, template: &str, values: &[Val<'v>]) -> Outcome<'v> {
    let mut out = String::new();
    let mut values = values.iter();
    let mut rest = template;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        if let Some(behind) = rest.strip_prefix('%') {
            out.push('%');
            rest = behind;
            continue;
        }
        let mut digits = 6;
        if let Some(behind) = rest.strip_prefix('.') {
            let end = behind.find(|c: char| !c.is_ascii_digit()).unwrap_or(behind.len());
            digits = behind[..end].parse().map_err(|_| Trouble::from("could not parse formatting clause"))?;
            rest = &behind[end..];
        }
        if digits > DIGITS_MAX {
            return Err(format!("a number can have up to {DIGITS_MAX} decimal places").into());
        }
        let value = values.next().ok_or("index out of range: there are fewer values than clauses")?;
        effort.charge(value.size())?;
        let verb = rest.chars().next().ok_or("unexpected end of string")?;
        rest = &rest[verb.len_utf8()..];
        out.push_str(&one(effort, verb, value, digits)?);
        if out.len() > LENGTH_MAX {
            return Err(too_long());
        }
    }
    bounded(out + rest)
}

fn one(effort: &Effort, verb: char, value: &Val<'_>, digits: usize) -> Result<String, Trouble> {
    let number = match value {
        Val::Int(number) => Some(i128::from(*number)),
        Val::Uint(number) => Some(i128::from(*number)),
        _ => None,
    };
    let signed =
        |text: String| if number.is_some_and(|number| number < 0) { format!("-{text}") } else { text };
    let size = number.map(i128::unsigned_abs);
    Ok(match (verb, value, size) {
        ('s', value, _) => shown(value, effort)?,
        ('d', _, Some(_)) => shown(value, effort)?,
        ('x', _, Some(size)) => signed(format!("{size:x}")),
        ('X', _, Some(size)) => signed(format!("{size:X}")),
        ('o', _, Some(size)) => signed(format!("{size:o}")),
        ('b', _, Some(size)) => signed(format!("{size:b}")),
        ('b', Val::Bool(flag), _) => u8::from(*flag).to_string(),
        ('x', Val::Text(text), _) => text.bytes().map(|byte| format!("{byte:02x}")).collect(),
        ('X', Val::Text(text), _) => text.bytes().map(|byte| format!("{byte:02X}")).collect(),
        ('f' | 'e', Val::Double(number), _) if !number.is_finite() => shown(value, effort)?,
        ('f', Val::Double(number), _) => format!("{number:.digits$}"),
        ('f', _, Some(_)) => format!("{:.digits$}", number.unwrap_or_default() as f64),
        ('e', Val::Double(number), _) => scientific(&format!("{number:.digits$e}")),
        ('e', _, Some(_)) => scientific(&format!("{:.digits$e}", number.unwrap_or_default() as f64)),
        _ => return Err(format!("unrecognized formatting clause \"{verb}\" for {}", value.kind()).into()),
    })
}

/// Formats an exponent with its sign and at least two digits: `1.5e+06`.
fn scientific(text: &str) -> String {
    let Some((digits, power)) = text.split_once('e') else { return text.to_owned() };
    let (sign, power) = power.strip_prefix('-').map_or(('+', power), |power| ('-', power));
    format!("{digits}e{sign}{power:0>2}")
}

/// Converts a number to text as `string()` does. Very large and very small numbers have an exponent.
pub(super) fn general(number: f64) -> String {
    let text = format!("{number:e}");
    let power = text.split_once('e').and_then(|(_, power)| power.parse::<i32>().ok());
    match power {
        Some(power) if !(-4..6).contains(&power) => scientific(&text),
        _ if number.is_infinite() => if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned(),
        _ => number.to_string(),
    }
}
