//! The tokens of a JSON value whose syntax [`super::scan`] has checked. Only strings can still be invalid.

use std::borrow::Cow;

use super::Refused;

/// Length of `\uXXXX`.
const ESCAPE_LEN: usize = 6;

/// A token and its position.
#[derive(Debug)]
pub(super) struct Token<'a> {
    pub(super) kind: Kind<'a>,
    pub(super) start: usize,
    /// The original bytes.
    pub(super) raw: &'a [u8],
}

#[derive(Debug)]
pub(super) enum Kind<'a> {
    Null,
    Bool(bool),
    Number,
    Text(Cow<'a, str>),
    /// A string before a colon.
    Name(Cow<'a, str>),
    ObjectOpen,
    ObjectClose,
    ArrayOpen,
    ArrayClose,
    End,
}

impl Token<'_> {
    /// The token in the form for error texts.
    pub(super) fn shown(&self) -> Cow<'_, str> {
        // A token may be as long as a request, and an error stays in memory until its client reads it.
        const SHOWN_BYTES_MAX: usize = 4 << 10;
        if self.raw.len() > SHOWN_BYTES_MAX {
            return format!("{}...", String::from_utf8_lossy(&self.raw[..SHOWN_BYTES_MAX])).into();
        }
        String::from_utf8_lossy(self.raw)
    }
}

/// The tokens of a value.
#[derive(Debug)]
pub(super) struct Tokens<'a> {
    json: &'a [u8],
    at: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(json: &'a [u8]) -> Tokens<'a> {
        Tokens { json, at: 0 }
    }

    /// The first byte of the next token. Commas are skipped.
    pub(super) fn peek(&mut self) -> Option<u8> {
        while let Some(byte) = self.json.get(self.at) {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | b',' => self.at += 1,
                byte => return Some(*byte),
            }
        }
        None
    }

    pub(super) fn next(&mut self) -> Result<Token<'a>, Refused> {
        let Some(first) = self.peek() else {
            return Ok(Token { kind: Kind::End, start: self.at, raw: &[] });
        };
        let start = self.at;
        let kind = match first {
            b'{' => self.take(1, Kind::ObjectOpen),
            b'}' => self.take(1, Kind::ObjectClose),
            b'[' => self.take(1, Kind::ArrayOpen),
            b']' => self.take(1, Kind::ArrayClose),
            b'n' => self.take(4, Kind::Null),
            b't' => self.take(4, Kind::Bool(true)),
            b'f' => self.take(5, Kind::Bool(false)),
            b'"' => {
                let (text, len) = self.text(start)?;
                self.at += len;
                let raw = &self.json[start..self.at];
                let kind = if self.colon() { Kind::Name(text) } else { Kind::Text(text) };
                return Ok(Token { kind, start, raw });
            }
            _ => {
                let rest = &self.json[start..];
                let is_part = |byte: &u8| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9');
                // At least one byte, so that the caller makes progress.
                let len = rest.iter().take_while(|byte| is_part(byte)).count().max(1);
                self.take(len, Kind::Number)
            }
        };
        Ok(Token { kind, start, raw: &self.json[start..self.at] })
    }

    fn take(&mut self, len: usize, kind: Kind<'a>) -> Kind<'a> {
        self.at = self.json.len().min(self.at + len);
        kind
    }

    /// Skips a colon if there is one.
    fn colon(&mut self) -> bool {
        let rest = &self.json[self.at..];
        let space = rest.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        let found = rest.get(space) == Some(&b':');
        if found {
            self.at += space + 1;
        }
        found
    }

    /// The string that starts at `start`, and its length including quotes.
    fn text(&self, start: usize) -> Result<(Cow<'a, str>, usize), Refused> {
        let from = &self.json[start + 1..];
        let mut len = 0;
        let mut escaped = false;
        loop {
            match from.get(len) {
                Some(b'"') => break,
                Some(b'\\') => {
                    escaped = true;
                    len += 2;
                }
                Some(_) => len += 1,
                None => return Err(unexpected_end()),
            }
        }
        let text = from.get(..len).unwrap_or_default();
        // Like Go's decoder, reports the first error in the text. Invalid UTF-8 and invalid escapes are both reported
        // at the start of the string.
        let valid = std::str::from_utf8(text);
        let decoded = match (escaped, valid) {
            (false, Ok(text)) => Cow::Borrowed(text),
            (false, Err(_)) => return Err(self.syntax_error(start, "invalid UTF-8 in string")),
            (true, valid) => {
                let whole = match &valid {
                    Ok(text) => text,
                    Err(error) => std::str::from_utf8(&text[..error.valid_up_to()]).unwrap_or_default(),
                };
                let decoded = unescape(whole).map_err(|offset| self.bad_escape(start, offset))?;
                if valid.is_err() {
                    return Err(self.syntax_error(start, "invalid UTF-8 in string"));
                }
                Cow::Owned(decoded)
            }
        };
        Ok((decoded, len + 2))
    }

    /// The error text of Go for the escape at `offset` in the string at `start`. The text quotes six bytes of input,
    /// even if the string ends earlier.
    fn bad_escape(&self, start: usize, offset: usize) -> Refused {
        match self.json.get(start + 1 + offset..).and_then(<[u8]>::first_chunk::<ESCAPE_LEN>) {
            Some(code) => {
                let code = String::from_utf8_lossy(code);
                self.syntax_error(start, &format!("invalid escape code {code:?} in string"))
            }
            None => unexpected_end(),
        }
    }

    pub(super) fn syntax_error(&self, at: usize, text: &str) -> Refused {
        let (line, column) = self.position(at);
        Refused(format!("proto: syntax error (line {line}:{column}): {text}"))
    }

    pub(super) fn error(&self, at: usize, text: &str) -> Refused {
        let (line, column) = self.position(at);
        Refused(format!("proto: (line {line}:{column}): {text}"))
    }

    pub(super) fn unexpected(&self, token: &Token<'_>) -> Refused {
        self.syntax_error(token.start, &format!("unexpected token {}", token.shown()))
    }

    /// The line and the column, starting at 1, in characters.
    fn position(&self, at: usize) -> (usize, usize) {
        let before = &self.json[..at];
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |index| index + 1);
        (line, String::from_utf8_lossy(&before[start..]).chars().count() + 1)
    }
}

