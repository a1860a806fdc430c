//! Words of a command line that are not valid UTF-8. Keys, values and file names may contain any bytes, but
//! commands and flags are text. All words are stored as `String`, in which invalid bytes are replaced with
//! one of 256 code points that no text uses. [`to_bytes`] restores the original bytes.

use std::{
    ffi::{OsStr, OsString},
    os::unix::ffi::{OsStrExt, OsStringExt},
};

/// The code point that represents byte 0. It is in the last private use block.
const FIRST: u32 = 0x10_ff00;

/// The byte that a code point represents.
fn byte(c: char) -> Option<u8> {
    u32::from(c).checked_sub(FIRST).and_then(|byte| u8::try_from(byte).ok())
}

/// Converts bytes to a word.
pub fn from_bytes(bytes: &[u8]) -> String {
    let mut word = String::with_capacity(bytes.len());
    let escape = |word: &mut String, bytes: &[u8]| {
        word.extend(bytes.iter().filter_map(|byte| char::from_u32(FIRST + u32::from(*byte))));
    };
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match byte(c) {
                None => word.push(c),
                // Text that contains one of these code points is also restored correctly.
                Some(_) => escape(&mut word, c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        escape(&mut word, chunk.invalid());
    }
    word
}

/// Converts a command-line argument to a word.
pub fn from_os(argument: &OsStr) -> String {
    from_bytes(argument.as_bytes())
}

/// Restores the bytes of a word.
pub fn to_bytes(word: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(word.len());
    for c in word.chars() {
        match byte(c) {
            None => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
            Some(byte) => bytes.push(byte),
        }
    }
    bytes
}

/// Converts a word to an argument of another program, or to a file name.
pub fn to_os(word: &str) -> OsString {
    OsString::from_vec(to_bytes(word))
}

/// Whether a word is valid UTF-8, as is required of user and role names.
pub fn is_text(word: &str) -> bool {
    !word.chars().any(|c| byte(c).is_some())
}

/// Quotes a word like Go's `%q`.
pub(crate) fn quote(word: &str) -> String {
    golang::quote_bytes(&to_bytes(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_keep_their_bytes() {
        for bytes in
            [&b""[..], b"text", "gr\u{fc}n".as_bytes(), b"\xff", b"a\xc3(\x80", "\u{10ff41}".as_bytes()]
        {
            let word = from_bytes(bytes);
            assert_eq!(to_bytes(&word), bytes, "{word:?}");
            assert_eq!(to_os(&word).as_bytes(), bytes);
        }
        assert_eq!(from_bytes(b"text"), "text");
        assert_eq!(quote(&from_bytes(b"a\xff")), r#""a\xff""#);
        assert!(is_text("gr\u{fc}n") && !is_text(&from_bytes(b"\xff")));
    }
}
