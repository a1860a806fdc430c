//! The queue of future events, ordered by time. Events at the same time keep the order in which they were
//! scheduled.

use std::{cmp::Ordering, collections::BinaryHeap};

/// Events ordered by time. The binary heap holds only their positions in `events`, because a heap moves its elements
/// around and messages are large.
#[derive(Debug)]
pub(crate) struct Heap<E> {
    heap: BinaryHeap<Planned>,
    events: Vec<Option<E>>,
    /// Free positions in `events`.
    free: Vec<usize>,
    planned: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct Planned {
    at: u64,
    number: u64,
    /// The position of the event.
    index: usize,
}

impl<E> Heap<E> {
    pub(crate) fn new() -> Heap<E> {
        Heap { heap: BinaryHeap::new(), events: Vec::new(), free: Vec::new(), planned: 0 }
    }

    /// Schedules an event, with the simulated time in nanoseconds.
    pub(crate) fn plan(&mut self, at: u64, event: E) {
        let index = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[index] = Some(event);
        self.planned += 1;
        self.heap.push(Planned { at, number: self.planned, index });
    }

    /// The time of the next event.
    pub(crate) fn next_at(&self) -> Option<u64> {
        self.heap.peek().map(|planned| planned.at)
    }

    /// The next event and its time.
    pub(crate) fn next(&mut self) -> Option<(u64, E)> {
        let Planned { at, index, .. } = self.heap.pop()?;
        self.free.push(index);
        self.events[index].take().map(|event| (at, event))
    }
}

impl Ord for Planned {
    /// The greatest element comes first, so the order is reversed.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

impl PartialOrd for Planned {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
