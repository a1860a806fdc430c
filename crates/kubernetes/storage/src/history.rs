//! The recent changes of one resource, and its state after each. Holds no clock: callers pass `now`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use mainstay_client::{Entry, Revision};

use crate::{error::Error, event::Event, snapshot::Objects};

/// Estimated memory, in bytes, of a step (without the replaced object) and of each node on the path to its key.
const STEP_BYTES: usize = 400;
const NODE_BYTES: usize = 48;
/// The newest events keep their encodings, up to this count and this total object size.
const ENCODED_MAX: usize = 256;
const ENCODED_BYTES_MAX: usize = 4 << 20;
/// The number of the first event. It leaves room to prepend earlier events.
const FIRST: u64 = 1 << 32;

/// Events have consecutive numbers.
#[derive(Debug)]
pub(crate) struct History {
    /// The revision after which all changes are known, and the state at that revision.
    oldest: (Revision, Objects),
    /// The revision of the initial list.
    listed: Revision,
    /// Changes up to this revision are gone for good: they were discarded here, or the store does not have them.
    floor: Revision,
    steps: VecDeque<Step>,
    /// The number of the first step.
    first: u64,
    /// The memory that only the history holds.
    bytes: usize,
    /// How many of the last steps keep encodings, and the size of their objects.
    encoded: (usize, usize),
}

#[derive(Debug)]
struct Step {
    event: Arc<Event>,
    after: Objects,
    bytes: usize,
    at: Duration,
}

/// Changes that precede a history, and that the store may still have.
#[derive(Debug)]
pub(crate) struct Gap {
    /// Exclusive.
    pub(crate) after: Revision,
    /// Inclusive: the oldest revision of the history.
    pub(crate) until: Revision,
    /// The state at `until`.
    pub(crate) objects: Objects,
    /// The memory that the history already uses.
    pub(crate) bytes: usize,
}

/// The data that fills a [`Gap`].
#[derive(Debug)]
pub(crate) struct Earlier {
    pub(crate) oldest: (Revision, Objects),
    /// The events, newest first, each with the state after it.
    pub(crate) events: Vec<(Arc<Event>, Objects)>,
}

/// Estimated memory of a step that replaces the entry `replaced`. It grows with the depth of the tree in `state`.
pub(crate) fn step_bytes(replaced: Option<&Entry>, state: &Objects) -> usize {
    let depth = (usize::BITS - state.tree.len().leading_zeros()) as usize;
    STEP_BYTES + depth * NODE_BYTES + replaced.map_or(0, |old| old.key.len() + old.value.len())
}

impl Step {
    fn new(event: Arc<Event>, after: Objects, at: Duration) -> Step {
        Step { bytes: step_bytes(event.previous.as_ref().map(|old| &***old), &after), event, after, at }
    }
}

impl History {
    pub(crate) fn new(revision: Revision, objects: Objects) -> History {
        History {
            oldest: (revision, objects),
            listed: revision,
            floor: Revision(0),
            steps: VecDeque::new(),
            first: FIRST,
            bytes: 0,
            encoded: (0, 0),
        }
    }

    /// The changes to fetch to extend the history back to a revision. `None` if that is unnecessary or impossible.
    ///
    /// The gap is twice as long as needed, so that requests for older and older revisions cause only a few reads.
    pub(crate) fn gap(&self, revision: Revision) -> Option<Gap> {
        (self.floor..self.oldest()).contains(&revision).then(|| Gap {
            after: Revision(revision.0 - (self.listed.0 - revision.0).max(0)).max(self.floor),
            until: self.oldest(),
            objects: self.oldest.1.clone(),
            bytes: self.bytes,
        })
    }

    /// Records that the changes up to a revision are unavailable.
    pub(crate) fn raise_floor(&mut self, revision: Revision) {
        self.floor = self.floor.max(revision);
    }

