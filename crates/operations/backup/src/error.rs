//! Errors of this crate.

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

/// Result type of most functions in this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Returns a function that adds the path to an I/O error.
pub(crate) fn file(path: &std::path::Path) -> impl Fn(std::io::Error) -> Error {
    let path = path.display().to_string();
    move |source| Error::File { path: path.clone(), source }
}
