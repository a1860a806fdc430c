//! Refused requests, and failures that stop the member.

use lease::LeaseError;
use mvcc::MvccError;

/// A refusal that is the same on every member. `rpc::errors` contains the texts for clients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// `ignore_value` or `ignore_lease` for a missing key, or an operation without a key.
    #[error("key not found")]
    KeyNotFound,
    /// The revision is below the compacted one.
    #[error("required revision has been compacted")]
    Compacted,
    /// The revision is above the current one.
    #[error("required revision is a future revision")]
    FutureRevision,
    /// The quota is exceeded, or a NOSPACE alarm is active.
    #[error("database space exceeded")]
    NoSpace,
    /// A CORRUPT alarm is active.
    #[error("corrupt cluster")]
    Corrupt,
    /// A lease is unknown or exists already, or its TTL is too long.
    #[error(transparent)]
    Lease(LeaseError),
    /// A permission is missing, or a change of users and roles was refused.
    #[error(transparent)]
    Auth(auth::Rejection),
    /// A change of the membership or of versions was refused.
    #[error(transparent)]
    Cluster(cluster::Rejection),
}

/// The reason why an operation has no result.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The request is refused. The state is unchanged.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A sorted list needs more memory than is free. This concerns only replies, never the result of an entry.
    #[error("not enough free memory to sort the list")]
    OverBudget,
    /// The member cannot continue, because its result could differ from that of other members.
    #[error("{0}")]
    Fatal(String),
}

impl From<MvccError> for Failure {
    fn from(error: MvccError) -> Self {
        match error {
            MvccError::Compacted { .. } => Rejection::Compacted.into(),
            MvccError::FutureRevision { .. } => Rejection::FutureRevision.into(),
            other => Failure::Fatal(other.to_string()),
        }
    }
}

impl From<LeaseError> for Failure {
    fn from(error: LeaseError) -> Self {
        match error {
            LeaseError::Corrupt { .. } => Failure::Fatal(error.to_string()),
            refused => Rejection::Lease(refused).into(),
        }
    }
}