    /// Fills a gap, unless the history no longer begins at `until`.
    pub(crate) fn prepend(&mut self, until: Revision, earlier: Earlier, now: Duration) {
        if until != self.oldest() {
            return;
        }
        self.oldest = earlier.oldest;
        for (event, after) in earlier.events {
            event.forget_encodings();
            let step = Step::new(event, after, now);
            self.first -= 1;
            self.bytes += step.bytes;
            self.steps.push_front(step);
        }
    }

    pub(crate) fn oldest(&self) -> Revision {
        self.oldest.0
    }

    pub(crate) fn len(&self) -> usize {
        self.steps.len()
    }

    /// The number that the next event gets.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.steps.len() as u64
    }

    /// `None` if the event has been discarded.
    pub(crate) fn get(&self, number: u64) -> Option<&Arc<Event>> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.steps.get(index).map(|step| &step.event)
    }

    /// The number of steps up to a revision.
    fn steps_until(&self, revision: Revision) -> Result<usize, Error> {
        if revision < self.oldest() {
            return Err(Error::Compacted { oldest: self.oldest() });
        }
        Ok(self.steps.partition_point(|step| step.event.revision <= revision))
    }

    /// The number of the first event that is later than a revision.
    ///
    /// # Errors
    /// `Compacted` if it has been discarded.
    pub(crate) fn after(&self, revision: Revision) -> Result<u64, Error> {
        Ok(self.first + self.steps_until(revision)? as u64)
    }

    /// # Errors
    /// `Compacted` if the state has been discarded.
    pub(crate) fn at(&self, revision: Revision) -> Result<Objects, Error> {
        let last = self.steps_until(revision)?.checked_sub(1);
        Ok(last.map_or(&self.oldest.1, |last| &self.steps[last].after).clone())
    }

    pub(crate) fn push(&mut self, event: Arc<Event>, after: Objects, now: Duration) {
        let step = Step::new(event, after, now);
        self.bytes += step.bytes;
        self.encoded = (self.encoded.0 + 1, self.encoded.1 + step.event.bytes());
        self.steps.push_back(step);
        while self.encoded.0 > ENCODED_MAX || self.encoded.1 > ENCODED_BYTES_MAX {
            self.forget_encodings();
        }
    }

    /// Drops the encodings of the oldest event that still has them.
    fn forget_encodings(&mut self) {
        let event = &self.steps[self.steps.len() - self.encoded.0].event;
        event.forget_encodings();
        self.encoded = (self.encoded.0 - 1, self.encoded.1 - event.bytes());
    }

    /// Discards whole revisions from before `since`, and further revisions while the size exceeds `bytes_max`. The size
    /// limit never discards the newest revision.
    pub(crate) fn trim(&mut self, since: Duration, bytes_max: usize) {
        let newest = self.steps.back().map(|step| step.event.revision);
        while let Some(step) = self.steps.front() {
            let revision = step.event.revision;
            let is_too_much = self.bytes > bytes_max && Some(revision) != newest;
            if !(is_too_much || step.at < since || revision == self.oldest()) {
                return;
            }
            self.pop();
            self.raise_floor(revision);
        }
    }

    /// The replaced objects and the encodings of events, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes + self.encoded.1
    }

    /// Gives up encodings first, since they can be made again.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        while self.memory() > bytes && self.encoded.1 > bytes / 4 {
            self.forget_encodings();
        }
        self.trim(Duration::ZERO, bytes.saturating_sub(self.encoded.1));
    }

    /// Leaves whole revisions from before `since` to the store, from which they can be [read again](History::gap).
    /// Keeps the event with the number `unread`, and all later ones.
    pub(crate) fn release(&mut self, since: Duration, unread: u64) {
        let needed = self.get(unread.max(self.first)).map(|event| event.revision);
        while let Some(step) = self.steps.front() {
            let revision = step.event.revision;
            if Some(revision) == needed || (step.at >= since && revision != self.oldest()) {
                return;
            }
            self.pop();
        }
    }

    fn pop(&mut self) {
        if self.encoded.0 == self.steps.len() {
            self.forget_encodings();
        }
        if let Some(step) = self.steps.pop_front() {
            self.first += 1;
            self.bytes -= step.bytes;
            self.oldest = (step.event.revision, step.after);
        }
    }
}
