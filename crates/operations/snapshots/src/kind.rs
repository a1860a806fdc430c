//! Recognizes files that users often specify by mistake instead of a database.

use std::{fs::File, io::Read, path::Path};

/// Number of bytes that are read from the start of a file.
const HEAD: u64 = 512;
/// The first bytes of files that users mistake for a snapshot or a database.
const BEGINNINGS: [(&[u8], &str); 12] = [
    (b"\x1f\x8b", "compressed by gzip; unpack it first"),
    (b"\x28\xb5\x2f\xfd", "compressed by zstd; unpack it first"),
    (b"\xfd7zXZ\0", "compressed by xz; unpack it first"),
    (b"BZh", "compressed by bzip2; unpack it first"),
    (b"PK\x03\x04", "a zip archive; unpack it first"),
    (b"Salted__", "encrypted by openssl; decrypt it first"),
    (b"age-encryption.org", "encrypted by age; decrypt it first"),
    (b"-----BEGIN", "a certificate, key or message in PEM"),
    (b"SQLite format 3", "an SQLite database"),
    (b"\xff\xfe", "text in UTF-16"),
    (b"\xfe\xff", "text in UTF-16"),
    // The length and the padding of a checksum record.
    (b"\x04\0\0\0\0\0\0\x84", "a segment of a write-ahead log; specify the data directory instead"),
];
/// The position and the text of the signature of a tar archive.
const TAR: (usize, &[u8]) = (257, b"ustar");

/// Describes the type of the file at `path`, if it is recognized, and what to do with it.
pub fn of(path: &Path) -> Option<&'static str> {
    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD).read_to_end(&mut head).ok()?;
    if let Some((_, what)) = BEGINNINGS.iter().find(|(beginning, _)| head.starts_with(beginning)) {
        return Some(what);
    }
    if head.get(TAR.0..).is_some_and(|rest| rest.starts_with(TAR.1)) {
        return Some("a tar archive; unpack it first");
    }
    if path.extension().is_some_and(|end| end == "snap") {
        return Some("the metadata of a raft snapshot; the database is the file db next to it");
    }
    is_text(&head).then_some("text")
}

/// Whether the bytes are UTF-8. The last character may be cut off.
fn is_text(head: &[u8]) -> bool {
    let text = match std::str::from_utf8(head) {
        Err(error) if error.error_len().is_none() => std::str::from_utf8(&head[..error.valid_up_to()]),
        read => read,
    };
    let is_letter = |letter: char| !letter.is_control() || letter.is_whitespace();
    text.is_ok_and(|text| !text.is_empty() && text.chars().all(is_letter))
}

/// Appends the type of the file to `text`, if it is recognized.
pub fn explain(text: &str, path: &Path) -> String {
    match of(path) {
        Some(what) => format!("{text}: {} seems to be {what}", path.display()),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_recognised() {
        let dir = tempfile::tempdir().unwrap();
        let seen = |name: &str, bytes: &[u8]| {
            let path = dir.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            of(&path)
        };
        let mut tar = [0; 512];
        tar[257..262].copy_from_slice(b"ustar");
        assert_eq!(seen("s.db", b"\x1f\x8b\x08"), Some("compressed by gzip; unpack it first"));
        assert_eq!(seen("s.db", &tar), Some("a tar archive; unpack it first"));
        assert_eq!(seen("s.db", b"\xff\xfeh\0i\0"), Some("text in UTF-16"));
        assert_eq!(seen("s.db", "\u{feff}# Bericht für März\n".as_bytes()), Some("text"));
        assert_eq!(
            seen("s.db", &[b"x".repeat(511), "é".into()].concat()),
            Some("text"),
            "cut within a letter"
        );
        assert!(seen("1-2.snap", b"\x08\x01\x12").is_some_and(|what| what.contains("next to it")));
        for bytes in [&[0; 512][..], b"", b"ab\0cd", b"\x90\x91"] {
            assert_eq!(seen("s.db", bytes), None, "{bytes:?}");
        }
    }
}
