//! JSON inside a string, as in image pull secrets and in some annotations.

use kube_json::Value;

/// Parses a text that must be `null` or a value of `kind`. `go_type` is what kube-apiserver's error calls that value.
///
/// The error quotes at most one character, because the text can be a secret.
pub(super) fn parse(text: &[u8], kind: &str, go_type: &str) -> Result<Value, String> {
    let text = String::from_utf8_lossy(text);
    let value: Value = serde_json::from_str(&text).map_err(|error| syntax_error(&text, &error))?;
    let found = match value {
        Value::Null => kind,
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    if found == kind {
        Ok(value)
    } else {
        Err(format!("json: cannot unmarshal {found} into Go value of type {go_type}"))
    }
}

fn syntax_error(text: &str, error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "unexpected end of JSON input".to_owned();
    }
    let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    let found =
        line.get(error.column().saturating_sub(1)..).and_then(|rest| rest.chars().next()).unwrap_or(' ');
    let reason = error.to_string();
    let location = match reason.split(" at line").next().unwrap_or_default() {
        "expected value" => "looking for beginning of value",
        "key must be a string" => "looking for beginning of object key string",
        "trailing characters" => "after top-level value",
        "expected `:`" => "after object key",
        "expected `,` or `}`" => "after object key:value pair",
        "expected `,` or `]`" => "after array element",
        _ => "in literal",
    };
    format!("invalid character {} {location}", kube_json::go::quoted_char(found))
}
