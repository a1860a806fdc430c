//! Errors of leases.

use types::LeaseId;

/// An error of a lease operation. When an entry is applied, `NotFound`, `Exists` and `TtlTooLarge` are replies to the
/// client, and are the same on every member. `NotPrimary` and `Expired` concern only this member, and `Corrupt` stops
/// the member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaseError {
    /// The lease was never granted or is already revoked. Also returned for granting id 0.
    #[error("lease {0} not found")]
    NotFound(LeaseId),
    /// The id is already in use.
    #[error("lease {0} already exists")]
    Exists(LeaseId),
    /// The TTL exceeds [`crate::TTL_SECS_MAX`].
    #[error("lease TTL of {ttl_secs} s is too large")]
    TtlTooLarge {
        /// The requested TTL.
        ttl_secs: i64,
    },
    /// Only the leader knows the deadlines.
    #[error("not a primary lessor")]
    NotPrimary,
    /// The lease has expired, but its revocation is not applied yet. The caller should wait until the lease
    /// is gone (then the result is `NotFound`), or until this member is no longer the leader (then it should
    /// ask the new leader).
    #[error("lease {0} has expired and is being revoked")]
    Expired(LeaseId),
    /// A row of the lease bucket is invalid.
    #[error("lease bucket: row {key:02x?}: {reason}")]
    Corrupt {
        /// The key of the row.
        key: Vec<u8>,
        /// Describes the defect.
        reason: String,
    },
}
