//! Passes a write that has waited for a leader in vain on to another member.
//!
//! etcd's Go client never repeats a write that has failed. But gRPC's library repeats a call once, at its next endpoint,
//! if the stream is refused. A member does that only when the write's time is up, in place of the error. Any earlier, the
//! call could fail at a second member although a leader would have returned in time.

use super::Call;
use crate::slow::Asked;

impl Call {
    /// Refuses the stream of a write that was never proposed, if the client will repeat it. Only short requests are still
    /// at hand, and those are well within what the client keeps for a second attempt.
    pub(super) fn pass_on(&mut self) {
        if let Some(Asked::Later(request)) = &self.asked
            && self.repeats_refused
            && self.thread.passed_on.borrow_mut().is_new(&self.remote, request)
        {
            self.exchange.refuse_stream();
        }
    }
}
