//! A client that waits for its proposal, and the answers that it may get.
//!
//! Clients repeat a write after an error that means "not executed". Only this module can reach a waiting client. It
//! sends such an error only if it has itself established that the proposal cannot take effect.

use bytes::Bytes;
use cluster::Change;
use state::{Rejection, Unread};
use telemetry::metrics;
use types::{
    Moment,
    mutant::{self, Mutant},
};

use crate::{
    api::{Error, call::Reply, port::ReplyTo},
    core::{large_reads::LargeReads, local::Local, outbox::Outbox},
};

/// See the module.
#[derive(Debug)]
pub(in crate::core) struct Waiter {
    reply_to: ReplyTo,
    stage: Stage,
    /// When the request arrived.
    pub(in crate::core) since: Moment,
    /// The requested change of membership, because the answer cannot be derived from the entry alone.
    pub(in crate::core) change: Option<Box<Change>>,
}

#[derive(Debug)]
enum Stage {
    /// Raft does not have the proposal, and no earlier attempt can take effect.
    Queued,
    /// Raft got it in this term. `copy` is kept if it may be proposed again.
    Sent { term: u64, copy: Option<Bytes> },
}

/// The errors for a proposal that may take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::core) enum Doubt {
    Timeout,
    LeaderFailure,
    ConnectionLost,
    Stopped,
}

impl From<Doubt> for Error {
    fn from(doubt: Doubt) -> Error {
        match doubt {
            Doubt::Timeout => Error::Timeout,
            Doubt::LeaderFailure => Error::TimeoutLeaderFailure,
            Doubt::ConnectionLost => Error::TimeoutConnectionLost,
            Doubt::Stopped => Error::Stopped,
        }
    }
}

impl Waiter {
    pub(super) fn new(reply_to: ReplyTo, since: Moment, change: Option<Box<Change>>) -> Waiter {
        Waiter { reply_to, stage: Stage::Queued, since, change }
    }

    /// Raft gets the proposal in `term`. With a `copy`, it is proposed again if it is lost.
    pub(super) fn send(&mut self, term: u64, copy: Option<Bytes>) {
        self.stage = Stage::Sent { term, copy };
    }

    /// Prevents another attempt, because it cannot be known any more whether the first one is lost.
    pub(super) fn forget_copy(&mut self) {
        if let Stage::Sent { copy, .. } = &mut self.stage {
            *copy = None;
        }
    }

    /// Whether raft got the proposal in a term before this one.
    pub(super) fn was_sent_before(&self, later_term: u64) -> bool {
        matches!(self.stage, Stage::Sent { term, .. } if term < later_term)
    }

    /// Returns the proposal if it is lost for good now that an entry of `applied_term` is applied. The caller must
    /// queue it again.
    pub(super) fn take_lost(&mut self, applied_term: u64) -> Option<Bytes> {
        let Stage::Sent { term, copy } = &mut self.stage else { return None };
        let data = copy.take_if(|_| *term < applied_term)?;
        self.stage = Stage::Queued;
        Some(data)
    }

    /// Answers with `refusal` if raft does not have the proposal, and otherwise with `doubt`. The caller must drop a
    /// queued proposal.
    pub(super) fn fail(self, refusal: Error, doubt: Doubt, outbox: &mut Outbox) {
        let error = match self.stage {
            Stage::Sent { .. } if !mutant::is_on(Mutant::RefusedButProposed) => doubt.into(),
            Stage::Sent { .. } | Stage::Queued => refusal,
        };
        metrics().server_proposals_failed_total.inc();
        outbox.reply(self.reply_to, Err(error));
    }

    /// Answers that the outcome is unknown.
    pub(super) fn doubt(self, doubt: Doubt, outbox: &mut Outbox) {
        outbox.reply(self.reply_to, Err(doubt.into()));
    }

    /// Answers with raft's refusal to take the proposal.
    pub(super) fn dropped(mut self, verdict: &consensus::Error, outbox: &mut Outbox) {
        if matches!(verdict, consensus::Error::ProposalDropped) {
            self.stage = Stage::Queued;
        }
        self.fail(Error::ProposalDropped, Doubt::Timeout, outbox);
    }

    /// The proposal's entry was applied.
    pub(in crate::core) fn executed(self) -> Executed {
        Executed(self.reply_to)
    }
}

/// A client whose entry was applied. The only error that it can get is the state machine's own.
#[derive(Debug)]
pub(in crate::core) struct Executed(ReplyTo);

impl Executed {
    #[inline]
    pub(in crate::core) fn answer(self, outcome: Result<Reply, Rejection>, outbox: &mut Outbox) {
        outbox.reply(self.0, outcome.map_err(Error::from));
    }

    /// Answers with a reply that lacks rows, which `large_reads` adds.
    pub(in crate::core) fn answer_with_rows(
        self,
        reply: Reply,
        unread: Unread,
        large_reads: &mut LargeReads,
        local: &Local,
        outbox: &mut Outbox,
    ) {
        if let Some(reply) = large_reads.complete(self.0, Box::new(reply), unread, true, local) {
            outbox.reply(self.0, Ok(reply));
        }
    }
}
