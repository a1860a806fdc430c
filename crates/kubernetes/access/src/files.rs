//! Reads and writes the files that configure access.

use std::{
    fmt,
    fs::{self, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// A file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct FileError {
    path: PathBuf,
    why: String,
}

impl FileError {
    /// `why` says what is wrong, and what to do.
    pub fn new(path: &Path, why: impl fmt::Display) -> FileError {
        FileError { path: path.to_owned(), why: why.to_string() }
    }
}

/// Reads a text file in UTF-8, or in UTF-16 with a byte order mark, which is what Windows PowerShell writes.
///
/// # Errors
/// When the file cannot be read, or has another encoding.
pub fn text(path: &Path) -> Result<String, FileError> {
    let bytes = fs::read(path).map_err(|error| FileError::new(path, error))?;
    usertext::secret::learn_file(&bytes);
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => String::from_utf16le(rest).ok(),
        [0xfe, 0xff, rest @ ..] => String::from_utf16be(rest).ok(),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    let text = text.filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| FileError::new(path, "it is not valid UTF-8: save it as UTF-8"))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Checks the field names in a part of a file. A misspelled name would silently drop a restriction or a key.
///
/// # Errors
/// When `holder` is not a map, or has a field that is not in `known`.
pub fn check_fields(holder: &kube_json::Value, known: &[&str]) -> Result<(), String> {
    let mut names = holder.as_object().ok_or("a map with fields is expected here")?.keys();
    names
        .find(|name| !known.contains(&name.as_str()))
        .map_or(Ok(()), |name| Err(format!("unknown field {name:?}")))
}

/// Reads a file that this server writes at its first start.
pub(crate) fn own(path: &Path) -> Result<Option<String>, FileError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError::new(path, error)),
    }
}

/// Replaces a file atomically.
///
/// # Errors
/// When the file or its directory cannot be written.
pub fn write(path: &Path, text: &str, mode: u32) -> Result<(), FileError> {
    let written = || {
        if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        let mut part = path.as_os_str().to_owned();
        part.push(".part");
        // A file left behind by a crash may have different permissions.
        let _ = fs::remove_file(&part);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&part)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&part, path)
    };
    written().map_err(|error| FileError::new(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_and_line_ends_do_not_matter() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let read = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            text(&path).map_err(|error| error.why)
        };
        for bytes in
            [&b"a\nb"[..], b"\xef\xbb\xbfa\r\nb", b"a\rb", b"\xff\xfea\0\n\0b\0", b"\xfe\xff\0a\0\n\0b"]
        {
            assert_eq!(read(bytes).unwrap(), "a\nb");
        }
        assert!([&b"\xe4"[..], b"a\0b\0"].iter().all(|bytes| read(bytes).unwrap_err().contains("UTF-8")));
    }
}
