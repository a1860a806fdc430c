//! Parses keys in their common formats. Error messages never contain any part of the input.

use base64::{
    Engine, alphabet,
    engine::{GeneralPurpose, general_purpose::NO_PAD},
};
use zeroize::Zeroizing;

/// Length of a key in bytes.
pub(crate) const KEY_BYTES: usize = 32;
/// Maximum size of a key file, or of the output of a command.
pub(crate) const INPUT_BYTES_MAX: usize = 64 << 10;

/// A key that encrypts data keys.
pub(crate) type Secret = Zeroizing<[u8; KEY_BYTES]>;

const EXPECTED: &str =
    "a key has 32 random bytes: raw, as 64 hexadecimal digits, or as 44 characters of base64";

/// Parses one raw key, or a text with a key in each line. The result is never empty.
///
/// # Errors
/// A phrase that completes "the input ...".
pub(crate) fn keys(input: &[u8]) -> Result<Vec<Secret>, String> {
    if input.len() > INPUT_BYTES_MAX {
        return Err(format!("is larger than {INPUT_BYTES_MAX} bytes; {EXPECTED}"));
    }
    let text = Zeroizing::new(usertext::encoding::to_utf8(input));
    let keys = match lines(&text) {
        Some(lines) => from_lines(&lines)?,
        None => vec![raw(input)?],
    };
    // File systems leave zeros where a crash has interrupted a write.
    if keys.iter().any(|key| key.ends_with(&[0; 8])) {
        return Err(format!("has a key that ends with zeros, so it is incomplete or not random; {EXPECTED}"));
    }
    Ok(keys)
}

/// The numbers and contents of the lines that are not empty or comments; `None` if the input is not text.
/// Fewer than one in 10^9 random keys look like text.
fn lines(text: &[u8]) -> Option<Vec<(usize, &str)>> {
    let text = std::str::from_utf8(text).ok()?;
    let lines = text.split(['\n', '\r']).scan(0, |end, line| {
        let number = text[..*end].matches('\n').count() + 1;
        *end += line.len() + 1;
        Some((number, line.split('#').next().unwrap_or_default().trim()))
    });
    let lines: Vec<_> = lines.filter(|(_, line)| !line.is_empty()).collect();
    let is_text = |line: &str| line.chars().all(|letter| letter.is_ascii_graphic() || letter.is_whitespace());
    lines.iter().all(|(_, line)| is_text(line)).then_some(lines)
}

fn raw(input: &[u8]) -> Result<Secret, String> {
    match input.split_first_chunk() {
        // Editors and `echo` add a line break.
        Some((key, b"" | b"\n" | b"\r\n")) => Ok(Zeroizing::new(*key)),
        _ => Err(format!("has {} bytes that are not text; {EXPECTED}", input.len())),
    }
}

fn from_lines(lines: &[(usize, &str)]) -> Result<Vec<Secret>, String> {
    if lines.is_empty() {
        return Err(format!("is empty; {EXPECTED}"));
    }
    let each = lines.iter().map(|(number, line)| {
        decode(line).ok_or_else(|| {
            format!("has no key on line {number}, which has {} characters; {EXPECTED}", line.chars().count())
        })
    });
    each.collect::<Result<_, _>>().or_else(|error| {
        // `xxd -p` and `od` break one key into several lines.
        let joined = Zeroizing::new(lines.iter().map(|(_, line)| *line).collect::<String>());
        decode(&joined).map(|key| vec![key]).ok_or(error)
    })
}

