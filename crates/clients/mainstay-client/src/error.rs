//! Errors, grouped by what the caller can do about them.

use crate::{Entry, Revision};

/// An error. The variants differ in what the caller can do about them.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Endpoints, certificates or other settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// No server replied in time. Nothing was written, so the call can be retried.
    #[error("no server answered in time: {reason}")]
    Unavailable {
        /// The last error.
        reason: String,
    },
    /// The connection broke or the time limit was reached during a write. The write may have been executed, or may
    /// still be executed later. Read the data before you write again.
    #[error("the write may or may not have happened: {reason}")]
    OutcomeUnknown {
        /// The error.
        reason: String,
    },
    /// The key has changed since the caller read it. Nothing was written.
    #[error("the key has changed: {}", .current.as_ref().map_or("it does not exist".to_owned(), |entry| format!("its revision is {}", entry.mod_revision)))]
    Conflict {
        /// The current entry, if the key exists.
        current: Option<Box<Entry>>,
    },
    /// The requested revision was compacted, or the store was restored to a state before it. List the keys again, and
    /// watch from there.
    #[error("the revision is compacted; the oldest that can be read is {oldest}")]
    Compacted {
        /// The oldest readable revision. After a restore, a revision of the restored store that is below
        /// [`Watch::position`](crate::Watch::position).
        oldest: Revision,
    },
    /// The lease has expired or was revoked, and its keys are gone.
    #[error("the lease does not exist: it has expired or was revoked")]
    LeaseNotFound,
    /// A lock or the leadership was lost, because its key was deleted or its session has ended.
    #[error("{what} is lost: its key was deleted or its session has ended")]
    Lost {
        /// What was lost, such as a lock or the leadership.
        what: &'static str,
    },
    /// The user has no permission for this operation.
    #[error("permission denied")]
    PermissionDenied,
    /// The server requires a valid user, password or token.
    #[error("not logged in: {reason}")]
    Unauthenticated {
        /// The server's message.
        reason: String,
    },
    /// The store is full. It refuses writes until space is freed.
    #[error("the store is full: compact, defragment and disarm the alarm, or raise the quota")]
    NoSpace,
    /// A request or reply is larger than allowed.
    #[error("too large: {reason}")]
    TooLarge {
        /// The server's message, or what is too large.
        reason: String,
        /// The size in bytes, for a reply.
        bytes: Option<usize>,
    },
    /// The server does not support this operation, usually because it is too old.
    #[error("{reason}")]
    Unsupported {
        /// The missing feature.
        reason: String,
    },
    /// A function that the program has passed to one of these libraries has panicked. A retry does not help.
    #[error("{reason}")]
    Panicked {
        /// Which function it was, and the message of the panic.
        reason: String,
    },
    /// Any other error from a server.
    #[error("{message}")]
    Refused {
        /// The gRPC status code.
        code: u32,
        /// The server's message.
        message: String,
    },
}
