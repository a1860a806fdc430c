//! The read barrier: all reads of one turn share one ReadIndex request (contract/semantics.md 2.10). A cluster's
//! only voter needs no request, because no other member can commit entries.

use std::{collections::VecDeque, time::Duration};

use types::{
    Moment,
    mutant::{self, Mutant},
};

use super::{Raft, read::Read, request_id::RequestIds};
use crate::api::{MaybeCaller, port::ReplyTo};

/// An unanswered round is retried after this time, with a new id.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// A vector with capacity for more reads than this is freed instead of reused.
const SPARE_MAX: usize = 1024;

/// A linearizable read that waits for its index.
#[derive(Debug)]
pub(super) struct PendingRead {
    pub(super) reply_to: ReplyTo,
    /// Its permissions are checked when the read is executed.
    pub(super) caller: MaybeCaller,
    pub(super) read: Read,
    pub(super) deadline: Moment,
}

/// Owns linearizable reads between their arrival and their execution.
#[derive(Debug)]
pub(super) struct ReadBarrier {
    /// Reads that arrived after the current round began. They need the next round.
    waiting: Vec<PendingRead>,
    /// The index that the reads of this turn must wait for, if raft knows it without a round. Looked up for the
    /// first read, after all of the turn's reads have arrived.
    known_index: Option<Option<u64>>,
    /// An empty vector whose memory is reused for the next reads.
    spare: Vec<PendingRead>,
    /// The current round.
    round: Option<Round>,
    /// Reads with a confirmed index, which run once it is applied; in ascending order.
    confirmed: VecDeque<(u64, Vec<PendingRead>)>,
    /// Ids of the rounds. Each is used only once, so that a late answer confirms nothing. They must be unique
    /// among members, because a leader may match answers by the id alone, and across restarts, because a
    /// leader that waits for its quorum also answers earlier requests.
    names: RequestIds,
    /// When the last confirmed round began.
    confirmed_at: Option<Moment>,
    /// Spares [`ReadBarrier::take_impatient`] a search through all reads in each turn.
    may_have_impatient: bool,
}

#[derive(Debug)]
struct Round {
    /// The ids of its attempts, newest last. An answer to any of them is valid, because with distant members every
    /// answer takes longer than [`RETRY_AFTER`].
    names: Vec<u64>,
    /// The times of the first and the next attempt.
    begun_at: Moment,
    retry_at: Moment,
    /// Reads that arrived before the first attempt. Later ones wait for the next round.
    reads: Vec<PendingRead>,
}

impl ReadBarrier {
    /// A barrier without reads. `seed` must differ for each start of the member, so that ids do not depend on
    /// clocks.
    pub(super) fn new(member_id: u64, seed: u64) -> ReadBarrier {
        let seed = if mutant::is_on(Mutant::ReadNamesAgain) { 0 } else { seed };
        ReadBarrier {
            waiting: Vec::new(),
            known_index: None,
            spare: Vec::new(),
            round: None,
            confirmed: VecDeque::new(),
            names: RequestIds::new(member_id, seed, 0),
            confirmed_at: None,
            may_have_impatient: false,
        }
    }

    /// Must be called when new reads may have arrived.
    pub(super) fn begin_turn(&mut self) {
        self.known_index = None;
    }

    /// Whether a read of this turn can run now, when the entries up to `applied` are applied.
    pub(super) fn is_open(&mut self, raft: &Raft, applied: u64) -> bool {
        let index = *self.known_index.get_or_insert_with(|| raft.known_read_index());
        index.is_some_and(|index| index <= applied)
    }

    /// Adds a read that waits for the next round.
    pub(super) fn push(&mut self, read: PendingRead) {
        self.may_have_impatient |= is_impatient(&read);
        self.waiting.push(read);
    }

    /// Begins a round if reads are waiting and no round is in progress, or retries an unanswered round. Returns the
    /// id for raft.
    pub(super) fn next_question(&mut self, now: Moment) -> Option<u64> {
        match &mut self.round {
            None if self.waiting.is_empty() => return None,
            None => {
                let reads = std::mem::replace(&mut self.waiting, std::mem::take(&mut self.spare));
                self.round = Some(Round { names: Vec::new(), begun_at: now, retry_at: now, reads });
            }
            Some(round) if now < round.retry_at => return None,
            Some(round) => {
                telemetry::metrics().server_slow_read_indexes_total.inc();
                if mutant::is_on(Mutant::ReadNameReused) {
                    round.reads.append(&mut self.waiting);
                }
            }
        }
        let name = self.names.next();
        let round = self.round.as_mut().expect("set above");
        round.names.push(name);
        round.retry_at = now + RETRY_AFTER;
        Some(name)
    }

