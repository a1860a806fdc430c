//! Escapes text from users and servers, so that it stays text on a terminal and in a command that is pasted into a shell.

use std::{borrow::Cow, fmt::Write, os::unix::ffi::OsStrExt, path::Path};

/// Whether a terminal may interpret this character instead of showing it: control characters, line and paragraph
/// separators, and the characters that change the direction of text.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The characters that are not printable ASCII, with their positions.
fn unusual(text: &str) -> impl Iterator<Item = (usize, char)> {
    let is_printable = |byte: &u8| (b' '..=b'~').contains(byte);
    // Without an early exit, a block is tested by a few vector instructions.
    let is_plain = move |block: &&[u8; 16]| block.iter().fold(true, |all, byte| all & is_printable(byte));
    let mut at = 0;
    std::iter::from_fn(move || {
        at += 16 * text.as_bytes()[at..].as_chunks().0.iter().take_while(is_plain).count();
        let start = at + text.as_bytes()[at..].iter().position(|byte| !is_printable(byte))?;
        let found = text[start..].chars().next()?;
        at = start + found.len_utf8();
        Some((start, found))
    })
}

/// Whether a text has a [control character](is_control).
pub fn has_controls(text: &str) -> bool {
    unusual(text).any(|(_, c)| is_control(c))
}

/// Writes the chosen characters as `\uXXXX`. Printable ASCII always stays.
pub fn chosen(text: String, is_escaped: fn(char) -> bool) -> String {
    let (mut escaped, mut copied) = (String::new(), 0);
    for (at, c) in unusual(&text).filter(|(_, c)| is_escaped(*c)) {
        // Writing to a `String` cannot fail.
        let _ = write!(escaped, "{}\\u{:04x}", &text[copied..at], u32::from(c));
        copied = at + c.len_utf8();
    }
    if copied == 0 { text } else { escaped + &text[copied..] }
}

/// Writes each [control character](is_control) as `\uXXXX`, except line feeds and tabs. A JSON document keeps its
/// meaning, because only its strings can contain the others.
pub fn controls(text: String) -> String {
    chosen(text, |c| c != '\n' && c != '\t' && is_control(c))
}

/// Quotes bytes, so that a POSIX shell reads them as one word and expands nothing. Control characters and bytes that
/// are not UTF-8 need the form `$'…'`.
pub fn shell_word<T: AsRef<[u8]> + ?Sized>(word: &T) -> Cow<'_, str> {
    let word = word.as_ref();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:@%+=,".contains(c);
    match std::str::from_utf8(word) {
        Ok(text) if !text.is_empty() && text.chars().all(is_plain) => Cow::Borrowed(text),
        Ok(text) if !has_controls(text) => format!("'{}'", text.replace('\'', r"'\''")).into(),
        _ => {
            let mut quoted = "$'".to_owned();
            for &byte in word {
                if is_plain(char::from(byte)) {
                    quoted.push(char::from(byte));
                } else {
                    // Quotes are written as numbers too: a shell that lacks this form would end the word at `\'`.
                    let _ = write!(quoted, "\\{byte:03o}");
                }
            }
            quoted.push('\'');
            quoted.into()
        }
    }
}

/// Like [`shell_word`], for a file name.
pub fn shell_path(path: &Path) -> Cow<'_, str> {
    shell_word(path.as_os_str().as_bytes())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn controls_are_escaped_and_other_text_stays() {
        assert_eq!(
            controls("a\u{1b}\u{7f}\u{9b}\u{202e}\u{2066}\r".into()),
            r"a\u001b\u007f\u009b\u202e\u2066\u000d"
        );
        assert_eq!(controls("grüße\tשלום\n".into()), "grüße\tשלום\n");
    }

    #[test]
    fn a_character_is_found_at_every_place_of_a_block() {
        for at in 0..50 {
            let text = |middle: &str| format!("{}{middle}{}", " ".repeat(at), "~".repeat(50 - at));
            for (given, escaped) in
                [("\u{1f}", r"\u001f"), ("\u{7f}", r"\u007f"), ("é\u{2028}日", r"é\u2028日")]
            {
                assert_eq!(controls(text(given)), text(escaped));
                assert!(has_controls(&text(given)) && !has_controls(&text(escaped)));
            }
        }
    }

    #[test]
    fn a_shell_reads_each_word_back() {
        let words: [&[u8]; 11] = [
            b"plain/1",
            b"",
            b"$(echo x)",
            b"`echo x` $HOME ~ *",
            b"a;echo x",
            b"it's \"so\" \\",
            b"'; echo x; '\n",
            b"\xff'\x1b[2J1",
            "grüße".as_bytes(),
            "a\u{202e}b\u{9b}".as_bytes(),
            b"http://[::1]:2380",
        ];
        for word in words {
            let quoted = shell_word(word);
            assert!(!quoted.contains(is_control), "{quoted:?}");
            let read =
                Command::new("bash").arg("-c").arg(format!("printf '<%s>' {quoted}")).output().unwrap();
            assert_eq!(read.stdout, [b"<", word, b">"].concat(), "{quoted}");
        }
        assert_eq!(shell_word("certs/m1.crt"), "certs/m1.crt");
    }
}
