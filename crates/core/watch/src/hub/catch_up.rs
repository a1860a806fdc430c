//! Sends history to the watchers that are behind.

mod matches;

use bytes::Bytes;
use mvcc::MvccError;

use self::matches::{Matches, Missing, Next};
use super::{Hub, large::Large};
use crate::{
    effect::Effect,
    event::Prev,
    lagging::Wait,
    limits::LOOK_BACK_REVISIONS,
    rows::PrevRows,
    slab::Slot,
    slice::{Extent, HistoryChunk, HistoryQuery, JobId, Slice},
    watcher::{Lag, State},
};

/// A running read.
#[derive(Debug)]
pub(super) enum Job {
    /// Reads changes.
    Changes,
    /// Reads previous rows for this slice.
    PrevRows(Slice, Vec<Missing>),
    /// Reads changes or previous rows of a large revision.
    Large(Box<Large>),
}

impl Hub {
    /// Serves watchers that are behind, as far as possible without the disk, and requests at most one read for the
    /// remaining watchers. Must be called once per round of inputs. It costs nothing if no watcher is behind, and
    /// otherwise reads the revisions in memory at most once.
    ///
    /// # Errors
    /// Fails if a previous pair is unreadable. The store can then no longer be trusted.
    pub fn catch_up(&mut self, rows: &impl PrevRows) -> Result<(), MvccError> {
        self.notify(rows)?;
        self.release_if_full();
        if !self.large_replies.is_empty() {
            self.large_replies.retain(|body| !body.is_unique());
        }
        let missing = self.serve_recent(rows)?;
        if self.job.is_some() {
            return Ok(());
        }
        let history_waits = self.registry.lagging.has_ready();
        self.fetched_recent = match missing.first() {
            // If both history and previous rows are needed, the two kinds of read alternate.
            Some(first) if !history_waits || !self.fetched_recent => {
                self.read_rows(self.recent.slice.tail(first.main), missing);
                true
            }
            _ => {
                self.read_history();
                false
            }
        };
        Ok(())
    }

    /// Handles the result of [`Effect::ReadHistory`]. Outdated results are ignored.
    pub fn history_read(&mut self, job: JobId, chunk: HistoryChunk, rows: &impl PrevRows) {
        match self.take_job(job) {
            Some(Job::Changes) if chunk.is_large => return self.begin_large(chunk.slice.from),
            Some(Job::Changes) => {}
            Some(Job::Large(large)) => return self.part_read(large, chunk, rows),
            Some(Job::PrevRows(..)) | None => return,
        }
        let mut slice = chunk.slice;
        let missing = self.find_and_serve(&mut slice, rows);
        if missing.is_empty() {
            self.registry.lagging.wake_needy(&mut self.registry.watchers);
        } else {
            self.read_rows(slice, missing);
        }
    }

    /// Handles the result of [`Effect::ReadRows`]. `values` must be in the order of the requested rows. Outdated
    /// results are ignored.
    ///
    /// # Panics
    /// Panics unless there is one value per requested row.
    pub fn rows_read(&mut self, job: JobId, values: Vec<Bytes>, rows: &impl PrevRows) {
        let (mut slice, missing) = match self.take_job(job) {
            Some(Job::PrevRows(slice, missing)) => (slice, missing),
            Some(Job::Large(large)) => return self.large_rows_read(large, values),
            Some(Job::Changes) | None => return,
        };
        assert_eq!(values.len(), missing.len(), "one value per requested row");
        for (missing, value) in missing.iter().zip(values) {
            *slice.prev_mut(missing.main, missing.event) = Prev::Row(value);
        }
        self.registry.lagging.wake_needy(&mut self.registry.watchers);
        self.find_and_serve(&mut slice, rows);
        // Watchers that were added in the meantime may need other rows. Wake them so that they request those rows.
        self.registry.lagging.wake_needy(&mut self.registry.watchers);
    }

    /// Handles a read that failed because of a compaction. It is retried if watchers still need it.
    pub fn read_refused(&mut self, job: JobId) {
        if self.take_job(job).is_some() {
            self.registry.lagging.wake_needy(&mut self.registry.watchers);
        }
    }