/// Decodes hexadecimal digits or base64.
fn decode(line: &str) -> Option<Secret> {
    let line = line.trim_matches(['"', '\'']);
    let bare = line.strip_prefix("0x").unwrap_or(line);
    let digits = bare.chars().filter(|letter| !letter.is_whitespace() && *letter != ':');
    let bytes = match digits.map(|digit| digit.to_digit(16)).collect::<Option<Vec<_>>>().map(Zeroizing::new) {
        // Hex digits are never parsed as base64: 43 of them would decode to a key, but are more likely a partly written
        // hex key.
        Some(digits) if digits.len() != 2 * KEY_BYTES => return None,
        Some(digits) => digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8).collect(),
        None => [alphabet::STANDARD, alphabet::URL_SAFE].iter().find_map(|letters| {
            GeneralPurpose::new(letters, NO_PAD).decode(line.trim_end_matches('=')).ok()
        })?,
    };
    let bytes: Zeroizing<Vec<u8>> = Zeroizing::new(bytes);
    Some(Zeroizing::new(bytes[..].try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEX: &str = "fbff3e0a23d1c8b7a6958473625140ffeeddccbbaa99887766554433221100f1";
    const BASE64: &str = "+/8+CiPRyLemlYRzYlFA/+7dzLuqmYh3ZlVEMyIRAPE=";

    fn key() -> Vec<u8> {
        (0..KEY_BYTES).map(|at| u8::from_str_radix(&HEX[2 * at..2 * at + 2], 16).unwrap()).collect()
    }

    fn read(input: &[u8]) -> Result<Vec<Vec<u8>>, String> {
        keys(input).map(|keys| keys.iter().map(|key| key.to_vec()).collect())
    }

    #[test]
    fn a_key_is_the_same_however_it_was_saved() {
        let pairs: Vec<&str> = (0..KEY_BYTES).map(|at| &HEX[2 * at..2 * at + 2]).collect();
        let texts = [
            HEX.to_owned(),
            format!("{}\r\n", HEX.to_uppercase()),
            format!("\u{feff}  0x{HEX} \t\n\n"),
            format!("{}\n{}\n", &HEX[..60], &HEX[60..]),
            format!(" {}\n {}\n", pairs[..16].join(" "), pairs[16..].join(" ")),
            pairs.join(":"),
            format!("# Schl\u{fc}ssel\r{BASE64} # since May\r"),
            format!("\"{BASE64}\"\u{a0}\n"),
            BASE64.replace('+', "-").replace('/', "_").replace('=', ""),
        ];
        let wide = format!("\u{feff}{BASE64}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let raws = [key(), [key(), b"\n".to_vec()].concat(), [key(), b"\r\n".to_vec()].concat(), wide];
        for input in texts.map(String::into_bytes).into_iter().chain(raws) {
            assert_eq!(read(&input), Ok(vec![key()]), "{input:?}");
        }
    }

    #[test]
    fn raw_keys_may_begin_like_text() {
        for beginning in [&b"\xff\xfe"[..], b"\xfe\xff", b"\xef\xbb\xbf", b"#", b"\n"] {
            let raw = [beginning, &key()[beginning.len()..]].concat();
            assert_eq!(read(&raw), Ok(vec![raw.clone()]), "{beginning:?}");
        }
    }

    #[test]
    fn several_keys_keep_their_order() {
        let read = read(format!("{}\n# old\n{BASE64}\n", "ab".repeat(32)).as_bytes());
        assert_eq!(read, Ok(vec![vec![0xab; 32], key()]));
        let error = keys(format!("{HEX}\r\n\r\n{}", &HEX[..20]).as_bytes()).unwrap_err();
        assert!(error.starts_with("has no key on line 3, which has 20 characters"), "{error}");
    }

    #[test]
    fn no_part_of_a_key_is_a_key_and_no_message_shows_it() {
        let wide = format!("\u{feff}{HEX}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        for whole in [HEX.as_bytes(), BASE64.trim_end_matches('=').as_bytes(), &key(), &wide] {
            for length in 0..whole.len() {
                let error = read(&whole[..length]).expect_err(&format!("{length} of {whole:?}"));
                assert!(!error.contains(&HEX[..4]) && !error.contains(&BASE64[..4]), "{error}");
            }
        }
        let torn = [&key()[..16], &[0; 16]].concat();
        for input in [&[0; 32][..], &torn, b"correct horse battery staple 123", &vec![b'a'; 1 << 20]] {
            assert!(read(input).is_err());
        }
    }
}
