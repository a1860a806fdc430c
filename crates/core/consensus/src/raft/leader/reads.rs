//! Linearizable reads. The leader determines the index that a read must wait for, after it has confirmed that
//! it still leads.
//!
//! Reads are numbered in their order of arrival. Each heartbeat contains the number of the last read, and its response
//! confirms all reads up to that number. Any number of reads therefore share one round, and a lost heartbeat delays
//! them only until the next one.
//!
//! A follower's read request can stand in for its heartbeat response ([`crate::Config::reader_confirms`]). A member
//! sends the request only to the leader of its own term, and terms never decrease. So when the read began, that
//! follower had not voted in a term later than this leader's, which is all that a heartbeat response would prove.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use types::{
    mutant::{self, Mutant},
    raft::Entry,
};

use super::Leader;
use crate::{
    LogStore, Message, MessageKind, ReadMode, ReadState,
    message::NO_NODE,
    quorum::{Joint, VoteResult},
    raft::core::Core,
};

/// Maximum number of waiting reads. More are dropped, and their readers retry.
const READS_WAITING_MAX: usize = 1 << 16;

/// A requested read.
#[derive(Clone, Debug)]
pub(super) struct ReadRequest {
    /// The member with the waiting reader; 0 or the id of this node if the reader is local.
    from: u64,
    /// A single entry whose data identifies the read.
    entries: Vec<Entry>,
}

/// Reads that wait until a quorum has confirmed the leadership.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The number of the last confirmed read. The first read has number 1.
    confirmed: u64,
    /// Later reads in order, with the commit index at their arrival.
    waiting: VecDeque<(ReadRequest, u64)>,
    /// The number of the last read that each member has confirmed.
    acknowledged: BTreeMap<u64, u64>,
}

impl Reads {
    fn last_number(&self) -> u64 {
        self.confirmed + self.waiting.len() as u64
    }

    /// The context of a heartbeat that confirms all waiting reads; empty if there are none.
    pub(super) fn heartbeat_context(&self) -> Bytes {
        if self.waiting.is_empty() {
            return Bytes::new();
        }
        Bytes::copy_from_slice(&self.last_number().to_le_bytes())
    }

    /// A member has answered a heartbeat with this context.
    pub(super) fn acknowledge(&mut self, from: u64, context: &[u8]) {
        let Ok(number) = context.try_into() else { return };
        let number = u64::from_le_bytes(number).min(self.last_number());
        let acknowledged = self.acknowledged.entry(from).or_default();
        *acknowledged = number.max(*acknowledged);
    }

    /// Removes and returns the reads that a quorum has confirmed.
    fn take_confirmed(&mut self, voters: &Joint) -> Vec<(ReadRequest, u64)> {
        let number = voters.committed_index(|id| self.acknowledged.get(&id).copied());
        let count = number.min(self.last_number()).saturating_sub(self.confirmed);
        self.confirmed += count;
        self.waiting.drain(..count as usize).collect()
    }
}

impl Leader {
    /// Handles a read index request.
    pub(super) fn read_index<S: LogStore>(&mut self, core: &mut Core<S>, message: Message) {
        let request = ReadRequest { from: message.from, entries: message.entries };
        if core.may_answer_reads() {
            self.start_read(core, request);
        } else if self.early_reads.len() < READS_WAITING_MAX {
            // Before its first commit, this leader may not know all committed entries (Raft thesis 6.4). That
            // is also true for a single voter, because a crash may have left its commit index stale.
            self.early_reads.push_back(request);
        }
    }

    fn start_read<S: LogStore>(&mut self, core: &mut Core<S>, request: ReadRequest) {
        if let Some(index) = core.known_read_index() {
            answer(core, request, index);
            return;
        }
        let index = core.log.committed();
        if core.config.reader_confirms && core.is_quorum_with(request.from) {
            answer(core, request, index);
            return;
        }
        if self.reads.waiting.len() >= READS_WAITING_MAX {
            return;
        }
        self.reads.waiting.push_back((request, index));
        let context = self.reads.heartbeat_context();
        self.reads.acknowledge(core.id(), &context);
        core.broadcast_heartbeat(&context);
    }

