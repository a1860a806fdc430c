//! Regular expressions with the syntax of Go, which schemas and expressions use.

use regex::{Regex, RegexBuilder};

/// Maximum size of a compiled regular expression, in bytes.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// # Errors
/// When the pattern is invalid or too large.
pub fn compiled(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(&translated(pattern)).size_limit(PATTERN_BYTES_MAX).build()
}

/// Translates a pattern from the syntax of Go. There, `\d`, `\w`, `\s` and `\b` match ASCII only, and an
/// opening bracket inside brackets is a plain character. So is an opening brace that begins no repetition.
fn translated(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut letters = pattern.chars().peekable();
    let mut in_brackets = false;
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => match letters.next() {
                Some('d') => out.push_str("[0-9]"),
                Some('D') => out.push_str("[^0-9]"),
                Some('w') => out.push_str("[0-9A-Za-z_]"),
                Some('W') => out.push_str("[^0-9A-Za-z_]"),
                Some('s') => out.push_str(r"[\t\n\f\r ]"),
                Some('S') => out.push_str(r"[^\t\n\f\r ]"),
                Some('b') if !in_brackets => out.push_str(r"(?-u:\b)"),
                other => {
                    out.push('\\');
                    out.extend(other);
                    // As in `\p{L}` and `\x{263A}`.
                    if matches!(other, Some('p' | 'P' | 'x')) {
                        out.extend(letters.next_if_eq(&'{'));
                    }
                }
            },
            '[' if !in_brackets => {
                in_brackets = true;
                out.push('[');
                out.extend(letters.next_if_eq(&'^'));
                if letters.next_if_eq(&']').is_some() {
                    out.push_str(r"\]");
                }
            }
            // A named class, such as `[:alpha:]`.
            '[' if letters.peek() == Some(&':') => {
                out.push('[');
                out.extend(letters.by_ref().take_while(|letter| *letter != ']'));
                out.push(']');
            }
            '[' | '&' | '~' if in_brackets => out.extend(['\\', letter]),
            ']' => {
                in_brackets = false;
                out.push(']');
            }
            '{' if !in_brackets && !is_repetition(letters.clone()) => out.push_str(r"\{"),
            _ => out.push(letter),
        }
    }
    out
}

/// Whether the letters after an opening brace complete a repetition, such as `{2}`, `{2,}` or `{2,5}`.
fn is_repetition(behind: impl Iterator<Item = char>) -> bool {
    // The highest repetition of Go is 1000.
    let text: String = behind.take("1000,1000}".len()).collect();
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    text.split_once('}').is_some_and(|(inner, _)| {
        let (least, most) = inner.split_once(',').unwrap_or((inner, ""));
        !least.is_empty() && is_number(least) && is_number(most)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_go() {
        let fits = |pattern: &str, text: &str| compiled(pattern).unwrap().is_match(text);
        assert!(fits(r"^\w{1,253}$", "a_1") && !fits(r"^\w+$", "é") && !fits(r"^\d+$", "٣"));
        assert!(fits(r"^[\w.-]+$", "a.b-c") && fits(r"^[[:alpha:]_]+$", "a_") && fits("^[]a]+$", "]a"));
        assert!(fits(r"^[^[\]]+$", "a") && !fits("^[^[]+$", "a[") && fits(r"^\\d$", r"\d"));
        assert!(fits(r"é\ba", "éa") && compiled("(").is_err());
        assert!(fits("^{{a}}$", "{{a}}") && fits("^a{,2}$", "a{,2}") && fits("^[{]{1}$", "{"));
        assert!(fits(r"^\p{L}{2,}\x{61}$", "αβa") && !fits("^a{2,3}$", "aaaa"));
    }
}
