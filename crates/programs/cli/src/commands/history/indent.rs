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
    // A string is copied in one piece. Outside of strings, valid JSON is ASCII.
    let (mut lines, mut copied) = (String::with_capacity(2 * text.len()), 0);
    let (mut depth, mut last) = (0, b' ');
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, &byte) in text.as_bytes().iter().enumerate() {
        if is_quoted {
            is_quoted = is_escaped || byte != b'"';
            is_escaped = !is_escaped && byte == b'\\';
            continue;
        }
        lines.push_str(&text[copied..at]);
        copied = at;
        if byte.is_ascii_whitespace() {
            copied += 1;
            continue;
        }
        let (has_opened, closes) = (matches!(last, b'{' | b'['), matches!(byte, b'}' | b']'));
        depth = depth + usize::from(has_opened) - usize::from(closes);
        if depth > DEPTH_MAX {
            return None;
        }
        if has_opened != closes || last == b',' {
            lines.push('\n');
            lines.extend(std::iter::repeat_n("  ", depth));
        } else if last == b':' {
            lines.push(' ');
        }
        (is_quoted, last) = (byte == b'"', byte);
    }
    lines.push_str(&text[copied..]);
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
