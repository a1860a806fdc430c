//! Errors, grouped by what the caller must do.

use crate::{MessageKind, conf_change::ConfChangeError};

/// The reason why an input was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The proposal was not appended to the log, because there is no leader, the leadership is being
    /// transferred, or too many entries are uncommitted. The proposer should be informed immediately, and may
    /// retry.
    #[error("raft proposal dropped")]
    ProposalDropped,
    /// A response from a member that is not in the configuration. It can be ignored.
    #[error("raft: cannot step as peer not found")]
    UnknownPeer,
    /// A message that no correct member sends. The log is unchanged. The message should be dropped and
    /// logged.
    #[error("malformed {kind} from {from:x}: {what}")]
    Malformed {
        /// The kind of the message.
        kind: MessageKind,
        /// The sender according to the message.
        from: u64,
        /// Describes the defect.
        what: &'static str,
    },
    /// A leader contradicts entries that are committed here. Either this member has lost acknowledged
    /// entries, or that leader violates Raft. The log is unchanged. This member must not continue without
    /// repair.
    #[error(transparent)]
    Diverged(#[from] Divergence),
    /// A conf change that is undecodable or is invalid for the current configuration. Nothing has changed.
    #[error(transparent)]
    ConfChange(#[from] ConfChangeError),
    /// The log store has failed. The node accepts no more inputs, and the member must stop.
    #[error("raft log store failed: {0}")]
    Store(#[from] StoreError),
}

/// How a leader's message contradicts the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Divergence {
    /// An entry of the leader differs from a committed one.
    #[error("entry {index} conflict with committed entry [committed({committed})]")]
    CommittedEntry {
        /// The first index that differs.
        index: u64,
        /// The local commit index.
        committed: u64,
    },
    /// The leader assumes that this member has more entries than it has.
    #[error(
        "tocommit({commit}) is out of range [lastIndex({last})]. Was the raft log corrupted, truncated, or lost?"
    )]
    CommitBeyondLog {
        /// The commit index in the leader's message.
        commit: u64,
        /// The last index of the local log.
        last: u64,
    },
}

/// The reason why a node cannot start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// A setting or a combination of settings is invalid.
    #[error("invalid raft configuration: {0}")]
    Config(&'static str),
    /// The contents of the store are inconsistent, or do not match `Config::applied`.
    #[error("inconsistent raft state: {what} {value} is out of range [{low}, {high}]")]
    State {
        /// The name of the invalid index.
        what: &'static str,
        /// Its value.
        value: u64,
        /// The lowest valid value.
        low: u64,
        /// The highest valid value.
        high: u64,
    },
    /// No sequence of conf changes leads to the stored conf state.
    #[error("unable to restore the conf state: {0}")]
    ConfState(#[from] ConfChangeError),
    /// The store could not be read.
    #[error("raft log store failed: {0}")]
    Store(#[from] StoreError),
}

/// The reason why the store returns no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The entry is before the first stored one.
    #[error("requested index is unavailable due to compaction")]
    Compacted,
    /// The entry is after the last one.
    #[error("requested entry at index is unavailable")]
    Unavailable,
    /// The snapshot is not ready yet. The caller should retry later.
    #[error("snapshot is temporarily unavailable")]
    SnapshotUnavailable,
    /// The stored snapshot is at least as new.
    #[error("requested index is older than the existing snapshot")]
    SnapshotOutOfDate,
    /// Reading has failed. The node then accepts no more inputs.
    #[error("{0}")]
    Failed(String),
}
