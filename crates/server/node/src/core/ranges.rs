//! Large replies whose rows are sent in slices, all from the state that their request saw.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex},
    time::Duration,
};

use os::IgnorePoison;
use proto::etcdserverpb::RangeRequest;
use state::{RangeRest, Rejection, State, Subject};
use types::Moment;

use super::identity::judge;
use crate::api::{Error, call::Reply, range_reply::RangeId};

/// A range whose client takes no rows for this long is dropped, because it blocks compaction.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// See the module.
#[derive(Default)]
pub(super) struct Ranges {
    last_id: u64,
    open: BTreeMap<RangeId, OpenRange>,
}

struct OpenRange {
    /// One for a range; a transaction can have several. Never empty.
    rests: VecDeque<Box<RangeRest>>,
    /// `None` for transactions and deletions, whose permissions are checked only once, at execution.
    reader: Option<Reader>,
    /// The original state, if it was replaced meanwhile.
    state: Option<OldState>,
    begun_at: Moment,
    used_at: Moment,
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
        reader: Option<Reader>,
        state: Option<OldState>,
        now: Moment,
    ) -> RangeId {
        self.last_id += 1;
        let id = RangeId(self.last_id);
        self.open.insert(id, OpenRange { rests, reader, state, begun_at: now, used_at: now });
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
        let rows = with_state(&range.state, state, |state| state.next_rows(&mut range.rests[0]))?;
        range.rests.pop_front_if(|rest| rest.framed_bytes == 0);
        if range.rests.is_empty() {
            self.forget(id);
        }
        Ok(Reply::RangeRows(rows))
    }

    /// Removes a range that has ended or whose client is gone.
    pub(super) fn forget(&mut self, id: RangeId) {
        self.open.remove(&id);
    }

    /// The state was replaced: open ranges continue with `old`, which is dropped when the last of them finishes.
    pub(super) fn keep_state(&mut self, old: &OldState) {
        for range in self.open.values_mut() {
            range.state.get_or_insert_with(|| old.clone());
        }
    }

    /// Drops ranges that have run for longer than `time`.
    pub(super) fn forget_long(&mut self, now: Moment, time: Duration) {
        self.open.retain(|_, range| now.since(range.begun_at) < time);
    }

    /// Drops ranges whose clients have stopped taking rows.
    pub(super) fn forget_idle(&mut self, now: Moment) {
        self.open.retain(|_, range| now.since(range.used_at) < IDLE_MAX);
    }
}
