//! The hub, with all streams and watchers of a member.

mod catch_up;
mod gather;
mod large;
mod notify;
mod progress;
mod requests;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use types::{
    KeyRange, Moment,
    mutant::{self, Mutant},
};

use self::{catch_up::Job, gather::Gathering, notify::Fresh};
use crate::{
    effect::Effect,
    frame::{Frame, HeaderFacts},
    lagging::Wait,
    limits::Limits,
    registry::Registry,
    request::StreamId,
    slab::Slot,
    slice::{JobId, Recent},
    stream::{Outbox, Stream},
    watcher::{Lag, State},
};

/// Statistics for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Open streams.
    pub streams: usize,
    /// Number of watchers. A watcher that was cancelled by a compaction is still counted until its client cancels it.
    pub watchers: usize,
    /// Watchers that are behind, except those that only gather events.
    pub lagging: usize,
    /// Number of queued events since the start, counted for each watcher.
    pub events_total: u64,
    /// Events that are queued but not sent.
    pub events_queued: usize,
    /// Bytes that are queued but not sent. Shared bytes are counted for every stream that shares them.
    pub bytes_queued: usize,
}

/// A watcher that is behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behind {
    /// Its stream.
    pub stream: StreamId,
    /// The watched range.
    pub range: KeyRange,
    /// Number of revisions that it has not received.
    pub revisions: i64,
}

/// All streams and watchers of a member, with no clock or I/O.
///
/// After each call, the caller must execute [`Hub::take_effects`]. After each round of calls, it must call
/// [`Hub::catch_up`] once.
#[derive(Debug)]
pub struct Hub {
    outbox: Outbox,
    registry: Registry,
    by_id: BTreeMap<StreamId, Slot>,
    /// The newest revision that was recorded.
    head: i64,
    /// The oldest readable revision; -1 before the first compaction.
    compacted: i64,
    recent: Recent,
    /// The running read.
    job: Option<(JobId, Job)>,
    /// Number of the last read.
    last_job: JobId,
    /// Whether the last read was for previous rows of recent changes. If so, a read of history has priority next.
    fetched_recent: bool,
    /// Whether the last read of history was for the watcher that is furthest behind.
    sweeps: bool,
    /// Times of the next progress tick of each stream.
    ticks: BTreeSet<(Moment, Slot)>,
    /// Changes that synced watchers have not received yet.
    fresh: Fresh,
    gathering: Gathering,
    /// The events of large revisions that are still being sent.
    large_replies: Vec<Bytes>,
}

impl Hub {
    /// Creates a hub without streams, for a store with the revision `head` and the compacted revision
    /// `compacted`.
    ///
    /// # Panics
    /// Panics if `limits` do not allow any progress.
    pub fn new(limits: Limits, head: i64, compacted: i64) -> Hub {
        let Limits { slice_bytes_max, slice_rows_max, reply_revisions_max, .. } = limits;
        assert!(
            slice_bytes_max.min(slice_rows_max).min(reply_revisions_max) > 0,
            "no watcher could catch up"
        );
        Hub {
            outbox: Outbox { limits, ..Outbox::default() },
            registry: Registry::default(),
            by_id: BTreeMap::new(),
            head,
            compacted,
            recent: Recent::new(head),
            job: None,
            last_job: JobId::default(),
            fetched_recent: false,
            sweeps: false,
            ticks: BTreeSet::new(),
            fresh: Fresh::default(),
            gathering: Gathering::default(),
            large_replies: Vec::new(),
        }
    }

    /// Sets the fields of all later reply headers.
    pub fn set_header_facts(&mut self, facts: HeaderFacts) {
        self.outbox.set_facts(facts);
    }

    /// Opens a stream. Its progress ticks occur every `progress_interval`, counted from `now`. The caller adds the
    /// random jitter of up to 10 % (contract/semantics.md 5.12).
    ///
    /// # Panics
    /// Panics if the stream is already open, or if the interval is zero.
    pub fn open_stream(&mut self, id: StreamId, progress_interval: Duration, now: Moment) {
        assert!(progress_interval > Duration::ZERO, "progress ticks need time between them");
        let next_tick = now + progress_interval;
        let slot = self.outbox.streams.insert(Stream {
            id,
            watchers: BTreeMap::new(),
            next_auto_id: 0,
            frames: VecDeque::new(),
            queued: 0,
            parked: false,
            progress_interval,
            next_tick,
            gather: Duration::ZERO,
            next_release: now,
        });
        let earlier = self.by_id.insert(id, slot);
        assert!(earlier.is_none(), "stream numbers are used once");
        self.ticks.insert((next_tick, slot));
    }

    /// Closes a stream and removes its watchers without replies. Unknown streams are ignored.
    pub fn close_stream(&mut self, id: StreamId) {
        let Some(slot) = self.by_id.remove(&id) else { return };
        let stream = self.outbox.streams.remove(slot);
        self.outbox.queued -= stream.queued;
        self.ticks.remove(&(stream.next_tick, slot));
        self.gathering.due.remove(&(stream.next_release, slot));
        for watcher in stream.watchers.into_values() {
            self.registry.remove(watcher);
        }
    }

