//! Errors, grouped by how the caller must react.

use types::Revision;

/// Why the store refused or failed.
#[derive(Debug, thiserror::Error)]
pub enum MvccError {
    /// The revision is compacted, or its rows were deleted during the read. The client is informed of the oldest
    /// available revision.
    #[error("required revision has been compacted; the oldest is {compacted}")]
    Compacted {
        /// The oldest revision that can be read.
        compacted: i64,
    },
    /// The revision does not exist yet. The request is refused.
    #[error("required revision is a future revision; the newest is {current}")]
    FutureRevision {
        /// The newest revision that can be read.
        current: i64,
    },
    /// More than [`limits::PINNED_REVISIONS_MAX`](crate::limits::PINNED_REVISIONS_MAX) revisions are pinned.
    /// A request that needs another pin must be refused.
    #[error("too many revisions are pinned by running reads")]
    TooManyPins,
    /// The snapshot of lent rows was recalled ([`crate::Rows::lend`]). The read must be repeated.
    #[error("the rows were read too slowly, and their space was needed")]
    Recalled,
    /// The content of the file is invalid. It must not be used any longer.
    #[error("key bucket: {0}")]
    Corrupt(#[from] Corruption),
    /// The backend failed.
    #[error(transparent)]
    Backend(#[from] bolt::BoltError),
}

/// How a row or a meta key contradicts the file format or the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corruption {
    /// A storage key is not a revision, or is higher than a store can reach.
    #[error("the row after revision {after} has a key that is not a valid revision")]
    RowKey {
        /// The last valid revision.
        after: Revision,
    },
    /// The storage keys are not in ascending order.
    #[error("revision {0} is out of order or duplicated")]
    RowOrder(Revision),
    /// The value at a revision is not a valid `mvccpb.KeyValue`, or is too long.
    #[error("the value at revision {0} is not a key-value pair")]
    Row(Revision),
    /// The index contains a row that does not exist.
    #[error("the row at revision {0} is missing")]
    Missing(Revision),
    /// The length of a row differs from the length recorded in the index.
    #[error("the row at revision {revision} has {found} bytes instead of {expected}")]
    Length {
        /// Its revision.
        revision: Revision,
        /// The length in the index, in bytes.
        expected: u32,
        /// The actual length, in bytes.
        found: usize,
    },
    /// A meta key does not contain a revision.
    #[error("meta key {0} does not hold a revision")]
    Meta(&'static str),
}
