//! Retries or fails proposals whose leader is gone.
//!
//! Terms never decrease along the log. So once this member has applied an entry of a later term, it has applied
//! all entries that an earlier term will ever have. A proposal that was bound to the earlier term, and whose
//! client still waits, is therefore lost for good, and is proposed again. It can take effect only once.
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

use super::{Origin, Proposals, Waiter};
use crate::{
    api::Error,
    core::{local::Local, outbox::Outbox, request_id::RequestIds},
};

/// The stage of a waiting client's proposal.
#[derive(Debug)]
pub(super) enum Stage {
    /// Raft does not have it, and no earlier attempt can take effect.
    Queued,
    /// Raft got it in this term. `copy` is kept if it may be proposed again.
    Sent { term: u64, copy: Option<Bytes> },
}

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
    /// Raft gets proposal `id` in `term`.
    pub(in crate::core) fn sent(&mut self, id: u64, term: u64, copy: Option<Bytes>) {
        let place = RequestIds::distance(self.first_id, id);
        if let Some(Some(waiter)) = place.and_then(|place| self.waiters.get_mut(place)) {
            waiter.stage = Stage::Sent { term, copy };
        }
    }

    /// A snapshot replaces entries that this member has not applied. Any proposal may be among them.
    pub(in crate::core) fn entries_skipped(&mut self) {
        for waiter in self.waiters.iter_mut().flatten() {
            if let Stage::Sent { copy, .. } = &mut waiter.stage
                && !mutant::is_on(Mutant::RepeatedAfterSnapshot)
            {
                *copy = None;
            }
        }
    }

    /// The last applied entry has this term. Requeues the lost proposals of earlier terms.
    pub(in crate::core) fn term_applied(&mut self, applied_term: u64, local: &Local) {
        if applied_term <= self.fates.applied_term {
            return;
        }
        self.fates.applied_term = applied_term;
        let newer = std::mem::take(&mut self.gathered);
        let mut id = self.first_id;
        for place in 0..self.waiters.len() {
            if let Some(Waiter { stage, .. }) = &mut self.waiters[place]
                && let Stage::Sent { term, copy } = stage
                && *term < applied_term
            {
                if let Some(data) = copy.take() {
                    *stage = Stage::Queued;
                    self.gather(id, data, Origin::Client);
                } else {
                    self.fates.give_up_at = Some(local.now + local.config.tick);
                }
            }
            id = RequestIds::after(id);
        }
        self.gathered.extend(newer);
    }

    /// Answers the clients whose proposals went to an earlier leader and cannot be retried.
    pub(in crate::core) fn give_up_doubtful(&mut self, now: Moment, outbox: &mut Outbox) {
        if self.fates.give_up_at.take_if(|at| *at <= now).is_some() {
            let applied_term = self.fates.applied_term;
            self.refuse(outbox, |stage| match stage {
                Stage::Sent { term, .. } if *term < applied_term => Some(Error::TimeoutLeaderFailure),
                Stage::Sent { .. } | Stage::Queued => None,
            });
        }
    }

    /// Answers all clients, because this member cannot serve. Clients whose proposals cannot take effect get `error`.
    pub(in crate::core) fn refuse_all(&mut self, error: &Error, outbox: &mut Outbox) {
        if self.waiting == 0 {
            return;
        }
        self.refuse(outbox, |stage| match (stage, error) {
            (Stage::Sent { .. }, Error::NoLeader) if !mutant::is_on(Mutant::RefusedButProposed) => {
                Some(Error::TimeoutConnectionLost)
            }
            _ => Some(error.clone()),
        });
        self.drop_abandoned();
    }

    fn refuse(&mut self, outbox: &mut Outbox, error_of: impl Fn(&Stage) -> Option<Error>) {
        let ids = std::iter::successors(Some(self.first_id), |id| Some(RequestIds::after(*id)));
        let refusal = |(id, waiter): (u64, &Option<Waiter>)| Some((id, error_of(&waiter.as_ref()?.stage)?));
        let refusals: Vec<_> = ids.zip(&self.waiters).filter_map(refusal).collect();
        for (id, error) in refusals {
            if let Some(waiter) = self.take_waiter(id) {
                metrics().server_proposals_failed_total.inc();
                outbox.reply(waiter.reply_to, Err(error));
            }
        }
    }
}
