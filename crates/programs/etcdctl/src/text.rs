//! Parses and formats text like Go's standard library.

use std::time::{Duration, Instant};

use cmdline::words::{from_bytes, to_bytes};
use golang::quote;

/// Parses a number like `strconv.ParseInt`.
///
/// # Errors
/// Returns Go's error message.
pub(crate) fn parse_int(text: &str, radix: u32) -> Result<i64, String> {
    i64::from_str_radix(text, radix).map_err(|error| number_error("ParseInt", text, &error))
}

/// Parses a number like `strconv.ParseUint`.
///
/// # Errors
/// Returns Go's error message.
pub(crate) fn parse_uint(text: &str, radix: u32) -> Result<u64, String> {
    if text.starts_with('+') {
        return Err(format!("strconv.ParseUint: parsing {}: invalid syntax", quote(text)));
    }
    u64::from_str_radix(text, radix).map_err(|error| number_error("ParseUint", text, &error))
}

fn number_error(function: &str, text: &str, error: &std::num::ParseIntError) -> String {
    use std::num::IntErrorKind::{NegOverflow, PosOverflow};
    let reason = match error.kind() {
        PosOverflow | NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!("strconv.{function}: parsing {}: {reason}", quote(text))
}

/// Formats the time since `since` as Go does.
pub(crate) fn took(since: Instant) -> String {
    golang::duration::format_length(since.elapsed())
}

/// Converts nanoseconds to a duration. Negative values become zero.
pub(crate) fn wait(nanos: i64) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))
}

/// Formats bytes as `\x61\x62`.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect()
}

/// Splits a line into words. Quoted text may contain spaces.
///
/// # Errors
/// When a word in double quotes has an invalid escape.
pub(crate) fn words(line: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut rest = line;
    while let Some(first) = rest.chars().next() {
        let blank = |c: char| matches!(c, ' ' | '\t' | '\n' | '\r' | '\u{c}');
        let len = match first {
            '"' => quoted_len(rest),
            '\'' => rest[1..].find('\'').map(|at| at + 2),
            c if blank(c) => None,
            _ => Some(rest.find(blank).unwrap_or(rest.len())),
        };
        let Some(len) = len else {
            // A space, or a quote that is not closed.
            rest = &rest[first.len_utf8()..];
            continue;
        };
        let word = &rest[..len];
        words.push(match first {
            '\'' => word[1..len - 1].to_owned(),
            '"' => {
                let line = one_line(word);
                let (bytes, _) = unquote(&line).ok_or_else(|| {
                    if line.contains('\n') {
                        "invalid syntax: a backslash at the end of a line must be doubled"
                    } else {
                        "invalid syntax"
                    }
                })?;
                from_bytes(&bytes)
            }
            _ => word.to_owned(),
        });
        rest = &rest[len..];
    }
    Ok(words)
}

/// Escapes line breaks. Go does not accept them inside quotes, but here a value can span several lines. A line break
/// after a backslash is left as is, and is later rejected as an unknown escape sequence.
fn one_line(word: &str) -> String {
    let mut line = String::with_capacity(word.len());
    let mut escaped = false;
    for c in word.chars() {
        match c {
            '\n' if !escaped => line.push_str("\\n"),
            c => line.push(c),
        }
        escaped = c == '\\' && !escaped;
    }
    line
}

/// Returns the quote that opens a word, if it is not closed on this line.
pub(crate) fn open_quote(line: &str) -> Option<char> {
    let mut rest = line;
    while let Some(first) = rest.chars().next() {
        let len = match first {
            '"' => quoted_len(rest),
            '\'' => rest[1..].find('\'').map(|at| at + 2),
            c if c.is_whitespace() => Some(c.len_utf8()),
            _ => Some(rest.find(char::is_whitespace).unwrap_or(rest.len())),
        };
        let Some(len) = len else { return Some(first) };
        rest = &rest[len..];
    }
    None
}

/// Whether a line closes this quote, which an earlier line has opened.
pub(crate) fn closes(line: &str, quote: char) -> bool {
    match quote {
        '"' => quoted_len(&format!("\"{line}")).is_some(),
        quote => line.contains(quote),
    }
}

