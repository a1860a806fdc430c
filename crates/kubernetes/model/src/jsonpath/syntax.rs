//! Parses Kubernetes' whole JSONPath language, with its error texts.

use kube_json::Value;

use super::Step;

/// The characters that end a name.
const DELIMITERS: &str = " \t\r\n.,[]$@{}";

/// A token and the text behind it, or why the token is invalid.
type Parsed<'t, T = Step> = Result<(T, &'t str), String>;

/// Parses an expression, which is written without its outer braces.
pub(super) fn parse(expression: &str) -> Result<Vec<Step>, String> {
    let template = format!("{expression}}}");
    let (steps, mut rest) = action(&template)?;
    // An expression can close its brace and open another. Only the first has a use, but all must be valid.
    while let Some((_, inside)) = rest.split_once('{') {
        (_, rest) = action(inside)?;
    }
    Ok(steps)
}

/// Reads tokens up to and including the closing brace.
fn action(mut rest: &str) -> Parsed<'_, Vec<Step>> {
    let mut steps = Vec::new();
    loop {
        let first = rest.chars().next().filter(|first| !"\r\n".contains(*first)).ok_or("unclosed action")?;
        let behind = &rest[first.len_utf8()..];
        let follows_descent = matches!(steps.last(), Some(Step::Descent));
        let step;
        (step, rest) = match first {
            '}' => return Ok((steps, behind)),
            ' ' | '@' | '$' => {
                rest = behind;
                continue;
            }
            '.' if behind.starts_with('.') && follows_descent => {
                return Err("invalid multiple recursive descent".to_owned());
            }
            '.' if behind.starts_with('.') && behind[1..].starts_with(begins_word) => {
                steps.push(Step::Descent);
                field(&behind[1..])
            }
            '.' if behind.starts_with('.') => (Step::Descent, &behind[1..]),
            '.' => field(behind),
            '[' => behind.strip_prefix("?(").map_or_else(|| subscript(behind), filter)?,
            '"' | '\'' => string(rest, first)?,
            '+' | '-' | '0'..='9' => number(rest)?,
            _ if begins_word(first) => word(rest),
            _ => {
                let shown = if first.is_control() { String::new() } else { format!(" '{first}'") };
                return Err(format!("unrecognized character in action: U+{:04X}{shown}", u32::from(first)));
            }
        };
        steps.push(step);
    }
}

fn begins_word(letter: char) -> bool {
    letter == '_' || letter.is_alphanumeric()
}

/// Splits a text before the first letter that is no part of a token.
fn token(text: &str, is_part: impl FnMut(char) -> bool) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(is_part).len())
}

fn word(text: &str) -> (Step, &str) {
    let (word, rest) = token(text, |letter| !DELIMITERS.contains(letter));
    (word.parse::<bool>().map_or(Step::Word, |truth| Step::Literal(truth.into())), rest)
}

/// A backslash escapes a delimiter in the name of a field.
fn field(text: &str) -> (Step, &str) {
    let mut is_escaped = false;
    let (name, rest) = token(text, |letter| {
        let is_part = is_escaped || !DELIMITERS.contains(letter);
        is_escaped = !is_escaped && letter == '\\';
        is_part
    });
    (if name == "*" { Step::Children } else { Step::Field(name.replace('\\', "")) }, rest)
}

fn number(text: &str) -> Parsed<'_> {
    let (digits, rest) = token(&text[1..], |letter| letter == '.' || letter.is_ascii_digit());
    let number = &text[..=digits.len()];
    let value = number.parse::<i64>().map(Value::from).or_else(|_| number.parse::<f64>().map(Value::from));
    Ok((Step::Literal(value.map_err(|_| format!("cannot parse number {number}"))?), rest))
}

/// The position of the quote that closes the string at the start of `text`.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut quotes = text.match_indices(quote).skip(1).map(|(index, _)| index);
    quotes.find(|index| !text[..*index].ends_with('\\')).filter(|end| !text[..*end].contains('\n'))
}

fn string(text: &str, quote: char) -> Parsed<'_> {
    let end = closing_quote(text, quote).ok_or("unterminated quoted string")?;
    let mut letters = text[1..end].chars();
    let mut value = String::new();
    while let Some(letter) = letters.next() {
        let letter = if letter == '\\' { escaped(&mut letters, quote) } else { Some(letter) };
        value.push(letter.ok_or_else(|| format!("unquote string {} error invalid syntax", &text[..=end]))?);
    }
    Ok((Step::Literal(value.into()), &text[end + 1..]))
}

