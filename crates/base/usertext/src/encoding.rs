//! The encodings of text files. Shells and editors on Windows write UTF-16, or a byte-order mark at the
//! start.

use std::io::Read;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Converts an input to UTF-8 without a byte-order mark. Input without a mark is not changed, and invalid UTF-16 is
/// replaced. The first read waits for three bytes.
pub fn utf8_input(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}

/// The same for a whole text.
#[must_use]
pub fn to_utf8(bytes: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(bytes.len());
    // Reading from memory cannot fail.
    let _ = utf8_input(bytes).read_to_end(&mut text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_determine_the_encoding() {
        let text = "a: \u{fc}\u{1f600}\r\n";
        let units = || text.encode_utf16();
        let little: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes().to_vec(), format!("\u{feff}{text}").into_bytes(), little, big] {
            assert_eq!(to_utf8(&bytes), text.as_bytes(), "{bytes:x?}");
        }
        assert_eq!(to_utf8(b"\xff\xfea\0b"), "a\u{fffd}".as_bytes(), "cut in the middle");
        assert_eq!(to_utf8(b"\xff"), &b"\xff"[..]);
        assert_eq!(to_utf8(b"\xef\xbb\xbf"), b"");
    }
}
