//! Turns what a writer has received into deltas and states, and has them stored one at a time.

use std::sync::Arc;

use super::{Millis, STATE_EVERY, Work, Writer};
use crate::decide::{
    catalogue::{FORMAT, State},
    delta::{Builder, Moments},
    jobs::{Content, Job},
    names::DeltaName,
    time::{SECOND, Time},
};

impl Writer {
    /// Must be called when a write has finished. A delta that is not durable is retried after the next tick.
    pub fn stored(&mut self, is_durable: bool, now: Millis) {
        self.is_storing = false;
        if !is_durable {
            if self.queue.give_up() {
                self.store();
            }
            return;
        }
        if let Some(Content::Delta { name, delta, safe }) = self.queue.done() {
            self.stored = name.last;
            self.users.stored();
            self.spare = Arc::into_inner(delta).map(Builder::emptied).unwrap_or_default();
            if let Some((time, revision)) = safe {
                self.report_safe(time, revision);
                // Records the progress. Without that record, the loss of this delta could not be detected.
                self.note_state(Moments { from: time, until: time, revision }, now);
            }
        }
        self.store();
    }

    fn report_safe(&mut self, time: Time, revision: i64) {
        if self.fulls.founded().is_some() {
            self.work.push_back(Work::Safe(time, revision));
        }
    }

    /// Queues the open delta, unless it is empty or other jobs are waiting.
    pub(super) fn close(&mut self, now: Millis) {
        if !self.queue.is_empty() {
            return;
        }
        let come = self.next - 1;
        self.users.record(come, &mut self.open);
        if self.open.is_empty() {
            let Some(last) = self.moments.back().filter(|last| last.revision <= come).copied() else {
                return;
            };
            // If the state cannot be replaced, a delta without changes shows that the backup is up to date.
            if !self.queue.is_append_only() || now < self.state_due {
                self.report_safe(last.until, last.revision);
                if now >= self.state_due {
                    self.note_state(last, now);
                }
                return;
            }
        }
        let mut safe = None;
        while let Some(moments) = self.moments.pop_front_if(|moments| moments.revision <= come) {
            self.open.moments(moments);
            safe = Some((moments.until, moments.revision));
        }
        if let Some(chain) = &mut self.chain {
            chain.close(&mut self.open);
        }
        let mut delta = std::mem::replace(&mut self.open, std::mem::take(&mut self.spare));
        let (first, last) = delta.span.unwrap_or((come + 1, come));
        let mut time = delta.time.unwrap_or(self.heard);
        // The first delta repeats the last time of the writer before. After a rollback, it would get the name of the
        // other history's first delta, and replace that in a copy of the backup.
        if let Some(lease) = self.lease.filter(|_| first == self.begins) {
            time = Time(time.0.saturating_sub(u64::from(crc32c::crc32c(&lease.to_le_bytes())) % SECOND));
        }
        let name = DeltaName { lineage: self.lineage, first, last, time, is_thinned: false };
        self.users.close(name, &mut delta);
        self.fulls.grow(delta.len());
        self.queue.push(Content::Delta { name, delta: Arc::new(delta), safe });
    }

    fn note_state(&mut self, at: Moments, now: Millis) {
        self.state_due = now + STATE_EVERY;
        let state = State {
            format: FORMAT,
            time: at.until,
            revision: at.revision,
            since: self.since,
            writer: self.lease,
            keep: self.keep,
            // The target adds the recipients.
            ..State::default()
        };
        self.push_state(self.users.note(state));
    }

    fn push_state(&mut self, state: State) {
        self.noted = Some(state);
        self.queue.push(Content::State { lineage: self.lineage, state });
    }

    /// Starts the first job, unless one is running.
    pub(super) fn store(&mut self) {
        if !self.is_storing
            && let Some(job) = self.queue.first()
        {
            self.is_storing = true;
            self.work.push_back(Work::Store(Job(job.clone())));
        }
    }

    /// Whether a write is running.
    #[must_use]
    pub fn is_storing(&self) -> bool {
        self.is_storing
    }

    /// Stores the remaining changes and the progress, when no more changes will follow. Call this again after each
    /// write finishes, until it returns `false`.
    pub fn end(&mut self, now: Millis) -> bool {
        if self.queue.is_empty() {
            let last = self.moments.iter().rev().find(|moments| moments.revision < self.next).copied();
            self.close(now);
            last.into_iter().for_each(|last| self.note_state(last, now));
            self.moments.clear();
        }
        // Spares the next writer the wait for silence.
        let is_last = |state: &State| self.queue.is_empty() && !state.ended && state.writer == self.lease;
        if let Some(state) = self.noted.filter(is_last) {
            self.push_state(State { ended: true, ..state });
        }
        self.store();
        self.is_storing
    }
}
