//! Large revisions, such as the deletion of a million keys. A watcher must receive all its events of a revision in one
//! reply, or in consecutive fragments. For a large revision, that reply is built incrementally.
//!
//! The watchers of such a revision fall behind, and its changes are then read twice from the history. The first pass
//! adds up the size of each reply, which needs no previous rows. The second pass encodes the replies for which there is
//! memory. Watchers whose reply is too large are cancelled as if the revision was compacted, so that their clients
//! list the keys again.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mvcc::RowRef;
use types::KeyRange;

use super::{Hub, catch_up::Job};
use crate::{
    effect::Effect,
    event::{Event, Mark, Prev, split},
    frame::Frame,
    index::{GroupId, Index},
    lagging::Wait,
    limits::LARGE_RANGES_MAX,
    rows::PrevRows,
    slab::Slot,
    slice::{Extent, HistoryChunk, HistoryQuery},
    watcher::{Options, State},
};

/// The cancel reason for a watcher whose reply is too large.
const TOO_LARGE: &str = "mainstay: the events of a revision need more memory than is free for watchers; list the keys \
                         again, or watch without prev_kv";

/// The minimum distance between two `Mark`s (recorded event offsets) in a reply, in bytes.
const MARK_BYTES: usize = 16 << 10;

/// The replies for one large revision, for the watchers that were waiting for this revision when building began.
#[derive(Debug)]
pub(super) struct Large {
    main: i64,
    /// The watched ranges. The hub's own groups may change meanwhile.
    index: Index,
    groups: BTreeMap<KeyRange, GroupId>,
    replies: BTreeMap<GroupId, Vec<Reply>>,
    is_measured: bool,
    /// The sub revision from which the next part is read.
    next_sub: i64,
    /// The events of the last part that are not encoded yet, each with the previous row that must be read first.
    waiting: VecDeque<(Event, Option<RowRef>)>,
}

/// The events for the watchers with the same range and options.
#[derive(Debug)]
struct Reply {
    options: Options,
    /// Their size, from the first pass.
    len: usize,
    /// `None` if there is no memory for them.
    body: Option<Vec<u8>>,
    /// Number of events in `body`.
    events: u32,
    marks: Vec<Mark>,
}

/// A finished reply.
struct Encoded {
    body: Bytes,
    events: u32,
    marks: Vec<Mark>,
    /// The body split into fragments, cached by the length of the frame's `Head`, which affects the split points.
    fragments: BTreeMap<usize, Vec<(Bytes, u32)>>,
}

impl Large {
    /// Calls `each` for the replies that include `event`.
    fn for_replies(&mut self, event: &Event, mut each: impl FnMut(&mut Reply)) {
        self.index.matches(event.key(), |group, _| {
            let replies = self.replies.get_mut(&group).into_iter().flatten();
            replies
                .filter(|reply| reply.body.is_some() && reply.options.wants(event.kind))
                .for_each(&mut each);
        });
    }

    /// Looks up the previous row of an event, if a reply needs it.
    fn find_prev(&mut self, event: &mut Event, compacted: i64, rows: &impl PrevRows) -> Option<RowRef> {
        let mut is_wanted = false;
        self.for_replies(event, |reply| is_wanted |= reply.options.prev_kv());
        if is_wanted { event.find_prev(self.main, compacted, rows) } else { None }
    }

    fn measure(&mut self, event: &Event, prev: Option<&RowRef>) {
        let without = event.entry_len_with(self.main, None);
        let with = event.entry_len_with(self.main, prev.map(|row| row.row_len as usize));
        self.for_replies(event, |reply| reply.len += if reply.options.prev_kv() { with } else { without });
    }

    /// Allocates memory for the replies, smallest first. A reply that would fit on its own, but not with the others, is
    /// deferred to a later pass. For replies larger than `small`, the limit is `free` instead of `max`. Returns whether
    /// there is anything to encode.
    fn allocate(&mut self, max: usize, free: usize, small: usize) -> bool {
        let mut replies: Vec<&mut Reply> = self.replies.values_mut().flatten().collect();
        replies.sort_by_key(|reply| reply.len);
        let mut total = 0;
        for reply in replies {
            let room = if reply.len <= small { max } else { free };
            reply.body = (total + reply.len <= room).then(|| Vec::with_capacity(reply.len));
            match reply.body {
                Some(_) => total += reply.len,
                None if reply.len <= room => reply.len = 0,
                None => {}
            }
        }
        for replies in self.replies.values_mut() {
            replies.retain(|reply| reply.body.is_some() || reply.len > 0);
        }
        (self.is_measured, self.next_sub) = (true, 0);
        total > 0
    }

