//! Errors of this crate.

use crate::{Cause, Obstacle};

/// An error. The variants differ in what the caller can do about it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request to the target failed. A later attempt may succeed.
    #[error("the backup at {url}: {action}: {reason}")]
    Target {
        /// The target.
        url: String,
        /// The action that failed.
        action: String,
        /// The reason.
        reason: String,
        /// The kind of error, if the location has caused it.
        obstacle: Option<Obstacle>,
    },
    /// An object no longer exists. Since it was listed, it may have been merged into another one, or removed.
    #[error("the backup at {url}: {action}: {reason}")]
    Gone {
        /// The target.
        url: String,
        /// The action that failed.
        action: String,
        /// The reason.
        reason: String,
    },
    /// The cluster did not answer, or rejected the request.
    #[error("{0}")]
    Cluster(#[from] client::Error),
    /// The target belongs to another cluster.
    #[error("the backup at {url}: {action}: {reason}")]
    Foreign {
        /// The target.
        url: String,
        /// What is wrong.
        action: String,
        /// The symptoms, and what to do.
        reason: String,
    },
    /// An object has changed since it was written. Other objects may be usable instead.
    #[error("{name} in {url} is damaged: {reason}")]
    Object {
        /// The target.
        url: String,
        /// The object.
        name: String,
        /// How it differs.
        reason: String,
    },
    /// The objects that a restore needs belong to different histories.
    #[error("{}", .0.text())]
    Forked(Box<crate::Fork>),
    /// A restore needs the operator's choice. It has written nothing.
    #[error("{0}")]
    Doubt(crate::RestoreDoubt),
    /// Data is damaged.
    #[error("{0}")]
    Damaged(String),
    /// The backup does not contain the requested data.
    #[error("{0}")]
    Missing(String),
    /// A setting is invalid.
    #[error("{0}")]
    Misused(String),
    /// An operation on a local file failed.
    #[error("{path}: {source}")]
    File {
        /// The path.
        path: String,
        /// The reason.
        source: std::io::Error,
    },
}

impl Error {
    /// The error of the location, if this is one.
    #[must_use]
    pub fn obstacle(&self) -> Option<&Obstacle> {
        match self {
            Error::Target { obstacle, .. } => obstacle.as_ref(),
            _ => None,
        }
    }

    pub(crate) fn is_caused_by(&self, cause: Cause) -> bool {
        self.obstacle().is_some_and(|obstacle| obstacle.cause == cause)
    }

    /// The error message without the target's URL.
    pub(crate) fn reason(&self) -> String {
        match self {
            Error::Target { action, reason, .. } | Error::Gone { action, reason, .. } => {
                format!("{action}: {reason}")
            }
            other => other.to_string(),
        }
    }
}

/// Why an object could not be read. It may be intact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadFailure {
    /// See [`Error::reason`].
    pub(crate) reason: String,
    pub(crate) obstacle: Option<Obstacle>,
}

impl From<&Error> for ReadFailure {
    fn from(error: &Error) -> ReadFailure {
        ReadFailure { reason: error.reason(), obstacle: error.obstacle().cloned() }
    }
}

impl ReadFailure {
    /// The error of an action that needed the object.
    pub(crate) fn prevents(self, url: &str, action: &str) -> Error {
        let ReadFailure { reason, obstacle } = self;
        Error::Target { url: url.to_owned(), action: action.to_owned(), reason, obstacle }
    }
}

/// Result type of most functions in this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Returns a function that adds the path to an I/O error.
pub(crate) fn file(path: &std::path::Path) -> impl Fn(std::io::Error) -> Error {
    move |source| Error::File { path: path.display().to_string(), source }
}