    /// Moves all effects since the last call to `out`, which must be empty. Its memory is reused.
    pub fn take_effects(&mut self, out: &mut Vec<Effect>) {
        assert!(out.is_empty(), "effects that were not carried out would be lost");
        std::mem::swap(&mut self.outbox.effects, out);
    }

    /// Records that the next `frames` frames of a stream were sent. Unknown streams are ignored.
    ///
    /// # Panics
    /// Panics if fewer frames are queued.
    pub fn sent(&mut self, stream: StreamId, frames: usize) {
        let Some(&slot) = self.by_id.get(&stream) else { return };
        if self.outbox.sent(slot, frames) {
            self.resume(slot, Lag::Stream);
        }
    }

    /// Records a compaction. Watchers that still need compacted revisions are cancelled.
    pub fn compacted(&mut self, compacted: i64) {
        self.assert_notified();
        self.compacted = self.compacted.max(compacted);
        while let Some((next_rev, slot)) = self.registry.lagging.oldest()
            && next_rev < self.compacted
        {
            if mutant::is_on(Mutant::SkipCompacted) {
                self.registry.leave_queue(slot);
                self.registry.owe(slot, self.compacted, Wait::ThisRound);
                continue;
            }
            self.cancel_compacted(slot);
        }
    }

    /// Records that a leader's snapshot has replaced the store. Every event that watchers have not received is read
    /// from the new store (contract/semantics.md 5.19), and no watcher receives older revisions again.
    pub fn reset(&mut self, head: i64, compacted: i64) {
        self.assert_notified();
        let next_rev = self.head + 1;
        self.job = None;
        self.registry.lagging.wake_needy(&mut self.registry.watchers);
        self.recent = Recent::new(head);
        self.head = head;
        self.compacted = compacted;
        let watchers: Vec<Slot> = self.registry.watchers.iter().map(|(slot, _)| slot).collect();
        for slot in watchers {
            self.reset_watcher(slot, next_rev);
        }
        self.compacted(compacted);
    }

    /// Updates a watcher's state after a reset has changed the head revision. If the watcher was synced, it has
    /// received everything below `next_rev`.
    fn reset_watcher(&mut self, slot: Slot, next_rev: i64) {
        let watcher = &mut self.registry.watchers[slot];
        match watcher.state {
            State::Synced => {
                let future = mutant::is_on(Mutant::FutureWatchNow);
                watcher.next_rev = if future { next_rev } else { watcher.next_rev.max(next_rev) };
                if mutant::is_on(Mutant::TimeTravel) {
                    watcher.next_rev = self.compacted.max(1);
                }
                let stream = watcher.stream;
                let next_rev = watcher.next_rev;
                if next_rev <= self.head {
                    let wait = self.wait_on(stream);
                    self.registry.fall_behind(slot, next_rev, wait);
                }
            }
            State::Lagging(_) if watcher.next_rev > self.head => {
                let next_rev = watcher.next_rev;
                self.registry.leave_queue(slot);
                self.registry.sync(slot, next_rev);
            }
            State::Lagging(_) | State::Compacted => {}
        }
    }

    /// Returns the statistics. O(streams + queued frames).
    pub fn stats(&self) -> Stats {
        Stats {
            streams: self.by_id.len(),
            watchers: self.registry.watchers.len(),
            lagging: self.registry.lagging.len(),
            events_total: self.outbox.events_total,
            events_queued: (self.outbox.streams.iter())
                .flat_map(|(_, stream)| stream.frames.iter().map(|(_, events)| events))
                .sum(),
            bytes_queued: self.outbox.queued,
        }
    }

    /// Up to `max` watchers that are behind, starting with the one that is furthest behind.
    pub fn furthest_behind(&self, max: usize) -> Vec<Behind> {
        let lagging = self.registry.lagging.by_revision();
        let slow =
            lagging.filter(|(_, slot)| self.registry.watchers[*slot].state != State::Lagging(Lag::Gathers));
        let behind = slow.take(max).map(|(next_rev, slot)| {
            let watcher = &self.registry.watchers[slot];
            Behind {
                stream: self.outbox.streams[watcher.stream].id,
                range: self.registry.index.group(watcher.group).range.clone(),
                revisions: self.head + 1 - next_rev,
            }
        });
        behind.collect()
    }

    /// Only [`Stats::events_total`], which is available without counting.
    pub fn events_total(&self) -> u64 {
        self.outbox.events_total
    }

    /// Resumes the watchers of a stream that were waiting for `awaited`.
    fn resume(&mut self, stream: Slot, awaited: Lag) {
        for &slot in self.outbox.streams[stream].watchers.values() {
            let watcher = &self.registry.watchers[slot];
            if watcher.state == State::Lagging(awaited) {
                let next_rev = watcher.next_rev;
                self.registry.leave_queue(slot);
                self.registry.owe(slot, next_rev, Wait::ThisRound);
            }
        }
    }

    /// Cancels a watcher that needs compacted revisions. Its id stays in use.
    fn cancel_compacted(&mut self, slot: Slot) {
        self.registry.compact(slot);
        let watcher = &self.registry.watchers[slot];
        let head = self.outbox.header(0).watch_id(watcher.id).canceled().compact_revision(self.compacted);
        self.outbox.send(watcher.stream, Frame::control(head));
    }
}
