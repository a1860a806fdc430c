//! Recognizes files that users often specify by mistake instead of a database.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

/// Number of bytes that are read from the start of a file.
const HEAD: u64 = 512;
/// The first bytes of a gzip file.
pub const GZIP: &[u8] = b"\x1f\x8b";
/// The first bytes of a zstd file.
pub const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
/// The first bytes of a zip archive.
pub const ZIP: &[u8] = b"PK\x03\x04";
const TEXT: &str = "text";
/// Maximum number of entries of a directory that are examined.
const ENTRIES_MAX: usize = 1000;
/// The first bytes of files that users mistake for a snapshot or a database.
const BEGINNINGS: [(&[u8], &str); 12] = [
    (GZIP, "compressed by gzip; unpack it first"),
    (ZSTD, "compressed by zstd; unpack it first"),
    (b"\xfd7zXZ\0", "compressed by xz; unpack it first"),
    (b"BZh", "compressed by bzip2; unpack it first"),
    (ZIP, "a zip archive; unpack it first"),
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

/// The position and the bytes of bbolt's magic number.
const BOLT: (usize, &[u8]) = (16, b"\xed\xda\x0c\xed");

fn has(head: &[u8], (at, signature): (usize, &[u8])) -> bool {
    head.get(at..).is_some_and(|rest| rest.starts_with(signature))
}

/// Whether these are the first bytes of a tar archive.
pub fn is_tar(head: &[u8]) -> bool {
    has(head, TAR)
}

/// Whether these are the first bytes of a snapshot or a database.
pub fn is_database(head: &[u8]) -> bool {
    has(head, BOLT)
}

/// Reads the first bytes.
///
/// # Errors
/// Those of the source.
pub fn head(source: impl Read) -> std::io::Result<Vec<u8>> {
    let mut head = Vec::new();
    source.take(HEAD).read_to_end(&mut head)?;
    Ok(head)
}

/// The most recently written snapshot in a directory, or the database of a data directory. Without one, a packed file.
pub fn snapshot_in(dir: &Path) -> Option<PathBuf> {
    let entries = std::fs::read_dir(dir).ok()?.flatten().take(ENTRIES_MAX).map(|entry| entry.path());
    let files =
        entries.chain([dir.join("member/snap/db"), dir.join("snap/db")]).filter(|path| path.is_file());
    let found = files.filter_map(|path| {
        let head = File::open(&path).and_then(head).ok()?;
        let is_packed = [GZIP, ZSTD, ZIP].iter().any(|beginning| head.starts_with(beginning));
        let written = path.metadata().ok()?.modified().ok()?;
        (is_packed || is_database(&head)).then_some((!is_packed, written, path))
    });
    found.max().map(|(.., path)| path)
}

/// Describes the type of the file at `path`, if it is recognized, and what to do with it.
pub fn of(path: &Path) -> Option<&'static str> {
    let head = File::open(path).and_then(head).ok()?;
    let is_raft = path.extension().is_some_and(|end| end == "snap");
    let raft = is_raft.then_some("the metadata of a raft snapshot; the database is the file db next to it");
    of_head(&head).filter(|what| !is_raft || *what != TEXT).or(raft)
}

/// Like [`of`], for the first bytes of a file.
pub fn of_head(head: &[u8]) -> Option<&'static str> {
    if let Some((_, what)) = BEGINNINGS.iter().find(|(beginning, _)| head.starts_with(beginning)) {
        return Some(what);
    }
    if is_tar(head) {
        return Some("a tar archive; unpack it first");
    }
    is_text(head).then_some(TEXT)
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
