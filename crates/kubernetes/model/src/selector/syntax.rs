//! Reads the parameters `labelSelector` and `fieldSelector`. The error messages match Kubernetes.

use std::{iter::Peekable, vec::IntoIter};

use golang::quote;

use super::{Requirement, Term, Test};
use crate::names::Format;

/// Maximum length of a selector, in bytes.
const LENGTH_MAX: usize = 64 << 10;
/// Longer symbols come before their prefixes.
const SYMBOLS: [&str; 9] = ["!=", "==", "!", "=", "(", ")", ",", "<", ">"];

fn check_length(text: &str) -> Result<(), String> {
    if text.len() > LENGTH_MAX {
        Err(format!("a selector may have at most {LENGTH_MAX} bytes"))
    } else {
        Ok(())
    }
}

/// The words and symbols of a label selector. An empty string marks the end.
struct Tokens<'a>(Peekable<IntoIter<&'a str>>);

impl<'a> Tokens<'a> {
    fn new(text: &'a str) -> Tokens<'a> {
        let is_space = |letter: char| " \t\r\n".contains(letter);
        let mut rest = text.trim_matches(is_space);
        let mut tokens = Vec::new();
        while !rest.is_empty() {
            let symbol = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)).map(|symbol| symbol.len());
            let word = || rest.find(|letter| is_space(letter) || "!=(),<>".contains(letter));
            let (token, behind) = rest.split_at(symbol.or_else(word).unwrap_or(rest.len()));
            tokens.push(token);
            rest = behind.trim_start_matches(is_space);
        }
        Tokens(tokens.into_iter().peekable())
    }

    fn peek(&mut self) -> &'a str {
        self.0.peek().copied().unwrap_or_default()
    }

    fn take(&mut self, symbol: &str) -> bool {
        self.0.next_if_eq(&symbol).is_some()
    }

    fn word(&mut self) -> Option<&'a str> {
        self.0.next_if(|token| !SYMBOLS.contains(token))
    }

    fn expected(&mut self, what: &str) -> String {
        format!("found '{}', expected: {what}", self.peek())
    }

    fn is_at_end_of_term(&mut self) -> bool {
        matches!(self.peek(), "" | ",")
    }
}

pub(super) fn labels(text: &str) -> Result<Vec<Requirement>, String> {
    check_length(text)?;
    let mut tokens = Tokens::new(text);
    let mut requirements = Vec::new();
    let begins_term = |token: &str| token == "!" || !(token.is_empty() || SYMBOLS.contains(&token));
    if !tokens.peek().is_empty() && !begins_term(tokens.peek()) {
        return Err(tokens.expected("!, identifier, or 'end of string'"));
    }
    while !tokens.peek().is_empty() {
        requirements
            .push(requirement(&mut tokens).map_err(|why| format!("unable to parse requirement: {why}"))?);
        if !tokens.is_at_end_of_term() {
            return Err(tokens.expected("',' or 'end of string'"));
        }
        if tokens.take(",") && !begins_term(tokens.peek()) {
            return Err(tokens.expected("identifier after ','"));
        }
    }
    Ok(requirements)
}

fn requirement(tokens: &mut Tokens<'_>) -> Result<Requirement, String> {
    let is_negated = tokens.take("!");
    let key = tokens.word().ok_or_else(|| tokens.expected("identifier"))?;
    if let Some(why) = Format::QualifiedName.problems(key).first() {
        return Err(format!("<nil>: Invalid value: {}: {why}", quote(key)));
    }
    let done = |test: Test| Ok(Requirement { key: key.to_owned(), test });
    if is_negated || tokens.is_at_end_of_term() {
        return done(if is_negated { Test::Absent } else { Test::Exists });
    }
    let operator =
        ["in", "notin", "=", "==", "!=", ">", "<"].into_iter().find(|operator| tokens.take(operator));
    let operator = operator.ok_or_else(|| tokens.expected("in, notin, =, ==, !=, gt, lt"))?;
    let mut values = match operator {
        "in" | "notin" => set(tokens)?,
        _ if tokens.is_at_end_of_term() => vec![String::new()],
        _ => vec![tokens.word().ok_or_else(|| tokens.expected("identifier"))?.to_owned()],
    };
    values.sort_unstable();
    values.dedup();
    let first = values.first().map_or("", String::as_str);
    let number = || {
        let why = "for 'Gt', 'Lt' operators, the value must be an integer";
        first.parse().map_err(|_| format!("values[0]: Invalid value: {}: {why}", quote(first)))
    };
    let test = match operator {
        ">" => Test::Greater(number()?),
        "<" => Test::Less(number()?),
        "notin" | "!=" => Test::NotIn(values.clone()),
        _ => Test::In(values.clone()),
    };
    for (index, value) in values.iter().enumerate() {
        if let Some(why) = Format::LabelValue.problems(value).first() {
            return Err(format!("values[{index}][{key}]: Invalid value: {}: {why}", quote(value)));
        }
    }
    done(test)
}

/// `(a, b)`. A missing value is the empty string.
fn set(tokens: &mut Tokens<'_>) -> Result<Vec<String>, String> {
    if !tokens.take("(") {
        return Err(format!("found '{}' expected: '('", tokens.peek()));
    }
    let mut values = Vec::new();
    loop {
        values.push(tokens.word().unwrap_or_default().to_owned());
        if tokens.take(")") {
            return Ok(values);
        }
        if !tokens.take(",") {
            return Err(tokens.expected("',' or ')'"));
        }
    }
}

/// In values, a backslash escapes a comma, an equals sign or itself.
pub(super) fn fields(text: &str) -> Result<Vec<Term>, String> {
    check_length(text)?;
    let mut is_escaped = false;
    let ends_term = |letter: char| {
        let was_escaped = is_escaped;
        is_escaped = letter == '\\' && !was_escaped;
        letter == ',' && !was_escaped
    };
    let mut terms = Vec::new();
    for term in text.split(ends_term).filter(|term| !term.is_empty()) {
        let (path, value) = term
            .split_once('=')
            .ok_or_else(|| format!("invalid selector: '{text}'; can't understand '{term}'"))?;
        let (path, is_equal, value) = match path.strip_suffix('!') {
            Some(path) => (path, false, value),
            None => (path, true, value.strip_prefix('=').unwrap_or(value)),
        };
        let value = unescaped(value).map_err(|why| format!("invalid field selector: {why}"))?;
        if !(path.is_empty() && value.is_empty()) {
            terms.push(Term { path: path.to_owned(), is_equal, value });
        }
    }
    Ok(terms)
}

fn unescaped(value: &str) -> Result<String, String> {
    let mut letters = value.chars();
    let mut plain = String::new();
    while let Some(letter) = letters.next() {
        plain.push(match letter {
            '\\' => match letters.next() {
                Some(escaped @ ('\\' | ',' | '=')) => escaped,
                other => return Err(format!("invalid escape sequence: \\{}", String::from_iter(other))),
            },
            '=' => return Err(format!("unescaped character in value: {}", u32::from(letter))),
            letter => letter,
        });
    }
    Ok(plain)
}
