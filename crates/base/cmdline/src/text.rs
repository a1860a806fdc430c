//! Values as text for a terminal.

/// Bytes as text. Control characters and bytes that are not UTF-8 are escaped.
pub fn shown(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !usertext::escape::has_controls(text) => text.to_owned(),
        // Every quote has one backslash of its own, which would only make JSON hard to read.
        _ => bytes.escape_ascii().to_string().replace("\\\"", "\"").replace("\\'", "'"),
    }
}

/// A size with a unit, such as `412 MB`.
pub fn size(bytes: i64) -> String {
    let sign = if bytes < 0 { "-" } else { "" };
    format!("{sign}{}", units::format_size(bytes.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (999_600, "1.0 MB"),
            (412_345_678, "412 MB"),
            (16_000_000_000, "16 GB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }

    #[test]
    fn bytes_that_are_no_text_are_escaped() {
        assert_eq!(shown("grüße".as_bytes()), "grüße");
        assert_eq!(shown("a\u{202e}".as_bytes()), "a\\xe2\\x80\\xae");
        assert_eq!(shown(b"{\"x\":\"'\\\"\"}\n"), r#"{"x":"'\\""}\n"#);
        assert_eq!(shown(b"a\x00\xff"), "a\\x00\\xff");
    }
}