    /// Starts the reads that have waited for the first commit of the term.
    pub(super) fn release_early_reads<S: LogStore>(&mut self, core: &mut Core<S>) {
        if self.early_reads.is_empty() || !core.has_committed_in_term() {
            return;
        }
        for request in std::mem::take(&mut self.early_reads) {
            self.start_read(core, request);
        }
    }

    /// Answers the reads that a quorum has confirmed.
    pub(super) fn confirm_reads<S: LogStore>(&mut self, core: &mut Core<S>) {
        if self.reads.waiting.is_empty() {
            return;
        }
        for (request, index) in self.reads.take_confirmed(&core.tracker.config.voters) {
            answer(core, request, index);
        }
    }
}

impl<S: LogStore> Core<S> {
    /// Whether this leader knows all committed entries.
    fn may_answer_reads(&self) -> bool {
        self.has_committed_in_term() || mutant::is_on(Mutant::ReadBeforeOwnTerm)
    }

    /// Whether this leader and `other` are a quorum by themselves.
    fn is_quorum_with(&self, other: u64) -> bool {
        let agrees = |id| Some(id == self.id() || id == other);
        self.tracker.config.voters.vote_result(agrees) == VoteResult::Won
    }

    /// The index for a read that this leader can answer without asking others.
    pub(crate) fn known_read_index(&self) -> Option<u64> {
        let alone = self.tracker.is_singleton() && self.tracker.may_lead(self.id());
        let unasked = mutant::is_on(Mutant::ReadWithoutQuorum);
        let is_sure = alone || unasked || self.config.read_mode == ReadMode::LeaseBased;
        (self.may_answer_reads() && is_sure).then(|| self.log.committed())
    }
}

fn answer<S: LogStore>(core: &mut Core<S>, request: ReadRequest, index: u64) {
    let ReadRequest { from, entries } = request;
    if from == NO_NODE || from == core.id() {
        let context = entries.into_iter().next().map(|entry| entry.data).unwrap_or_default();
        core.read_states.push(ReadState { index, context });
    } else {
        core.send(Message { index, entries, ..Message::new(MessageKind::ReadIndexResp, from) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::Majority;

    fn ask(reads: &mut Reads, index: u64) -> Bytes {
        let request = ReadRequest { from: NO_NODE, entries: vec![Entry::default()] };
        reads.waiting.push_back((request, index));
        reads.heartbeat_context()
    }

    #[test]
    fn one_round_confirms_all_earlier_reads() {
        let voters = Joint { incoming: Majority([1, 2, 3].into()), ..Joint::default() };
        let mut reads = Reads::default();
        assert!(reads.heartbeat_context().is_empty());
        ask(&mut reads, 10);
        let second = ask(&mut reads, 11);
        let third = ask(&mut reads, 12);
        reads.acknowledge(1, &third);
        assert!(reads.take_confirmed(&voters).is_empty());
        reads.acknowledge(2, &second);
        let confirmed: Vec<u64> = reads.take_confirmed(&voters).iter().map(|(_, index)| *index).collect();
        assert_eq!(confirmed, [10, 11]);
        reads.acknowledge(2, &second);
        assert!(reads.take_confirmed(&voters).is_empty(), "an old answer says nothing about the third");
        reads.acknowledge(3, &third);
        assert_eq!(reads.take_confirmed(&voters).len(), 1);
    }

    #[test]
    fn unexpected_responses_confirm_nothing() {
        let voters = Joint { incoming: Majority([1, 2, 3].into()), ..Joint::default() };
        let mut reads = Reads::default();
        for context in [&b""[..], b"1234567", b"123456789", &[0xff; 8]] {
            reads.acknowledge(2, context);
            reads.acknowledge(3, context);
        }
        ask(&mut reads, 10);
        assert!(reads.take_confirmed(&voters).is_empty());
        assert_eq!(reads.take_confirmed(&Joint::default()).len(), 1, "without voters all are confirmed");
    }
}
