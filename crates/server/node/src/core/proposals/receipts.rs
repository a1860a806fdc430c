//! Tells a follower which of its proposals have not reached the leader, and never will.
//!
//! A connection can break while its leader stays. Its proposals cannot simply be sent again, because they may have arrived.
//! So a follower numbers its messages with proposals, and names the last number in each response to a heartbeat. The leader
//! *closes* every number up to the highest that it has seen, and drops a proposal that arrives with a closed number. Its
//! heartbeats carry a receipt: the highest closed number, and the last index of its log. Once the follower has applied that
//! index, each proposal with a closed number is either applied or lost for good.
//!
//! | message | field | content |
//! |---|---|---|
//! | `Propose`, `HeartbeatResp` | `index` | the follower's number; 0 until it has a receipt of this term |
//! | `Heartbeat` | `reject_hint` | the lowest number that is not closed, so at least 1 |
//! | `Heartbeat` | `log_term` | the last index of the leader's log |
//!
//! Raft uses none of these fields. etcd and earlier releases ignore them, and as leaders send no receipts.

use std::collections::BTreeMap;

use consensus::{Message, MessageKind};
use types::mutant::{self, Mutant};

use crate::core::{Raft, raft::leads};

/// The numbers of one term.
#[derive(Debug, Default)]
pub(in crate::core) struct Receipts {
    term: u64,
    /// As the leader: the highest closed number of each follower.
    closed: BTreeMap<u64, u64>,
    /// As a follower: the number of the next message; 0 until the first receipt.
    next: u64,
    /// The number of the last message that has left. A later one may still be in raft's outbox, and must not be closed.
    sent: u64,
    /// The oldest receipt that was not evaluated. Replacing it with each newer one could keep its index out of reach.
    unread: Option<Receipt>,
}

/// See the module.
#[derive(Clone, Copy, Debug)]
pub(super) struct Receipt {
    term: u64,
    closed: u64,
    last_index: u64,
}

impl Receipt {
    /// Whether it is about the message with this term and number.
    pub(super) fn covers(self, term: u64, number: u64) -> bool {
        term == self.term && (1..=self.closed).contains(&number)
    }
}

impl Receipts {
    fn enter(&mut self, term: u64) {
        if term != self.term {
            *self = Receipts { term, ..Receipts::default() };
        }
    }

    /// The number for a message with proposals; 0 if the leader of this term gives no receipts.
    pub(super) fn number(&mut self, term: u64) -> u64 {
        self.enter(term);
        let number = self.next;
        if number != 0 {
            self.next = number.saturating_add(1);
        }
        number
    }

    /// Adds numbers and receipts to the messages that leave now.
    pub(in crate::core) fn stamp(&mut self, raft: &Raft, messages: &mut [Message]) {
        let term = raft.current_term();
        self.enter(term);
        for message in messages.iter_mut().filter(|message| message.term == term) {
            match message.kind {
                MessageKind::Propose => self.sent = self.sent.max(message.index),
                MessageKind::HeartbeatResp => message.index = self.sent,
                MessageKind::Heartbeat => {
                    message.reject_hint =
                        self.closed.get(&message.to).map_or(1, |closed| closed.saturating_add(1));
                    message.log_term = raft.last_entry().index;
                }
                _ => {}
            }
        }
    }

    /// Reads a message right before raft gets it. Returns `false` if it must be dropped.
    pub(in crate::core) fn admit(&mut self, message: &Message, raft: &Raft) -> bool {
        let term = raft.current_term();
        if message.term != term {
            return true;
        }
        self.enter(term);
        match message.kind {
            MessageKind::Propose | MessageKind::HeartbeatResp if message.index != 0 && leads(raft) => {
                let closed = self.closed.entry(message.from).or_default();
                let is_open = message.index > *closed || mutant::is_on(Mutant::ClosedProposalTaken);
                *closed = message.index.max(*closed);
                return is_open || message.kind == MessageKind::HeartbeatResp;
            }
            MessageKind::Heartbeat if message.reject_hint != 0 && !leads(raft) => {
                // After a restart, this continues from the numbers that the leader has closed.
                self.next = self.next.max(message.reject_hint);
                let closed = message.reject_hint - 1;
                self.unread.get_or_insert(Receipt { term, closed, last_index: message.log_term });
            }
            _ => {}
        }
        true
    }

    /// The oldest receipt, if the entries that it names are applied.
    pub(super) fn take_applied(&mut self, applied: u64) -> Option<Receipt> {
        self.unread.take_if(|receipt| receipt.last_index <= applied || mutant::is_on(Mutant::ReceiptTooEarly))
    }
}
