//! Writes JSON values as YAML. A YAML library is not used, because the output of the commands must stay byte for byte
//! the same as in earlier releases.

use std::{borrow::Cow, fmt::Write};

use serde_json::Value;
use usertext::escape;

/// Longer keys must be marked explicitly, with a question mark.
const IMPLICIT_KEY_MAX: usize = 1024;

/// The layout of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Lists have the same indentation as their key.
    Kubernetes,
    /// Lists are indented, and a text that begins with a slash is quoted.
    Commands,
}

/// Writes a document in block style, without the marker `---`.
pub fn write(value: &Value, style: Style) -> String {
    let mut out = String::new();
    put(value, style, 0, &mut out);
    out
}

fn put(value: &Value, style: Style, indent: usize, out: &mut String) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (at, (key, value)) in map.iter().enumerate() {
                if at > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                match scalar(key, style) {
                    key if key.len() < IMPLICIT_KEY_MAX => out.push_str(&key),
                    key => out.push_str(&format!("? {key}\n{:indent$}", "")),
                }
                out.push(':');
                let inner = if value.is_array() && style == Style::Kubernetes { indent } else { indent + 2 };
                put_below(value, style, inner, out);
            }
        }
        Value::Array(list) if !list.is_empty() => {
            for (at, value) in list.iter().enumerate() {
                if at > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                out.push_str("- ");
                put(value, style, indent + 2, out);
            }
        }
        Value::String(text) => {
            out.push_str(&scalar(text, style));
            out.push('\n');
        }
        // Writing to a `String` cannot fail.
        other => _ = writeln!(out, "{other}"),
    }
}

fn put_below(value: &Value, style: Style, indent: usize, out: &mut String) {
    let is_block = match value {
        Value::Object(map) => !map.is_empty(),
        Value::Array(list) => !list.is_empty(),
        _ => false,
    };
    if is_block {
        out.push('\n');
        out.extend(std::iter::repeat_n(' ', indent));
    } else {
        out.push(' ');
    }
    put(value, style, indent, out);
}

/// The text without quotes if it can only be read as a string. Otherwise it is quoted as in JSON.
fn scalar(text: &str, style: Style) -> Cow<'_, str> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'/');
    let first = text
        .bytes()
        .next()
        .is_some_and(|byte| byte.is_ascii_alphabetic() || (byte == b'/' && style == Style::Kubernetes));
    let words = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    if first && text.bytes().all(plain) && !words.iter().any(|word| word.eq_ignore_ascii_case(text)) {
        return text.into();
    }
    // Every text is valid JSON.
    let quoted = serde_json::to_string(text).unwrap_or_default();
    Cow::Owned(match style {
        Style::Kubernetes => escape::chosen(quoted, is_forbidden),
        Style::Commands => escape::chosen(quoted, |sign| is_forbidden(sign) || escape::is_control(sign)),
    })
}

/// YAML does not allow these characters, or reads them as line breaks.
fn is_forbidden(sign: char) -> bool {
    matches!(sign, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn write(value: &Value) -> String {
        super::write(value, Style::Commands)
    }

    #[test]
    fn what_yaml_would_change_or_refuse_is_escaped() {
        assert_eq!(write(&json!("a\u{85}b\u{7f}")), "\"a\\u0085b\\u007f\"\n");
    }

    #[test]
    fn commands_do_not_change_the_direction_of_text() {
        assert_eq!(write(&json!({ "a\u{202e}": "\u{2066}" })), "\"a\\u202e\": \"\\u2066\"\n");
    }

    #[test]
    fn documents() {
        let value =
            json!([{ "key": "a/b", "value": "1: x", "tags": ["no", "fine"], "n": 3, "none": {} }, "plain"]);
        let expected = "- key: a/b\n  \"n\": 3\n  none: {}\n  tags:\n    - \"no\"\n    - fine\n  value: \"1: x\"\n- plain\n";
        assert_eq!(write(&value), expected);
        assert_eq!(write(&json!([])), "[]\n");
        assert_eq!(write(&json!("12")), "\"12\"\n");
    }
}
