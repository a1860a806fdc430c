//! Why a member of the same cluster refuses to send messages to this one.

use node::{FoundingId, Origin};

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// One of the two belongs to a cluster that was created again with the same flags.
    #[error(
        "it belongs to founding {theirs} of the cluster, and this member to founding {own}: one of them was created by members that started with empty or restored directories, so they exchange no data"
    )]
    OtherFounding {
        /// The founding of this member.
        own: FoundingId,
        /// That of the other.
        theirs: FoundingId,
    },
    /// Only one of the two was restored, or they were restored from different snapshots.
    #[error("the two members were not restored from the same snapshot, so they exchange no data")]
    OtherOrigin {
        /// That of this member.
        own: Origin,
        /// That of the other.
        theirs: Origin,
    },
    /// Some members have gone on from old copies of their directories.
    #[error(
        "the two members have committed different entries, at index {index} or before, so they exchange no data"
    )]
    OtherHistory {
        /// The logs differ at this index or before.
        index: u64,
    },
    /// The guard of its peer port does not take this one for a member. Holds the reason that it gives.
    #[error("it cannot confirm that this is a member: {0}")]
    Unconfirmed(String),
}

impl Rejection {
    /// Whether the two members hold different data. That stays so while the other one is down.
    pub fn is_about_data(&self) -> bool {
        !matches!(self, Rejection::Unconfirmed(_))
    }
}
