//! The classes of keys, and the one table of what may be done with each (docs/backup-reference.md#mainstays-own-keys).
//!
//! A key is data, a claim of a living process, or Mainstay's own state, which lives among the users' keys so that it needs
//! no new kind of log entry. Whatever moves keys through time or between clusters asks [`Class::rules`].
//!
//! The rules are enforced by commands, and by a member before it proposes a write. Applying an entry never asks them,
//! because members of etcd must come to the same state.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

/// The prefix of all of Mainstay's own keys. Keys below it that belong to no [`Own`] are the users'.
pub const OWN_PREFIX: &str = "mainstay/";

/// What a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A key without a lease.
    Data,
    /// A key with a lease. It says that a process is alive, holds a lock or leads.
    Claim,
    /// Mainstay's own state, with or without a lease.
    Own(Own),
}

/// The kinds of Mainstay's own state, in the order of their prefixes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Own {
    /// The lock of the backup's writer, and what the cluster knows of its backup locations.
    Backup,
    /// A limit of a prefix or a user.
    Limit,
    /// The mark that takes the permissions from the certificates of a removed member.
    Removal,
    /// The note that a tool is about to stop a member.
    Hold,
    /// A signed list of revoked certificates.
    Revocation,
}

impl Own {
    /// All kinds, in the order of their prefixes.
    pub const ALL: [Own; 5] = [Own::Backup, Own::Limit, Own::Removal, Own::Hold, Own::Revocation];

    /// The prefix of its keys, which ends with a slash.
    pub const fn prefix(self) -> &'static str {
        match self {
            Own::Backup => "mainstay/backup/",
            Own::Limit => "mainstay/quota/",
            Own::Removal => "mainstay/removed/",
            Own::Hold => "mainstay/restart/",
            Own::Revocation => "mainstay/revoked/",
        }
    }

    /// The first key after all of its keys.
    pub fn end(self) -> String {
        format!("{}0", self.prefix().trim_end_matches('/'))
    }

    /// What its keys are, for people.
    pub const fn title(self) -> &'static str {
        match self {
            Own::Backup => "the backup's state",
            Own::Limit => "limits",
            Own::Removal => "marks of removed members",
            Own::Hold => "the hold of a restart",
            Own::Revocation => "revocation lists",
        }
    }

    /// The kind of a key, if it is Mainstay's own.
    #[inline]
    pub fn of(key: &[u8]) -> Option<Own> {
        if !key.starts_with(OWN_PREFIX.as_bytes()) {
            return None;
        }
        Own::ALL.into_iter().find(|own| key.starts_with(own.prefix().as_bytes()))
    }

    /// Its row of the table.
    pub const fn rules(self) -> Rules {
        Class::Own(self).rules()
    }
}

/// What may be done with the keys of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// What a restore to an earlier moment gives back.
    pub restore: Restore,
    /// Whether `undo` writes and deletes them.
    pub undo: Included,
    /// Whether `kv export` prints them.
    pub export: Included,
    /// Whether `kv import` writes them.
    pub import: Included,
    /// Whether our `make-mirror` copies them.
    pub mirror: Included,
    /// Whether `del` of a range around them, such as that of all keys, takes them.
    pub delete_all: Included,
    /// Which changes need the role root, beyond the permission to write the keys.
    pub needs_root: NeedsRoot,
}

/// What a restore gives back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restore {
    /// The keys of the moment.
    Moment,
    /// The keys of the moment, unless the backup shows that they ended or changed hands later.
    UnlessEnded,
    /// The keys of the moment, and what was decided about them later.
    Newest,
    /// The keys of the moment, and those that were written later, even if they were deleted again.
    Union,
    /// The keys of the moment that have no lease. The processes that held the others are gone.
    Unleased,
}

/// Whether an operation on many keys includes those of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Included {
    /// Like any key.
    Always,
    /// Only with `--include-leased`.
    OnRequest,
    /// Only if the user has selected them by their own prefix, and not as a part of a wider range.
    WhenNamed,
    /// Not at all.
    Never,
}

/// Which changes need the role root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeedsRoot {
    /// None.
    No,
    /// Puts, and deletions that name the keys. A wider deletion may take them, because they come back by themselves.
    WhenNamed,
    /// Puts, and every deletion that would take one of them.
    Always,
}

