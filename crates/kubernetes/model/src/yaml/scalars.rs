//! The types of scalars. Kubernetes reads YAML 1.1, in which `yes` is a Boolean and `010` is octal.

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::Value;

use crate::json::number_of;

/// The value of a scalar. `tag` is the name of a standard tag such as `str`, and empty for any other tag.
///
/// # Errors
/// For a text that does not fit its tag, and for numbers that JSON does not have.
pub(super) fn resolve(text: &str, is_plain: bool, tag: Option<&str>) -> Result<Value, String> {
    let tag = match tag {
        None if is_plain => return plain(text),
        Some(tag @ ("null" | "bool" | "int" | "float")) => tag,
        Some("binary") => {
            let bytes = STANDARD.decode(text.replace(char::is_whitespace, ""));
            let bytes = bytes.map_err(|_| "yaml: !!binary value contains invalid base64 data")?;
            return Ok(String::from_utf8_lossy(&bytes).into());
        }
        _ => return Ok(text.into()),
    };
    match (tag, plain(text)?) {
        ("null", value @ Value::Null)
        | ("bool", value @ Value::Bool(_))
        | ("float", value @ Value::Number(_)) => Ok(value),
        ("int", value) if value.is_i64() || value.is_u64() => Ok(value),
        _ => Err(format!("yaml: cannot decode !!str `{}` as a !!{tag}", kube_json::go::shortened(text))),
    }
}

fn plain(text: &str) -> Result<Value, String> {
    let unsupported = |name: &str| Err(format!("json: unsupported value: {name}"));
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Ok(Value::Null),
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => Ok(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Ok(false.into())
        }
        ".nan" | ".NaN" | ".NAN" => unsupported("NaN"),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => unsupported("+Inf"),
        "-.inf" | "-.Inf" | "-.INF" => unsupported("-Inf"),
        _ if text.starts_with(|sign: char| sign.is_ascii_digit() || "+-.".contains(sign)) => {
            let digits = text.replace('_', "");
            Ok(integer(&digits).or_else(|| float(&digits)).unwrap_or_else(|| text.into()))
        }
        _ => Ok(text.into()),
    }
}

fn integer(text: &str) -> Option<Value> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ => (if unsigned.starts_with('0') { 8 } else { 10 }, unsigned),
    };
    let number = u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    if text.starts_with('-') {
        0i64.checked_sub_unsigned(number).map(Value::from)
    } else {
        Some(number.into())
    }
}

fn float(text: &str) -> Option<Value> {
    text.parse().ok().filter(|number: &f64| number.is_finite()).map(number_of)
}
