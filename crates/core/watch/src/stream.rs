//! Client streams and their queued replies.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use types::Moment;

use crate::{
    effect::Effect,
    event::split,
    frame::{FanOut, Frame, Head, HeaderFacts},
    limits::Limits,
    request::StreamId,
    slab::{Slab, Slot},
    watcher::Watcher,
};

/// A client stream.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) id: StreamId,
    /// The watchers by id. A watcher that was ended by a compaction stays until its client cancels it.
    pub(crate) watchers: BTreeMap<i64, Slot>,
    /// Where the search for a free id continues.
    pub(crate) next_auto_id: i64,
    /// The size and the number of events of each unsent frame, oldest first.
    pub(crate) frames: VecDeque<(usize, usize)>,
    /// The sum of these sizes.
    pub(crate) queued: usize,
    /// Whether the queue was full when events arrived. The stream's watchers fall behind until the queue has shrunk.
    pub(crate) parked: bool,
    /// The interval of progress ticks.
    pub(crate) progress_interval: Duration,
    /// The time of the next progress tick. Invariant: the hub's `ticks` contains it.
    pub(crate) next_tick: Moment,
    /// How long events are gathered; zero if they are sent immediately.
    pub(crate) gather: Duration,
    /// When gathered events may be sent.
    pub(crate) next_release: Moment,
}

/// Limits for one reply to a watcher that is behind. The reply's first revision may exceed them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReplyLimits {
    /// Size of the encoded events.
    pub(crate) bytes_max: usize,
    /// Number of revisions, at least 1.
    pub(crate) revisions_max: usize,
}

/// The streams and their effects. All frames are queued here, so the sizes are exact.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pub(crate) streams: Slab<Stream>,
    pub(crate) effects: Vec<Effect>,
    pub(crate) facts: HeaderFacts,
    /// The encoded prefix shared by all headers with the current `HeaderFacts`.
    pub(crate) begun: Head,
    pub(crate) limits: Limits,
    /// The sum of `queued` of all streams.
    pub(crate) queued: usize,
    /// Number of queued events since the start.
    pub(crate) events_total: u64,
}

impl Outbox {
    /// Sets the fields of later headers.
    pub(crate) fn set_facts(&mut self, facts: HeaderFacts) {
        if facts != self.facts {
            self.begun = Head::begin(&facts);
            self.facts = facts;
        }
    }

    /// The current limit for the queue of a stream.
    fn stream_bytes_allowed(&self) -> usize {
        let Limits { stream_bytes_max, stream_bytes_floor, queued_bytes_max, .. } = self.limits;
        if self.queued < queued_bytes_max {
            stream_bytes_max
        } else {
            stream_bytes_max.min(stream_bytes_floor)
        }
    }

    /// Whether the stream accepts events now. A full stream is parked until half of its queue is sent, so
    /// that the waiting watchers get their turn. An empty queue always accepts a reply.
    pub(crate) fn takes_events(&mut self, stream: Slot) -> bool {
        let allowed = self.stream_bytes_allowed();
        let stream = &mut self.streams[stream];
        stream.parked |= stream.queued > 0 && stream.queued >= allowed;
        !stream.parked
    }

    /// Whether the events for a stream are gathered.
    pub(crate) fn gathers(&self, stream: Slot) -> bool {
        self.streams[stream].gather > Duration::ZERO
    }

    /// The limits for one reply to a watcher that is behind. They are lower when memory is scarce.
    pub(crate) fn reply_limits(&self) -> ReplyLimits {
        let Limits { stream_bytes_floor, queued_bytes_max, reply_bytes_max, .. } = self.limits;
        let scarce = self.queued >= queued_bytes_max;
        let bytes_max = if scarce { reply_bytes_max.min(stream_bytes_floor) } else { reply_bytes_max };
        ReplyLimits { bytes_max, revisions_max: self.limits.reply_revisions_max }
    }

    /// Creates a head that contains only the header.
    pub(crate) fn header(&self, revision: i64) -> Head {
        self.begun.at(revision, self.facts.raft_term)
    }

    /// Queues a frame.
    pub(crate) fn send(&mut self, stream: Slot, frame: Frame) {
        self.charge(stream, frame.charge(), frame.events());
        self.effects.push(Effect::Send { stream: self.streams[stream].id, frame });
    }

    /// Counts a queued frame.
    fn charge(&mut self, stream: Slot, charge: usize, events: usize) {
        let to = &mut self.streams[stream];
        to.queued += charge;
        to.frames.push_back((charge, events));
        self.queued += charge;
        self.events_total += events as u64;
    }

    /// Queues events in one frame. If the previous watcher got the same events, this watcher is just added to the same
    /// `FanOut`.
    fn fan_out(&mut self, watcher: &Watcher, header: Head, body: &Bytes, count: u32) {
        if !matches!(self.effects.last(), Some(Effect::FanOut(last)) if last.has(&header, body)) {
            self.effects.push(Effect::FanOut(FanOut::new(header, body.clone(), count)));
        }
        let Some(Effect::FanOut(last)) = self.effects.last_mut() else { unreachable!("it was just added") };
        let charge = last.add(self.streams[watcher.stream].id, watcher.id);
        self.charge(watcher.stream, charge, count as usize);
    }

    /// Queues encoded events for a watcher. Splits them if they are large and the watcher allows it.
    pub(crate) fn send_events(&mut self, watcher: &mut Watcher, header: Head, body: &Bytes, count: u32) {
        self.send_split(watcher, header, body, count, |head_len, limit| split(body, &[], head_len, limit));
    }

    /// Like [`Outbox::send_events`]. `fragments` must return the same result as [`split`] for the given head length and
    /// limit.
    #[inline]
    pub(crate) fn send_split(
        &mut self,
        watcher: &mut Watcher,
        header: Head,
        body: &Bytes,
        count: u32,
        fragments: impl FnOnce(usize, usize) -> Vec<(Bytes, u32)>,
    ) {
        watcher.quiet = false;
        let limit = self.limits.fragment_bytes;
        if !watcher.fragment || count < 2 || header.watch_id(watcher.id).len() + body.len() < limit {
            return self.fan_out(watcher, header, body, count);
        }
        let head = header.watch_id(watcher.id);
        let parts = fragments(head.fragment().len(), limit);
        let last = parts.len() - 1;
        for (at, (part, count)) in parts.into_iter().enumerate() {
            let head = if at < last { head.fragment() } else { head };
            self.send(watcher.stream, Frame::with_events(head, part, count));
        }
    }

    /// Records that the oldest `frames` frames were sent. Returns whether the stream is no longer parked.
    pub(crate) fn sent(&mut self, stream: Slot, frames: usize) -> bool {
        let from = &mut self.streams[stream];
        assert!(frames <= from.frames.len(), "more was sent than was queued");
        let charge: usize = from.frames.drain(..frames).map(|(charge, _)| charge).sum();
        from.queued -= charge;
        self.queued -= charge;
        let allowed = self.stream_bytes_allowed();
        let from = &mut self.streams[stream];
        let resumed = from.parked && from.queued <= allowed / 2;
        from.parked &= !resumed;
        resumed
    }
}
