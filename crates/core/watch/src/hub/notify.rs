//! Sends applied changes to synced watchers.
//!
//! Changes are recorded revision by revision, but watchers are notified once for all entries that were
//! committed together. If many revisions arrive at a time, a watcher receives them in one reply, and all
//! watchers of the same range share its events.

use bytes::Bytes;
use mvcc::{Change, MvccError, RowRef};
use smallvec::SmallVec;

use super::Hub;
use crate::{
    event::{Event, Prev},
    frame::Head,
    index::GroupId,
    lagging::Wait,
    limits::{HITS_KEPT, Limits},
    rows::PrevRows,
    slab::Slot,
    slice::Batch,
    stream::Outbox,
    watcher::Options,
};

/// Recorded changes that watchers have not been notified of yet.
#[derive(Debug, Default)]
pub(super) struct Fresh {
    batches: Vec<Batch>,
    /// For each watched batch, the rows that its changes replaced.
    replaced: Vec<SmallVec<Option<RowRef>, 1>>,
    /// Watched events by group.
    hits: Vec<Hit>,
    /// Total size of the new rows and the rows that they replaced.
    bytes: usize,
    /// The last encoded events. Different groups often watch the same events.
    encoded: Option<(EventIndexes, bool, Bytes)>,
}

/// The indexes of a batch and of an event.
type EventIndex = (u32, u32);

/// Stored inline, because most groups have only a few events at a time.
type EventIndexes = SmallVec<EventIndex, 4>;

/// An event for the synced watchers of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Hit {
    group: GroupId,
    event_index: EventIndex,
}

/// The events for watchers with the same range and options.
enum GroupEvents {
    /// All events are filtered out.
    None,
    /// These encoded events of the revisions from `first` to `last`.
    Events { first: i64, last: i64, header: Head, body: Bytes, count: u32 },
    /// Previous rows must be read by another thread, from the revision `first` on.
    Unread { first: i64 },
}

impl Hub {
    /// Records the changes of the next revision, in order. `rows` must be the store after this revision.
    /// Costs little if the keys are not watched. Between this call and [`Hub::notify`], no other method may
    /// be called.
    ///
    /// # Errors
    /// Like [`Hub::notify`], which is called if enough changes are recorded.
    ///
    /// # Panics
    /// Panics if the revision is not newer than all earlier ones, or if the changes belong to several
    /// revisions.
    pub fn record(&mut self, changes: &[Change], rows: &impl PrevRows) -> Result<(), MvccError> {
        let Some(first) = changes.first() else { return Ok(()) };
        let main = first.revision.main;
        assert!(main > self.head, "revision {main} after {}", self.head);
        assert!(changes.iter().all(|change| change.revision.main == main), "one revision at a time");
        if self.registry.watchers.len() == 0 {
            // There are no watchers. Later watchers read older changes from the history.
            self.head = main;
            self.recent.skip_to(main);
            return Ok(());
        }
        let limits = self.outbox.limits;
        // This revision may need more previous rows than can be read immediately.
        let alone = changes.len() > limits.prev_rows_inline_max;
        // Watchers may also request the previous pairs.
        let prev_len = |change: &Change| change.prev.as_ref().map_or(0, |prev| prev.row_len as usize);
        let bytes = changes.iter().map(|change| change.row.len() + prev_len(change)).sum::<usize>();
        let is_large = bytes > limits.large_bytes
            && changes.iter().map(|change| change.row.len()).sum::<usize>() > limits.large_bytes;
        if is_large || self.is_large(changes.len()) {
            let keys = || changes.iter().map(Change::key);
            return self.record_large(main, keys().min().zip(keys().max()).unwrap_or_default(), rows);
        }
        let Fresh { batches, bytes: gathered, .. } = &self.fresh;
        if alone || batches.len() >= limits.reply_revisions_max || gathered + bytes > limits.reply_bytes_max {
            self.notify(rows)?;
        }
        let batch = Batch { main, events: changes.iter().map(Event::from_change).collect() };
        self.head = main;
        self.gathering.count(bytes);
        let Fresh { batches, replaced, hits, bytes: gathered, .. } = &mut self.fresh;
        let batch_index = batches.len() as u32;
        let before = hits.len();
        for (number, event) in (0..).zip(&batch.events) {
            self.registry.index.matches(event.key(), |group, watchers| {
                if !watchers.synced.is_empty() {
                    hits.push(Hit { group, event_index: (batch_index, number) });
                }
            });
        }
        let is_watched = hits.len() > before;
        if !is_watched && batches.is_empty() {
            self.recent.push(batch, &limits);
            return Ok(());
        }
        let before = if is_watched {
            changes.iter().map(|change| change.prev.clone()).collect()
        } else {
            SmallVec::new()
        };
        batches.push(batch);
        replaced.push(before);
        *gathered += bytes;
        if alone { self.notify(rows) } else { Ok(()) }
    }

