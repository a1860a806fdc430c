//! Values as Go prints them. Kubernetes' errors and stored names contain these forms.

use std::borrow::Cow;

use crate::{Key, Value};

/// Longest value in an error, in bytes.
const SHOWN_MAX: usize = 16 << 10;

/// JSON as `encoding/json` writes it, which escapes HTML characters.
#[must_use]
pub fn json(value: &Value) -> String {
    const ESCAPED: [char; 5] = ['<', '>', '&', '\u{2028}', '\u{2029}'];
    let text = String::from_utf8(value.to_vec()).expect("JSON is UTF-8");
    if !text.contains(ESCAPED) {
        return text;
    }
    ESCAPED.into_iter().fold(text, |text, sign| text.replace(sign, &format!("\\u{:04x}", u32::from(sign))))
}

/// The format `%v`, such as `map[a:[1 2]]`.
#[must_use]
pub fn plain(value: &Value) -> String {
    printed(value, false)
}

/// The format `%#v`, such as `map[string]interface {}{"a":1}`.
#[must_use]
pub fn syntax(value: &Value) -> String {
    printed(value, true)
}

/// The format `%T`.
#[must_use]
pub fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "<nil>",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_i64() => "int64",
        Value::Number(_) => "float64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

/// The type of a value as errors of `encoding/json` name it.
#[must_use]
pub fn json_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// A character as the syntax errors of `encoding/json` show it.
#[must_use]
pub fn quoted_char(letter: char) -> String {
    let quoted = golang::quote(letter.encode_utf8(&mut [0; 4]));
    match letter {
        '\'' => r"'\''".to_owned(),
        '"' => "'\"'".to_owned(),
        _ => format!("'{}'", &quoted[1..quoted.len() - 1]),
    }
}

/// Truncates a text that is too long for an error message.
#[must_use]
pub fn shortened(text: &str) -> Cow<'_, str> {
    match text.len() {
        ..=SHOWN_MAX => text.into(),
        _ => format!("{}...", &text[..text.floor_char_boundary(SHOWN_MAX)]).into(),
    }
}

fn printed(value: &Value, as_syntax: bool) -> String {
    let mut out = String::new();
    print(value, as_syntax, &mut out);
    shortened(&out).into_owned()
}

fn print(value: &Value, as_syntax: bool, out: &mut String) {
    let text = |text: &str| if as_syntax { Value::from(text).to_string() } else { text.to_owned() };
    let parts: Vec<(Option<&Key>, &Value)> = match value {
        Value::Null => return out.push_str(if as_syntax { "interface {}(nil)" } else { "<nil>" }),
        Value::String(string) => return out.push_str(&text(string)),
        Value::Bool(_) | Value::Number(_) => return out.push_str(&value.to_string()),
        Value::Array(list) => list.iter().take(SHOWN_MAX).map(|element| (None, element)).collect(),
        Value::Object(map) => map.iter().take(SHOWN_MAX).map(|(name, value)| (Some(name), value)).collect(),
    };
    if as_syntax {
        out.extend([type_name(value), "{"]);
    } else {
        out.push_str(if value.is_object() { "map[" } else { "[" });
    }
    for (at, (name, value)) in parts.into_iter().enumerate() {
        if out.len() > SHOWN_MAX {
            return;
        }
        if at > 0 {
            out.push_str(if as_syntax { ", " } else { " " });
        }
        out.extend(name.map(|name| text(name) + ":"));
        print(value, as_syntax, out);
    }
    out.push(if as_syntax { '}' } else { ']' });
}

#[cfg(test)]
mod tests {
    use crate::json;

    #[test]
    fn values_are_printed_as_by_go() {
        let value = json!({"a": [1, null], "b": "<x>"});
        assert_eq!(super::json(&value), r#"{"a":[1,null],"b":"\u003cx\u003e"}"#);
        assert_eq!(['a', '\'', '"', '\u{1}'].map(super::quoted_char), ["'a'", r"'\''", "'\"'", r"'\x01'"]);
        assert_eq!(super::plain(&value), "map[a:[1 <nil>] b:<x>]");
        assert_eq!(
            super::syntax(&value),
            r#"map[string]interface {}{"a":[]interface {}{1, interface {}(nil)}, "b":"<x>"}"#
        );
        assert_eq!(super::plain(&json!(["ä".repeat(20_000)])).len(), super::SHOWN_MAX + 2);
    }
}
