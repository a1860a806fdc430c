//! Decides when a full backup is taken. Besides the schedule, several events make one necessary.

use super::{catalogue::Full, schedule::Schedule, time::Time, users::UsersVersion, writer::Millis};

/// Minimum delay before a retry, after a full backup failed or was older than the stored changes.
const AGAIN: Millis = 30_000;
/// Minimum total size of the deltas since the last full backup that triggers a new full backup. The deltas must also be
/// larger than the last full backup, because only then do restores become slow.
const OUTGROWN_BYTES: u64 = 256 << 20;
/// After a full backup for a change of users, the next such backup waits a millisecond for each this many bytes: a minute
/// for 600 MB.
const USERS_BYTES_PER_MILLI: u64 = 10_000;
const USERS_PAUSE_MAX: Millis = 3_600_000;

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
    /// The version of users that the backup lacks.
    users: Option<UsersVersion>,
    /// Whether the last full backup began while one was lacking.
    is_for_users: bool,
    users_not_before: Millis,
}

impl Fulls {
    pub(crate) fn new(last: Option<Full>, is_wanted: bool, now: Millis) -> Fulls {
        let founded = last.clone();
        let is_wanted = is_wanted || last.is_none();
        Fulls {
            last,
            founded,
            is_wanted,
            is_under_way: false,
            not_before: now,
            begun: now,
            grown: 0,
            users: None,
            is_for_users: false,
            users_not_before: now,
        }
    }

    /// The newest full backup that the stored changes build on.
    pub(crate) fn founded(&self) -> Option<&Full> {
        self.founded.as_ref()
    }

    /// Requests a full backup: data that only full backups contain has changed.
    pub(crate) fn want(&mut self) {
        self.is_wanted = true;
    }

    /// Requests a full backup with this version of users. Such backups are spaced out.
    pub(crate) fn want_users(&mut self, version: UsersVersion) {
        self.users = Some(version);
    }

    /// Counts the bytes of another delta.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.grown += bytes as u64;
    }

    /// Whether a full backup must be taken now. If so, it counts as begun.
    pub(crate) fn begin(&mut self, schedule: &Schedule, time: Time, now: Millis) -> bool {
        let is_due = self.is_wanted
            || self.users.is_some() && now >= self.users_not_before
            || self.last.as_ref().is_none_or(|full| {
                // Uses the uncompressed size, because the deltas are counted uncompressed too.
                let bytes = full.seal.unpacked.unwrap_or(full.seal.bytes);
                schedule.is_due(full.time(), time) || self.grown > bytes.max(OUTGROWN_BYTES)
            });
        if !is_due || self.is_under_way || now < self.not_before {
            return false;
        }
        (self.is_under_way, self.is_wanted, self.grown, self.begun) = (true, false, 0, now);
        self.is_for_users = self.users.take().is_some();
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
        if let Some(full) = &full {
            self.users.take_if(|wanted| *wanted == full.users());
            if self.is_for_users {
                let bytes = full.seal.unpacked.unwrap_or(full.seal.bytes);
                self.users_not_before = now + (bytes / USERS_BYTES_PER_MILLI).min(USERS_PAUSE_MAX);
            }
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
    fn fulls_for_users_are_spaced_out() {
        let mut full =
            crate::decide::catalogue::tests::catalogue(&[(1, 10, 0)], &[]).lineages.remove(0).fulls.remove(0);
        full.seal.bytes = 600_000_000;
        let schedule = Schedule::parse("every 12h").unwrap();
        let mut fulls = Fulls::new(Some(full.clone()), false, 0);
        // Users change in each of the first 100 seconds.
        let begins = |second: &u64| {
            if *second < 100 {
                fulls.want_users(UsersVersion { revision: second + 2, is_enabled: false });
            }
            let begins = fulls.begin(&schedule, Time(1), second * 1000);
            if begins {
                fulls.end(Some(full.clone()), 0, second * 1000);
            }
            begins
        };
        assert_eq!(Vec::from_iter((0..1000).filter(begins)), [0, 60, 120]);
    }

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
