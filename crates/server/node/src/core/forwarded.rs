//! Proposals that followers forward to a member that cannot accept them: it is transferring leadership, has
//! stepped down and does not know the new leader yet, or waits for its database.
//!
//! Raft would drop such a proposal, and the follower's client would get a timeout. So this member keeps it
//! until it can accept it, or forward it to a new leader. No proposal is forwarded twice. Raft then
//! drops proposals that are bound to an earlier term, because their senders propose them again.

use std::{collections::VecDeque, time::Duration};

use consensus::Message;
use types::Moment;

use super::local::Local;

/// The kept proposals may have half the size of the writes that wait for the database, within these bounds. Further
/// proposals are dropped, as raft would do.
const HELD_BYTES_MIN: u64 = 8 << 20;
const HELD_BYTES_MAX: u64 = 64 << 20;
/// Estimated memory of a message besides its data.
const MESSAGE_COST: usize = 256;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Forwarded {
    /// In order of arrival.
    held: VecDeque<(Moment, Message)>,
    bytes: usize,
}

impl Forwarded {
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub(super) fn push(&mut self, message: Message, local: &Local) {
        let bytes_max = (local.config.unflushed_bytes_max / 2).clamp(HELD_BYTES_MIN, HELD_BYTES_MAX);
        if (self.bytes as u64) < bytes_max {
            self.bytes += cost(&message);
            self.held.push_back((local.now, message));
        }
    }

    /// Takes the oldest proposal.
    pub(super) fn pop(&mut self) -> Option<Message> {
        self.pop_if(|_| true)
    }

    fn pop_if(&mut self, wanted: impl FnOnce(Moment) -> bool) -> Option<Message> {
        let (_, message) = self.held.pop_front_if(|(since, _)| wanted(*since))?;
        self.bytes -= cost(&message);
        Some(message)
    }

    /// Drops proposals whose clients have given up.
    pub(super) fn expire(&mut self, now: Moment, timeout: Duration) {
        while self.pop_if(|since| since + timeout <= now).is_some() {}
    }
}

fn cost(message: &Message) -> usize {
    MESSAGE_COST + message.entries.iter().map(|entry| MESSAGE_COST + entry.data.len()).sum::<usize>()
}
