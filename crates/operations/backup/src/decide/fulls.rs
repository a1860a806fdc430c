//! Decides when a full backup is taken. Besides the schedule, several events make one necessary.

use super::{catalogue::Full, schedule::Schedule, time::Time, writer::Millis};

/// Minimum delay before a retry, after a full backup failed or was older than the stored changes.
const AGAIN: Millis = 30_000;
/// Minimum total size of the deltas since the last full backup that triggers a new full backup. The deltas must also be
/// larger than the last full backup, because only then do restores become slow.
const OUTGROWN_BYTES: u64 = 256 << 20;

/// See the module.
#[derive(Debug)]
pub(crate) struct Fulls {
    last: Option<Full>,
    /// The newest full backup that the stored changes build on. Without such a backup, no change can be restored.
    founded: Option<Full>,
    is_wanted: bool,
    is_under_way: bool,
    not_before: Millis,
    /// When the last full backup began.
    begun: Millis,
    /// Total size of the deltas since the last full backup.
    grown: u64,
}

impl Fulls {
    pub(crate) fn new(last: Option<Full>, is_wanted: bool, now: Millis) -> Fulls {
        let founded = last.clone();
        let is_wanted = is_wanted || last.is_none();
        Fulls { last, founded, is_wanted, is_under_way: false, not_before: now, begun: now, grown: 0 }
    }

    /// The newest full backup that the stored changes build on.
    pub(crate) fn founded(&self) -> Option<&Full> {
        self.founded.as_ref()
    }

    /// Requests a full backup: data that only full backups contain has changed.
    pub(crate) fn want(&mut self) {
        self.is_wanted = true;
    }

    /// Counts the bytes of another delta.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.grown += bytes as u64;
    }

    /// Whether a full backup must be taken now. If so, it counts as begun.
    pub(crate) fn begin(&mut self, schedule: &Schedule, time: Time, now: Millis) -> bool {
        let is_due = self.is_wanted
            || self.last.as_ref().is_none_or(|full| {
                // Uses the uncompressed size, because the deltas are counted uncompressed too.
                let bytes = full.seal.unpacked.unwrap_or(full.seal.bytes);
                schedule.is_due(full.time(), time) || self.grown > bytes.max(OUTGROWN_BYTES)
            });
        if !is_due || self.is_under_way || now < self.not_before {
            return false;
        }
        (self.is_under_way, self.is_wanted, self.grown, self.begun) = (true, false, 0, now);
        true
    }

    /// Must be called when a full backup has ended, with `None` if it failed. All changes after revision `known` are
    /// stored.
    pub(crate) fn end(&mut self, full: Option<Full>, known: i64, now: Millis) {
        self.is_under_way = false;
        // A member that lags can send a full backup from before `known`. The changes between that backup and `known`
        // are then not stored anywhere.
        if full.as_ref().is_some_and(|full| full.revision() >= known) {
            self.founded.clone_from(&full);
        } else {
            // The retry delay grows with the duration of the attempt, so that large backups that always fail, for
            // example because the disk is full, do not keep a member busy.
            (self.is_wanted, self.not_before) = (true, now + AGAIN.max(now - self.begun));
        }
        self.last = full.or(self.last.take());
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::decide::{
        catalogue::{FORMAT, Seal},
        names::{Form, FullName, Lineage},
    };

    #[test]
    fn fulls_count_with_their_uncompressed_size() {
        let lineage = Lineage { number: 1, cluster: ClusterId(7) };
        let seal = Seal {
            format: FORMAT,
            bytes: 1 << 20,
            unpacked: Some(1 << 30),
            sha256: String::new(),
            compacted: -1,
            auth_revision: 1,
            hash: None,
            ..Seal::default()
        };
        let name = FullName { lineage, revision: 7, time: Time(0) };
        let mut fulls =
            Fulls::new(Some(Full { name, form: Form { gzip: true, age: false }, seal }), false, 0);
        let schedule = Schedule::parse("every 12h").unwrap();
        fulls.grow(1 << 30);
        assert!(!fulls.begin(&schedule, Time(1), 1));
        fulls.grow(1);
        assert!(fulls.begin(&schedule, Time(1), 1));
    }
}
