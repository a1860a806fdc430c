//! The core's end of the write-ahead log.

use std::{collections::VecDeque, time::Duration};

use consensus::{AppendWork, Message};
use types::{
    Moment,
    raft::{Entry, HardState, Snapshot, data_len},
};

use super::LogJob;
use crate::worker::Worker;

/// Maximum size of the entries that may be applied before the log has them, and the estimated memory overhead per
/// entry.
const AHEAD_BYTES_MAX: u64 = 64 << 20;
const ENTRY_COST: u64 = 256;
/// How long a new commit index waits for an append before it is written alone. In etcd, the database has it by then.
const COMMIT_WAIT: Duration = Duration::from_millis(100);

/// The queue to the log thread, with the appends that it has not finished yet.
pub(crate) struct Journal {
    thread: Worker<LogJob>,
    /// The current hard state of raft.
    hard_state: HardState,
    /// Whether the hard state is held back from the log thread, because only its commit index has changed since the
    /// last append.
    is_held: bool,
    /// When the commit index is written alone; `None` if the log thread already has a job that writes it.
    commit_due: Option<Moment>,
    /// The commit index of the last durable hard state.
    durable_commit: u64,
    /// When each unfinished append was passed on, in order.
    appends: VecDeque<Moment>,
    /// The number of entries in unfinished appends, and their size in bytes.
    entries: u64,
    bytes: u64,
    /// Bytes of entries since the last raft snapshot was requested. A restart must read them all.
    bytes_since_snapshot: u64,
    /// Bytes of entries since old files were last removed.
    bytes_since_purge: u64,
    /// Whether the side file may have changed since it was last synced.
    side_has_changed: bool,
    /// When these changes are synced.
    side_due: Option<Moment>,
}

impl Journal {
    pub(crate) fn new(thread: Worker<LogJob>, hard_state: HardState, bytes_since_snapshot: u64) -> Journal {
        Journal {
            thread,
            hard_state,
            is_held: false,
            commit_due: None,
            durable_commit: hard_state.commit,
            appends: VecDeque::new(),
            entries: 0,
            bytes: 0,
            bytes_since_snapshot,
            bytes_since_purge: 0,
            side_has_changed: true,
            side_due: None,
        }
    }

    /// Passes entries and hard state to the log thread. Returns `work` if its responses can be sent immediately,
    /// because it needs no write and all earlier appends are durable.
    pub(crate) fn append(&mut self, work: AppendWork, must_sync: bool, now: Moment) -> Option<AppendWork> {
        if let Some(hard_state) = work.hard_state {
            if hard_state.commit > self.hard_state.commit {
                self.commit_due.get_or_insert(now + COMMIT_WAIT);
            }
            self.hard_state = hard_state;
        }
        let only_commits = work.entries.is_empty() && work.snapshot.is_none() && !must_sync;
        if only_commits && (work.responses.is_empty() || self.is_idle()) {
            // The next append writes the hard state. Sending it alone would needlessly wake both threads after each
            // batch, because its acknowledgement only repeats what earlier appends of this term have acknowledged.
            self.is_held = true;
            return (!work.responses.is_empty()).then_some(work);
        }
        let bytes = data_len(&work.entries);
        self.entries += work.entries.len() as u64;
        self.bytes += bytes;
        self.bytes_since_snapshot += bytes;
        self.bytes_since_purge += bytes;
        self.send(work, must_sync, now);
        None
    }

    /// Makes the current hard state durable, without new entries.
    pub(crate) fn sync_hard_state(&mut self, now: Moment) {
        self.send(AppendWork::default(), true, now);
    }

    /// When [`Journal::write_commit_if_due`] must be called next.
    pub(crate) fn commit_due(&self) -> Option<Moment> {
        self.commit_due
    }

    /// Writes a commit index that no append has taken along in time.
    pub(crate) fn write_commit_if_due(&mut self, now: Moment) {
        if self.commit_due.take_if(|due| *due <= now).is_some() {
            self.is_held = false;
            self.thread.send(LogJob::WriteCommit(self.hard_state.commit));
        }
    }

    fn send(&mut self, work: AppendWork, must_sync: bool, now: Moment) {
        if must_sync {
            self.commit_due = None;
        }
        self.is_held = false;
        self.side_has_changed = true;
        self.appends.push_back(now);
        self.thread.send(LogJob::Append { work: Box::new(work), hard_state: self.hard_state, must_sync });
    }

