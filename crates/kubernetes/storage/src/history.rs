//! The recent changes of one resource, and its state after each. Holds no clock: callers pass `now`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use mainstay_client::Revision;

use crate::{error::Error, event::Event, snapshot::Objects};

/// Estimated memory of a step besides the replaced object, and of each node on the path to its key, in bytes.
const STEP_BYTES: usize = 400;
const NODE_BYTES: usize = 48;
/// The newest events keep their encodings: this many, or as many as have objects of this size together.
const ENCODED_MAX: usize = 256;
const ENCODED_BYTES_MAX: usize = 4 << 20;

/// Events have consecutive numbers.
#[derive(Debug)]
pub(crate) struct History {
    /// The revision after which all changes are known, and the state at it.
    oldest: (Revision, Objects),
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

impl History {
    pub(crate) fn new(revision: Revision, objects: Objects) -> History {
        History { oldest: (revision, objects), steps: VecDeque::new(), first: 0, bytes: 0, encoded: (0, 0) }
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

    /// `None` if the event is forgotten.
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
    /// `Compacted` if it is forgotten.
    pub(crate) fn after(&self, revision: Revision) -> Result<u64, Error> {
        Ok(self.first + self.steps_until(revision)? as u64)
    }

    /// # Errors
    /// `Compacted` if the state is forgotten.
    pub(crate) fn at(&self, revision: Revision) -> Result<Objects, Error> {
        let last = self.steps_until(revision)?.checked_sub(1);
        Ok(last.map_or(&self.oldest.1, |last| &self.steps[last].after).clone())
    }

    pub(crate) fn push(&mut self, event: Arc<Event>, after: Objects, now: Duration) {
        let depth = (usize::BITS - after.tree.len().leading_zeros()) as usize;
        let replaced = event.previous.as_ref().map_or(0, |old| old.key.len() + old.value.len());
        let bytes = STEP_BYTES + depth * NODE_BYTES + replaced;
        self.bytes += bytes;
        self.encoded = (self.encoded.0 + 1, self.encoded.1 + event.bytes());
        self.steps.push_back(Step { event, after, bytes, at: now });
        while self.encoded.0 > ENCODED_MAX || self.encoded.1 > ENCODED_BYTES_MAX {
            self.forget_encodings();
        }
    }

    /// Of the oldest event that keeps them.
    fn forget_encodings(&mut self) {
        let event = &self.steps[self.steps.len() - self.encoded.0].event;
        event.forget_encodings();
        self.encoded = (self.encoded.0 - 1, self.encoded.1 - event.bytes());
    }

    /// Forgets whole revisions: those from before `since`, and older ones than the last while there are too many bytes.
    pub(crate) fn trim(&mut self, since: Duration, bytes_max: usize) {
        let newest = self.steps.back().map(|step| step.event.revision);
        while let Some(step) = self.steps.front() {
            let revision = step.event.revision;
            let is_too_much = self.bytes > bytes_max && Some(revision) != newest;
            if !(is_too_much || step.at < since || revision == self.oldest()) {
                return;
            }
            if self.encoded.0 == self.steps.len() {
                self.forget_encodings();
            }
            if let Some(step) = self.steps.pop_front() {
                self.first += 1;
                self.bytes -= step.bytes;
                self.oldest = (revision, step.after);
            }
        }
    }
}
