//! Finds the deletions in a history, and the version of each key that undoes the chosen ones. This reads and writes
//! nothing.
//!
//! A [`Ledger`] follows the events of some keys. [`Deletions::new`] narrows its findings to a [`Scope`], and
//! [`Deletions::choose`] says what returns.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod ledger;
#[cfg(test)]
mod tests;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use bytes::Bytes;

pub use self::ledger::Ledger;
use crate::{Time, history::When};

/// A script deletes one key after the other. Its steps are at most this far apart: in milliseconds, or else in revisions.
const PAUSE_MAX: u64 = 5000;
const REVISIONS_APART_MAX: i64 = 100;

/// How an object of Kubernetes takes part in a cascading deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links {
    /// Empty if the object is encrypted.
    pub uid: String,
    /// The UIDs of its owners.
    pub owners: Vec<String>,
    /// The keys of the objects whose deletion takes it along: its namespace, its CRD, its Service.
    pub containers: Vec<Bytes>,
    /// The Helm release of which it holds a version. The objects of the release have this among their containers.
    pub release: Option<Bytes>,
    /// The key of its namespace, if it has no owner. Such objects that are deleted in a burst are one deletion.
    pub namespace: Option<Bytes>,
    /// Its `metadata.generation`, which a change of its status leaves as it is.
    pub generation: Option<i64>,
    /// Whether it has a `deletionTimestamp`, or is a release that is being uninstalled.
    pub is_deleting: bool,
    /// That timestamp.
    pub deleted_at: Option<Time>,
    /// Whether controllers make it and remove it as they need.
    pub is_derived: bool,
    /// Whether it is known that no controller of Kubernetes deletes it by itself.
    pub is_deleted_by_users: bool,
}

/// A key that a deletion has taken.
#[derive(Clone, Debug)]
pub struct Taken {
    /// The key.
    pub key: Bytes,
    /// The `mod_revision` that it had when the deletion began.
    pub version: i64,
    /// Whether it was not deleted itself, but has lost its reference to a deleted owner.
    pub survives: bool,
    /// Whether it exists again, with all its owners.
    pub is_back: bool,
    /// Keys with a lease and derived objects come and go by themselves.
    is_routine: bool,
    links: Option<Rc<Links>>,
}

/// The revisions of an event, or of a run of events.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    /// The state before this revision has the keys as they were.
    pub first: i64,
    /// The last revision.
    pub last: i64,
    /// The time of the last request.
    pub when: When,
    /// For an event with one key, the revision at which that key was written before.
    single: Option<i64>,
}

impl Period {
    fn is_near(&self, next: &Period) -> bool {
        match (self.when, next.when) {
            (When::At(last), When::At(time)) => time.since(last) <= PAUSE_MAX,
            _ => next.first - self.last <= REVISIONS_APART_MAX,
        }
    }

    /// Takes in the next event, if both may be steps of one script. A key that was written after the script began is not
    /// its work.
    fn extend(&mut self, next: &Period) -> bool {
        let is_near = self.is_near(next);
        let is_step = self.single.is_some() && next.single.is_some_and(|written| written < self.first);
        if is_near && is_step {
            (self.last, self.when) = (self.last.max(next.last), next.when);
        }
        is_near && is_step
    }
}

/// One request with all that Kubernetes has deleted because of it, or a run of requests with one key each.
#[derive(Clone, Debug)]
pub struct Deletion {
    /// When it happened.
    pub period: Period,
    /// The key with which it began. It may be outside the scope.
    pub root: Bytes,
    /// The keys in the scope.
    pub taken: Vec<Taken>,
    /// The missing dependents of those keys that are outside the scope.
    pub rest: Vec<Bytes>,
    /// The objects that still refer to an owner that it has taken. The garbage collector has not reached them yet.
    pub waiting: Vec<Bytes>,
    /// Whether it has taken any key outside the scope.
    pub is_wider: bool,
    /// Whether the history has all its revisions.
    pub is_exact: bool,
    /// Whether it may be a controller's clean-up, and so the result of the mistake instead of the mistake.
    pub may_be_clean_up: bool,
    /// The namespace in which a burst can go on.
    namespace: Option<Bytes>,
    /// Whether it began before the known history, so that no state from before it is known.
    is_blind: bool,
}

impl Deletion {
    /// The keys that were deleted, without those that come and go by themselves.
    pub fn keys(&self) -> impl Iterator<Item = &Taken> {
        self.taken.iter().filter(|taken| !taken.is_routine && !taken.survives)
    }

