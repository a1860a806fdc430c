//! YAML, mostly for people who call the API by hand. Programs use JSON or protobuf.

use serde_json::Value;

use crate::object::{DEPTH_MAX, check_paths_at};

/// Limit for the expansion of aliases. Without it, a few bytes could expand to gigabytes.
const ALIASED_MAX: usize = 100_000;
/// Limits of a document with its aliases expanded: the bytes of all scalars, and the number of values.
const SCALAR_BYTES_MAX: usize = 8 << 20;
const NODES_MAX: usize = 1_000_000;

/// Parses the first document.
///
/// # Errors
/// The position and the reason.
pub fn read(bytes: &[u8]) -> Result<Value, String> {
    let text = std::str::from_utf8(bytes).map_err(|error| format!("invalid UTF-8: {error}"))?;
    let mut options = serde_saphyr::Options::default();
    options.with_snippet = false;
    options.alias_limits.max_total_replayed_events = ALIASED_MAX;
    let budget = options.budget.get_or_insert_default();
    (budget.max_depth, budget.max_total_scalar_bytes) = (DEPTH_MAX, SCALAR_BYTES_MAX);
    // The limits here bound the expansion, however often an anchor is used.
    budget.enforce_alias_anchor_ratio = false;
    // A list or a map has an event for its start and one for its end.
    (budget.max_nodes, budget.max_events) = (NODES_MAX, 2 * NODES_MAX);
    let documents: Vec<Value> =
        serde_saphyr::from_multiple_with_options(text, options).map_err(|error| error.to_string())?;
    let document = documents.into_iter().next().ok_or("the document is empty")?;
    check_paths_at(0, &document).map(|()| document)
}

/// Writes a value in block style.
pub fn write(value: &Value) -> String {
    let mut out = String::new();
    put(value, 0, &mut out);
    out
}

fn put(value: &Value, indent: usize, out: &mut String) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (at, (key, value)) in map.iter().enumerate() {
                if at > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                out.push_str(&scalar(key));
                out.push(':');
                // Lists have the same indentation as their key.
                let inner = if value.is_array() { indent } else { indent + 2 };
                put_below(value, inner, out);
            }
        }
        Value::Array(list) if !list.is_empty() => {
            for (at, value) in list.iter().enumerate() {
                if at > 0 {
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                out.push_str("- ");
                put(value, indent + 2, out);
            }
        }
        Value::String(text) => {
            out.push_str(&scalar(text));
            out.push('\n');
        }
        other => {
            out.push_str(&other.to_string());
            out.push('\n');
        }
    }
}

fn put_below(value: &Value, indent: usize, out: &mut String) {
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
    put(value, indent, out);
}

/// The text without quotes if it can only be read as a string. Otherwise it is quoted as in JSON.
fn scalar(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'/');
    let first = text.bytes().next().is_some_and(|byte| byte.is_ascii_alphabetic() || byte == b'/');
    let words = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    match first && text.bytes().all(plain) && !words.contains(&text.to_ascii_lowercase().as_str()) {
        true => text.to_owned(),
        false => Value::from(text).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn round_trip() {
        let value = json!({
            "a": {"b": [1, {"c": "yes", "d": []}, ["x", "y: z"]], "e": {}}, "f": "line\nline", "n": null, "g/h": "0x1", "i": 1.5,
        });
        let text = write(&value);
        assert_eq!(read(text.as_bytes()).unwrap(), value, "{text}");
        assert!(text.starts_with("a:\n  b:\n  - 1\n"), "{text}");
    }

    #[test]
    fn nested_aliases_are_bounded() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for at in 1..9 {
            let before = format!("*a{}", at - 1);
            text.push_str(&format!("a{at}: &a{at} [{}]\n", vec![before; 10].join(", ")));
        }
        assert!(read(text.as_bytes()).is_err());
        assert!(read(b"").is_err() && read(b"a: [").is_err() && read(b"\xff").is_err());
    }

    #[test]
    fn aliases_cannot_make_a_value_huge_or_deep() {
        let repeated =
            |times: usize| format!("a: &a {}\nb: [{}]", "x".repeat(1 << 16), vec!["*a"; times].join(", "));
        assert!(read(repeated(100).as_bytes()).is_ok() && read(repeated(200).as_bytes()).is_err());
        let around = |inner: &str| format!("{}{inner}{}", "[".repeat(50), "]".repeat(50));
        let two = format!("a: &a {}\nb: &b {}\n", around("1"), around("*a"));
        let three = format!("{two}c: {}\n", around("*b"));
        let read_both = move || (read(two.as_bytes()).is_ok(), read(three.as_bytes()).is_ok());
        let thread = std::thread::Builder::new().stack_size(crate::object::STACK_BYTES).spawn(read_both);
        assert_eq!(thread.unwrap().join().unwrap(), (true, false));
    }
}
