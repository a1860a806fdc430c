//! Streams that gather events: they receive their events in batches, at intervals.
//!
//! The first event makes the watchers of such a stream fall behind. Until the stream is released, further
//! changes cost as little as unwatched changes, and nothing is queued. Then the watchers catch up,
//! normally from the revisions in memory. A stream that was quiet for an interval is released immediately.

use std::{collections::BTreeSet, time::Duration};

use mvcc::MvccError;
use types::Moment;

use super::Hub;
use crate::{
    limits::{GATHERED_MAX, Limits},
    request::StreamId,
    rows::PrevRows,
    slab::Slot,
    stream::Stream,
    watcher::Lag,
};

/// The streams with gathered events.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    /// Times of their releases.
    pub(super) due: BTreeSet<(Moment, Slot)>,
    /// Number of revisions since `due` was last empty.
    revisions: usize,
    /// Total size of their rows.
    bytes: usize,
}

impl Gathering {
    /// Adds a stream whose watchers have fallen behind.
    pub(super) fn add(&mut self, slot: Slot, stream: &Stream) {
        if self.due.is_empty() {
            (self.revisions, self.bytes) = (0, 0);
        }
        self.due.insert((stream.next_release, slot));
    }

    /// Counts a revision.
    pub(super) fn count(&mut self, bytes: usize) {
        self.revisions += 1;
        self.bytes += bytes;
    }

    /// Whether so much was gathered that the first events will soon no longer be in memory.
    fn is_full(&self, limits: &Limits) -> bool {
        let Limits { recent_revisions_max, recent_bytes_max, .. } = *limits;
        !self.due.is_empty()
            && (self.revisions >= recent_revisions_max / 2 || self.bytes >= recent_bytes_max / 2)
    }
}

impl Hub {
    /// From now on, a stream receives its events in batches, at least `interval` apart unless many events are waiting.
    /// Unknown streams are ignored.
    pub fn gather(&mut self, stream: StreamId, interval: Duration) {
        if let Some(slot) = self.by_id.get(&stream) {
            self.outbox.streams[*slot].gather = interval.min(GATHERED_MAX);
        }
    }

    /// When [`Hub::release_due`] must be called next.
    pub fn next_release(&self) -> Option<Moment> {
        self.gathering.due.first().map(|(due, _)| *due)
    }

    /// Releases the streams that are due. They receive their events with the next [`Hub::catch_up`].
    pub fn release_due(&mut self, now: Moment) {
        while let Some(&(due, slot)) = self.gathering.due.first()
            && due <= now
        {
            self.gathering.due.pop_first();
            let stream = &mut self.outbox.streams[slot];
            stream.next_release = now + stream.gather;
            self.resume(slot, Lag::Gathers);
        }
    }

    /// Sends all gathered events. Must be called before [`Hub::compacted`], so that no watcher is cancelled merely
    /// because its events were held back. `rows` is the store after the compaction.
    ///
    /// # Errors
    /// As [`Hub::catch_up`].
    pub fn release_all(&mut self, compacted: i64, rows: &impl PrevRows) -> Result<(), MvccError> {
        self.notify(rows)?;
        self.compacted = self.compacted.max(compacted);
        if !self.gathering.due.is_empty() {
            self.resume_gathered();
            self.serve_recent(rows)?;
            // Watchers that still need previous rows get another turn with the next `catch_up`.
            self.registry.lagging.wake_needy(&mut self.registry.watchers);
        }
        Ok(())
    }

    /// Releases gathered events early if they are about to be evicted from memory.
    pub(super) fn release_if_full(&mut self) {
        if self.gathering.is_full(&self.outbox.limits) {
            self.resume_gathered();
        }
    }

    fn resume_gathered(&mut self) {
        for (_, slot) in std::mem::take(&mut self.gathering.due) {
            self.resume(slot, Lag::Gathers);
        }
    }
}
