//! Outgoing messages of one connection, bounded in number and in bytes.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
    task::{Context, Poll, Waker},
};

use consensus::{Message, MessageKind};
use os::IgnorePoison;

/// Estimated memory of a message besides its entries and context.
const MESSAGE_COST: usize = 128;
const ENTRY_COST: usize = 64;

/// A queue that accepts messages only while a connection reads from it.
#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<State>,
    count_max: usize,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct State {
    messages: VecDeque<Message>,
    bytes: usize,
    /// The number of readers so far. Only the latest one receives messages.
    holders: u64,
    open: bool,
    wakers: Vec<Waker>,
    /// Whether a message that cannot wait was queued since the last flush.
    urgent: bool,
    /// Term and index of the last acknowledgement for this reader.
    acknowledged: (u64, u64),
}

/// Result of [`Queue::push`].
#[derive(Debug, PartialEq)]
pub(crate) enum Pushed {
    /// The message is queued.
    Taken,
    /// No connection reads from the queue; returns the message.
    Closed(Message),
    /// The queue is full; the message is dropped.
    Full,
}

pub(crate) fn cost(message: &Message) -> usize {
    let entries: usize = message.entries.iter().map(|entry| ENTRY_COST + entry.data.len()).sum();
    MESSAGE_COST + message.context.len() + entries
}

impl Queue {
    pub(crate) fn new(count_max: usize, bytes_max: usize) -> Queue {
        Queue { state: Mutex::default(), count_max, bytes_max }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }

    /// Queues a message; it is held until [`Queue::flush`] is called. An empty queue accepts a message of any size.
    pub(crate) fn push(&self, message: Message) -> Pushed {
        let mut state = self.state();
        if !state.open {
            return Pushed::Closed(message);
        }
        let cost = cost(&message);
        let has_room = state.messages.len() < self.count_max && state.bytes + cost <= self.bytes_max;
        if !has_room && !state.messages.is_empty() {
            return Pushed::Full;
        }
        state.bytes += cost;
        state.urgent |= !state.repeats(&message);
        state.messages.push_back(message);
        Pushed::Taken
    }

    /// Wakes the reader. A follower acknowledges each entry a second time when it learns of the commit. That repeat
    /// does not wake the reader: it goes out with the next message, at the latest with a heartbeat response.
    pub(crate) fn flush(&self) {
        let mut state = self.state();
        if std::mem::take(&mut state.urgent) {
            wake(state);
        }
    }

    /// Makes the caller the reader and drops all queued messages, which were meant for an earlier reader.
    /// Returns the reader's number, and the number of dropped messages if there was an earlier reader.
    pub(crate) fn attach(&self) -> (u64, Option<usize>) {
        let mut state = self.state();
        let was_open = state.open;
        state.holders += 1;
        let lost = state.clear(true);
        let holder = state.holders;
        wake(state);
        (holder, was_open.then_some(lost))
    }

    /// Closes the queue if `holder` is still its reader. Returns the number of dropped messages, or `None` if
    /// `holder` is no longer the reader.
    pub(crate) fn detach(&self, holder: u64) -> Option<usize> {
        let mut state = self.state();
        let lost = (state.open && state.holders == holder).then(|| state.clear(false))?;
        wake(state);
        Some(lost)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state().open
    }

    pub(crate) fn bytes(&self) -> usize {
        self.state().bytes
    }

    /// Closes the queue, regardless of which reader is attached.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.clear(false);
        wake(state);
    }

    /// The next message for this reader; `None` when the queue is closed or has a newer reader.
    pub(crate) fn poll_next(&self, holder: u64, cx: &mut Context<'_>) -> Poll<Option<Message>> {
        let mut state = self.state();
        if !state.open || state.holders != holder {
            return Poll::Ready(None);
        }
        if let Some(message) = state.messages.pop_front() {
            state.bytes -= cost(&message);
            return Poll::Ready(Some(message));
        }
        if !state.wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            state.wakers.push(cx.waker().clone());
        }
        Poll::Pending
    }
}