pub(super) fn unexpected_end() -> Refused {
    Refused("proto: unexpected EOF".into())
}

/// Decodes the escapes in a string. On failure, returns the position of the invalid escape.
fn unescape(text: &str) -> Result<String, usize> {
    let mut out = String::with_capacity(text.len());
    let mut at = 0;
    while let Some(plain) = text[at..].find('\\') {
        out.push_str(&text[at..at + plain]);
        at += plain;
        let (code, len) = match text.as_bytes().get(at + 1) {
            Some(b'b') => ('\u{8}', 2),
            Some(b'f') => ('\u{c}', 2),
            Some(b'n') => ('\n', 2),
            Some(b'r') => ('\r', 2),
            Some(b't') => ('\t', 2),
            Some(&other @ (b'"' | b'\\' | b'/')) => (char::from(other), 2),
            Some(b'u') => code_point(text, at)?,
            // The syntax was checked before.
            _ => return Err(at),
        };
        out.push(code);
        at += len;
    }
    out.push_str(&text[at..]);
    Ok(out)
}

/// Decodes one or two `\uXXXX` escapes. Returns the character and the length of the escapes, or the position of an
/// invalid one.
fn code_point(text: &str, at: usize) -> Result<(char, usize), usize> {
    let unit = |at: usize| {
        let escape = text.get(at..at + ESCAPE_LEN)?;
        u16::from_str_radix(escape.strip_prefix("\\u")?, 16).ok()
    };
    let first = unit(at).ok_or(at)?;
    if let Some(code) = char::from_u32(first.into()) {
        return Ok((code, ESCAPE_LEN));
    }
    let second = unit(at + ESCAPE_LEN).ok_or(at + ESCAPE_LEN)?;
    match char::decode_utf16([first, second]).next() {
        Some(Ok(code)) => Ok((code, 2 * ESCAPE_LEN)),
        _ => Err(at + ESCAPE_LEN),
    }
}
