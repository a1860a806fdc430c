//! The losses and revivals that a restore can see. It does not go on before the operator has chosen.

use crate::Lineage;

/// What a restore would lose or revive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreDoubt {
    /// The backup has had changes after its newest intact state. The text describes the gap.
    #[error("the backup has later changes, which cannot be restored; {0}")]
    LostChanges(String),
    /// The backup knows of a change of users, but does not have it.
    #[error(
        "users, roles or permissions were changed after {0}, and the backup lacks this change: a deleted user or an old \
         password may work again"
    )]
    LostUsers(crate::Time),
    /// The newest state, which is in this lineage, has other users than the restored one.
    #[error(
        "users, roles or permissions were changed later, in the lineage {0}: with the old ones, a deleted user or an old \
         password may work again"
    )]
    LaterUsers(Lineage),
    /// The file is the database in this data directory, whose log has later entries.
    #[error("the log in {0} has entries that its database lacks")]
    LaterLog(String),
}