/// Reads what follows a backslash.
fn escaped(letters: &mut std::str::Chars<'_>, quote: char) -> Option<char> {
    let kind = letters.next()?;
    let (first, count, radix) = match kind {
        'x' => (0, 2, 16),
        'u' => (0, 4, 16),
        'U' => (0, 8, 16),
        '0'..='3' => (kind.to_digit(8)?, 2, 8),
        _ if kind == quote => return Some(quote),
        _ => return "abfnrtv\\".find(kind).and_then(|index| "\x07\x08\x0c\n\r\t\x0b\\".chars().nth(index)),
    };
    let code = (0..count).try_fold(first, |code, _| Some(code * radix + letters.next()?.to_digit(radix)?));
    char::from_u32(code?)
}

/// One or more names and slices in brackets.
fn subscript(text: &str) -> Parsed<'_> {
    let (inside, rest) =
        text.split_once(']').filter(|(inside, _)| !inside.contains('\n')).ok_or("unterminated array")?;
    let mut paths = Vec::new();
    for part in inside.split(',') {
        let part = if inside.contains(',') { part.trim_matches(' ') } else { part };
        paths.push(match part.strip_prefix('\'').and_then(|name| name.strip_suffix('\'')) {
            // The name is a path itself, so its dots need a backslash, too.
            Some(name) if !name.contains('\'') => parse(&format!(".{name}"))?,
            _ => vec![slice(if part == "*" { ":" } else { part })?],
        });
    }
    Ok((Step::Union(paths), rest))
}

fn slice(text: &str) -> Result<Step, String> {
    let is_index =
        |bound: &str| bound.strip_prefix('-').unwrap_or(bound).bytes().all(|byte| byte.is_ascii_digit());
    if text.split(':').count() > 3 || !text.split(':').all(is_index) {
        return Err(format!("invalid array index {text}"));
    }
    let mut bounds = [None; 3];
    for (bound, text) in bounds.iter_mut().zip(text.split(':')).filter(|(_, text)| !text.is_empty()) {
        *bound = Some(text.parse().map_err(|_| format!("array index {text} is not a number"))?);
    }
    let [start, end, stride] = bounds;
    Ok(if text.contains(':') { Step::Slice { start, end, stride } } else { Step::Index(start.unwrap_or(0)) })
}

/// A condition ends at the first parenthesis outside of its first string. So filters nest only inside of that string,
/// and at most once for each kind of quote.
fn filter(text: &str) -> Parsed<'_> {
    const OPERATORS: [char; 4] = ['!', '<', '>', '='];
    let end = || {
        let (start, first) = text.char_indices().find(|(_, letter)| "\"')".contains(*letter))?;
        let start = if first == ')' { start } else { start + closing_quote(&text[start..], first)? };
        Some(start + text[start..].find(')')?).filter(|end| !text[..*end].contains('\n'))
    };
    let (condition, rest) = text.split_at(end().ok_or("unterminated filter")?);
    let rest = rest.strip_prefix(")]").ok_or("unclosed array expect ]")?;
    let (left, comparison) = token(condition, |letter| !OPERATORS.contains(&letter));
    if left.is_empty() || comparison.len() < 2 {
        return Ok((Step::Having(parse(condition)?), rest));
    }
    // The right side has at least one letter, even if that belongs to an operator.
    let operator_len = token(comparison, |letter| OPERATORS.contains(&letter)).0.len();
    let (operator, right) = comparison.split_at(operator_len.min(comparison.len() - 1));
    Ok((Step::Where { left: parse(left)?, operator: operator.to_owned(), right: parse(right)? }, rest))
}

#[cfg(test)]
mod tests {
    use crate::jsonpath::check;

    #[test]
    fn syntax_errors_are_those_of_kubernetes() {
        for good in [
            "spec.validations[0].expression",
            "$..a[-1:, 2]['b']",
            r#".a[?(@.b != "x)")].c\.d"#,
            "a} {b",
            "'\\x41' -1.5",
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for (bad, why) in [
            ("spec[0", "unterminated array"),
            ("spec[a]", "invalid array index a"),
            ("spec[-]", "array index - is not a number"),
            ("spec]", "unrecognized character in action: U+005D ']'"),
            ("{a}", "unrecognized character in action: U+007B '{'"),
            ("a....b", "invalid multiple recursive descent"),
            ("a[?(@.b", "unterminated filter"),
            ("a[?(@.b)", "unclosed array expect ]"),
            ("a[?(@.b==#)]", "unrecognized character in action: U+0023 '#'"),
            ("'a", "unterminated quoted string"),
            (r"'\q'", r"unquote string '\q' error invalid syntax"),
            ("1.2.3", "cannot parse number 1.2.3"),
            (".a\\", "unclosed action"),
        ] {
            assert_eq!(check(bad).unwrap_err(), why, "{bad}");
        }
    }
}