    fn take_job(&mut self, job: JobId) -> Option<Job> {
        self.job.take_if(|(running, _)| *running == job).map(|(_, job)| job)
    }

    pub(super) fn new_job(&mut self, job: Job) -> JobId {
        self.last_job = JobId(self.last_job.0 + 1);
        self.job = Some((self.last_job, job));
        self.last_job
    }

    /// Serves watchers that only need the revisions in memory. If only a few previous rows are needed and all are in
    /// memory, they are read immediately, so that these watchers can catch up while writes continue. Otherwise the
    /// missing rows are returned.
    pub(super) fn serve_recent(&mut self, rows: &impl PrevRows) -> Result<Vec<Missing>, MvccError> {
        if !self.registry.lagging.has_ready() {
            return Ok(Vec::new());
        }
        let mut slice = std::mem::replace(&mut self.recent.slice, Slice::empty(0));
        let served = self.serve_recent_slice(&mut slice, rows);
        self.recent.slice = slice;
        served
    }

    fn serve_recent_slice(
        &mut self,
        slice: &mut Slice,
        rows: &impl PrevRows,
    ) -> Result<Vec<Missing>, MvccError> {
        let Some((served, mut matches)) = self.match_slice(slice) else { return Ok(Vec::new()) };
        let mut missing = matches.find_prev_rows(slice, self.compacted, rows);
        let few = self.outbox.limits.are_few(missing.iter().map(|missing| &missing.row));
        let tried = if few { &missing[..] } else { &[] };
        let mut has_all = few;
        for found in tried {
            let prev = Prev::fetch(&found.row, rows)?;
            has_all &= prev != Prev::Unknown;
            *slice.prev_mut(found.main, found.event) = prev;
        }
        self.serve(served, slice, &mut matches);
        for found in tried {
            slice.prev_mut(found.main, found.event).forget();
        }
        if has_all {
            return Ok(Vec::new());
        }
        // Rows that were compacted need no read.
        missing.retain(|found| *slice.prev_mut(found.main, found.event) == Prev::Unknown);
        Ok(missing)
    }

    /// Serves the watchers that need a slice of history. Returns the previous rows that some of them still
    /// need.
    fn find_and_serve(&mut self, slice: &mut Slice, rows: &impl PrevRows) -> Vec<Missing> {
        let Some((served, mut matches)) = self.match_slice(slice) else { return Vec::new() };
        let missing = matches.find_prev_rows(slice, self.compacted, rows);
        self.serve(served, slice, &mut matches);
        missing
    }

    /// The watchers whose next revision is in `slice` and that may be served now, in ascending order, with
    /// their matching events; `None` if there are none.
    fn match_slice(&self, slice: &Slice) -> Option<(Vec<Slot>, Matches)> {
        let served: Vec<Slot> = (self.registry.lagging.between(slice.from, slice.to))
            .filter(|(_, slot)| self.is_ready(*slot))
            .map(|(_, slot)| slot)
            .collect();
        let matches = (!served.is_empty()).then(|| Matches::new(&self.registry, &served, slice))?;
        Some((served, matches))
    }

    fn serve(&mut self, served: Vec<Slot>, slice: &Slice, matches: &mut Matches) {
        let recent = &self.recent.slice;
        // The revisions in memory may show that a watcher has no events after the slice.
        let later = (slice.to < self.head && recent.from <= slice.to + 1)
            .then(|| Matches::new(&self.registry, &served, recent));
        for slot in served {
            let group = self.registry.watchers[slot].group;
            let is_final = slice.to >= self.head
                || later.as_ref().is_some_and(|later| !later.has_after(group, &self.recent.slice, slice.to));
            self.serve_watcher(slot, slice, matches, is_final);
        }
    }

