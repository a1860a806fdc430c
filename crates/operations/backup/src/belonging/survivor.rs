//! Compares a backup with the data of a stopped member. It reads no changes, so it needs no private key.

use crate::{
    Archive, Time,
    decide::{catalogue::Catalogue, users::UsersVersion},
};

/// What a stopped member has.
#[derive(Clone, Copy, Debug)]
pub struct Survived<'a> {
    /// The id of its cluster, in hexadecimal.
    pub cluster: &'a str,
    /// The names of its keys that own a location.
    pub owners: &'a [String],
    /// Its revision.
    pub revision: i64,
    /// The revision of its users and roles, and whether authentication is enabled.
    pub users: (u64, bool),
}

/// What a backup has beyond a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beyond {
    /// Nothing. It ends with this revision.
    Nothing(i64),
    /// Later writes, up to this revision and time.
    Writes(i64, Option<Time>),
    /// A later change of users, roles or permissions, and no later writes.
    Users,
    /// The writes of a cluster that has replaced the member's.
    Successor,
    /// The location holds no backup of the member's cluster.
    Unrelated,
}

impl Archive {
    /// See [`Beyond`].
    #[must_use]
    pub fn beyond(&self, member: Survived<'_>) -> Beyond {
        beyond(&self.catalogue, member)
    }
}

fn beyond(catalogue: &Catalogue, member: Survived<'_>) -> Beyond {
    let is_owner = catalogue.owner_key.as_ref().is_none_or(|key| member.owners.contains(key));
    let is_own = |history: &crate::History| format!("{:x}", history.lineage.cluster.0) == member.cluster;
    let Some(newest) = catalogue.restorable().filter(|_| is_owner && catalogue.all().any(is_own)) else {
        return Beyond::Unrelated;
    };
    let revision = newest.newest().unwrap_or_default();
    let users = UsersVersion { revision: member.users.0, is_enabled: member.users.1 };
    if !is_own(newest) {
        Beyond::Successor
    } else if revision > member.revision {
        Beyond::Writes(revision, newest.last_time())
    } else if newest.users() > users {
        Beyond::Users
    } else {
        Beyond::Nothing(revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::catalogue::tests::catalogue;

    #[test]
    fn a_survivor_is_current_only_if_its_own_backup_has_nothing_later() {
        let mut backup = catalogue(&[(1, 10, 1)], &[]);
        backup.owner_key = Some("ours".to_owned());
        backup.lineages[0].fulls[0].seal.auth_revision = 3;
        let (cluster, owners) = (format!("{:x}", backup.lineages[0].lineage.cluster.0), ["ours".to_owned()]);
        let member = Survived { cluster: &cluster, owners: &owners, revision: 10, users: (3, true) };
        assert_eq!(beyond(&backup, member), Beyond::Nothing(10));
        assert!(matches!(beyond(&backup, Survived { revision: 9, ..member }), Beyond::Writes(10, _)));
        assert_eq!(beyond(&backup, Survived { users: (2, true), ..member }), Beyond::Users);
        assert_eq!(beyond(&backup, Survived { owners: &[], ..member }), Beyond::Unrelated);
        assert_eq!(beyond(&backup, Survived { cluster: "abc", ..member }), Beyond::Unrelated);
        assert_eq!(beyond(&Catalogue::default(), member), Beyond::Unrelated);
        let mut later = backup.lineages[0].clone();
        later.lineage.cluster.0 += 1;
        backup.lineages.push(later);
        assert_eq!(beyond(&backup, member), Beyond::Successor);
    }
}
