//! Errors. A problem with keys is never damage: the data is intact, so nothing may be repaired or replaced.

use std::{
    io,
    path::{Path, PathBuf},
};

/// Why the keys of a directory or file are not available.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The key source has not answered. Another attempt may succeed.
    #[error("the encryption key is not available: {why}")]
    Unavailable {
        /// What the source reported.
        why: String,
    },
    /// The key source does not have the key that the directory needs.
    #[error(
        "wrong encryption key: the data needs the key {key_id}, but {why}. Nothing was changed; provide the right key"
    )]
    WrongKey {
        /// The key-encryption key that is needed.
        key_id: String,
        /// What the source reported.
        why: String,
    },
    /// The data is encrypted, and no key was given.
    #[error(
        "{} is encrypted, and no key was given. Nothing was changed; provide the key, for example with --encryption-key-file",
        path.display()
    )]
    KeyRequired {
        /// The file or directory.
        path: PathBuf,
    },
    /// A key was given, and the data is not encrypted.
    #[error(
        "{} is not encrypted, but a key was given. Nothing was changed; stop the member and run `mainstay encryption enable`, or start without the key",
        path.display()
    )]
    NotEncrypted {
        /// The file or directory.
        path: PathBuf,
    },
    /// The key ring is missing or unreadable, or does not match the data.
    #[error(
        "{}: {what}. Nothing was changed; restore this directory's member/keyring file, or move the directory away and replace the member",
        path.display()
    )]
    Ring {
        /// The key ring, or the file that it does not match.
        path: PathBuf,
        /// The problem.
        what: String,
    },
    /// The conversion of a directory was interrupted.
    #[error(
        "{}: `mainstay encryption {command}` was interrupted. No data is lost; run it again to finish",
        path.display()
    )]
    Converting {
        /// The directory.
        path: PathBuf,
        /// `enable` or `disable`.
        command: &'static str,
    },
    /// The disk or the source of randomness has failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
}

impl KeyError {
    /// Whether another attempt may succeed without any change by the operator.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, KeyError::Unavailable { .. })
    }

    /// Adds the path to an error of the operating system.
    pub fn io(path: &Path) -> impl Fn(io::Error) -> KeyError + '_ {
        move |source| KeyError::Io { path: path.to_owned(), source }
    }
}

/// The content of an [`io::Error`] about an encrypted file that was damaged or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unauthentic {
    /// Neither copy of the header is valid.
    #[error("the file is not encrypted, or its header is damaged")]
    Header,
    /// The block with this number fails authentication.
    #[error("block {0} of the encrypted file was damaged or changed")]
    Block(u64),
}

impl Unauthentic {
    /// The damage that `error` reports, if any.
    pub fn of(error: &io::Error) -> Option<Unauthentic> {
        error.get_ref()?.downcast_ref().copied()
    }
}

impl From<Unauthentic> for io::Error {
    fn from(error: Unauthentic) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}
