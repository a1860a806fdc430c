//! Versions of users, roles and permissions, and the choice of which version a restore uses. Watches do not report
//! changes to users, so deltas record that a change happened. If the writer is a member, a copy of all users follows.
//! Any other writer cannot read the hashes of passwords, and takes a full backup.

pub(crate) mod recorder;

use std::collections::{BTreeMap, BTreeSet};

use super::{catalogue::Full, delta::Record, names::DeltaName, time::Time};

/// Grows with every change of users, roles and permissions, and when authentication is enabled or disabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsersVersion {
    /// The auth revision. Disabling authentication raises it, but enabling does not.
    pub revision: u64,
    /// Whether authentication is enabled.
    pub is_enabled: bool,
}

impl UsersVersion {
    /// As it is stored. The numbers have the order of the versions.
    pub(crate) fn number(self) -> u64 {
        self.revision << 1 | u64::from(self.is_enabled)
    }

    pub(crate) fn from_number(number: u64) -> UsersVersion {
        UsersVersion { revision: number >> 1, is_enabled: number & 1 == 1 }
    }
}

/// A change of users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    /// A revision that was written before the change.
    since: i64,
    /// A time before the change; `None` if the delta does not record one.
    unchanged: Option<Time>,
    version: UsersVersion,
}

/// Tells whether some deltas refer to a change of users that none of them records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct References {
    pub(crate) recorded: BTreeSet<UsersVersion>,
    pub(crate) named: BTreeSet<UsersVersion>,
}

impl References {
    pub(crate) fn add(&mut self, record: &Record<'_>) {
        match *record {
            Record::UsersChange { version, .. } => _ = self.recorded.insert(version),
            Record::UsersEarlier(version) => _ = self.named.insert(version),
            _ => {}
        }
    }

    /// Whether such a change has led to a later version than this.
    pub(crate) fn lack_change_after(&self, version: UsersVersion) -> bool {
        self.named.difference(&self.recorded).any(|lost| *lost > version)
    }
}

/// The changes of users in some deltas.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    changes: Vec<Change>,
    pub(crate) references: References,
    copies: BTreeMap<UsersVersion, DeltaName>,
}

/// An object that has all users of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder<'a> {
    Full(&'a Full),
    Delta(DeltaName, UsersVersion),
}

impl Holder<'_> {
    pub(crate) fn version(&self) -> UsersVersion {
        match self {
            Holder::Full(full) => full.users(),
            Holder::Delta(_, version) => *version,
        }
    }

    /// See [`Plan::users_time`](super::catalogue::Plan::users_time).
    pub(crate) fn in_plan(&self) -> Time {
        match self {
            Holder::Full(full) => full.time(),
            Holder::Delta(_, version) => Time(version.number()),
        }
    }
}

