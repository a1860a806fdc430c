//! Why a call failed. `rpc::errors` alone turns these into codes and texts.

use state::Rejection;
use types::mutant::{self, Mutant};

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The state machine rejected the request; every member would reject it in the same way.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The proposal is larger than `--max-request-bytes`.
    #[error("request is too large")]
    RequestTooLarge,
    /// More than 5,000 committed entries wait to be applied, or the memory limit is reached.
    #[error("too many requests")]
    TooManyRequests,
    /// A list cannot be sorted within the memory available for sorting.
    #[error(
        "the sorted range needs more memory than is free for sorting; set a limit, request fewer keys, or request \
         them in ascending order of keys"
    )]
    SortTooLarge,
    /// Like `SortTooLarge`, for a range in a transaction that has taken effect.
    #[error("the transaction was applied, but its reply is not sent: {}", Error::SortTooLarge)]
    AppliedButSortTooLarge,
    /// The rows for the reply to an applied write were dropped, because the caller read them too slowly.
    #[error("the write was applied, but its reply was read too slowly, and the rest of it is gone")]
    AppliedButRowsGone,
    /// The puts of a transaction would rewrite too many bytes of existing values with `ignore_value`.
    #[error("the values kept with ignore_value exceed {bytes_max} bytes; split the transaction")]
    KeptValuesTooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// A request would delete more keys at once than fit into the member's memory limit.
    #[error(
        "the request would delete {keys} keys, and the member's memory limit allows about {keys_max} at once; delete them in smaller ranges, or raise the limit"
    )]
    DeletionTooLarge {
        /// The keys in its ranges.
        keys: u64,
        /// The limit for keys of their length.
        keys_max: u64,
    },
    /// With another key, the end of a lease would be such a deletion.
    #[error(
        "the lease has {keys_max} keys, and the member's memory limit allows no more to be deleted at once; use another lease, or raise the limit"
    )]
    LeaseTooLarge {
        /// The limit for keys of this length.
        keys_max: u64,
    },
    /// A snapshot was ended, because it kept pages from being reused in a nearly full database.
    #[error(
        "the snapshot was ended, because writes needed the space that it held; request it again, and read it faster"
    )]
    SnapshotRecalled,
    /// The request would exceed a limit of a prefix or a user.
    #[error(transparent)]
    QuotaExceeded(Box<quota::Exceeded>),
    /// Raft refused the proposal: leadership is being handed over.
    #[error("raft proposal dropped")]
    ProposalDropped,
    /// There is no leader. The request has had no effect, and will have none.
    #[error("no leader")]
    NoLeader,
    /// The leader changed while a read was being confirmed.
    #[error("leader changed")]
    LeaderChanged,
    /// The request timed out while it waited for a leader, or its client left. It has had no effect, and will have none.
    #[error("context deadline exceeded")]
    Unproposed,
    /// No quorum answered in time.
    #[error("request timed out")]
    Timeout,
    /// Like `Timeout`, and the leader was lost meanwhile.
    #[error("request timed out, possibly due to previous leader failure")]
    TimeoutLeaderFailure,
    /// Like `Timeout`, and the connection to the leader, or the leader's connection to a quorum, was lost
    /// meanwhile.
    #[error("request timed out, possibly due to connection lost")]
    TimeoutConnectionLost,
    /// Committed entries were not applied in time.
    #[error("request timed out, waiting for the applied index took too long")]
    TimeoutWaitApplied,
    /// The target of a leadership transfer did not become leader in time.
    #[error("request timed out, leader transfer took too long")]
    TimeoutLeaderTransfer,
    /// The member is stopping.
    #[error("server stopped")]
    Stopped,
    /// The caller gave a token that this member does not know.
    #[error("invalid auth token")]
    InvalidToken,
    /// A watch stream was ended, because its client must log in, or log in again.
    #[error("the watch needs a new login")]
    WatchNeedsLogin,
    /// Invalid peer URLs.
    #[error("given member URLs are invalid")]
    BadPeerUrls,
    /// After the change, too few of the voters would have started.
    #[error("re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// After the change, too few of the voters would be connected to this member.
    #[error("unhealthy cluster")]
    Unhealthy,
    /// The learner is too far behind to become a voter.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// MoveLeader or MemberPromote was sent to a follower.
    #[error("not leader")]
    NotLeader,
    /// MoveLeader named a member that is not a voter.
    #[error("bad leader transferee")]
    BadLeaderTransferee,
    /// The request is about a lease, and this member is not the leader. Only the leader knows the remaining
    /// time of leases.
    #[error("not a primary lessor")]
    NotPrimary,
    /// The downgrade is not possible.
    #[error(transparent)]
    Downgrade(cluster::DowngradeRejection),
    /// The Downgrade action is undefined.
    #[error("unknown method")]
    UnknownMethod,
    /// Data on the disk fails its checksum, or cannot be read. Details are in the log.
    #[error("storage: {0}")]
    Storage(String),
}

impl Error {
    /// Whether a write that fails with this error has had no effect, and will have none.
    pub fn has_no_effect(&self) -> bool {
        match self {
            Error::Rejected(_)
            | Error::RequestTooLarge
            | Error::TooManyRequests
            | Error::SortTooLarge
            | Error::KeptValuesTooLarge { .. }
            | Error::DeletionTooLarge { .. }
            | Error::LeaseTooLarge { .. }
            | Error::QuotaExceeded(_)
            | Error::ProposalDropped
            | Error::NoLeader
            | Error::Unproposed
            | Error::InvalidToken
            | Error::WatchNeedsLogin
            | Error::BadPeerUrls
            | Error::NotEnoughStarted
            | Error::Unhealthy
            | Error::LearnerNotReady
            | Error::NotLeader
            | Error::BadLeaderTransferee
            | Error::NotPrimary
            | Error::Downgrade(_)
            | Error::UnknownMethod => true,
            Error::AppliedButSortTooLarge
            | Error::AppliedButRowsGone
            | Error::SnapshotRecalled
            | Error::LeaderChanged
            | Error::Timeout
            | Error::TimeoutLeaderFailure
            | Error::TimeoutConnectionLost
            | Error::TimeoutWaitApplied
            | Error::TimeoutLeaderTransfer
            | Error::Stopped
            | Error::Storage(_) => false,
        }
    }

    /// The error for an applied write whose reply could not be read because of this error.
    pub(crate) fn after_write(self) -> Error {
        match self {
            error if !error.has_no_effect() || mutant::is_on(Mutant::AppliedButRefused) => error,
            Error::SortTooLarge => Error::AppliedButSortTooLarge,
            _ => Error::AppliedButRowsGone,
        }
    }
}
