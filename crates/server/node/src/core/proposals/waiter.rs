//! A client that waits for its proposal, and the answers that it may get.
//!
//! Clients repeat a write after an error that means "not executed". Only this module can reach a waiting client. It
//! sends such an error only if it has itself established that the proposal cannot take effect.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster::Change;
use state::{Rejection, Unread};
use telemetry::metrics;
use types::{
    Moment,
    mutant::{self, Mutant},
};

use crate::{
    api::{Error, MaybeCaller, call::Reply, port::ReplyTo},
    core::{large_reads::LargeReads, local::Local, outbox::Outbox},
};

/// See the module.
#[derive(Debug)]
pub(in crate::core) struct Waiter {
    reply_to: ReplyTo,
    stage: Stage,
    /// When the client stops waiting, if it has said so.
    deadline: Option<Moment>,
    /// See [`crate::Caller::fails_fast`].
    fails_fast: bool,
    /// When the request arrived.
    pub(in crate::core) since: Moment,
    /// The requested change of membership, because the answer cannot be derived from the entry alone.
    pub(in crate::core) change: Option<Box<Change>>,
}

#[derive(Debug)]
enum Stage {
    /// Raft does not have the proposal, and no earlier attempt can take effect.
    Queued,
    /// Raft got it in this term, in the message with this `number` for receipts, or 0. `copy` is kept if it may be proposed
    /// again.
    Sent { term: u64, number: u64, copy: Option<Bytes> },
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
    /// A client whose request arrives now.
    pub(in crate::core) fn new(reply_to: ReplyTo, caller: &MaybeCaller, local: &Local) -> Waiter {
        let caller = caller.as_deref();
        Waiter {
            reply_to,
            stage: Stage::Queued,
            deadline: caller.and_then(|caller| caller.deadline).map(|at| local.clock.moment(at)),
            fails_fast: caller.is_some_and(|caller| caller.fails_fast),
            since: local.now,
            change: None,
        }
    }

    /// Whether the client is among those that are `gone`, or has reached its deadline. The deadline is checked here too,
    /// because after a pause of the process the core may run before the network thread has noticed it.
    pub(super) fn has_left(&self, gone: &BTreeSet<ReplyTo>, now: Moment) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now) || gone.contains(&self.reply_to)
    }

    /// Whether the client would rather be refused than wait for a leader, and raft does not have its proposal.
    pub(super) fn is_impatient(&self) -> bool {
        self.fails_fast && matches!(self.stage, Stage::Queued)
    }

    /// Raft gets the proposal. With a `copy`, it is proposed again if it is lost.
    pub(super) fn send(&mut self, term: u64, number: u64, copy: Option<Bytes>) {
        self.stage = Stage::Sent { term, number, copy };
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

    /// Returns the proposal if `is_lost` says, from its term and number, that it is lost for good. The caller must queue it
    /// again.
    pub(super) fn take_lost(&mut self, is_lost: impl Fn(u64, u64) -> bool) -> Option<Bytes> {
        let Stage::Sent { term, number, copy } = &mut self.stage else { return None };
        let data = copy.take_if(|_| is_lost(*term, *number))?;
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