/// Unlocks the queue first, because a waker may read from it immediately.
fn wake(mut state: MutexGuard<'_, State>) {
    // A stream has a single waker, so this neither allocates nor frees the buffer of `wakers`.
    let last = state.wakers.pop();
    let others = state.wakers.split_off(0);
    drop(state);
    others.into_iter().chain(last).for_each(Waker::wake);
}

impl State {
    /// Whether `message` acknowledges the same entries as the last acknowledgement.
    fn repeats(&mut self, message: &Message) -> bool {
        if message.kind != MessageKind::AppendResp {
            return false;
        }
        let acknowledged = if message.reject { (0, 0) } else { (message.term, message.index) };
        std::mem::replace(&mut self.acknowledged, acknowledged) == acknowledged && !message.reject
    }

    fn clear(&mut self, open: bool) -> usize {
        let lost = self.messages.len();
        self.messages = VecDeque::new();
        self.bytes = 0;
        self.open = open;
        self.acknowledged = (0, 0);
        lost
    }
}

#[cfg(test)]
mod tests {
    use types::raft::Entry;

    use super::*;

    fn message(bytes: usize) -> Message {
        let entry = Entry { data: vec![0; bytes].into(), ..Entry::default() };
        Message { entries: vec![entry], ..Message::default() }
    }

    fn next(queue: &Queue, holder: u64) -> Poll<Option<Message>> {
        queue.poll_next(holder, &mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn room_is_bounded_in_number_and_bytes() {
        let queue = Queue::new(3, 1000);
        assert!(matches!(queue.push(message(1)), Pushed::Closed(_)));
        let (holder, _) = queue.attach();
        assert_eq!(queue.push(message(5000)), Pushed::Taken);
        assert_eq!(queue.push(message(0)), Pushed::Full);
        assert!(matches!(next(&queue, holder), Poll::Ready(Some(_))));
        for _ in 0..3 {
            assert_eq!(queue.push(message(0)), Pushed::Taken);
        }
        assert_eq!(queue.push(message(0)), Pushed::Full);
        for _ in 0..3 {
            assert!(matches!(next(&queue, holder), Poll::Ready(Some(_))));
        }
        assert!(next(&queue, holder).is_pending());
        assert_eq!(queue.state().bytes, 0);
    }

    #[test]
    fn only_a_repeated_acknowledgement_waits_for_the_next_message() {
        let queue = Queue::new(10, 10_000);
        let (mut holder, _) = queue.attach();
        let wakes = |holder, kind, (term, index), reject| {
            while next(&queue, holder).is_ready() {}
            queue.push(Message { kind, term, index, reject, ..Message::default() });
            queue.flush();
            queue.state().wakers.is_empty()
        };
        let ack = MessageKind::AppendResp;
        assert!(wakes(holder, ack, (2, 7), false));
        assert!(!wakes(holder, ack, (2, 7), false));
        assert!(wakes(holder, MessageKind::HeartbeatResp, (2, 7), false));
        assert!(wakes(holder, ack, (2, 8), false) && wakes(holder, ack, (3, 8), false));
        assert!(wakes(holder, ack, (3, 8), true) && wakes(holder, ack, (3, 8), true));
        assert!(wakes(holder, ack, (3, 8), false), "after a rejection");
        (holder, _) = queue.attach();
        assert!(wakes(holder, ack, (3, 8), false), "the first one may be lost with its connection");
    }

    #[test]
    fn only_the_latest_reader_receives_messages() {
        let queue = Queue::new(3, 1000);
        let (first, _) = queue.attach();
        assert_eq!(queue.push(message(1)), Pushed::Taken);
        let (second, lost) = queue.attach();
        assert_eq!((lost, next(&queue, first)), (Some(1), Poll::Ready(None)));
        assert_eq!(queue.detach(first), None);
        assert_eq!(queue.push(message(1)), Pushed::Taken);
        assert_eq!(queue.detach(second), Some(1));
        assert!(matches!(queue.push(message(1)), Pushed::Closed(_)));
        assert_eq!(next(&queue, second), Poll::Ready(None));
    }
}
