//! Paths and operating system errors.

use std::{io, path::Path};

/// Formats an I/O error like Go: the C library's message in lower case, without the number.
#[must_use]
pub fn io_text(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_lowercase().chain(letters).collect(),
        None => String::new(),
    }
}

/// Formats an error with the operation and the file, such as `open x: no such file or directory`.
#[must_use]
pub fn path_error(doing: &str, path: &Path, error: &io::Error) -> String {
    format!("{doing} {}: {}", path.display(), io_text(error))
}

/// Joins and normalizes paths like `filepath.Join`.
#[must_use]
pub fn join(base: &str, rest: &str) -> String {
    let text = [base, rest].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    let rooted = text.starts_with('/');
    let mut parts: Vec<&str> = Vec::new();
    for part in text.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            ".." if rooted => {}
            part => parts.push(part),
        }
    }
    let joined = parts.join("/");
    match (rooted, joined.is_empty()) {
        (true, _) => format!("/{joined}"),
        (false, true) => ".".to_owned(),
        (false, false) => joined,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_system() {
        let error = io::Error::from_raw_os_error(2);
        assert_eq!(path_error("stat", Path::new("a/b"), &error), "stat a/b: no such file or directory");
    }

    #[test]
    fn paths_are_joined_as_go_does() {
        for (base, rest, joined) in [
            ("a", "member/wal", "a/member/wal"),
            ("./a/", "b", "a/b"),
            ("/", "b", "/b"),
            ("../x/../y", "b", "../y/b"),
            ("", "", "."),
            ("/..", "a", "/a"),
        ] {
            assert_eq!(join(base, rest), joined);
        }
    }
}
