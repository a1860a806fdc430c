//! Converts a member's errors into errors for clients. [`crate::errors`] contains their texts and codes.

use node::{AuthRejection, ClusterRejection, DowngradeRejection, Error, LeaseError, Rejection};

use crate::errors::Reason;

impl From<Error> for Reason {
    fn from(error: Error) -> Reason {
        match error {
            Error::Rejected(rejection) => rejection.into(),
            Error::RequestTooLarge => Reason::RequestTooLarge,
            Error::TooManyRequests => Reason::TooManyRequests,
            Error::SortTooLarge | Error::AppliedButSortTooLarge | Error::KeptValuesTooLarge { .. } => {
                Reason::OverLimit(error.to_string())
            }
            Error::SnapshotRecalled => Reason::OverLimit(error.to_string()),
            Error::QuotaExceeded(_) | Error::DeletionTooLarge { .. } | Error::LeaseTooLarge { .. } => {
                Reason::QuotaExceeded(error.to_string())
            }
            Error::AppliedButRowsGone => Reason::InDoubt(error.to_string()),
            Error::ProposalDropped => Reason::ProposalDropped,
            Error::NoLeader => Reason::NoLeader,
            Error::LeaderChanged => Reason::LeaderChanged,
            Error::Unproposed => Reason::ContextDeadline,
            Error::Timeout => Reason::Timeout,
            Error::TimeoutLeaderFailure => Reason::TimeoutLeaderFailure,
            Error::TimeoutConnectionLost => Reason::TimeoutConnectionLost,
            Error::TimeoutWaitApplied => Reason::TimeoutWaitApplied,
            Error::TimeoutLeaderTransfer => Reason::TimeoutLeaderTransfer,
            Error::BadPeerUrls => Reason::BadMemberUrls,
            Error::NotEnoughStarted => Reason::NotEnoughStarted,
            Error::Unhealthy => Reason::Unhealthy,
            Error::LearnerNotReady => Reason::LearnerNotReady,
            Error::Stopped => Reason::Stopped,
            Error::InvalidToken => Reason::InvalidAuthToken,
            Error::WatchNeedsLogin => Reason::WatchNeedsLogin,
            Error::NotLeader => Reason::NotLeader,
            Error::BadLeaderTransferee => Reason::BadLeaderTransferee,
            Error::NotPrimary => Reason::NotPrimary,
            Error::Downgrade(rejection) => rejection.into(),
            Error::UnknownMethod => Reason::UnknownMethod,
            Error::Storage(_) => Reason::Other(error.to_string()),
        }
    }
}

impl From<Rejection> for Reason {
    fn from(rejection: Rejection) -> Reason {
        match rejection {
            Rejection::KeyNotFound => Reason::KeyNotFound,
            Rejection::Compacted => Reason::Compacted,
            Rejection::FutureRevision => Reason::FutureRevision,
            Rejection::NoSpace => Reason::NoSpace,
            Rejection::Corrupt => Reason::Corrupt,
            Rejection::Lease(error) => error.into(),
            Rejection::Auth(rejection) => rejection.into(),
            Rejection::Cluster(rejection) => rejection.into(),
        }
    }
}

impl From<LeaseError> for Reason {
    fn from(error: LeaseError) -> Reason {
        match error {
            // For clients, an expired lease no longer exists.
            LeaseError::NotFound(_) | LeaseError::Expired(_) => Reason::LeaseNotFound,
            LeaseError::Exists(_) => Reason::LeaseExists,
            LeaseError::TtlTooLarge { .. } => Reason::LeaseTtlTooLarge,
            LeaseError::NotPrimary => Reason::NotPrimary,
            LeaseError::Corrupt { .. } => Reason::Other(error.to_string()),
        }
    }
}

impl From<AuthRejection> for Reason {
    fn from(rejection: AuthRejection) -> Reason {
        match rejection {
            AuthRejection::RootUserNotExist => Reason::RootUserMissing,
            AuthRejection::RootRoleNotExist => Reason::RootRoleMissing,
            AuthRejection::UserAlreadyExist => Reason::UserExists,
            AuthRejection::UserEmpty => Reason::UserEmpty,
            AuthRejection::UserNotFound => Reason::UserNotFound,
            AuthRejection::RoleAlreadyExist => Reason::RoleExists,
            AuthRejection::RoleNotFound => Reason::RoleNotFound,
            AuthRejection::RoleEmpty => Reason::RoleEmpty,
            AuthRejection::PermissionNotGiven => Reason::PermissionNotGiven,
            AuthRejection::AuthFailed => Reason::AuthFailed,
            AuthRejection::NoPasswordUser => Reason::NoPasswordUser,
            AuthRejection::PermissionDenied => Reason::PermissionDenied,
            AuthRejection::RoleNotGranted => Reason::RoleNotGranted,
            AuthRejection::PermissionNotGranted => Reason::PermissionNotGranted,
            AuthRejection::AuthNotEnabled => Reason::AuthNotEnabled,
            AuthRejection::OldRevision => Reason::AuthOldRevision,
            AuthRejection::InvalidAuthMgmt => Reason::InvalidAuthManagement,
            AuthRejection::ClearTextPassword | AuthRejection::NameTooLong => {
                Reason::Other(rejection.to_string())
            }
        }
    }
}

impl From<ClusterRejection> for Reason {
    fn from(rejection: ClusterRejection) -> Reason {
        match rejection {
            ClusterRejection::IdRemoved | ClusterRejection::IdNotFound => Reason::MemberNotFound,
            ClusterRejection::IdExists => Reason::MemberExists,
            ClusterRejection::PeerUrlExists => Reason::PeerUrlExists,
            ClusterRejection::NotLearner => Reason::MemberNotLearner,
            ClusterRejection::TooManyLearners => Reason::TooManyLearners,
        }
    }
}

impl From<DowngradeRejection> for Reason {
    fn from(rejection: DowngradeRejection) -> Reason {
        match rejection {
            DowngradeRejection::WrongFormat => Reason::WrongDowngradeVersion,
            DowngradeRejection::ClusterVersionUnavailable => Reason::ClusterVersionUnavailable,
            DowngradeRejection::InvalidTarget => Reason::InvalidDowngradeTarget,
            DowngradeRejection::InProcess => Reason::DowngradeInProcess,
            DowngradeRejection::NoInflight => Reason::NoInflightDowngrade,
        }
    }
}