    /// The log thread has finished `count` appends, the last of them with `hard_state`.
    pub(crate) fn appended(&mut self, count: usize, hard_state: HardState, synced: bool) {
        self.appends.drain(..count);
        if synced {
            self.durable_commit = hard_state.commit;
        }
    }

    /// Counts entries that are now in the log.
    pub(crate) fn written(&mut self, entries: &[Entry]) {
        self.entries -= entries.len() as u64;
        self.bytes -= data_len(entries);
    }

    /// The commit index of the last durable hard state.
    pub(crate) fn durable_commit(&self) -> u64 {
        self.durable_commit
    }

    /// Whether there are no unfinished appends.
    pub(crate) fn is_idle(&self) -> bool {
        self.appends.is_empty()
    }

    /// When the oldest unfinished append was passed on.
    pub(crate) fn waits_since(&self) -> Option<Moment> {
        self.appends.front().copied()
    }

    /// Whether the state may get further ahead of this log. Applied entries and their rows stay in memory until
    /// the log has them.
    pub(crate) fn has_room(&self) -> bool {
        self.bytes + self.entries * ENTRY_COST < AHEAD_BYTES_MAX
    }

    /// Bytes of entries in unfinished appends.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn bytes_since_snapshot(&self) -> u64 {
        self.bytes_since_snapshot
    }

    pub(crate) fn bytes_since_purge(&self) -> u64 {
        self.bytes_since_purge
    }

    /// Saves a raft snapshot, so that the log can begin there afterwards.
    pub(crate) fn save_snapshot(&mut self, snapshot: Snapshot) {
        self.bytes_since_snapshot = 0;
        self.thread.send(LogJob::Snapshot(Box::new(snapshot)));
    }

    /// Finishes the snapshot at `index`, whose `.snap` file is durable.
    pub(crate) fn record_snapshot(&mut self, index: u64) {
        self.side_has_changed = true;
        self.thread.send(LogJob::SnapshotRecord { index });
    }

    /// Removes old segments and `.snap` files; 0 keeps all. Entries from `below` on are always kept. Also
    /// removes databases received for indexes up to `held`.
    pub(crate) fn purge(&mut self, keep_segments: usize, keep_snaps: usize, below: u64, held: u64) {
        self.bytes_since_purge = 0;
        self.thread.send(LogJob::Purge { keep_segments, keep_snaps, below, held });
    }

    /// Asks whether the database of a leader's snapshot still exists. The answer contains the message.
    pub(crate) fn find_received(&self, message: Message) {
        self.thread.send(LogJob::FindReceived(Box::new(message)));
    }

    /// Removes the database received for `index`.
    pub(crate) fn remove_received(&self, index: u64) {
        self.thread.send(LogJob::RemoveReceived { index });
    }

    /// See [`LogJob::SaveNote`].
    pub(crate) fn save_note(&self, path: std::path::PathBuf, text: String) {
        self.thread.send(LogJob::SaveNote(Box::new((path, text))));
    }

    /// See [`LogJob::LeaveOldKeys`].
    pub(crate) fn leave_old_keys(&mut self, data_key: u32, below: u64, may_retire: bool) {
        self.side_has_changed = true;
        self.thread.send(LogJob::LeaveOldKeys { data_key, below, may_retire });
    }

    /// Makes the side file durable, `delay` after the first call that finds it changed. One sync then covers both a
    /// lone write and the hard state that follows it.
    pub(crate) fn sync_side(&mut self, now: Moment, delay: Duration) {
        if self.side_has_changed && *self.side_due.get_or_insert(now + delay) <= now {
            (self.side_has_changed, self.side_due) = (false, None);
            self.thread.send(LogJob::SyncSide);
        }
    }

    /// Stops the log thread after all earlier jobs. Returns `false` when it has panicked.
    pub(crate) fn stop(&mut self) -> bool {
        if self.is_held {
            let work = Box::default();
            let hard_state = self.hard_state;
            self.thread.send(LogJob::Append { work, hard_state, must_sync: false });
        }
        self.thread.send(LogJob::Stop);
        self.thread.join()
    }
}
