//! Puts each field of a JSON value on its own line, so that a difference shows the field.

/// Deeper values stay as they are. Their indentation could be far larger than they are.
const DEPTH_MAX: usize = 32;

/// `None` unless `value` is a JSON object or array on one line. Only white space changes: a parser would hide changes in
/// the order of fields, and in digits beyond its precision.
pub(super) fn json(value: &[u8]) -> Option<String> {
    let text = str::from_utf8(value).ok()?.trim();
    if !text.starts_with(['{', '[']) || text.contains('\n') {
        return None;
    }
    serde_json::from_str::<serde::de::IgnoredAny>(text).ok()?;
    let mut lines = String::new();
    let (mut depth, mut last) = (0, ' ');
    let (mut is_quoted, mut is_escaped) = (false, false);
    for c in text.chars() {
        if is_quoted {
            is_quoted = is_escaped || c != '"';
            is_escaped = !is_escaped && c == '\\';
        } else if c.is_ascii_whitespace() {
            continue;
        } else {
            let (has_opened, closes) = (matches!(last, '{' | '['), matches!(c, '}' | ']'));
            depth = depth + usize::from(has_opened) - usize::from(closes);
            if depth > DEPTH_MAX {
                return None;
            }
            if has_opened != closes || last == ',' {
                lines.push('\n');
                lines.extend(std::iter::repeat_n("  ", depth));
            } else if last == ':' {
                lines.push(' ');
            }
            (is_quoted, last) = (c == '"', c);
        }
        lines.push(c);
    }
    Some(usertext::escape::controls(lines + "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_changes() {
        let value = br#"{"z": 1.10,"a":[{},"x,\"{ \\"]}"#;
        assert_eq!(
            json(value).unwrap(),
            "{\n  \"z\": 1.10,\n  \"a\": [\n    {},\n    \"x,\\\"{ \\\\\"\n  ]\n}\n"
        );
        for other in ["", "1", "{", "[]]", "{\n}", &("[".repeat(99) + &"]".repeat(99))] {
            assert_eq!(json(other.as_bytes()), None, "{other}");
        }
    }
}