    /// The number of its keys that have not returned.
    #[must_use]
    pub fn missing(&self) -> usize {
        self.keys().filter(|taken| !taken.is_back).count()
    }

    /// Whether it has deleted a key.
    #[must_use]
    pub fn has(&self, key: &[u8]) -> bool {
        self.taken.iter().any(|taken| taken.key == key && !taken.survives)
    }

    /// Outside namespaces, the steps of a script that deletes objects stay within one resource.
    fn folder(&self) -> Option<&[u8]> {
        let first = self.keys().next().filter(|taken| taken.links.is_some())?;
        Some(&first.key[..first.key.iter().rposition(|byte| *byte == b'/')?])
    }

    fn absorb(&mut self, other: Deletion) {
        self.period.last = self.period.last.max(other.period.last);
        self.taken.extend(other.taken);
        self.rest.extend(other.rest);
        self.waiting.extend(other.waiting);
        self.is_wider |= other.is_wider;
        self.is_exact &= other.is_exact;
    }

    fn narrow(mut self, scope: &Scope<'_>) -> Deletion {
        let items: Vec<_> = self.taken.iter().map(|taken| (&taken.key[..], taken.links.as_deref())).collect();
        let reached = with_dependents(&items, scope.names);
        for (taken, is_reached) in std::mem::take(&mut self.taken).into_iter().zip(reached) {
            if (scope.names)(&taken.key) || is_reached && scope.has_dependents {
                self.taken.push(taken);
            } else if (scope.accompanies)(&taken.key) {
                self.taken.push(Taken { is_routine: true, ..taken });
            } else if !taken.is_routine && !taken.is_back {
                self.is_wider = true;
                self.rest.extend(is_reached.then_some(taken.key));
            }
        }
        // A request for a range begins with any of its keys.
        let first = self.keys().next().filter(|taken| taken.links.is_none()).map(|taken| taken.key.clone());
        Deletion { root: first.unwrap_or(self.root), ..self }
    }
}

/// For each key, whether it is named, or depends on a named one, directly or not.
#[must_use]
pub fn with_dependents(items: &[(&[u8], Option<&Links>)], names: &dyn Fn(&[u8]) -> bool) -> Vec<bool> {
    // By the UID of an owner, and by the key of a container.
    let mut dependents = BTreeMap::<&[u8], Vec<usize>>::new();
    for (index, (_, links)) in items.iter().enumerate() {
        let Some(links) = links else { continue };
        let containers = links.containers.iter().map(|key| &key[..]);
        for parent in links.owners.iter().map(String::as_bytes).chain(containers) {
            dependents.entry(parent).or_default().push(index);
        }
    }
    let mut reached = vec![false; items.len()];
    let mut open: Vec<usize> = (0..items.len()).filter(|index| names(items[*index].0)).collect();
    while let Some(index) = open.pop() {
        reached[index] = true;
        let (key, links) = items[index];
        open.extend(dependents.remove(key).into_iter().flatten());
        let aliases =
            links.into_iter().flat_map(|links| [Some(links.uid.as_bytes()), links.release.as_deref()]);
        open.extend(aliases.flatten().filter_map(|alias| dependents.remove(alias)).flatten());
    }
    reached
}

/// One request that has overwritten keys, or a run of requests with one key each.
#[derive(Clone, Debug)]
pub struct Overwrite {
    /// When it happened.
    pub period: Period,
    /// The number of keys.
    pub keys: u64,
    /// The first of them.
    pub example: Bytes,
}

/// The keys that an undo may write.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    /// Whether the user has named a key.
    pub names: &'a dyn Fn(&[u8]) -> bool,
    /// Whether the dependents of the named objects are included.
    pub has_dependents: bool,
    /// Whether a key is included only beside named ones, and without its dependents, as their namespace is.
    pub accompanies: &'a dyn Fn(&[u8]) -> bool,
    /// An overwrite is kept from this number of keys.
    pub overwritten_min: u64,
}

/// What has happened in a scope.
#[derive(Debug, Default)]
pub struct Deletions {
    /// The oldest first.
    pub all: Vec<Deletion>,
    /// The oldest first.
    pub overwrites: Vec<Overwrite>,
    /// Deletions up to this revision may be missing.
    pub unknown_until: i64,
    /// Whether those revisions follow the end of a backup.
    pub is_behind: bool,
    /// The later steps of bursts, which can also be chosen alone. The oldest first.
    steps: Vec<Deletion>,
    /// The missing encrypted objects with which deletions seem to begin, since their owners are not known.
    unread: Vec<(Period, Bytes)>,
}

