//! Large replies whose rows are sent in slices, all from the state that their request saw.
//!
//! At first a reply walks through the key index, and so blocks compactions. When one waits, the reply is *detached*: the
//! positions of its remaining rows are listed ahead, with a snapshot of the file. It then holds only the pages of that
//! snapshot, however much is written later, and [`Loans`] limits those.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex},
    time::Duration,
};

use mvcc::Lender;
use os::IgnorePoison;
use proto::etcdserverpb::RangeRequest;
use state::{RangeRest, RangeRows, Rejection, State, Subject};
use types::{
    Moment,
    mutant::{self, Mutant},
};

use super::{identity::judge, loans::Loans};
use crate::api::{Error, call::Reply, range_reply::RangeId};

/// How long a range that is too large to be detached may block a compaction, or keep a replaced state.
const BLOCKING_MAX: Duration = Duration::from_secs(300);
/// A range whose client reads no row for this long is dropped.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// See the module.
#[derive(Default)]
pub(super) struct Ranges {
    last_id: u64,
    open: BTreeMap<RangeId, OpenRange>,
    /// The ranges that are being detached, a slice in each turn. Some may have ended.
    detaching: VecDeque<RangeId>,
    /// The memory of all detached slices.
    detached_bytes: u64,
    /// Whether a range may have begun since the last search for those to detach, and the revision of that search.
    is_unsearched: bool,
    searched_below: i64,
    pub(super) loans: Loans,
}

struct OpenRange {
    /// Slices that were listed ahead. They come before `rests`.
    detached: VecDeque<Slice>,
    stage: Stage,
    /// The slices that the client is reading.
    reading: Vec<Lender>,
    /// One for a range; a transaction can have several. Empty once the reply is detached.
    rests: VecDeque<Box<RangeRest>>,
    /// `None` for transactions and deletions, whose permissions are checked only once, at execution.
    reader: Option<Reader>,
    /// The original state, if it was replaced meanwhile.
    state: Option<OldState>,
    begun_at: Moment,
    used_at: Moment,
}

struct Slice {
    rows: RangeRows,
    lender: Option<Lender>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Nothing waits for it.
    Attached,
    /// It is detached, or about to be.
    Detaching,
    /// There was not enough memory to detach it.
    Blocking,
}

impl OpenRange {
    /// Lists the next slice of `rests`, which must not be empty.
    fn list(&mut self, state: &State, loans: &mut Loans) -> Result<Slice, Error> {
        let mut rows = with_state(&self.state, state, |state| state.next_rows(&mut self.rests[0]))?;
        let lender = loans.lend(&mut rows, self.state.is_some());
        self.rests.pop_front_if(|rest| rest.framed_bytes == 0);
        self.state.take_if(|_| self.rests.is_empty());
        Ok(Slice { rows, lender })
    }
}

/// A replaced state, shared by the reads that began with it. The lock is never contended: it only lets the core
/// move between threads.
pub(super) type OldState = Arc<Mutex<State>>;

/// Calls `read` with `old` if there is one, and otherwise with `current`.
pub(super) fn with_state<T>(old: &Option<OldState>, current: &State, read: impl FnOnce(&State) -> T) -> T {
    match old {
        Some(old) => read(&old.lock().ignore_poison()),
        None => read(current),
    }
}

/// A range request and its user.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) subject: Subject,
    pub(super) request: RangeRequest,
    /// The auth revision at the last check. While it is the same, permissions have not changed.
    pub(super) auth_revision: u64,
}

impl Reader {
    /// Fails if the permission for the read was revoked meanwhile.
    pub(super) fn judge_again(&mut self, state: &State) -> Result<(), Error> {
        let auth = state.auth();
        if auth.is_enabled() && self.auth_revision != auth.revision() {
            // A user that must log in again before its next call may still finish this call.
            let subject = Subject { revision: auth.revision(), ..self.subject.clone() };
            judge(state, &subject, &self.request)?;
        }
        self.auth_revision = auth.revision();
        Ok(())
    }
}

impl Ranges {
    /// Stores the remaining rows of a reply. `state` is the state that holds them, or `None` for the current state.
    pub(super) fn keep(
        &mut self,
        rests: VecDeque<Box<RangeRest>>,
        reading: Vec<Lender>,
        reader: Option<Reader>,
        state: Option<OldState>,
        now: Moment,
    ) -> RangeId {
        self.last_id += 1;
        let id = RangeId(self.last_id);
        let stage = if state.is_some() { Stage::Detaching } else { Stage::Attached };
        self.detaching.extend(state.is_some().then_some(id));
        self.is_unsearched = true;
        self.open.insert(
            id,
            OpenRange {
                detached: VecDeque::new(),
                stage,
                reading,
                rests,
                reader,
                state,
                begun_at: now,
                used_at: now,
            },
        );
        id
    }