/// Length of a quoted text up to its closing quote. A backslash escapes the next character.
fn quoted_len(text: &str) -> Option<usize> {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// Parses the quoted text at the start of `text` like Go. Returns it with the remaining text.
pub(crate) fn unquote(text: &str) -> Option<(Vec<u8>, &str)> {
    if let Some(raw) = text.strip_prefix('`') {
        let (inner, rest) = raw.split_once('`')?;
        return Some((to_bytes(&inner.replace('\r', "")), rest));
    }
    let mut rest = text.strip_prefix('"')?;
    let mut bytes = Vec::new();
    loop {
        let c = rest.chars().next()?;
        rest = &rest[c.len_utf8()..];
        match c {
            '"' => return Some((bytes, rest)),
            '\n' => return None,
            '\\' => {
                let escape = rest.chars().next()?;
                rest = unescape(escape, &rest[escape.len_utf8()..], &mut bytes)?;
            }
            c => bytes.extend(to_bytes(c.encode_utf8(&mut [0; 4]))),
        }
    }
}

/// Decodes an escape sequence. Returns the remaining text.
fn unescape<'a>(escape: char, rest: &'a str, bytes: &mut Vec<u8>) -> Option<&'a str> {
    let digits = |count: usize, radix: u32, from: &'a str| {
        let digits = from.get(..count).filter(|digits| digits.chars().all(|c| c.is_digit(radix)))?;
        Some((u32::from_str_radix(digits, radix).ok()?, &from[count..]))
    };
    let plain = match escape {
        'a' => 7,
        'b' => 8,
        'f' => 12,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'v' => 11,
        '\\' | '"' => escape as u8,
        'x' => {
            let (value, rest) = digits(2, 16, rest)?;
            bytes.push(u8::try_from(value).ok()?);
            return Some(rest);
        }
        'u' | 'U' => {
            let (value, rest) = digits(if escape == 'u' { 4 } else { 8 }, 16, rest)?;
            bytes.extend_from_slice(char::from_u32(value)?.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(rest);
        }
        '0'..='7' => {
            let high = escape.to_digit(8)?;
            let (low, rest) = digits(2, 8, rest)?;
            bytes.push(u8::try_from(high * 64 + low).ok()?);
            return Some(rest);
        }
        _ => return None,
    };
    bytes.push(plain);
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_like_etcdctl_does() {
        for (line, expected) in [
            ("put a b", vec!["put", "a", "b"]),
            ("put \"a b\" 'c d'\te", vec!["put", "a b", "c d", "e"]),
            (r#"put "a\"b\n" ''"#, vec!["put", "a\"b\n", ""]),
            ("put a\"b c", vec!["put", "a\"b", "c"]),
            ("put \"a b", vec!["put", "a", "b"]),
            ("", vec![]),
        ] {
            assert_eq!(words(line).unwrap(), expected, "{line}");
        }
        assert!(words(r#"put "\q""#).is_err());
    }

    #[test]
    fn escaped_quotes_do_not_close_a_text() {
        assert!(!closes("  \\\"a\\\": 1,\n", '"') && closes("  \\\"a\\\": 1}\" x\n", '"'));
        assert!(closes("it's\n", '\'') && !closes("\"\n", '\''));
    }

    #[test]
    fn quoted_texts_are_read_as_by_go() {
        for (text, bytes, rest) in [
            (r#""a\x00\101\u00e9\\" x"#, &b"a\0A\xc3\xa9\\"[..], " x"),
            ("`a\\n`)", b"a\\n", ")"),
            ("\"\"", b"", ""),
        ] {
            assert_eq!(unquote(text), Some((bytes.to_vec(), rest)), "{text}");
        }
        for text in ["a", "\"a", r#""\x0""#, r#""\400""#, "\"\n\"", r#""\ud800""#, r#""\'""#] {
            assert_eq!(unquote(text), None, "{text}");
        }
    }

    #[test]
    fn invalid_numbers_give_gos_messages() {
        assert_eq!(parse_int("-7f", 16), Ok(-0x7f));
        assert_eq!(parse_int("xyz", 16).unwrap_err(), "strconv.ParseInt: parsing \"xyz\": invalid syntax");
        assert_eq!(parse_uint("-1", 16).unwrap_err(), "strconv.ParseUint: parsing \"-1\": invalid syntax");
        assert_eq!(
            parse_uint("10000000000000000", 16).unwrap_err(),
            "strconv.ParseUint: parsing \"10000000000000000\": value out of range"
        );
        assert!(parse_uint("+1", 16).is_err());
    }
}
