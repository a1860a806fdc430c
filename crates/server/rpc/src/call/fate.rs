//! Keeps a unary handler from refusing a write after it has passed the write to the member.
//!
//! The handler's error type is [`Failure`]. There are two ways to make one that says "no effect" ([`Fate`]):
//! [`Unproposed::refuse`], whose receiver is consumed when the request is passed on, and [`Proposed::verdict`], for the
//! member's own answer. Any other error gets there with `?`, and then says that the write was executed.

use serve::{Fate, exchange::End};

use super::Call;
use crate::errors::{Reason, Status};

/// Proof that the call has not passed its request to the member. A handler makes one, before it reads its request.
pub(crate) struct Unproposed(());

/// The call has passed its request to the member.
pub(crate) struct Proposed(());

/// Why a unary call has failed.
pub(crate) struct Failure {
    end: End,
    /// Whether `end` tells the truth about the write. Otherwise it is only about the reply.
    is_verdict: bool,
}

impl Unproposed {
    pub(crate) fn new() -> Unproposed {
        Unproposed(())
    }

    /// Refuses the request.
    pub(crate) fn refuse(&self, end: impl Into<End>) -> Failure {
        Failure { end: end.into(), is_verdict: true }
    }

    /// Must be called when the request is passed to the member.
    pub(crate) fn propose(self) -> Proposed {
        Proposed(())
    }
}

impl Proposed {
    /// The member has answered with this error. The member refuses only what it has not executed.
    pub(crate) fn verdict(self, error: impl Into<Reason>) -> Failure {
        Failure { end: End::from(error.into()), is_verdict: true }
    }
}

impl From<End> for Failure {
    fn from(end: End) -> Failure {
        Failure { end, is_verdict: false }
    }
}

impl Call {
    /// What the client is told about a failure. A read may be refused at any time.
    #[cold]
    pub(crate) fn end_of(&self, failure: Failure) -> End {
        match failure.end {
            End::Failed(status) if self.writes && !failure.is_verdict && status.fate() != Fate::Unknown => {
                Status::reply_lost().into()
            }
            end => end,
        }
    }
}
