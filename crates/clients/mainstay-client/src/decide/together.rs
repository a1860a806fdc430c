//! Several watches on one stream: routes the replies, and determines where each watch resumes after a broken stream.

use std::collections::VecDeque;

/// Watches, numbered in the order in which they were added.
#[derive(Debug, Default)]
pub struct Together {
    watches: Vec<One>,
    /// Watches that the server has not confirmed yet. It confirms them in this order.
    creating: VecDeque<usize>,
}

#[derive(Debug)]
struct One {
    /// The revision at which the watch starts on the next stream; 0 for the next change.
    next: i64,
    /// The server's id of the watch.
    id: Option<i64>,
    over: bool,
}

/// The relevant parts of a reply.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reply {
    /// The server's id of the watch.
    pub id: i64,
    /// Whether the watch was created.
    pub created: bool,
    /// Whether the watch has ended.
    pub canceled: bool,
    /// The store's revision.
    pub revision: i64,
    /// The revision of the last event; `None` if there are no events.
    pub last_event: Option<i64>,
}

/// The watch id in a reply that is addressed to all watches, or that refuses a watch.
pub const NO_WATCH: i64 = -1;

impl Together {
    /// Adds a watch that starts at a revision. Returns its number.
    pub fn add(&mut self, from: i64) -> usize {
        self.watches.push(One { next: from, id: None, over: false });
        self.watches.len() - 1
    }

    /// Records that this watch was requested on the current stream.
    pub fn asked(&mut self, number: usize) {
        self.creating.push_back(number);
    }

    /// Prepares for a new stream. Returns the watches to request, with their start revisions.
    pub fn reopened(&mut self) -> Vec<(usize, i64)> {
        let mut again = Vec::new();
        for (number, watch) in self.watches.iter_mut().enumerate().filter(|(_, watch)| !watch.over) {
            watch.id = None;
            again.push((number, watch.next));
        }
        self.creating = again.iter().map(|(number, _)| *number).collect();
        again
    }

    /// Whether all watches have ended.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.watches.iter().all(|watch| watch.over)
    }

    /// Updates the positions of the watches. Returns the numbers of the watches that the reply belongs to;
    /// none if it only confirms a new watch.
    pub fn hear(&mut self, reply: Reply) -> Vec<usize> {
        let number = if reply.created {
            let Some(number) = self.creating.pop_front() else { return Vec::new() };
            let watch = &mut self.watches[number];
            watch.id = Some(reply.id);
            if watch.next == 0 {
                // A new stream resumes from the revision at which the watch was created, so that no change is missed.
                watch.next = reply.revision;
            }
            if !reply.canceled {
                return Vec::new();
            }
            number
        } else if reply.last_event.is_none() && !reply.canceled && reply.id == NO_WATCH {
            return (0..self.watches.len()).filter(|at| !self.watches[*at].over).collect();
        } else {
            let is_meant = |watch: &One| watch.id == Some(reply.id) && !watch.over;
            let Some(number) = self.watches.iter().position(is_meant) else { return Vec::new() };
            if !reply.canceled {
                let watch = &mut self.watches[number];
                // A watch that starts in the future may report progress below its position. Such progress is ignored.
                watch.next = watch.next.max(reply.last_event.unwrap_or(reply.revision) + 1);
            }
            number
        };
        self.watches[number].over = reply.canceled;
        vec![number]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_watch_continues_at_its_position() {
        let mut watches = Together::default();
        assert_eq!((watches.add(0), watches.add(5), watches.add(7)), (0, 1, 2));
        assert_eq!(watches.reopened(), [(0, 0), (1, 5), (2, 7)]);
        for id in [10, 11, 12] {
            assert!(watches.hear(Reply { id, created: true, revision: 20, ..Reply::default() }).is_empty());
        }
        assert_eq!(
            watches.hear(Reply { id: 11, revision: 22, last_event: Some(21), ..Reply::default() }),
            [1]
        );
        assert_eq!(watches.hear(Reply { id: 12, canceled: true, revision: 22, ..Reply::default() }), [2]);
        // Progress of one watch, and of all remaining watches.
        assert_eq!(watches.hear(Reply { id: 11, revision: 30, ..Reply::default() }), [1]);
        assert_eq!(watches.hear(Reply { id: NO_WATCH, revision: 31, ..Reply::default() }), [0, 1]);
        assert!(watches.hear(Reply { id: 12, revision: 31, ..Reply::default() }).is_empty(), "it is over");
        assert_eq!(watches.reopened(), [(0, 20), (1, 31)]);
        assert!(!watches.is_over());
        watches.add(90);
        watches.reopened();
        for id in [20, 21, 22] {
            watches.hear(Reply { id, created: true, revision: 40, ..Reply::default() });
        }
        watches.hear(Reply { id: 22, revision: 40, ..Reply::default() });
        assert_eq!(watches.reopened(), [(0, 20), (1, 31), (3, 90)]);
    }

    #[test]
    fn a_watch_may_be_refused_when_it_is_created() {
        let mut watches = Together::default();
        let number = watches.add(2);
        watches.asked(number);
        let refusal = Reply { id: NO_WATCH, created: true, canceled: true, ..Reply::default() };
        assert_eq!(watches.hear(refusal), [number]);
        assert!(watches.is_over());
        // Ignored, because there is no matching request.
        assert!(watches.hear(refusal).is_empty());
    }
}
