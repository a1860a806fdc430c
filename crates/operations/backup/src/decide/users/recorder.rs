//! The writer's part: notices changes of users, and records them in deltas.

use std::collections::VecDeque;

use super::UsersVersion;
use crate::decide::{
    catalogue::{Full, State, UsersDelta},
    delta::Builder,
    names::DeltaName,
    time::Time,
};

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
    /// See [`State::users`].
    copied: Option<UsersVersion>,
    /// The last version that the open delta records, and whether it has a copy.
    open: Option<(UsersVersion, bool)>,
    /// The delta that is being stored, if it records a change.
    queued: Option<UsersDelta>,
    /// The last such delta that this writer has stored.
    stored: Option<UsersDelta>,
    /// The last one of an earlier writer.
    inherited: Option<UsersDelta>,
}

impl Recorder {
    pub(crate) fn new(full: Option<&Full>, state: Option<State>) -> Recorder {
        let seen =
            full.map(|full| Seen { version: full.users(), revision: full.revision(), time: full.time() });
        Recorder {
            seen,
            offered: None,
            waiting: VecDeque::new(),
            copied: state.and_then(|state| state.users).map(UsersVersion::from_number),
            open: None,
            queued: None,
            stored: None,
            inherited: state.and_then(|state| state.users_delta),
        }
    }

    /// Fills in what a state says about users.
    pub(crate) fn note(&self, state: State) -> State {
        State {
            users: self.copied.map(UsersVersion::number),
            users_delta: self.stored.or(self.inherited),
            ..state
        }
    }

    /// The delta whose loss this writer must repair. What earlier writers have recorded, it records again anyway.
    pub(crate) fn expected(&self) -> Option<UsersDelta> {
        self.stored
    }

    /// Must be called when the open delta gets its name.
    pub(crate) fn close(&mut self, DeltaName { first, last, time, .. }: DeltaName, delta: &mut Builder) {
        if let Some(earlier) = self.stored {
            delta.users_earlier(UsersVersion::from_number(earlier.version));
        }
        self.queued = self.open.take().map(|(version, has_copy)| UsersDelta {
            version: version.number(),
            has_copy,
            first,
            last,
            time,
        });
    }

    /// Must be called when that delta is durable.
    pub(crate) fn stored(&mut self) {
        self.stored = self.queued.take().or(self.stored);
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
        let Some(copy) = copy else {
            self.open = Some((version, false));
            return true;
        };
        self.waiting.truncate(WAITING_MAX - 1);
        self.waiting.push_back((before, copy));
        false
    }

    /// Adds the copies whose revision the delta has reached. A restore skips the deltas that end before its full backup,
    /// so it could miss a copy in an earlier one.
    pub(crate) fn record(&mut self, reached: i64, delta: &mut Builder) {
        while let Some((before, copy)) = self.waiting.pop_front_if(|(_, copy)| copy.revision <= reached) {
            record_change(before, copy.version, delta);
            delta.users_copy(copy.version, &copy.packed);
            self.copied = Some(copy.version);
            self.open = self.open.max(Some((copy.version, true)));
        }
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
        let (mut recorder, delta) = (Recorder::new(None, None), &mut Builder::default());
        assert!(!recorder.hear(first, 5, Time(1), delta) && delta.is_empty());
        for (version, needs_full) in [(second, false), (third, true)] {
            recorder.offer(UsersCopy { version: second, packed: vec![1], revision: 7 });
            assert_eq!(recorder.hear(version, 6, Time(2), delta), needs_full);
        }
        let copied = |reached| {
            recorder.record(reached, delta);
            recorder.copied.take()
        };
        assert_eq!([6, 7, 8].map(copied), [None, Some(second), None]);
    }

    #[test]
    fn each_delta_names_the_last_change_that_was_stored_before_it() {
        let lineage = crate::Lineage { number: 1, cluster: types::ClusterId(1) };
        let name = DeltaName { lineage, first: 6, last: 5, time: Time(1), is_thinned: false };
        let mut recorder = Recorder::new(None, None);
        let named = [2, 4, 4, 6, 6].map(|version| {
            let mut delta = Builder::default();
            recorder.hear(UsersVersion::from_number(version), 5, Time(1), &mut delta);
            recorder.close(name, &mut delta);
            recorder.stored();
            crate::read_delta(&delta.finish()).unwrap().iter().find_map(|record| match record {
                crate::Record::UsersEarlier(version) => Some(version.number()),
                _ => None,
            })
        });
        assert_eq!(named, [None, None, Some(4), Some(4), Some(6)]);
    }
}
