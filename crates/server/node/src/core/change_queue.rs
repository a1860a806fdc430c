//! Queues changes of membership until raft can accept them.
//!
//! Raft drops a change while the leader may not have applied an earlier change, and the client would only get a
//! timeout. But the client may already know from a faster member that the earlier change is applied. So each change
//! waits until all entries committed at its arrival are applied. On a new leader, a change waits until the whole log is
//! applied.

use std::{collections::VecDeque, time::Duration};

use consensus::{ConfChange, Message, MessageKind};
use types::{Moment, raft::EntryKind};

/// Maximum number of queued changes from followers. There is rarely more than one.
const FORWARDED_MAX: usize = 16;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct ChangeQueue {
    /// In order of arrival.
    waiting: VecDeque<QueueItem>,
}

#[derive(Debug)]
struct QueueItem {
    since: Moment,
    /// The change waits until the entries up to this index are applied.
    committed: u64,
    change: QueuedChange,
}

#[derive(Debug)]
pub(super) enum QueuedChange {
    /// A change that a client of this member requested, with the id of its proposal.
    Own(ConfChange, u64),
    /// A message that a follower forwarded.
    Forwarded(Message),
}

/// Whether a message proposes a change of membership.
pub(super) fn asks_for_change(message: &Message) -> bool {
    message.kind == MessageKind::Propose
        && message.entries.iter().any(|entry| entry.kind != EntryKind::Normal)
}

impl ChangeQueue {
    /// Queues a change that a client of this member requested.
    pub(super) fn push_own(&mut self, change: ConfChange, id: u64, committed: u64, now: Moment) {
        self.waiting.push_back(QueueItem { since: now, committed, change: QueuedChange::Own(change, id) });
    }

    /// Queues a message for which [`asks_for_change`] is true. Returns the message if the queue is full.
    pub(super) fn push_forwarded(
        &mut self,
        message: Message,
        committed: u64,
        now: Moment,
    ) -> Option<Message> {
        let is_forwarded = |waiting: &&QueueItem| matches!(waiting.change, QueuedChange::Forwarded(_));
        if self.waiting.iter().filter(is_forwarded).count() >= FORWARDED_MAX {
            return Some(message);
        }
        self.waiting.push_back(QueueItem { since: now, committed, change: QueuedChange::Forwarded(message) });
        None
    }

    /// The next change that can be proposed when the entries up to `applied` are applied.
    pub(super) fn pop(&mut self, applied: u64) -> Option<QueuedChange> {
        self.waiting.pop_front_if(|waiting| waiting.committed <= applied).map(|waiting| waiting.change)
    }

    /// Drops changes whose clients have given up, because those clients no longer expect the change to happen.
    pub(super) fn expire(&mut self, now: Moment, timeout: Duration) {
        while self.waiting.pop_front_if(|waiting| waiting.since + timeout <= now).is_some() {}
    }
}
