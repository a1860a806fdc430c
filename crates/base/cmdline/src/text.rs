//! Values as text for a terminal.

/// Bytes as text. Control characters and bytes that are not UTF-8 are escaped.
pub fn shown(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(usertext::escape::is_control) => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}

/// A size with a unit, such as `412 MB`.
pub fn size(bytes: i64) -> String {
    const UNITS: [&str; 5] = ["B", "kB", "MB", "GB", "TB"];
    let (mut number, mut unit) = (bytes as f64, 0);
    while number >= 999.5 && unit + 1 < UNITS.len() {
        number /= 1000.0;
        unit += 1;
    }
    let digits = usize::from(unit > 0 && number < 9.95);
    format!("{number:.digits$} {}", UNITS[unit])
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
        assert_eq!(shown(b"a\x00\xff"), "a\\x00\\xff");
    }
}
