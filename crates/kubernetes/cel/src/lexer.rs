//! Splits an expression into tokens.

/// A token of an expression.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Name(String),
    /// A field name in backticks, which can contain any characters.
    Quoted(String),
    Int(u64),
    Uint(u64),
    Double(f64),
    Text(String),
    Bytes(Vec<u8>),
    Sign(&'static str),
    End,
}

/// An error with its position in the expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(super) at: usize,
    pub(super) why: String,
}

impl Fault {
    pub(super) fn new(at: usize, why: impl Into<String>) -> Fault {
        Fault { at, why: why.into() }
    }
}

/// Longer operators come first, since the first match is used.
const SIGNS: [&str; 26] = [
    "<=", ">=", "==", "!=", "&&", "||", ".?", "[?", "<", ">", "!", "-", "+", "*", "/", "%", "?", ":", ".",
    ",", "(", ")", "[", "]", "{", "}",
];

/// Returns all tokens with their positions. The last one is `End`.
pub(super) fn tokens(text: &str) -> Result<Vec<(usize, Token)>, Fault> {
    let mut lexer = Lexer { text, at: 0 };
    let mut tokens = Vec::new();
    loop {
        lexer.skip();
        let start = lexer.at;
        let token = lexer.next()?;
        let ends = token == Token::End;
        tokens.push((start, token));
        if ends {
            return Ok(tokens);
        }
    }
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Skips white space and comments.
    fn skip(&mut self) {
        loop {
            let rest = self.rest();
            self.at += rest.len() - rest.trim_start().len();
            if !self.rest().starts_with("//") {
                return;
            }
            self.at += self.rest().find('\n').unwrap_or(self.rest().len());
        }
    }

    fn next(&mut self) -> Result<Token, Fault> {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else { return Ok(Token::End) };
        if first.is_ascii_digit() || (first == '.' && rest[1..].starts_with(|c: char| c.is_ascii_digit())) {
            return self.number();
        }
        let word = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(rest.len());
        if let Some(token) = self.text(word)? {
            return Ok(token);
        }
        if word > 0 {
            self.at += word;
            return Ok(Token::Name(rest[..word].to_owned()));
        }
        if let Some(quoted) = rest.strip_prefix('`') {
            let end =
                quoted.find('`').ok_or_else(|| Fault::new(self.at, "Syntax error: unterminated backtick"))?;
            self.at += end + 2;
            return Ok(Token::Quoted(quoted[..end].to_owned()));
        }
        let sign = SIGNS.into_iter().find(|sign| rest.starts_with(sign));
        let sign = sign.ok_or_else(|| {
            Fault::new(self.at, format!("Syntax error: token recognition error at: '{first}'"))
        })?;
        self.at += sign.len();
        Ok(Token::Sign(sign))
    }

    fn number(&mut self) -> Result<Token, Fault> {
        let start = self.at;
        let rest = self.rest();
        let wrong = || Fault::new(start, "invalid number");
        let unsigned = |rest: &str| rest.starts_with(['u', 'U']);
        if let Some(hex) = rest.strip_prefix("0x").or_else(|| rest.strip_prefix("0X")) {
            let end = hex.find(|c: char| !c.is_ascii_hexdigit()).unwrap_or(hex.len());
            let number = u64::from_str_radix(&hex[..end], 16).map_err(|_| wrong())?;
            self.at += 2 + end + usize::from(unsigned(&hex[end..]));
            return Ok(if unsigned(&hex[end..]) { Token::Uint(number) } else { Token::Int(number) });
        }
        let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let mut end = digits(rest);
        let mut is_double = false;
        if rest[end..].starts_with('.') && digits(&rest[end + 1..]) > 0 {
            end += 1 + digits(&rest[end + 1..]);
            is_double = true;
        }
        if rest[end..].starts_with(['e', 'E']) {
            let sign = usize::from(rest[end + 1..].starts_with(['+', '-']));
            let exponent = digits(&rest[end + 1 + sign..]);
            if exponent > 0 {
                end += 1 + sign + exponent;
                is_double = true;
            }
        }
        self.at += end;
        if is_double {
            return rest[..end].parse().map(Token::Double).map_err(|_| wrong());
        }
        let number = rest[..end].parse().map_err(|_| wrong())?;
        if unsigned(&rest[end..]) {
            self.at += 1;
            return Ok(Token::Uint(number));
        }
        Ok(Token::Int(number))
    }

    /// Reads a string or byte literal, if there is one after a prefix of this length.
    fn text(&mut self, prefix: usize) -> Result<Option<Token>, Fault> {
        let start = self.at;
        let rest = self.rest();
        let (prefix, body) = rest.split_at(prefix);
        let prefix = prefix.to_ascii_lowercase();
        let Some(quote) = ["\"\"\"", "'''", "\"", "'"].into_iter().find(|quote| body.starts_with(quote))
        else {
            return Ok(None);
        };
        if !matches!(prefix.as_str(), "" | "r" | "b" | "rb" | "br") {
            return Ok(None);
        }
        let raw = prefix.contains('r');
        let bytes = prefix.contains('b');
        let body = &body[quote.len()..];
        let mut out = Vec::new();
        let mut at = 0;
        loop {
            let rest = &body[at..];
            let letter = rest.chars().next().filter(|letter| *letter != '\n' || quote.len() == 3);
            let letter = letter.ok_or_else(|| Fault::new(start, "Syntax error: unterminated string"))?;
            if rest.starts_with(quote) {
                break;
            }
            if letter == '\\' && !raw {
                at += escape(&rest[1..], bytes, &mut out)
                    .ok_or_else(|| Fault::new(start, "Syntax error: invalid escape sequence"))?
                    + 1;
                continue;
            }
            out.extend_from_slice(&rest.as_bytes()[..letter.len_utf8()]);
            at += letter.len_utf8();
        }
        self.at += prefix.len() + 2 * quote.len() + at;
        if bytes {
            return Ok(Some(Token::Bytes(out)));
        }
        let text = String::from_utf8(out).map_err(|_| Fault::new(start, "the text is not UTF-8"))?;
        Ok(Some(Token::Text(text)))
    }
}

