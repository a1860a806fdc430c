//! Decides when the key index's checkpoint grows, and lists it in slices between other work. The backend thread writes
//! it, one frame at a time.

use std::{sync::Arc, time::Duration};

use cipher::Keys;
use mvcc::{Checkpoint, CheckpointStep};
use state::State;
use types::Moment;

use super::{local::Local, persist::Persist};
use crate::space::Level;

/// Changes that one step lists. Each takes about a tenth of a microsecond.
const STEP_CHANGES_MAX: usize = 1000;
const STEP_PAUSE: Duration = Duration::from_micros(250);
/// The pause after the disk has failed, or was too full.
const RETRY_PAUSE: Duration = Duration::from_secs(300);
/// Bounds the memory, and the time for which a frame holds up a commit.
const FRAME_BYTES_MAX: u64 = 1 << 20;
/// A segment is due after this fraction of the database was written, which a start must read.
const SEGMENTS_PER_DATABASE: u64 = 128;
/// What a revision adds to the database besides its keys and values, in bytes.
const REVISION_BYTES: u64 = 64;

/// The checkpoint, and the progress of its frames.
pub(super) struct Checkpoints {
    checkpoint: Checkpoint,
    /// The end of a pause.
    next: Option<Moment>,
    /// Whether the backend thread has a frame.
    is_writing: bool,
    /// The bytes written to the store when the last segment began. `None` after a start, which has an unknown backlog.
    written: Option<u64>,
    /// `None` without encryption.
    keys: Option<Arc<Keys>>,
    /// The data key of the checkpoint; `None` if there is none, or it may be an old one.
    data_key: Option<u32>,
}

impl Checkpoints {
    pub(super) fn new(checkpoint: Checkpoint, keys: Option<Arc<Keys>>) -> Checkpoints {
        let data_key = keys.as_ref().filter(|keys| keys.rotating_to().is_none()).map(|keys| keys.current());
        Checkpoints { checkpoint, next: None, is_writing: false, written: None, keys, data_key }
    }

    /// When [`Checkpoints::step`] should be called next, unless there is an input.
    pub(super) fn next_step(&self) -> Option<Moment> {
        self.next
    }

    /// Whether the next compaction must wait for a segment.
    pub(super) fn holds_compaction(&self, state: &State) -> bool {
        self.checkpoint.holds_compaction(state.store())
    }

    /// Begins a segment or lists a slice, if one is due.
    pub(super) fn step(&mut self, state: &State, persist: &mut Persist, local: &Local) {
        self.next.take_if(|at| *at <= local.now);
        let (size, from_bytes) = (persist.size().in_use, local.config.checkpoint_from_bytes);
        let is_absent = self.checkpoint.is_absent();
        if is_absent && (size < from_bytes || persist.committed().has_met_damage())
            || self.next.is_some()
            || self.is_writing
            || state.is_mid_entry()
            || persist.installation.is_running()
        {
            return;
        }
        if is_absent {
            self.data_key = self.current_key();
        }
        let store = state.store();
        let interval = (from_bytes / 4).max(size / SEGMENTS_PER_DATABASE);
        let written =
            state.counts().put_bytes.wrapping_add(REVISION_BYTES.wrapping_mul(store.revision() as u64));
        let is_due = self.written.is_none_or(|before| written.wrapping_sub(before) >= interval);
        // A commit names each file, so the next one gets another number.
        let id = local.config.seed ^ persist.committed().txid();
        if self.checkpoint.begin(store, id, is_due) {
            self.written = Some(written);
        }
        let max = local.config.work_limits.slice_rows.min(STEP_CHANGES_MAX);
        let frame_bytes = interval.min(FRAME_BYTES_MAX) as usize;
        match self.checkpoint.step(store, max, frame_bytes, |key| state.leases().lease_of(key)) {
            CheckpointStep::Idle => {}
            CheckpointStep::Working => self.next = Some(local.clock.now() + STEP_PAUSE),
            CheckpointStep::AwaitingCommit => persist.want_commit(),
            // The last measurement may not include any of the file.
            CheckpointStep::Write(frame)
                if persist.gauge().level() > Level::Ample
                    || persist.gauge().spare_bytes() < frame.name.len =>
            {
                self.give_up(persist, local.now);
            }
            CheckpointStep::Write(frame) => {
                self.is_writing = true;
                persist.checkpoint(frame);
            }
        }
    }

    /// The backend thread has written a frame, or has failed to.
    pub(super) fn frame_ended(&mut self, is_written: bool, persist: &Persist, now: Moment) {
        self.is_writing = false;
        if !is_written {
            self.give_up(persist, now);
        }
    }

    /// Removes a checkpoint that is no longer worth its cost, has an old key, or would hide damage from the next start.
    pub(super) fn discard_if_unfit(&mut self, persist: &Persist, local: &Local) {
        if !self.checkpoint.is_absent()
            && (persist.size().in_use < local.config.checkpoint_from_bytes / 2
                || self.data_key != self.current_key()
                || persist.committed().has_met_damage())
        {
            self.discard(persist);
        }
    }

    /// The backend thread has removed the checkpoint. A new one begins if the database needs it.
    pub(super) fn forget(&mut self) {
        self.checkpoint = Checkpoint::default();
    }

    fn discard(&mut self, persist: &Persist) {
        self.forget();
        persist.discard_checkpoint();
    }

    fn give_up(&mut self, persist: &Persist, now: Moment) {
        self.discard(persist);
        self.next = Some(now + RETRY_PAUSE);
    }

    fn current_key(&self) -> Option<u32> {
        self.keys.as_ref().map(|keys| keys.current())
    }
}