    /// Encodes the waiting events up to the first one whose previous row is not read. Returns the rows to read next,
    /// about `bytes_max` in total.
    fn encode(&mut self, bytes_max: usize) -> Vec<RowRef> {
        let main = self.main;
        while let Some((event, _)) = self.waiting.pop_front_if(|(_, unread)| unread.is_none()) {
            self.for_replies(&event, |Reply { options, body, events, marks, .. }| {
                let Some(body) = body else { return };
                event.encode_entry(main, options.prev_kv(), body);
                *events += 1;
                if body.len() >= marks.last().map_or(0, |(offset, _)| *offset) + MARK_BYTES {
                    marks.push((body.len(), *events));
                }
            });
        }
        let mut bytes = 0;
        let fits = |row: &&RowRef| {
            let had_room = bytes < bytes_max.max(1);
            bytes += row.row_len as usize;
            had_room
        };
        self.waiting.iter().filter_map(|(_, unread)| unread.as_ref()).take_while(fits).cloned().collect()
    }
}

impl Hub {
    /// Whether a revision with this number of changes is large.
    pub fn is_large(&self, changes: usize) -> bool {
        changes > self.outbox.limits.large_rows
    }

    /// Like [`Hub::record`], for a large revision whose keys are between `first` and `last`, both inclusive. The time
    /// does not depend on the number of changes.
    ///
    /// # Errors
    /// Like [`Hub::notify`].
    ///
    /// # Panics
    /// Panics if the revision is not newer than all earlier ones.
    pub fn record_large(
        &mut self,
        main: i64,
        (first, last): (&[u8], &[u8]),
        rows: &impl PrevRows,
    ) -> Result<(), mvcc::MvccError> {
        assert!(main > self.head, "revision {main} after {}", self.head);
        self.notify(rows)?;
        self.head = main;
        self.recent.skip_to(main);
        self.gathering.count(self.outbox.limits.recent_bytes_max);
        if !self.registry.index.touches(first, last) {
            return Ok(());
        }
        let touches = |range: &KeyRange| range.contains(first) || (first..=last).contains(&&range.key[..]);
        let registry = &self.registry;
        let synced = registry.watchers.iter().filter(|(_, watcher)| watcher.state == State::Synced);
        let touched = synced.filter(|(_, watcher)| {
            watcher.next_rev <= main && touches(&registry.index.group(watcher.group).range)
        });
        for (slot, stream) in touched.map(|(slot, watcher)| (slot, watcher.stream)).collect::<Vec<_>>() {
            let wait = self.wait_on(stream);
            self.registry.fall_behind(slot, main, wait);
        }
        Ok(())
    }

    /// Begins the replies for the watchers that need a large revision next.
    pub(super) fn begin_large(&mut self, main: i64) {
        self.registry.lagging.wake_needy(&mut self.registry.watchers);
        let mut index = Index::default();
        let mut groups = BTreeMap::new();
        let mut replies: BTreeMap<GroupId, Vec<Reply>> = BTreeMap::new();
        let mut ranges = 0;
        for slot in self.ready_at(main) {
            let watcher = &self.registry.watchers[slot];
            let range = &self.registry.index.group(watcher.group).range;
            ranges += usize::from(!range.is_single() && !groups.contains_key(range));
            if ranges > LARGE_RANGES_MAX {
                break;
            }
            let group = *groups.entry(range.clone()).or_insert_with(|| index.group_for(range.clone()));
            let replies = replies.entry(group).or_default();
            let options = watcher.options;
            if replies.iter().all(|reply| reply.options != options) {
                replies.push(Reply { options, len: 0, body: Some(Vec::new()), events: 0, marks: Vec::new() });
            }
        }
        if !replies.is_empty() {
            let waiting = VecDeque::new();
            self.read_part(Box::new(Large {
                main,
                index,
                groups,
                replies,
                is_measured: false,
                next_sub: 0,
                waiting,
            }));
        }
    }

    /// Handles the next part of the revision, or the end of the revision if the part is empty.
    pub(super) fn part_read(&mut self, mut large: Box<Large>, chunk: HistoryChunk, rows: &impl PrevRows) {
        let Some(last_sub) = chunk.last_sub else {
            let limits = self.outbox.limits;
            let unsent: usize = self.large_replies.iter().map(Bytes::len).sum();
            let max = limits.large_replies_bytes_max;
            let small = limits.stream_bytes_max;
            if !large.is_measured && large.allocate(max, max.saturating_sub(unsent), small) {
                return self.read_part(large);
            }
            return self.end_large(*large);
        };
        large.next_sub = last_sub + 1;
        for mut event in chunk.slice.batches.into_iter().flat_map(|batch| batch.events) {
            let prev = large.find_prev(&mut event, self.compacted, rows);
            if large.is_measured {
                large.waiting.push_back((event, prev));
            } else {
                large.measure(&event, prev.as_ref());
            }
        }
        self.encode_on(large);
    }