/// Decodes the escape sequence after a backslash. Returns its length.
fn escape(rest: &str, bytes: bool, out: &mut Vec<u8>) -> Option<usize> {
    let letter = rest.chars().next()?;
    let simple = match letter {
        'a' => 7,
        'b' => 8,
        'f' => 12,
        'n' => 10,
        'r' => 13,
        't' => 9,
        'v' => 11,
        '\\' | '?' | '"' | '\'' | '`' => letter as u8,
        _ => 0,
    };
    if simple > 0 {
        out.push(simple);
        return Some(1);
    }
    let (from, digits, radix) = match letter {
        'x' | 'X' => (1, 2, 16),
        'u' if !bytes => (1, 4, 16),
        'U' if !bytes => (1, 8, 16),
        '0'..='3' => (0, 3, 8),
        _ => return None,
    };
    let code = rest.get(from..from + digits)?;
    let code = u32::from_str_radix(code, radix).ok()?;
    if bytes {
        out.push(u8::try_from(code).ok()?);
    } else {
        out.extend_from_slice(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes());
    }
    Some(from + digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<Token> {
        let mut tokens: Vec<Token> = tokens(text).unwrap().into_iter().map(|(_, token)| token).collect();
        assert_eq!(tokens.pop(), Some(Token::End));
        tokens
    }

    #[test]
    fn tokens_of_all_kinds() {
        assert_eq!(
            read("a.b_1 >= 0x1Fu // no\n 1.5e3 .5 7"),
            [
                Token::Name("a".into()),
                Token::Sign("."),
                Token::Name("b_1".into()),
                Token::Sign(">="),
                Token::Uint(31),
                Token::Double(1500.0),
                Token::Double(0.5),
                Token::Int(7),
            ]
        );
        assert_eq!(
            read(r#"'a\n\'' r"\d" """x"y""" b'\xff' "\u00e9\101""#),
            [
                Token::Text("a\n'".into()),
                Token::Text("\\d".into()),
                Token::Text("x\"y".into()),
                Token::Bytes(vec![255]),
                Token::Text("éA".into()),
            ]
        );
        for wrong in ["'a", "'a\nb'", "'\\q'", "#", "99999999999999999999", "'\\ud800'", "`a"] {
            assert!(tokens(wrong).is_err(), "{wrong}");
        }
    }
}
