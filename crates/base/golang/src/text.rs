//! Texts and bytes, as the verbs of `fmt` print them.

use unicode_properties::{GeneralCategoryGroup as Group, UnicodeGeneralCategory};

/// Quotes a text like Go's `%q`.
#[must_use]
pub fn quote(text: &str) -> String {
    quote_bytes(text.as_bytes())
}

/// Like [`quote`], for bytes that may not be valid UTF-8.
#[must_use]
pub fn quote_bytes(bytes: &[u8]) -> String {
    let mut quoted = String::with_capacity(bytes.len() + 2);
    quoted.push('"');
    for chunk in bytes.utf8_chunks() {
        chunk.valid().chars().for_each(|c| push_quoted(&mut quoted, c));
        for byte in chunk.invalid() {
            quoted.push_str(&format!("\\x{byte:02x}"));
        }
    }
    quoted.push('"');
    quoted
}

fn push_quoted(quoted: &mut String, c: char) {
    match c {
        '"' => quoted.push_str("\\\""),
        '\\' => quoted.push_str("\\\\"),
        '\n' => quoted.push_str("\\n"),
        '\r' => quoted.push_str("\\r"),
        '\t' => quoted.push_str("\\t"),
        '\u{7}' => quoted.push_str("\\a"),
        '\u{8}' => quoted.push_str("\\b"),
        '\u{b}' => quoted.push_str("\\v"),
        '\u{c}' => quoted.push_str("\\f"),
        c if c < ' ' || c == '\u{7f}' => quoted.push_str(&format!("\\x{:02x}", u32::from(c))),
        c if c.is_ascii() => quoted.push(c),
        c if matches!(c.general_category_group(), Group::Other | Group::Separator) => {
            let code = u32::from(c);
            let escaped = if code < 0x1_0000 { format!("\\u{code:04x}") } else { format!("\\U{code:08x}") };
            quoted.push_str(&escaped);
        }
        c => quoted.push(c),
    }
}

/// Quotes a list of texts like Go's `%q`.
#[must_use]
pub fn quote_list(texts: &[String]) -> String {
    let quoted: Vec<_> = texts.iter().map(|text| quote(text)).collect();
    format!("[{}]", quoted.join(" "))
}

/// Formats bytes like `%v`.
#[must_use]
pub fn byte_list(bytes: &[u8]) -> String {
    let numbers: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("[{}]", numbers.join(" "))
}

/// Formats bytes as lower-case hex.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes() {
        assert_eq!(quote("a\"b\\c\nd\u{1}"), r#""a\"b\\c\nd\x01""#);
        assert_eq!(
            quote("é\u{301}\u{200b}\u{85}\u{a0}\u{1f600}\u{e0001}"),
            "\"é\u{301}\\u200b\\u0085\\u00a0\u{1f600}\\U000e0001\""
        );
        assert_eq!(quote_bytes(b"a\xff\xc3"), r#""a\xff\xc3""#);
        assert_eq!(quote_list(&["a".into(), "b".into()]), r#"["a" "b"]"#);
    }

    #[test]
    fn bytes() {
        assert_eq!(byte_list(&[73, 0, 255]), "[73 0 255]");
        assert_eq!(quote_bytes(b"a\"\xff\n"), r#""a\"\xff\n""#);
        assert_eq!(hex(&[0, 0xab]), "00ab");
    }
}
