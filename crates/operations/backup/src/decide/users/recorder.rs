//! The writer's part: notices changes of users, and records them in deltas.

use std::collections::VecDeque;

use super::UsersVersion;
use crate::decide::{catalogue::Full, delta::Builder, time::Time};

/// Maximum number of copies that wait for the watch. A further one replaces the newest.
const WAITING_MAX: usize = 8;

/// All users, roles and permissions, as a member has read them from its database.
#[derive(Debug)]
pub(crate) struct UsersCopy {
    pub(crate) version: UsersVersion,
    pub(crate) packed: Vec<u8>,
    /// The cluster's revision after they were read. No full backup with older users has a later one.
    pub(crate) revision: i64,
}

/// A version of users, and a revision and a time at which it was still current.
#[derive(Clone, Copy, Debug)]
struct Seen {
    version: UsersVersion,
    revision: i64,
    time: Time,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Recorder {
    seen: Option<Seen>,
    /// The copy for the next answer.
    offered: Option<UsersCopy>,
    /// Each with the version before it.
    waiting: VecDeque<(Seen, UsersCopy)>,
}

impl Recorder {
    pub(crate) fn new(full: Option<&Full>) -> Recorder {
        let seen =
            full.map(|full| Seen { version: full.users(), revision: full.revision(), time: full.time() });
        Recorder { seen, offered: None, waiting: VecDeque::new() }
    }

    /// The version that was heard last.
    pub(crate) fn version(&self) -> Option<UsersVersion> {
        self.seen.map(|seen| seen.version)
    }

    pub(crate) fn offer(&mut self, copy: UsersCopy) {
        self.offered = Some(copy);
    }

    /// Returns whether users have changed, and only a full backup can store them.
    pub(crate) fn hear(
        &mut self,
        version: UsersVersion,
        revision: i64,
        time: Time,
        delta: &mut Builder,
    ) -> bool {
        let copy = self.offered.take().filter(|copy| copy.version == version);
        let before = self.seen.replace(Seen { version, revision, time });
        let Some(before) = before.filter(|before| before.version != version) else { return false };
        record_change(before, version, delta);
        let Some(copy) = copy else { return true };
        self.waiting.truncate(WAITING_MAX - 1);
        self.waiting.push_back((before, copy));
        false
    }

    /// Adds the copies whose revision the delta has reached, and returns the newest version. A restore skips the deltas
    /// that end before its full backup, so it could miss a copy in an earlier one.
    pub(crate) fn record(&mut self, reached: i64, delta: &mut Builder) -> Option<UsersVersion> {
        let mut newest = None;
        while let Some((before, copy)) = self.waiting.pop_front_if(|(_, copy)| copy.revision <= reached) {
            record_change(before, copy.version, delta);
            delta.users_copy(copy.version, &copy.packed);
            newest = Some(copy.version);
        }
        newest
    }
}

fn record_change(before: Seen, version: UsersVersion, delta: &mut Builder) {
    delta.users(before.revision, version.revision);
    delta.users_change(before.time, version);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_of_the_new_version_replaces_a_full_backup() {
        let [first, second, third] = [2, 4, 6].map(UsersVersion::from_number);
        let (mut recorder, delta) = (Recorder::new(None), &mut Builder::default());
        assert!(!recorder.hear(first, 5, Time(1), delta) && delta.is_empty());
        for (version, needs_full) in [(second, false), (third, true)] {
            recorder.offer(UsersCopy { version: second, packed: vec![1], revision: 7 });
            assert_eq!(recorder.hear(version, 6, Time(2), delta), needs_full);
        }
        assert_eq!([6, 7, 8].map(|reached| recorder.record(reached, delta)), [None, Some(second), None]);
    }
}
