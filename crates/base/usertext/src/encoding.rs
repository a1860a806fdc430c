//! The encodings of text files. Shells and editors on Windows write UTF-16, or a byte-order mark at the
//! start.

use std::{
    borrow::Cow,
    io::{self, BufRead, Cursor},
};

const UTF8_MARK: &[u8] = &[0xef, 0xbb, 0xbf];
const LITTLE_MARK: &[u8] = &[0xff, 0xfe];
const BIG_MARK: &[u8] = &[0xfe, 0xff];

/// Converts text to UTF-8 without a byte-order mark. Text without a byte-order mark is not changed, and invalid UTF-16
/// is replaced.
#[must_use]
pub fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let decode = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks::<2>();
        let units = pairs.iter().map(|pair| unit(*pair));
        let mut text: String =
            char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect();
        text.extend(odd.iter().map(|_| char::REPLACEMENT_CHARACTER));
        Cow::Owned(text.into_bytes())
    };
    if let Some(rest) = bytes.strip_prefix(UTF8_MARK) {
        Cow::Borrowed(rest)
    } else if let Some(rest) = bytes.strip_prefix(LITTLE_MARK) {
        decode(rest, u16::from_le_bytes)
    } else if let Some(rest) = bytes.strip_prefix(BIG_MARK) {
        decode(rest, u16::from_be_bytes)
    } else {
        Cow::Borrowed(bytes)
    }
}

/// Converts an input to UTF-8. UTF-8 is passed on immediately, and UTF-16 is read to its end first.
///
/// # Errors
/// Returns read errors from `input`.
pub fn utf8_input(mut input: impl BufRead + 'static) -> io::Result<Box<dyn BufRead>> {
    let begin = input.fill_buf()?;
    if begin.starts_with(UTF8_MARK) {
        input.consume(UTF8_MARK.len());
    } else if begin.starts_with(LITTLE_MARK) || begin.starts_with(BIG_MARK) {
        let mut bytes = Vec::new();
        input.read_to_end(&mut bytes)?;
        return Ok(Box::new(Cursor::new(to_utf8(&bytes).into_owned())));
    }
    Ok(Box::new(input))
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn byte_order_marks_determine_the_encoding() {
        let text = "a: \u{fc}\u{1f600}\r\n";
        let units = || text.encode_utf16();
        let little: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes().to_vec(), [UTF8_MARK, text.as_bytes()].concat(), little, big] {
            assert_eq!(to_utf8(&bytes), text.as_bytes(), "{bytes:x?}");
            let mut read = String::new();
            utf8_input(Cursor::new(bytes)).unwrap().read_to_string(&mut read).unwrap();
            assert_eq!(read, text);
        }
        assert_eq!(to_utf8(b"\xff\xfea\0b"), "a\u{fffd}".as_bytes(), "cut in the middle");
        assert_eq!(to_utf8(b"\xff"), &b"\xff"[..]);
    }
}
