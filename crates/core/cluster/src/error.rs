//! Refused changes of the cluster, and errors that stop a member.

use types::MemberId;

use crate::Version;

/// A conf change that is refused when it is applied. Every member refuses it in the same way: raft applies a no-op
/// change, and the proposer receives this error (contract/semantics.md 8.2, 15.10). The messages are etcd's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The id was removed before and cannot be used again.
    #[error("membership: ID removed")]
    IdRemoved,
    /// The id to add already exists.
    #[error("membership: ID exists")]
    IdExists,
    /// There is no member with this id.
    #[error("membership: ID not found")]
    IdNotFound,
    /// Another member already has one of the peer URLs.
    #[error("membership: peerURL exists")]
    PeerUrlExists,
    /// The member to promote is already a voter.
    #[error("membership: can only promote a learner member")]
    NotLearner,
    /// There would be more learners than `--max-learners`.
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
}

/// Errors in entries or rows. All but `Rejected` stop every member that runs this binary; etcd panics in these cases.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// A refusal, not a failure.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// An entry that etcd never proposes.
    #[error("membership entry: {0}")]
    Malformed(String),
    /// Attributes for an id that never belonged to a member.
    #[error("failed to update; member unknown: {0}")]
    UnknownMember(MemberId),
    /// This binary is older than the cluster.
    #[error(
        "invalid downgrade; server version is lower than determined cluster version: this is {server}, the cluster \
         runs {cluster}; start a server of that version"
    )]
    ServerTooOld {
        /// The version of this binary.
        server: Version,
        /// The version of the cluster.
        cluster: Version,
    },
    /// The file cannot be migrated to this binary's storage version. The messages are etcd's.
    #[error("{0}")]
    StorageVersion(String),
    /// A row is invalid.
    #[error("bucket {bucket}: row {key}: {reason}")]
    Corrupt {
        /// The bucket.
        bucket: &'static str,
        /// The key of the row, as text.
        key: String,
        /// Describes the defect.
        reason: String,
    },
}