    /// Requests the changes for the next watcher, starting up to [`LOOK_BACK_REVISIONS`] earlier.
    fn read_history(&mut self) {
        // Every second read is for the watcher that is furthest behind. As that watcher advances, the same reads serve
        // all watchers that it reaches. Many watchers at different revisions thus need one extra pass over the history,
        // not one pass each.
        self.sweeps = !self.sweeps;
        let furthest = self.registry.lagging.furthest_ready().filter(|_| self.sweeps);
        let Some(leader) = furthest.or_else(|| self.registry.lagging.first()) else { return };
        let wanted = self.registry.watchers[leader].next_rev;
        let from = (self.registry.lagging.between(wanted - LOOK_BACK_REVISIONS, wanted))
            .find(|(_, slot)| self.is_ready(*slot))
            .map_or(wanted, |(next_rev, _)| next_rev);
        let to = self.recent.slice.from - 1;
        assert!(from <= to, "revisions in memory need no read");
        let limits = self.outbox.limits;
        let query = HistoryQuery {
            job: self.new_job(Job::Changes),
            from,
            to,
            bytes_max: limits.slice_bytes_max,
            rows_max: limits.slice_rows_max,
            extent: Extent::Revisions { large_rows: limits.large_rows, large_bytes: limits.large_bytes },
        };
        self.outbox.effects.push(Effect::ReadHistory(query));
    }

    /// Requests the missing rows of `slice`, and truncates the slice at the point where these rows exceed the limit.
    fn read_rows(&mut self, mut slice: Slice, mut missing: Vec<Missing>) {
        let first = missing[0].main;
        let of_first = missing.iter().take_while(|missing| missing.main == first);
        if of_first.map(|missing| missing.row.row_len as usize).sum::<usize>()
            > self.outbox.limits.large_bytes
            && self.ready_at(first).next().is_some()
        {
            return self.begin_large(first);
        }
        let mut bytes = 0_usize;
        let too_many = missing.iter().position(|missing| {
            bytes = bytes.saturating_add(missing.row.row_len as usize);
            bytes > self.outbox.limits.prev_bytes_max && missing.main > first
        });
        if let Some(too_many) = too_many {
            let end = missing[too_many].main;
            slice.truncate(end - 1);
            missing.retain(|missing| missing.main < end);
        }
        let rows = missing.iter().map(|missing| missing.row.clone()).collect();
        let job = self.new_job(Job::PrevRows(slice, missing));
        self.outbox.effects.push(Effect::ReadRows { job, rows });
    }

    pub(super) fn awaits_rows(&self, slot: Slot) -> bool {
        self.registry.watchers[slot].state == State::Lagging(Lag::Rows)
    }

    pub(super) fn is_ready(&self, slot: Slot) -> bool {
        matches!(self.registry.watchers[slot].state, State::Lagging(Lag::Round(_)))
    }

    /// Sends a watcher the events of `slice`, as far as its stream accepts them. `is_final` if it has no events after the slice.
    fn serve_watcher(&mut self, slot: Slot, slice: &Slice, matches: &mut Matches, is_final: bool) {
        self.registry.leave_queue(slot);
        loop {
            let watcher = &mut self.registry.watchers[slot];
            let takes_events = self.outbox.takes_events(watcher.stream);
            let limits = self.outbox.reply_limits();
            match matches.next(watcher, slice, limits) {
                Next::Nothing if slice.to >= self.head => return self.registry.sync(slot, slice.to + 1),
                Next::Nothing => return self.registry.owe(slot, slice.to + 1, Wait::NextRound),
                Next::Reply { first, .. } | Next::Unread { first } if !takes_events => {
                    return self.registry.owe(slot, first, Wait::Stream);
                }
                Next::Unread { first } => return self.registry.owe(slot, first, Wait::Rows),
                Next::Reply { first, last, body, events } => {
                    watcher.advance(first, last + 1);
                    if events > 0 {
                        // Some clients resume after the revision in the header.
                        let is_last = is_final && !matches.has_after(watcher.group, slice, last);
                        let header = self.outbox.header(if is_last { self.head } else { last });
                        self.outbox.send_events(watcher, header, &body, events);
                    }
                }
            }
        }
    }
}
