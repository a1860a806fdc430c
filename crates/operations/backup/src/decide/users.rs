//! Versions of users, roles and permissions, and the choice of which version a restore uses. Watches do not report
//! changes to users, so only full backups contain users; deltas record only that a change happened.

use super::{catalogue::Full, delta::Record, time::Time};

/// Grows with every change of users, roles and permissions, and when authentication is enabled or disabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsersVersion {
    /// The auth revision. Disabling authentication raises it, but enabling does not.
    pub revision: u64,
    /// Whether authentication is enabled.
    pub is_enabled: bool,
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

/// The changes of users in some deltas.
#[derive(Debug, Default)]
pub(crate) struct Changes(Vec<Change>);

/// Where a restore takes users from.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UsersFrom<'a> {
    /// Users have not changed since the full backup that is restored.
    Base,
    /// The first full backup after a change, which came after revision `since`.
    Later { full: &'a Full, since: i64 },
    /// Users changed after revision `since`, and no full backup has the change. `full` has the newest earlier version.
    Lost { full: &'a Full, since: i64 },
}

impl Changes {
    pub(crate) fn add(&mut self, record: &Record<'_>) {
        match *record {
            Record::Users { since, auth_revision } => {
                let version = UsersVersion { revision: auth_revision, is_enabled: false };
                self.0.push(Change { since, unchanged: None, version });
            }
            // This record adds details to the previous record.
            Record::UsersChange { unchanged, version } => {
                if let Some(last) = self.0.last_mut() {
                    (last.unchanged, last.version) = (Some(unchanged), version);
                }
            }
            _ => {}
        }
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
        let changes = self.0.iter().filter(is_before).filter(|change| change.version > base.users());
        // If a change is not in any full backup yet, a writer records it again at startup, with an earlier revision. We
        // therefore prefer the record with the latest revision.
        let Some(last) = changes.max_by_key(|change| (change.version, change.since)) else {
            return UsersFrom::Base;
        };
        let since = last.since;
        match fulls.iter().filter(|full| full.users() >= last.version).min_by_key(|full| full.users()) {
            Some(full) => UsersFrom::Later { full, since },
            None => {
                let newer = fulls.iter().filter(|full| full.users() > base.users());
                UsersFrom::Lost { full: newer.max_by_key(|full| full.users()).unwrap_or(base), since }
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
        let mut changes = Changes::default();
        for (since, unchanged, revision, is_enabled) in
            [(33, 100, 2, false), (45, 200, 2, true), (50, 300, 3, true)]
        {
            changes.add(&Record::Users { since, auth_revision: revision });
            let version = UsersVersion { revision, is_enabled };
            changes.add(&Record::UsersChange { unchanged: Time(unchanged), version });
        }
        let choose =
            |revision, time: Option<u64>| changes.choose(&fulls[0], &fulls, revision, time.map(Time));
        assert_eq!(choose(32, None), UsersFrom::Base);
        assert_eq!(choose(36, None), UsersFrom::Later { full: &fulls[1], since: 33 });
        assert_eq!(choose(33, Some(100)), UsersFrom::Base, "the change came after this time");
        assert_eq!(choose(45, Some(150)), UsersFrom::Later { full: &fulls[1], since: 33 });
        assert_eq!(
            choose(45, None),
            UsersFrom::Later { full: &fulls[2], since: 45 },
            "authentication was enabled"
        );
        assert_eq!(choose(50, None), UsersFrom::Lost { full: &fulls[2], since: 50 });
    }
}