    /// Sends synced watchers all changes since the last call. `rows` must be the current store.
    ///
    /// # Errors
    /// Fails if a previous pair is unreadable. Some watchers may already have received their events, so the
    /// member must stop.
    pub fn notify(&mut self, rows: &impl PrevRows) -> Result<(), MvccError> {
        if self.fresh.batches.is_empty() {
            return Ok(());
        }
        let mut fresh = std::mem::take(&mut self.fresh);
        let mut hits = std::mem::take(&mut fresh.hits);
        hits.sort_unstable();
        for hits in hits.chunk_by(|a, b| a.group == b.group) {
            self.notify_group(hits, &mut fresh, rows)?;
        }
        for batch in fresh.batches.drain(..) {
            self.recent.push(batch, &self.outbox.limits);
        }
        // Kept, to reuse its memory.
        fresh.replaced.clear();
        hits.clear();
        hits.shrink_to(HITS_KEPT);
        self.fresh = Fresh { hits, bytes: 0, encoded: None, ..fresh };
        Ok(())
    }

    /// Sends the events in `hits` to the synced watchers of their group.
    fn notify_group(
        &mut self,
        hits: &[Hit],
        fresh: &mut Fresh,
        rows: &impl PrevRows,
    ) -> Result<(), MvccError> {
        // Encoded events, keyed by options and first event. The first event differs for watchers with a future start
        // revision.
        let mut made: SmallVec<(Options, usize, GroupEvents), 1> = SmallVec::new();
        let mut fallen: Vec<(Slot, i64, Wait)> = Vec::new();
        for &slot in &self.registry.index.group(hits[0].group).synced {
            let watcher = &mut self.registry.watchers[slot];
            let start = hits.partition_point(|hit| fresh.main(hit.event_index) < watcher.next_rev);
            if start == hits.len() {
                continue;
            }
            let options = watcher.options;
            let known = made.iter().position(|(of, from, _)| (*of, *from) == (options, start));
            let at = match known {
                Some(at) => at,
                None => {
                    let events = fresh.events(&hits[start..], options, self.compacted, &self.outbox, rows)?;
                    made.push((options, start, events));
                    made.len() - 1
                }
            };
            match &made[at].2 {
                GroupEvents::None => {}
                GroupEvents::Events { first, .. } if self.outbox.gathers(watcher.stream) => {
                    fallen.push((slot, *first, Wait::Release));
                }
                GroupEvents::Events { first, .. } if !self.outbox.takes_events(watcher.stream) => {
                    fallen.push((slot, *first, Wait::Stream));
                }
                GroupEvents::Events { first, last, header, body, count } => {
                    watcher.advance(*first, last + 1);
                    self.outbox.send_events(watcher, *header, body, *count);
                }
                GroupEvents::Unread { first } => fallen.push((slot, *first, Wait::ThisRound)),
            }
        }
        for (slot, first, wait) in fallen {
            self.registry.fall_behind(slot, first, wait);
            if wait == Wait::Release {
                let stream = self.registry.watchers[slot].stream;
                self.gathering.add(stream, &self.outbox.streams[stream]);
            }
        }
        Ok(())
    }

