//! Environment variables, and the small files that they name.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The variables that are not empty, without the spaces and line breaks around their values.
#[derive(Clone)]
pub(super) struct Variables(Arc<BTreeMap<String, String>>);

impl Variables {
    pub(super) fn of_this_process() -> Variables {
        let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Variables::new(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))))
    }

    #[cfg(test)]
    pub(super) fn of(variables: &[(&str, &str)]) -> Variables {
        Variables::new(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
    }

    fn new(variables: impl Iterator<Item = (String, String)>) -> Variables {
        let trimmed = variables.map(|(name, value)| (name, trim(&value).to_owned()));
        Variables(Arc::new(trimmed.filter(|(_, value)| !value.is_empty()).collect()))
    }

    /// The value of the first of these variables that is set.
    ///
    /// # Errors
    /// Names the variable if its value cannot be sent in a request.
    pub(super) fn first(&self, names: &[&str]) -> Result<Option<&str>, String> {
        let found = names.iter().find_map(|name| Some((name, self.0.get(*name)?)));
        found.map(|(name, value)| one_line(name, value)).transpose()
    }

    /// A path below the home directory, if there is one.
    pub(super) fn in_home(&self, path: &str) -> Option<PathBuf> {
        self.0.get("HOME").map(|home| Path::new(home).join(path))
    }
}

/// Strips the whitespace and byte order mark that editors and `echo` add to a secret.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || character == '\u{feff}')
}

/// Rejects a value that is not valid in a header. The error shows `name`, but not the value, which may be a secret.
pub(super) fn one_line<'a>(name: &str, value: &'a str) -> Result<&'a str, String> {
    if value.contains(char::is_control) {
        return Err(format!("{name} contains a line break or another control character"));
    }
    Ok(value)
}

/// The text of a file in any usual encoding. Errors name the file.
pub(super) fn read_text(path: &Path) -> io::Result<String> {
    let bytes = usertext::read_file(path)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    Ok(String::from_utf8_lossy(&usertext::encoding::to_utf8(&bytes)).into_owned())
}

/// Like [`read_text`]; `None` if there is no such file.
pub(super) fn read_optional(path: &Path) -> Result<Option<String>, String> {
    match read_text(path) {
        Err(error) if [io::ErrorKind::NotFound, io::ErrorKind::NotADirectory].contains(&error.kind()) => {
            Ok(None)
        }
        read => read.map(Some).map_err(|error| error.to_string()),
    }
}