/// Where a restore takes users from.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UsersFrom<'a> {
    /// Users have not changed since the full backup that is restored.
    Base,
    /// The first version that has a change, which came after revision `since`.
    Later { holder: Holder<'a>, since: i64 },
    /// Users changed after revision `since`, and no object has the change. `holder` has the newest earlier version.
    Lost { holder: Holder<'a>, since: i64 },
}

impl Changes {
    pub(crate) fn add(&mut self, name: DeltaName, record: &Record<'_>) {
        self.references.add(record);
        match *record {
            Record::Users { since, auth_revision } => {
                let version = UsersVersion { revision: auth_revision, is_enabled: false };
                self.changes.push(Change { since, unchanged: None, version });
            }
            // This record adds details to the previous record.
            Record::UsersChange { unchanged, version } => {
                if let Some(last) = self.changes.last_mut() {
                    (last.unchanged, last.version) = (Some(unchanged), version);
                }
            }
            _ => self.add_copy(name, record),
        }
    }

    /// Like [`Changes::add`], for a delta whose changes come too late to count.
    pub(crate) fn add_copy(&mut self, name: DeltaName, record: &Record<'_>) {
        if let Record::UsersCopy { version, .. } = record {
            self.copies.insert(*version, name);
        }
    }

    /// Deltas come first, because they are cheaper to read.
    pub(crate) fn holders<'a>(&self, fulls: &'a [Full]) -> impl Iterator<Item = Holder<'a>> {
        self.copies
            .iter()
            .map(|(version, name)| Holder::Delta(*name, *version))
            .chain(fulls.iter().map(Holder::Full))
    }

    /// Chooses the users for a revision, or for a time at which that revision was the newest. `fulls` belong to the
    /// lineage of `base`.
    pub(crate) fn choose<'a>(
        &self,
        base: &'a Full,
        fulls: &'a [Full],
        revision: i64,
        time: Option<Time>,
    ) -> UsersFrom<'a> {
        let is_before = |change: &&Change| {
            change.since <= revision
                && change.unchanged.zip(time).is_none_or(|(unchanged, time)| unchanged < time)
        };
        // A new writer knows only the users of the last full backup, and dates their present version back to that. So one
        // record that puts a version after the moment also puts all later versions there.
        let later = self.changes.iter().filter(|change| change.unchanged.is_some() && !is_before(change));
        let first_later = later.map(|change| change.version).min();
        let changes = self.changes.iter().filter(is_before).filter(|change| {
            change.version > base.users() && first_later.is_none_or(|later| change.version < later)
        });
        let Some(last) = changes.max_by_key(|change| (change.version, change.since)) else {
            return UsersFrom::Base;
        };
        let since = last.since;
        match self
            .holders(fulls)
            .filter(|holder| holder.version() >= last.version)
            .min_by_key(Holder::version)
        {
            Some(holder) => UsersFrom::Later { holder, since },
            None => {
                let newer = self.holders(fulls).filter(|holder| holder.version() > base.users());
                UsersFrom::Lost {
                    holder: newer.max_by_key(Holder::version).unwrap_or(Holder::Full(base)),
                    since,
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::catalogue::tests::catalogue;

    #[test]
    fn users_are_those_of_the_restored_moment() {
        let mut fulls = catalogue(&[(1, 10, 1), (1, 45, 2), (1, 45, 3)], &[]).lineages.remove(0).fulls;
        fulls[1].seal.auth_revision = 2;
        (fulls[2].seal.auth_revision, fulls[2].seal.auth_enabled) = (2, true);
        let name = DeltaName {
            lineage: fulls[0].name.lineage,
            first: 11,
            last: 50,
            time: Time(0),
            is_thinned: false,
        };
        let mut changes = Changes::default();
        for (since, unchanged, revision, is_enabled) in
            [(33, 100, 2, false), (45, 200, 2, true), (50, 300, 3, true)]
        {
            changes.add(name, &Record::Users { since, auth_revision: revision });
            let version = UsersVersion { revision, is_enabled };
            changes.add(name, &Record::UsersChange { unchanged: Time(unchanged), version });
        }
        let choose =
            |revision, time: Option<u64>| changes.choose(&fulls[0], &fulls, revision, time.map(Time));
        assert_eq!(choose(32, None), UsersFrom::Base);
        assert_eq!(choose(36, None), UsersFrom::Later { holder: Holder::Full(&fulls[1]), since: 33 });
        assert_eq!(choose(33, Some(100)), UsersFrom::Base, "the change came after this time");
        assert_eq!(choose(45, Some(150)), UsersFrom::Later { holder: Holder::Full(&fulls[1]), since: 33 });
        assert_eq!(
            choose(45, None),
            UsersFrom::Later { holder: Holder::Full(&fulls[2]), since: 45 },
            "authentication was enabled"
        );
        assert_eq!(choose(50, None), UsersFrom::Lost { holder: Holder::Full(&fulls[2]), since: 50 });

        // A new writer finds version 4, and dates it back to the full backup.
        let [third, fourth] = [3, 4].map(|revision| UsersVersion { revision, is_enabled: true });
        changes.add(name, &Record::UsersCopy { version: third, bytes: 1 });
        changes.add(name, &Record::Users { since: 45, auth_revision: 4 });
        changes.add(name, &Record::UsersChange { unchanged: Time(250), version: fourth });
        assert_eq!(changes.choose(&fulls[2], &fulls, 50, Some(Time(280))), UsersFrom::Base);
        assert_eq!(
            changes.choose(&fulls[2], &fulls, 50, None),
            UsersFrom::Lost { holder: Holder::Delta(name, third), since: 45 }
        );
        changes.add(name, &Record::UsersCopy { version: fourth, bytes: 1 });
        assert_eq!(
            changes.choose(&fulls[2], &fulls, 50, None),
            UsersFrom::Later { holder: Holder::Delta(name, fourth), since: 45 }
        );
    }
}