    /// Handles the previous rows that were requested last.
    pub(super) fn large_rows_read(&mut self, mut large: Box<Large>, values: Vec<Bytes>) {
        let unread = large.waiting.iter_mut().filter(|(_, unread)| unread.is_some());
        for ((event, unread), value) in unread.zip(values) {
            (event.prev, *unread) = (Prev::Row(value), None);
        }
        if large.main - 1 < self.compacted {
            // The rows that are still unread may have been deleted since they were looked up.
            for (event, unread) in large.waiting.iter_mut().filter(|(_, unread)| unread.is_some()) {
                (event.prev, *unread) = (Prev::Absent, None);
            }
        }
        self.encode_on(large);
    }

    fn encode_on(&mut self, mut large: Box<Large>) {
        let rows = large.encode(self.outbox.limits.prev_bytes_max);
        if rows.is_empty() {
            return self.read_part(large);
        }
        let job = self.new_job(Job::Large(large));
        self.outbox.effects.push(Effect::ReadRows { job, rows });
    }

    fn read_part(&mut self, large: Box<Large>) {
        let main = large.main;
        let extent = Extent::Part { from_sub: large.next_sub };
        if self.ready_at(main).next().is_none() {
            // The watchers of this revision were cancelled.
            return self.registry.lagging.wake_needy(&mut self.registry.watchers);
        }
        let bytes_max = self.outbox.limits.slice_bytes_max;
        let rows_max = self.outbox.limits.large_rows.max(1);
        let job = self.new_job(Job::Large(large));
        let query = HistoryQuery { job, from: main, to: main, bytes_max, rows_max, extent };
        self.outbox.effects.push(Effect::ReadHistory(query));
    }

    fn end_large(&mut self, large: Large) {
        let Large { main, groups, replies, .. } = large;
        let mut encoded = BTreeMap::new();
        for (group, Reply { options, body, events, marks, .. }) in replies
            .into_iter()
            .flat_map(|(group, replies)| replies.into_iter().map(move |reply| (group, reply)))
        {
            let reply =
                body.map(|body| Encoded { body: body.into(), events, marks, fragments: BTreeMap::new() });
            let large = reply.iter().map(|reply| &reply.body);
            self.large_replies
                .extend(large.filter(|body| body.len() > self.outbox.limits.stream_bytes_max).cloned());
            encoded.insert((group, options), reply);
        }
        self.registry.lagging.wake_needy(&mut self.registry.watchers);
        for slot in self.ready_at(main).collect::<Vec<_>>() {
            let watcher = &self.registry.watchers[slot];
            let group = groups.get(&self.registry.index.group(watcher.group).range);
            match group.and_then(|group| encoded.get_mut(&(*group, watcher.options))) {
                Some(Some(reply)) => self.send_large(slot, main, reply),
                Some(None) => self.cancel_too_large(slot, main),
                // A later pass serves this watcher.
                None => {}
            }
        }
    }

    fn send_large(
        &mut self,
        slot: Slot,
        main: i64,
        Encoded { body, events, marks, fragments }: &mut Encoded,
    ) {
        self.registry.leave_queue(slot);
        let watcher = &mut self.registry.watchers[slot];
        // A large body is queued even if the stream is full: its memory is already allocated, and rebuilding it would
        // be slow.
        let is_large = body.len() > self.outbox.limits.stream_bytes_max;
        if *events > 0 {
            if !is_large && !self.outbox.takes_events(watcher.stream) {
                return self.registry.owe(slot, main, Wait::Stream);
            }
            watcher.advance(main, main + 1);
            let header = self.outbox.header(main);
            self.outbox.send_split(watcher, header, body, *events, |head_len, limit| {
                fragments.entry(head_len).or_insert_with(|| split(body, marks, head_len, limit)).clone()
            });
        }
        if main < self.head {
            self.registry.owe(slot, main + 1, Wait::NextRound);
        } else {
            self.registry.sync(slot, main + 1);
        }
    }

    fn cancel_too_large(&mut self, slot: Slot, main: i64) {
        self.registry.compact(slot);
        let watcher = &self.registry.watchers[slot];
        let head = self.outbox.header(0).watch_id(watcher.id).canceled().compact_revision(main + 1);
        self.outbox.send(watcher.stream, Frame::with_reason(head, TOO_LARGE));
    }

    /// The watchers that need `main` next, and are not waiting for their streams.
    pub(super) fn ready_at(&self, main: i64) -> impl Iterator<Item = Slot> {
        let slots = self.registry.lagging.between(main, main).map(|(_, slot)| slot);
        slots.filter(|slot| self.is_ready(*slot) || self.awaits_rows(*slot))
    }
}
