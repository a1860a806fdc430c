//! Retries or fails proposals that were lost with their leader, or on the way to it.
//!
//! Terms never decrease along the log. So once this member has applied an entry of a later term, it has applied
//! all entries that an earlier term will ever have. A proposal that was bound to the earlier term, and whose
//! client still waits, is therefore lost for good, and is proposed again. It can take effect only once. Within a
//! term, the leader's [receipts](super::receipts) give the same certainty.
//!
//! That is not certain if a snapshot has replaced entries, or if the old leader does not implement this rule and
//! may still forward the proposal. Membership changes are not retried either, because they were checked against a
//! cluster that may have changed. In all these cases, the client is told that the outcome is unknown.

use bytes::Bytes;
use telemetry::metrics;
use types::{
    Moment,
    mutant::{self, Mutant},
};

use super::{Doubt, Origin, Proposals, Waiter};
use crate::{
    api::Error,
    core::{local::Local, outbox::Outbox, request_id::RequestIds},
};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Fates {
    /// The term of the last applied entry.
    applied_term: u64,
    /// When clients with proposals from earlier terms get an error. Until then, the old leader may still forward those
    /// proposals.
    give_up_at: Option<Moment>,
}

impl Proposals {
    /// Raft gets proposal `id` in `term`, in the message with this `number`.
    pub(in crate::core) fn sent(&mut self, id: u64, term: u64, number: u64, copy: Option<Bytes>) {
        let index = RequestIds::distance(self.first_id, id);
        if let Some(Some(waiter)) = index.and_then(|index| self.waiters.get_mut(index)) {
            waiter.send(term, number, copy);
        }
    }

    /// A snapshot replaces entries that this member has not applied. Any proposal may be among them.
    pub(in crate::core) fn entries_skipped(&mut self) {
        if !mutant::is_on(Mutant::RepeatedAfterSnapshot) {
            self.waiters.iter_mut().flatten().for_each(Waiter::forget_copy);
        }
    }

    /// The last applied entry has this term. Requeues the lost proposals of earlier terms.
    pub(in crate::core) fn term_applied(&mut self, applied_term: u64, local: &Local) {
        if applied_term <= self.fates.applied_term {
            return;
        }
        self.fates.applied_term = applied_term;
        self.queue_again(|term, _| term < applied_term);
        if self.waiters.iter().flatten().any(|waiter| waiter.was_sent_before(applied_term)) {
            self.fates.give_up_at = Some(local.now + local.config.tick);
        }
    }

    /// Requeues the proposals that have not reached the leader. Visits all clients, so it is called only once per tick.
    /// Returns whether there was a receipt.
    pub(in crate::core) fn repeat_undelivered(&mut self, applied: u64) -> bool {
        let Some(receipt) = self.receipts.take_applied(applied) else { return false };
        self.queue_again(|term, number| receipt.covers(term, number));
        true
    }

    /// Puts lost proposals in front of the queue.
    fn queue_again(&mut self, is_lost: impl Fn(u64, u64) -> bool) {
        let newer = std::mem::take(&mut self.gathered);
        let mut id = self.first_id;
        for index in 0..self.waiters.len() {
            if let Some(data) = self.waiters[index].as_mut().and_then(|waiter| waiter.take_lost(&is_lost)) {
                self.gather(id, data, Origin::Client);
            }
            id = RequestIds::after(id);
        }
        self.gathered.extend(newer);
    }

    /// Answers the clients whose proposals went to an earlier leader and cannot be retried.
    pub(in crate::core) fn give_up_doubtful(&mut self, now: Moment, outbox: &mut Outbox) {
        if self.fates.give_up_at.take_if(|at| *at <= now).is_some() {
            let applied_term = self.fates.applied_term;
            for waiter in self.take_waiters(|waiter| waiter.was_sent_before(applied_term)) {
                metrics().server_proposals_failed_total.inc();
                waiter.doubt(Doubt::LeaderFailure, outbox);
            }
        }
    }

    /// Refuses the clients that do not wait for a lost leader. Proposals that raft already has may still succeed.
    pub(in crate::core) fn refuse_impatient(&mut self, outbox: &mut Outbox) {
        for waiter in self.take_waiters(Waiter::is_impatient) {
            waiter.fail(Error::NoLeader, Doubt::ConnectionLost, outbox);
        }
        self.drop_abandoned();
    }

    fn take_waiters(&mut self, is_wanted: impl Fn(&Waiter) -> bool) -> Vec<Waiter> {
        let ids = std::iter::successors(Some(self.first_id), |id| Some(RequestIds::after(*id)));
        let wanted = ids.zip(&self.waiters).filter(|(_, waiter)| waiter.as_ref().is_some_and(&is_wanted));
        let wanted: Vec<u64> = wanted.map(|(id, _)| id).collect();
        wanted.into_iter().filter_map(|id| self.take_waiter(id)).collect()
    }
}