    /// Checks the precondition of all other calls.
    pub(super) fn assert_notified(&self) {
        debug_assert!(
            self.fresh.batches.is_empty(),
            "changes were recorded that watchers were not notified of"
        );
    }
}

impl Fresh {
    /// The revision of an event.
    fn main(&self, (batch, _): EventIndex) -> i64 {
        self.batches[batch as usize].main
    }

    fn event(&mut self, (batch, event): EventIndex) -> &mut Event {
        &mut self.batches[batch as usize].events[event as usize]
    }

    /// The events for watchers with these options that have received none of `hits` yet.
    fn events(
        &mut self,
        hits: &[Hit],
        options: Options,
        compacted: i64,
        outbox: &Outbox,
        rows: &impl PrevRows,
    ) -> Result<GroupEvents, MvccError> {
        let event_indexes = hits.iter().map(|hit| hit.event_index);
        let wanted: EventIndexes =
            event_indexes.filter(|event_index| options.wants(self.event(*event_index).kind)).collect();
        let (Some(&first), Some(&last)) = (wanted.first(), wanted.last()) else {
            return Ok(GroupEvents::None);
        };
        let first = self.main(first);
        let last = self.main(last);
        let count = u32::try_from(wanted.len()).expect("events are numbered with 32 bits");
        let with_prev = options.prev_kv();
        let header = outbox.header(last);
        if let Some((same, same_prev, body)) = &self.encoded
            && (same, *same_prev) == (&wanted, with_prev)
        {
            return Ok(GroupEvents::Events { first, last, header, body: body.clone(), count });
        }
        if with_prev && !self.read_prev_rows(&wanted, compacted, &outbox.limits, rows)? {
            return Ok(GroupEvents::Unread { first });
        }
        let body = self.encode(&wanted, with_prev);
        self.encoded = Some((wanted, with_prev, body.clone()));
        Ok(GroupEvents::Events { first, last, header, body, count })
    }

    fn encode(&self, wanted: &[EventIndex], with_prev: bool) -> Bytes {
        let events = || {
            wanted.iter().map(|(batch, event)| {
                let batch = &self.batches[*batch as usize];
                (batch.main, &batch.events[*event as usize])
            })
        };
        let len = events().map(|(main, event)| event.entry_len(main, with_prev)).sum();
        let mut body = Vec::with_capacity(len);
        events().for_each(|(main, event)| event.encode_entry(main, with_prev, &mut body));
        body.into()
    }

    /// Reads the previous rows of `wanted`, unless there are too many; that limit applies only when a single revision
    /// is recorded. Returns whether all rows were read.
    fn read_prev_rows(
        &mut self,
        wanted: &[EventIndex],
        compacted: i64,
        limits: &Limits,
        rows: &impl PrevRows,
    ) -> Result<bool, MvccError> {
        let mut found = Vec::new();
        for &event_index in wanted {
            found.extend(self.find_prev_row(event_index, compacted, rows).map(|row| (event_index, row)));
        }
        if self.batches.len() == 1 && !limits.are_few(found.iter().map(|(_, row)| row)) {
            return Ok(false);
        }
        // Try every row even after a miss, so that the disk reads the uncached rows in parallel.
        let mut has_all = true;
        for (event_index, row) in found {
            let prev = Prev::fetch(&row, rows)?;
            has_all &= prev != Prev::Unknown;
            self.event(event_index).prev = prev;
        }
        Ok(has_all)
    }

    /// The key's pair as it was before the event's revision. This is the pair that the change replaced, unless that
    /// pair belongs to the same revision.
    fn find_prev_row(
        &mut self,
        event_index: EventIndex,
        compacted: i64,
        rows: &impl PrevRows,
    ) -> Option<RowRef> {
        let main = self.main(event_index);
        let replaced = self.replaced[event_index.0 as usize][event_index.1 as usize].clone();
        let event = self.event(event_index);
        match replaced {
            Some(row) if row.rev.main < main && event.prev == Prev::Unknown => Some(row),
            _ => event.find_prev(main, compacted, rows),
        }
    }
}
