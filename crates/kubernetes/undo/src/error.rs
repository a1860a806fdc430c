//! The errors of this crate.

/// Why an undo of objects has stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster or the backup could not be read or written.
    #[error(transparent)]
    Store(#[from] backup::Error),
    /// The selection is not well-formed.
    #[error("{what}")]
    Invalid {
        /// What is wrong.
        what: String,
        /// What to give instead.
        next: String,
    },
    /// The state of the cluster, or the earlier one, does not allow it.
    #[error("{what}")]
    Refused {
        /// What is in the way.
        what: String,
        /// What to do; empty if nothing is known.
        next: String,
    },
}

impl Error {
    pub(crate) fn refused(what: String, next: impl Into<String>) -> Error {
        Error::Refused { what, next: next.into() }
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        Error::Store(error.into())
    }
}