/// What undoes some deletions.
#[derive(Debug, Default)]
pub struct Chosen {
    /// The revision before the oldest of them.
    pub revision: i64,
    /// The version of each key.
    pub keys: BTreeMap<Bytes, Taken>,
}

impl Deletions {
    /// Joins the ledgers of ranges that have no key in common.
    #[must_use]
    pub fn new(ledgers: Vec<Ledger<'_>>, scope: &Scope<'_>) -> Deletions {
        let mut found = Deletions::default();
        let mut requests = BTreeMap::<i64, Deletion>::new();
        for ledger in ledgers {
            let Deletions { all, overwrites, unknown_until, is_behind, unread, .. } = ledger.finish();
            found.unread.extend(unread);
            found.is_behind |= is_behind;
            found.unknown_until = found.unknown_until.max(unknown_until);
            found.overwrites.extend(overwrites);
            for deletion in all.into_iter().map(|deletion| deletion.narrow(scope)) {
                if deletion.is_blind {
                    let last = deletion.keys().next().map_or(0, |_| deletion.period.last);
                    found.unknown_until = found.unknown_until.max(last);
                } else if let Some(same) = requests.get_mut(&deletion.period.first) {
                    same.period.single = None;
                    same.absorb(deletion);
                } else {
                    requests.insert(deletion.period.first, deletion);
                }
            }
        }
        found.overwrites.sort_by_key(|overwrite| overwrite.period.last);
        for next in requests.into_values().filter(|deletion| deletion.keys().next().is_some()) {
            let Some(last) = found.all.last_mut() else {
                found.all.push(next);
                continue;
            };
            let is_burst = last.namespace.is_some() && last.namespace == next.namespace;
            if (is_burst || last.folder() == next.folder()) && last.period.extend(&next.period) {
                found.steps.extend(is_burst.then(|| next.clone()));
                last.absorb(next);
            } else {
                found.all.push(next);
            }
        }
        found
    }

    /// The deletion that begins at a revision.
    #[must_use]
    pub fn at(&self, revision: i64) -> Option<&Deletion> {
        [&self.all, &self.steps].into_iter().find_map(|list| {
            list.binary_search_by_key(&revision, |one| one.period.first).ok().map(|index| &list[index])
        })
    }

    /// The deletion to offer: that of the namespace with this key, until all has returned, or else the newest.
    #[must_use]
    pub fn newest(&self, namespace: Option<&[u8]>) -> Option<&Deletion> {
        let of_namespace = namespace.and_then(|key| self.all.iter().rfind(|deletion| deletion.has(key)));
        of_namespace.filter(|deletion| deletion.missing() > 0).or(self.all.last())
    }

    /// This many of the newest deletions, and of the largest among the others.
    #[must_use]
    pub fn notable(&self, newest: usize, largest: usize) -> Vec<&Deletion> {
        let mut notable: Vec<&Deletion> = self.all.iter().rev().collect();
        if let Some(older) = notable.get_mut(newest..) {
            older.sort_by_cached_key(|deletion| Reverse((deletion.missing(), deletion.keys().count())));
        }
        notable.truncate(newest + largest);
        notable
    }

    /// The encrypted objects that were deleted just after a deletion, and so may have been its dependents.
    pub fn unread_after<'a>(&'a self, deletion: &'a Deletion) -> impl Iterator<Item = &'a Bytes> {
        let own = deletion.period;
        let near =
            self.unread.iter().filter(move |(period, _)| period.first > own.first && own.is_near(period));
        near.map(|(_, key)| key)
    }

    /// A key returns as it was before the newest of these deletions that took it.
    #[must_use]
    pub fn choose(&self, revisions: &BTreeSet<i64>) -> Chosen {
        let mut chosen =
            Chosen { revision: revisions.first().map_or(0, |first| first - 1), ..Chosen::default() };
        for taken in revisions.iter().filter_map(|revision| self.at(*revision)).flat_map(|one| &one.taken) {
            // The oldest version of a survivor has all the references that it has lost since.
            if !taken.survives || !chosen.keys.contains_key(&taken.key) {
                chosen.keys.insert(taken.key.clone(), taken.clone());
            }
        }
        chosen
    }
}
