//! What the earlier writes of a lock or election call have left behind, and what the call may then say when it fails.

use serve::Fate;

use crate::errors::Reason;

/// See the module.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Effects {
    /// Nothing was written.
    #[default]
    None,
    /// Nothing that affects other callers: a lease without keys, or a key that is gone again.
    Harmless,
    /// The caller's key was written, and may still be there.
    Key,
}

impl Effects {
    /// The error for the caller, after a step of the call has failed for `reason`.
    pub(super) fn error(self, reason: Reason) -> Reason {
        let cause = match (self, reason.status().fate()) {
            (Effects::None, _) | (_, Fate::Unknown) | (Effects::Harmless, Fate::Rejected) => return reason,
            // The original text is left out, because clients search for it.
            (_, Fate::NotExecuted) => "the member is overloaded or has lost its leader",
            (Effects::Key, Fate::Rejected) => "a later step was rejected",
        };
        Reason::InDoubt(format!(
            "the call has written something, but could not finish, because {cause}; its key may exist until its lease \
             ends: repeat the call with the same lease, or revoke the lease"
        ))
    }
}
