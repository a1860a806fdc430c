//! Text that users write or read: their files and variables, their misspellings, and text that must stay text on a
//! terminal and in a shell.

pub mod encoding;
pub mod escape;
pub mod html;
pub mod secret;
pub mod spelling;

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// Maximum size of a file. Configurations and certificates are far smaller.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a file of at most 16 MiB.
///
/// # Errors
/// Fails if the file is unreadable or too large.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other("file too large"));
    }
    secret::learn_file(&bytes);
    Ok(bytes)
}

/// The error for a request that needs a Cargo feature which was left out.
pub fn needs_feature(request: &str, feature: &str) -> String {
    format!(
        "{request} needs the feature `{feature}`, which this build lacks; use a released binary, or build with that \
         Cargo feature"
    )
}

/// The value of a variable; `None` if it is unset or empty. A trailing carriage return, left by an environment file
/// written on Windows, is stripped.
pub fn value_of<'a>(variables: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, value) = variables.iter().find(|(other, _)| other == name)?;
    Some(value.trim_end_matches('\r')).filter(|value| !value.is_empty())
}