/// What the user has selected.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// The prefix that all selected keys have.
    pub prefix: &'a [u8],
    /// Whether the user has asked for keys with leases.
    pub with_leased: bool,
}

impl Class {
    /// The class of a key.
    #[inline]
    pub fn of(key: &[u8], is_leased: bool) -> Class {
        match Own::of(key) {
            Some(own) => Class::Own(own),
            None if is_leased => Class::Claim,
            None => Class::Data,
        }
    }

    /// Its row of the table.
    #[rustfmt::skip]
    pub const fn rules(self) -> Rules {
        use Included::{Always, Never, OnRequest, WhenNamed};
        let (restore, [undo, export, import, mirror, delete_all], needs_root) = match self {
            Class::Data              => (Restore::Moment,      [Always,    Always,    Always,    Always,    Always],    NeedsRoot::No),
            Class::Claim             => (Restore::UnlessEnded, [OnRequest, Always,    OnRequest, Always,    Always],    NeedsRoot::No),
            Class::Own(Own::Backup)  => (Restore::Unleased,    [Never,     WhenNamed, Never,     Never,     WhenNamed], NeedsRoot::WhenNamed),
            Class::Own(Own::Limit)   => (Restore::Newest,      [WhenNamed, WhenNamed, WhenNamed, WhenNamed, WhenNamed], NeedsRoot::Always),
            Class::Own(Own::Removal) => (Restore::Newest,      [WhenNamed, WhenNamed, WhenNamed, WhenNamed, WhenNamed], NeedsRoot::Always),
            Class::Own(Own::Hold)    => (Restore::Unleased,    [Never,     WhenNamed, Never,     Never,     WhenNamed], NeedsRoot::No),
            Class::Own(Own::Revocation) => (Restore::Union,    [Never,     WhenNamed, WhenNamed, WhenNamed, WhenNamed], NeedsRoot::Always),
        };
        Rules { restore, undo, export, import, mirror, delete_all, needs_root }
    }

    /// Whether an operation includes the keys of this class. `column` picks the operation, as in `|rules| rules.undo`.
    pub fn is_included(self, column: impl FnOnce(Rules) -> Included, selection: Selection<'_>) -> bool {
        match column(self.rules()) {
            Included::Always => true,
            Included::OnRequest => selection.with_leased,
            Included::WhenNamed => Own::of(selection.prefix).map(Class::Own) == Some(self),
            Included::Never => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_keys_are_known_by_their_prefix_and_claims_by_their_lease() {
        for (key, is_leased, class) in [
            ("app/a", false, Class::Data),
            ("app/a", true, Class::Claim),
            ("mainstay/mine", false, Class::Data),
            ("mainstay/quota", false, Class::Data),
            ("mainstay/quotas/a", true, Class::Claim),
            ("/mainstay/quota/prefix/a", false, Class::Data),
            ("mainstay/quota/prefix/a", false, Class::Own(Own::Limit)),
            ("mainstay/backup/0a/1", true, Class::Own(Own::Backup)),
            ("mainstay/removed/db3", false, Class::Own(Own::Removal)),
            ("mainstay/restart/hold", true, Class::Own(Own::Hold)),
        ] {
            assert_eq!(Class::of(key.as_bytes(), is_leased), class, "{key}");
        }
    }

    #[test]
    fn the_ranges_of_own_keys_ascend() {
        let bounds: Vec<String> =
            Own::ALL.iter().flat_map(|own| [own.prefix().to_owned(), own.end()]).collect();
        assert!(bounds.is_sorted() && bounds.iter().all(|bound| bound.starts_with(OWN_PREFIX)), "{bounds:?}");
    }

    #[test]
    fn a_wider_prefix_names_no_own_keys() {
        let undone = |class: Class, prefix: &str, with_leased| {
            class.is_included(|rules| rules.undo, Selection { prefix: prefix.as_bytes(), with_leased })
        };
        let limit = Class::Own(Own::Limit);
        assert!(undone(limit, "mainstay/quota/", false) && undone(limit, "mainstay/quota/user/", false));
        assert!(!undone(limit, "", true) && !undone(limit, "mainstay/", true));
        assert!(!undone(Class::Own(Own::Backup), "mainstay/backup/", true));
        assert!(undone(Class::Claim, "", true) && !undone(Class::Claim, "", false));
    }
}