    /// Raft has confirmed a round: its reads can run once `index` is applied.
    pub(super) fn confirm(&mut self, context: &[u8], index: u64) {
        let named = |round: &mut Round| round.names.iter().any(|name| context == name.to_be_bytes());
        if let Some(round) = self.round.take_if(named) {
            self.confirmed_at = Some(round.begun_at);
            self.confirmed.push_back((index, round.reads));
        }
    }

    /// When the last confirmed round began. If this member is the leader, no successor had been elected by then.
    pub(super) fn confirmed_at(&self) -> Option<Moment> {
        self.confirmed_at
    }

    /// Takes the reads of the oldest confirmed round if its index is applied.
    pub(super) fn take_ready(&mut self, applied: u64) -> Option<Vec<PendingRead>> {
        self.confirmed.pop_front_if(|(index, _)| *index <= applied).map(|(_, reads)| reads)
    }

    /// Takes the confirmed renewals of leases. They only need to know that this member is still the leader, so they
    /// need not wait for their index.
    pub(super) fn take_renewals(&mut self) -> Vec<PendingRead> {
        self.confirmed.iter_mut().flat_map(|(_, reads)| reads.extract_if(.., is_renewal)).collect()
    }

    /// Takes the renewals that wait for a confirmation, which a former leader will not get.
    pub(super) fn take_unconfirmed_renewals(&mut self) -> Vec<PendingRead> {
        let asked = self.round.iter_mut().map(|round| &mut round.reads);
        asked.chain([&mut self.waiting]).flat_map(|reads| reads.extract_if(.., is_renewal)).collect()
    }

    /// Takes the unconfirmed reads whose callers do not wait for a lost quorum.
    pub(super) fn take_impatient(&mut self) -> Vec<PendingRead> {
        if !std::mem::take(&mut self.may_have_impatient) {
            return Vec::new();
        }
        let asked = self.round.iter_mut().map(|round| &mut round.reads);
        asked
            .chain([&mut self.waiting])
            .flat_map(|reads| reads.extract_if(.., |read| is_impatient(read)))
            .collect()
    }

    /// Takes back the vector of [`ReadBarrier::take_ready`] after its reads have run.
    pub(super) fn reuse(&mut self, reads: Vec<PendingRead>) {
        if reads.is_empty() && reads.capacity() <= SPARE_MAX {
            self.spare = reads;
        }
    }

    /// Whether reads are waiting and no round is in progress.
    pub(super) fn wants_round(&self) -> bool {
        self.round.is_none() && !self.waiting.is_empty()
    }

    /// Retries the current round immediately, because the old leader may never answer it.
    pub(super) fn leader_changed(&mut self) {
        if let Some(round) = &mut self.round {
            round.retry_at = Moment(0);
        }
    }

    /// Takes the reads that have timed out.
    pub(super) fn expire(&mut self, now: Moment) -> Vec<ReplyTo> {
        let mut late = Vec::new();
        drop_late(&mut self.waiting, now, &mut late);
        if let Some(round) = &mut self.round {
            drop_late(&mut round.reads, now, &mut late);
        }
        // An empty round would only delay new reads.
        self.round.take_if(|round| round.reads.is_empty());
        for (_, reads) in &mut self.confirmed {
            drop_late(reads, now, &mut late);
        }
        late
    }

    /// Takes all reads.
    pub(super) fn drain(&mut self) -> Vec<ReplyTo> {
        let round = self.round.take().map(|round| round.reads).unwrap_or_default();
        let confirmed = self.confirmed.drain(..).flat_map(|(_, reads)| reads);
        self.waiting.drain(..).chain(round).chain(confirmed).map(|read| read.reply_to).collect()
    }
}

fn is_impatient(read: &PendingRead) -> bool {
    read.caller.as_ref().is_some_and(|caller| caller.internal || caller.fails_fast)
}

fn is_renewal(read: &mut PendingRead) -> bool {
    matches!(read.read, Read::LeaseKeepAlive(_))
}

fn drop_late(reads: &mut Vec<PendingRead>, now: Moment, late: &mut Vec<ReplyTo>) {
    // All reads have the same timeout, so expired ones are at the front.
    let count = reads.iter().take_while(|read| read.deadline <= now).count();
    late.extend(reads.drain(..count).map(|read| read.reply_to));
}
