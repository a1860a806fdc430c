//! All error texts and gRPC codes that clients can see (contract/errors.tsv).
//!
//! [`Reason`] is the error of a call; [`Status`] is what the client gets.

use std::borrow::Cow;

#[cfg(test)]
mod tests;

use serve::End;
pub use serve::{Code, Status};

macro_rules! reasons {
    ($($variant:ident $symbol:literal $code:ident $text:literal;)*) => {
        /// Why a call failed. There is one variant for each row of contract/errors.tsv that can end a call.
        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum Reason {
            $(
                #[doc = $symbol]
                #[error($text)]
                $variant,
            )*
            /// An etcd feature that is not supported yet.
            #[error("mainstay: {0} is not supported yet")]
            Unsupported(&'static str),
            /// The request exceeds a limit that etcd does not have: code ResourceExhausted.
            #[error("mainstay: {0}")]
            OverLimit(String),
            /// The request exceeds a limit of a prefix or a user: code FailedPrecondition. Clients do not retry that
            /// code, and scripts that repair a full database do not mistake it for NOSPACE.
            #[error("mainstay: {0}")]
            QuotaExceeded(String),
            /// The write has taken effect, or may have, in a case that etcd does not have: code Unavailable.
            #[error("mainstay: {0}")]
            InDoubt(String),
            /// Ends a watch stream with the code Unavailable, after which clients open another.
            #[error("mainstay: authentication was enabled, or the password was changed; log in and watch again")]
            WatchNeedsLogin,
            /// An error that clients cannot identify: code Unknown with this text.
            #[error("{0}")]
            Other(String),
        }

        impl Reason {
            /// The gRPC code and the text for the client.
            pub fn status(&self) -> Status {
                match self {
                    $(Reason::$variant => Status { code: Code::$code, message: Cow::Borrowed($text) },)*
                    Reason::Unsupported(_) => Status::new(Code::Unimplemented, self.to_string()),
                    Reason::OverLimit(_) => Status::new(Code::ResourceExhausted, self.to_string()),
                    Reason::QuotaExceeded(_) => Status::new(Code::FailedPrecondition, self.to_string()),
                    Reason::InDoubt(_) | Reason::WatchNeedsLogin => Status::new(Code::Unavailable, self.to_string()),
                    Reason::Other(text) => Status::new(Code::Unknown, text.clone()),
                }
            }

            #[cfg(test)]
            const TABLE: &[(&str, Reason)] = &[$(($symbol, Reason::$variant),)*];
        }
    };
}

// These are the codes that clients receive. In two rows, etcd declares a different code.
reasons! {
    EmptyKey "ErrGRPCEmptyKey" InvalidArgument "etcdserver: key is not provided";
    KeyNotFound "ErrGRPCKeyNotFound" InvalidArgument "etcdserver: key not found";
    ValueProvided "ErrGRPCValueProvided" InvalidArgument "etcdserver: value is provided";
    LeaseProvided "ErrGRPCLeaseProvided" InvalidArgument "etcdserver: lease is provided";
    TooManyOps "ErrGRPCTooManyOps" InvalidArgument "etcdserver: too many operations in txn request";
    DuplicateKey "ErrGRPCDuplicateKey" InvalidArgument "etcdserver: duplicate key given in txn request";
    InvalidClientApiVersion "ErrGRPCInvalidClientAPIVersion" InvalidArgument "etcdserver: invalid client api version";
    InvalidSortOption "ErrGRPCInvalidSortOption" InvalidArgument "etcdserver: invalid sort option";
    Compacted "ErrGRPCCompacted" OutOfRange "etcdserver: mvcc: required revision has been compacted";
    FutureRevision "ErrGRPCFutureRev" OutOfRange "etcdserver: mvcc: required revision is a future revision";
    NoSpace "ErrGRPCNoSpace" ResourceExhausted "etcdserver: mvcc: database space exceeded";
    LeaseNotFound "ErrGRPCLeaseNotFound" NotFound "etcdserver: requested lease not found";
    LeaseExists "ErrGRPCLeaseExist" FailedPrecondition "etcdserver: lease already exists";
    LeaseTtlTooLarge "ErrGRPCLeaseTTLTooLarge" OutOfRange "etcdserver: too large lease TTL";
    WatchCanceled "ErrGRPCWatchCanceled" Canceled "etcdserver: watch canceled";
    MemberExists "ErrGRPCMemberExist" FailedPrecondition "etcdserver: member ID already exist";
    PeerUrlExists "ErrGRPCPeerURLExist" FailedPrecondition "etcdserver: Peer URLs already exists";
    NotEnoughStarted "ErrGRPCMemberNotEnoughStarted" Unknown "etcdserver: re-configuration failed due to not enough started members";
    BadMemberUrls "ErrGRPCMemberBadURLs" InvalidArgument "etcdserver: given member URLs are invalid";
    MemberNotFound "ErrGRPCMemberNotFound" NotFound "etcdserver: member not found";
    MemberNotLearner "ErrGRPCMemberNotLearner" FailedPrecondition "etcdserver: can only promote a learner member";
    LearnerNotReady "ErrGRPCLearnerNotReady" FailedPrecondition "etcdserver: can only promote a learner member which is in sync with leader";
    TooManyLearners "ErrGRPCTooManyLearners" FailedPrecondition "etcdserver: too many learner members in cluster";
    ClusterIdMismatch "ErrGRPCClusterIDMismatch" FailedPrecondition "etcdserver: cluster ID mismatch";
    RequestTooLarge "ErrGRPCRequestTooLarge" InvalidArgument "etcdserver: request is too large";
    TooManyRequests "ErrGRPCRequestTooManyRequests" Unknown "etcdserver: too many requests";
    RootUserMissing "ErrGRPCRootUserNotExist" FailedPrecondition "etcdserver: root user does not exist";
    RootRoleMissing "ErrGRPCRootRoleNotExist" FailedPrecondition "etcdserver: root user does not have root role";
    UserExists "ErrGRPCUserAlreadyExist" FailedPrecondition "etcdserver: user name already exists";
    UserEmpty "ErrGRPCUserEmpty" InvalidArgument "etcdserver: user name is empty";
    UserNotFound "ErrGRPCUserNotFound" FailedPrecondition "etcdserver: user name not found";
    RoleExists "ErrGRPCRoleAlreadyExist" FailedPrecondition "etcdserver: role name already exists";
    RoleNotFound "ErrGRPCRoleNotFound" FailedPrecondition "etcdserver: role name not found";
    RoleEmpty "ErrGRPCRoleEmpty" InvalidArgument "etcdserver: role name is empty";
    AuthFailed "ErrGRPCAuthFailed" InvalidArgument "etcdserver: authentication failed, invalid user ID or password";
    PermissionNotGiven "ErrGRPCPermissionNotGiven" InvalidArgument "etcdserver: permission not given";
    PermissionDenied "ErrGRPCPermissionDenied" PermissionDenied "etcdserver: permission denied";
    RoleNotGranted "ErrGRPCRoleNotGranted" FailedPrecondition "etcdserver: role is not granted to the user";
    PermissionNotGranted "ErrGRPCPermissionNotGranted" FailedPrecondition "etcdserver: permission is not granted to the role";
    AuthNotEnabled "ErrGRPCAuthNotEnabled" FailedPrecondition "etcdserver: authentication is not enabled";
    InvalidAuthToken "ErrGRPCInvalidAuthToken" Unauthenticated "etcdserver: invalid auth token";
    InvalidAuthManagement "ErrGRPCInvalidAuthMgmt" InvalidArgument "etcdserver: invalid auth management";
    AuthOldRevision "ErrGRPCAuthOldRevision" InvalidArgument "etcdserver: revision of auth store is old";
    NoLeader "ErrGRPCNoLeader" Unavailable "etcdserver: no leader";
    NotLeader "ErrGRPCNotLeader" FailedPrecondition "etcdserver: not leader";
    LeaderChanged "ErrGRPCLeaderChanged" Unavailable "etcdserver: leader changed";
    NotCapable "ErrGRPCNotCapable" FailedPrecondition "etcdserver: not capable";
    Stopped "ErrGRPCStopped" Unavailable "etcdserver: server stopped";
    Timeout "ErrGRPCTimeout" Unavailable "etcdserver: request timed out";
    TimeoutLeaderFailure "ErrGRPCTimeoutDueToLeaderFail" Unavailable "etcdserver: request timed out, possibly due to previous leader failure";
    TimeoutConnectionLost "ErrGRPCTimeoutDueToConnectionLost" Unavailable "etcdserver: request timed out, possibly due to connection lost";
    TimeoutWaitApplied "ErrGRPCTimeoutWaitAppliedIndex" Unavailable "etcdserver: request timed out, waiting for the applied index took too long";
    Unhealthy "ErrGRPCUnhealthy" Unavailable "etcdserver: unhealthy cluster";
    Corrupt "ErrGRPCCorrupt" DataLoss "etcdserver: corrupt cluster";
    NotSupportedForLearner "ErrGRPCNotSupportedForLearner" FailedPrecondition "etcdserver: rpc not supported for learner";
    BadLeaderTransferee "ErrGRPCBadLeaderTransferee" FailedPrecondition "etcdserver: bad leader transferee";
    WrongDowngradeVersion "ErrGRPCWrongDowngradeVersionFormat" InvalidArgument "etcdserver: wrong downgrade target version format";
    InvalidDowngradeTarget "ErrGRPCInvalidDowngradeTargetVersion" InvalidArgument "etcdserver: invalid downgrade target version";
    ClusterVersionUnavailable "ErrGRPCClusterVersionUnavailable" FailedPrecondition "etcdserver: cluster version not found during downgrade";
    DowngradeInProcess "ErrGRPCDowngradeInProcess" FailedPrecondition "etcdserver: cluster has a downgrade job in progress";
    NoInflightDowngrade "ErrGRPCNoInflightDowngrade" FailedPrecondition "etcdserver: no inflight downgrade job";
    RequestCanceled "ErrGRPCCanceled" Canceled "etcdserver: request canceled";
    RequestDeadline "ErrGRPCDeadlineExceeded" DeadlineExceeded "etcdserver: context deadline exceeded";
    NoPasswordUser "auth.ErrNoPasswordUser" Unknown "auth: authentication failed, password was given for no password user";
    VerifyOnlyKey "auth.ErrVerifyOnly" Unknown "auth: token signing attempted with verify-only key";
    NotPrimary "lease.ErrNotPrimary" Unknown "not a primary lessor";
    TimeoutLeaderTransfer "errors.ErrTimeoutLeaderTransfer" Unknown "etcdserver: request timed out, leader transfer took too long";
    UnknownMethod "errors.ErrUnknownMethod" Unknown "etcdserver: unknown method";
    ProposalDropped "raft.ErrProposalDropped" Unknown "raft proposal dropped";
    RaftStopped "raft.ErrStopped" Unknown "raft: stopped";
    MissingLeaderKey "v3election.ErrMissingLeaderKey" Unknown "\"leader\" field must be provided";
    ElectionNotLeader "concurrency.ErrElectionNotLeader" Unknown "election: not leader";
    ElectionNoLeader "concurrency.ErrElectionNoLeader" Unknown "election: no leader";
    SessionExpired "concurrency.ErrSessionExpired" Unknown "mutex: session is expired";
    RangeStreamSort "RangeStream sort" Unimplemented "RangeStream does not support custom sort orders";
    RangeStreamFilter "RangeStream filter" Unimplemented "RangeStream does not support revision filters";
    ContextCanceled "context.Canceled" Canceled "context canceled";
    ContextDeadline "context.DeadlineExceeded" DeadlineExceeded "context deadline exceeded";
    RangeCanceled "range canceled" Canceled "rangeKeys: context cancelled: context canceled";
    UnknownHealthService "health unknown" NotFound "unknown service";
}

impl Reason {
    /// The error as clients of the lock and election services receive it. In etcd, these services call the
    /// member through the client library, which converts known errors: they keep their text but lose their
    /// code (upstream: api/v3rpc/rpctypes, client/v3/client.go).
    pub(crate) fn through_client(self) -> Reason {
        match self {
            Reason::ContextCanceled
            | Reason::ContextDeadline
            | Reason::RequestCanceled
            | Reason::RequestDeadline
            | Reason::WatchCanceled
            | Reason::InvalidClientApiVersion
            | Reason::PermissionNotGiven
            | Reason::TimeoutWaitApplied
            | Reason::Unsupported(_)
            | Reason::QuotaExceeded(_)
            | Reason::InDoubt(_)
            | Reason::Other(_) => self,
            known => Reason::Other(known.to_string()),
        }
    }
}

impl From<Reason> for Status {
    fn from(reason: Reason) -> Status {
        reason.status()
    }
}

impl From<Reason> for End {
    fn from(reason: Reason) -> End {
        End::Failed(reason.status())
    }
}
