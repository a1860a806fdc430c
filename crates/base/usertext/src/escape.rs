//! Escapes text from users and servers, so that it stays text on a terminal and in a command that is pasted into a shell.

use std::{borrow::Cow, fmt::Write, os::unix::ffi::OsStrExt, path::Path};

/// Whether a terminal may interpret this character instead of showing it: control characters, line and paragraph
/// separators, and the characters that change the direction of text.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes each [control character](is_control) as `\uXXXX`, except line feeds and tabs. A JSON document keeps its
/// meaning, because only its strings can contain the others.
pub fn controls(text: String) -> String {
    let is_escaped = |c: char| is_control(c) && c != '\n' && c != '\t';
    if !text.contains(is_escaped) {
        return text;
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_escaped(c) {
            // Writing to a `String` cannot fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Quotes bytes, so that a POSIX shell reads them as one word and expands nothing. Control characters and bytes that
/// are not UTF-8 need the form `$'…'`.
pub fn shell_word<T: AsRef<[u8]> + ?Sized>(word: &T) -> Cow<'_, str> {
    let word = word.as_ref();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:@%+=,".contains(c);
    match std::str::from_utf8(word) {
        Ok(text) if !text.is_empty() && text.chars().all(is_plain) => Cow::Borrowed(text),
        Ok(text) if !text.contains(is_control) => format!("'{}'", text.replace('\'', r"'\''")).into(),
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
