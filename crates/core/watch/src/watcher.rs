//! A single watcher.

use types::mutant::{self, Mutant};

use crate::{event::Kind, index::GroupId, slab::Slot};

/// The options that affect events. Watchers with the same range and options share encoded events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Options(u8);

impl Options {
    const PREV_KV: u8 = 1;
    const NO_PUT: u8 = 2;
    const NO_DELETE: u8 = 4;

    pub(crate) fn new(prev_kv: bool, no_put: bool, no_delete: bool) -> Options {
        let bit = |set: bool, bit: u8| if set { bit } else { 0 };
        Options(bit(prev_kv, Self::PREV_KV) | bit(no_put, Self::NO_PUT) | bit(no_delete, Self::NO_DELETE))
    }

    pub(crate) fn prev_kv(self) -> bool {
        self.0 & Self::PREV_KV != 0
    }

    /// Whether the filters accept changes of this kind.
    pub(crate) fn wants(self, kind: Kind) -> bool {
        let filter = if kind == Kind::Delete { Self::NO_DELETE } else { Self::NO_PUT };
        self.0 & filter == 0
    }
}

/// The state of a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It has received everything up to the hub's head, and receives applied changes. Its start revision may
    /// be in the future.
    Synced,
    /// It needs events between `next_rev` and the head. No events are queued for it.
    Lagging(Lag),
    /// It needed compacted revisions and was cancelled. Its id stays in use until the client cancels it.
    Compacted,
}

/// The condition that a lagging watcher waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lag {
    /// Its turn. Lower numbers are served first.
    Round(u64),
    /// Its stream, whose queue is too long.
    Stream,
    /// The release of its stream, which gathers events.
    Gathers,
    /// Previous rows, which must be read first.
    Rows,
}

/// A watcher.
#[derive(Debug)]
pub(crate) struct Watcher {
    /// The stream for its replies.
    pub(crate) stream: Slot,
    /// Its id on the stream.
    pub(crate) id: i64,
    /// The requested first revision; 0 means the one after its creation.
    pub(crate) start_rev: i64,
    /// The lowest revision that may still be sent. It never decreases. A synced watcher has also received
    /// everything up to the head, which may be higher.
    pub(crate) next_rev: i64,
    pub(crate) options: Options,
    /// Whether large replies may be split.
    pub(crate) fragment: bool,
    /// Whether it has requested regular progress replies.
    pub(crate) progress_notify: bool,
    /// Whether no event was sent since the last progress tick.
    pub(crate) quiet: bool,
    pub(crate) state: State,
    /// Its group in the index. Not valid after a compaction has ended the watcher.
    pub(crate) group: GroupId,
    /// Its position in the group's list.
    pub(crate) position: usize,
}

impl Watcher {
    /// Records that all revisions below `next` are sent, and that events from `first` on were sent just now.
    ///
    /// # Panics
    /// Panics if events would be repeated or sent in the wrong order.
    pub(crate) fn advance(&mut self, first: i64, next: i64) {
        assert!(
            first >= self.next_rev && next > first,
            "watcher {} is at revision {}, but was about to send {first}..{next}",
            self.id,
            self.next_rev
        );
        let again = mutant::is_on(Mutant::EventTwice) && matches!(self.state, State::Lagging(_));
        self.next_rev = if again { next - 1 } else { next };
    }
}
