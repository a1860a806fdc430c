//! Checks the syntax of Kubernetes' whole JSONPath language, with its error texts.

/// The characters that end a name.
const DELIMITERS: &str = " \t\r\n.,[]$@{}";

/// The text behind a token, or why the token is invalid.
type Rest<'t> = Result<&'t str, String>;

/// Checks an expression, which is written without its outer braces.
///
/// # Errors
/// The first syntax error.
pub fn check(expression: &str) -> Result<(), String> {
    let template = format!("{{{expression}}}");
    let mut rest = template.as_str();
    // An expression can close its brace and open another. The text between them is literal.
    while let Some((_, inside)) = rest.split_once('{') {
        rest = action(inside)?;
    }
    Ok(())
}

/// Skips tokens up to and including the closing brace.
fn action(mut rest: &str) -> Rest<'_> {
    let mut follows_descent = false;
    loop {
        let first = rest.chars().next().filter(|first| !"\r\n".contains(*first)).ok_or("unclosed action")?;
        let behind = &rest[first.len_utf8()..];
        let is_descent = rest.starts_with("..");
        rest = match first {
            '}' => return Ok(behind),
            ' ' | '@' | '$' => {
                rest = behind;
                continue;
            }
            '.' if is_descent && follows_descent => {
                return Err("invalid multiple recursive descent".to_owned());
            }
            '.' if is_descent => &behind[1..],
            '.' => field(behind),
            '[' => behind.strip_prefix("?(").map_or_else(|| subscript(behind), filter)?,
            '"' | '\'' => string(rest, first)?,
            '+' | '-' | '0'..='9' => number(rest)?,
            _ if first == '_' || first.is_alphanumeric() => {
                rest.trim_start_matches(|letter| !DELIMITERS.contains(letter))
            }
            _ if first.is_control() => {
                return Err(format!("unrecognized character in action: U+{:04X}", u32::from(first)));
            }
            _ => {
                return Err(format!(
                    "unrecognized character in action: U+{:04X} '{first}'",
                    u32::from(first)
                ));
            }
        };
        follows_descent = is_descent;
    }
}

/// A backslash escapes a delimiter in the name of a field.
fn field(text: &str) -> &str {
    let mut is_escaped = false;
    text.trim_start_matches(|letter| {
        let is_part = is_escaped || !DELIMITERS.contains(letter);
        is_escaped = !is_escaped && letter == '\\';
        is_part
    })
}

fn number(text: &str) -> Rest<'_> {
    let rest = text[1..].trim_start_matches(|letter: char| letter == '.' || letter.is_ascii_digit());
    let number = &text[..text.len() - rest.len()];
    number.parse::<f64>().map(|_| rest).map_err(|_| format!("cannot parse number {number}"))
}

/// The position of the quote that closes the string at the start of `text`.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut quotes = text.match_indices(quote).skip(1).map(|(index, _)| index);
    quotes.find(|index| !text[..*index].ends_with('\\')).filter(|end| !text[..*end].contains('\n'))
}

fn string(text: &str, quote: char) -> Rest<'_> {
    let end = closing_quote(text, quote).ok_or("unterminated quoted string")?;
    let mut letters = text[1..end].chars();
    while letters.any(|letter| letter == '\\') {
        let is_valid = match letters.next() {
            Some('x') => digits(&mut letters, 2, 16),
            Some('u') => digits(&mut letters, 4, 16),
            Some('U') => digits(&mut letters, 8, 16),
            Some('0'..='3') => digits(&mut letters, 2, 8),
            other => other.is_some_and(|letter| letter == quote || "abfnrtv\\".contains(letter)),
        };
        if !is_valid {
            return Err(format!("unquote string {} error invalid syntax", &text[..=end]));
        }
    }
    Ok(&text[end + 1..])
}

fn digits(letters: &mut std::str::Chars<'_>, count: usize, radix: u32) -> bool {
    letters.take(count).filter(|digit| digit.is_digit(radix)).count() == count
}

/// One or more names and slices in brackets.
fn subscript(text: &str) -> Rest<'_> {
    let (inside, rest) =
        text.split_once(']').filter(|(inside, _)| !inside.contains('\n')).ok_or("unterminated array")?;
    for part in inside.split(',') {
        let part = if inside.contains(',') { part.trim_matches(' ') } else { part };
        match part.strip_prefix('\'').and_then(|name| name.strip_suffix('\'')) {
            Some(name) if !name.contains('\'') => check(&format!(".{name}"))?,
            _ if part == "*" => {}
            _ => slice(part)?,
        }
    }
    Ok(rest)
}

fn slice(text: &str) -> Result<(), String> {
    let is_index =
        |bound: &str| bound.strip_prefix('-').unwrap_or(bound).bytes().all(|byte| byte.is_ascii_digit());
    if text.split(':').count() > 3 || !text.split(':').all(is_index) {
        return Err(format!("invalid array index {text}"));
    }
    let wrong = text.split(':').find(|bound| !bound.is_empty() && bound.parse::<i64>().is_err());
    wrong.map_or(Ok(()), |bound| Err(format!("array index {bound} is not a number")))
}

/// A condition ends at the first parenthesis outside of its first string. So filters nest only inside of that string,
/// and at most once for each kind of quote.
fn filter(text: &str) -> Rest<'_> {
    const OPERATORS: [char; 4] = ['!', '<', '>', '='];
    let end = || {
        let (start, first) = text.char_indices().find(|(_, letter)| "\"')".contains(*letter))?;
        let start = if first == ')' { start } else { start + closing_quote(&text[start..], first)? };
        Some(start + text[start..].find(')')?).filter(|end| !text[..*end].contains('\n'))
    };
    let (condition, rest) = text.split_at(end().ok_or("unterminated filter")?);
    let rest = rest.strip_prefix(")]").ok_or("unclosed array expect ]")?;
    match condition.split_once(OPERATORS).filter(|(left, right)| !left.is_empty() && !right.is_empty()) {
        Some((left, right)) => {
            check(left)?;
            let operand = right.trim_start_matches(OPERATORS);
            check(if operand.is_empty() { &right[right.len() - 1..] } else { operand })?;
        }
        None => check(condition)?,
    }
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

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