    /// The next rows of a range. If the range was dropped, the error is the same as for a compacted revision.
    /// Permissions are checked again if they have changed, and the read ends if the required one was revoked. (Upstream
    /// aborts a range if any permission changes while its rows are listed. Once they are listed, it sends them all.)
    ///
    /// # Errors
    /// `Compacted`; a missing permission; `Storage`.
    pub(super) fn next_rows(&mut self, id: RangeId, state: &State, now: Moment) -> Result<Reply, Error> {
        let range = self.open.get_mut(&id).ok_or_else(|| Error::from(Rejection::Compacted))?;
        if let Some(Err(error)) = range.reader.as_mut().map(|reader| reader.judge_again(state)) {
            self.forget(id);
            return Err(error);
        }
        range.used_at = now;
        let Slice { rows, lender } = match range.detached.pop_front() {
            Some(slice) => {
                self.detached_bytes -= slice.rows.waiting_memory() as u64;
                slice
            }
            None => range.list(state, &mut self.loans)?,
        };
        range.reading.retain(Lender::is_out);
        range.reading.extend(lender);
        if range.rests.is_empty() && range.detached.is_empty() {
            self.forget(id);
        }
        Ok(Reply::RangeRows(rows))
    }

    /// Removes a range that has ended or whose client is gone.
    pub(super) fn forget(&mut self, id: RangeId) {
        let slices = self.open.remove(&id).into_iter().flat_map(|range| range.detached);
        self.detached_bytes -= slices.map(|slice| slice.rows.waiting_memory() as u64).sum::<u64>();
    }

    /// The state was replaced: open ranges continue with `old`, which is dropped when the last of them is detached.
    pub(super) fn keep_state(&mut self, old: &OldState) {
        self.loans.file_replaced();
        for range in self.open.values_mut().filter(|range| !range.rests.is_empty()) {
            range.state.get_or_insert_with(|| old.clone());
        }
        self.detach_below(i64::MAX);
    }

    /// Begins to detach the ranges that block a compaction to `revision`.
    pub(super) fn detach_below(&mut self, revision: i64) {
        if !self.is_unsearched && self.searched_below == revision
            || mutant::is_on(Mutant::ReaderHoldsCompaction)
        {
            return;
        }
        (self.is_unsearched, self.searched_below) = (false, revision);
        for (id, range) in &mut self.open {
            if range.stage == Stage::Attached && range.rests.iter().any(|rest| rest.pinned() < revision) {
                range.stage = Stage::Detaching;
                self.detaching.push_back(*id);
            }
        }
    }

    /// Whether [`Ranges::detach_step`] has work.
    pub(super) fn is_detaching(&self) -> bool {
        !self.detaching.is_empty()
    }

    /// Detaches one slice, if all detached slices have less than `bytes_max`.
    pub(super) fn detach_step(&mut self, state: &State, bytes_max: u64) {
        let Some(id) = self.detaching.pop_front() else { return };
        let Some(range) = self.open.get_mut(&id).filter(|range| !range.rests.is_empty()) else { return };
        if self.detached_bytes >= bytes_max {
            range.stage = Stage::Blocking;
            return;
        }
        let Ok(slice) = range.list(state, &mut self.loans) else { return self.forget(id) };
        if !slice.rows.is_empty() {
            self.detached_bytes += slice.rows.waiting_memory() as u64;
            range.detached.push_back(slice);
        }
        self.detaching.push_front(id);
    }

    /// Drops the ranges that could not be detached, and have run for at least `time`.
    pub(super) fn forget_blocking(&mut self, now: Moment, time: Duration) {
        self.forget_if(|range| {
            range.stage == Stage::Blocking && !range.rests.is_empty() && now.since(range.begun_at) >= time
        });
    }

    /// Drops ranges whose clients have stopped reading, or that have blocked others for too long.
    pub(super) fn expire(&mut self, now: Moment) {
        for (id, range) in &mut self.open {
            if range.reading.iter().any(Lender::take_use) {
                range.used_at = now;
            }
            // There may be memory for it by now.
            if range.stage == Stage::Blocking && self.detaching.is_empty() && !range.rests.is_empty() {
                self.detaching.push_back(*id);
            }
        }
        self.forget_if(|range| now.since(range.used_at) >= IDLE_MAX);
        self.forget_blocking(now, BLOCKING_MAX);
    }

    fn forget_if(&mut self, is_over: impl Fn(&OpenRange) -> bool) {
        let over: Vec<RangeId> =
            self.open.iter().filter(|(_, range)| is_over(range)).map(|(id, _)| *id).collect();
        over.into_iter().for_each(|id| self.forget(id));
    }
}
