//! Decides what the changes after a restored moment mean for its keys.
//!
//! Data goes back in time, but processes do not: a lock that is handed back to a former holder has two holders. So a key
//! with a lease is left out if it ended or changed hands later. The lease identifies the holder, whatever the value.
//! Limits and removals of members are decisions about the cluster, and the latest of them holds.

pub(crate) mod route;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use keyspace::{Class, Restore};
use mvcc::KeyValue;

/// Why a key with a lease is not restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It was deleted, or its lease ended.
    Ended,
    /// It was written under another lease or without one, or another process took its lock.
    ChangedHands,
    /// It is a lock of Mainstay itself, which means nothing in another cluster.
    OwnLock,
}

/// A row of a revision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    pub(crate) sub: i64,
    pub(crate) is_deletion: bool,
    pub(crate) pair: KeyValue<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Absent,
    Unleased,
    Leased,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Held { create_revision: i64 },
    DeletedByMistake,
    Over(Fate),
}

#[derive(Clone, Copy, Debug)]
struct Claim {
    lease: i64,
    /// Its place in a queue: the revision that created the key of the moment.
    since: i64,
    standing: Standing,
}

/// Follows the keys of a moment through the later changes, which it must get in order.
pub(crate) struct Follower<'a> {
    /// Whether a key existed at the moment.
    existed: &'a dyn Fn(&[u8]) -> bool,
    /// The keys that had a lease at the moment.
    claims: BTreeMap<Vec<u8>, Claim>,
    /// The keys that have a lease by now, and those that were created or deleted. A tombstone does not name a lease.
    presence: BTreeMap<Vec<u8>, Presence>,
    /// For each lock or election, the keys of its queue that were deleted by mistake.
    vacated: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    /// The keys of locks and elections that were written after the moment and still exist, with their leases.
    joined: BTreeMap<Vec<u8>, i64>,
    /// The latest value of each limit and removal that has changed; `None` if it was deleted deliberately.
    decisions: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl<'a> Follower<'a> {
    /// `leased` has the keys of the moment that have a lease. Their values are not needed.
    pub(crate) fn new<'k>(
        existed: &'a dyn Fn(&[u8]) -> bool,
        leased: impl IntoIterator<Item = KeyValue<'k>>,
    ) -> Follower<'a> {
        let mut claims = BTreeMap::new();
        let mut presence = BTreeMap::new();
        for KeyValue { key, lease, create_revision, .. } in leased {
            presence.insert(key.to_vec(), Presence::Leased);
            let standing = match Class::of(key, true).rules().restore {
                Restore::UnlessEnded => Standing::Held { create_revision },
                Restore::Unleased => Standing::Over(Fate::OwnLock),
                Restore::Moment | Restore::Newest | Restore::Union => continue,
            };
            claims.insert(key.to_vec(), Claim { lease, since: create_revision, standing });
        }
        Follower {
            existed,
            claims,
            presence,
            vacated: BTreeMap::new(),
            joined: BTreeMap::new(),
            decisions: BTreeMap::new(),
        }
    }

    /// Takes the rows of one revision. Thinned changes and compacted full backups have only some of them.
    pub(crate) fn revision(&mut self, changes: &[Change<'_>]) {
        let deleted = || changes.iter().filter(|change| change.is_deletion).map(|change| change.pair.key);
        // Each verdict needs proof. A key that is not known, or a row that is missing, proves neither.
        let is_mistake = deleted().any(|key| self.presence_of(key) == Presence::Unleased);
        let is_deliberate =
            deleted().all(is_decision) && (0..).zip(changes).all(|(sub, change)| change.sub == sub);
        for change in changes {
            let key = change.pair.key;
            if !change.is_deletion {
                self.written(&change.pair);
            } else if is_deliberate && Class::of(key, false).rules().restore == Restore::Newest {
                self.decisions.insert(key.to_vec(), None);
            } else {
                self.deleted(key, is_mistake);
            }
            self.note(change);
        }
    }

    /// Takes a row that is not news, but shows whether its key has a lease.
    pub(crate) fn note(&mut self, change: &Change<'_>) {
        let key = change.pair.key;
        let now = match (change.is_deletion, change.pair.lease) {
            (true, _) => Presence::Absent,
            (false, 0) => Presence::Unleased,
            (false, _) => Presence::Leased,
        };
        if now == self.presence_by_default(key) {
            self.presence.remove(key);
        } else if self.presence.get(key) != Some(&now) {
            self.presence.insert(key.to_vec(), now);
        }
    }

    /// Whether [`Follower::state`] needs this key.
    pub(crate) fn follows(&self, key: &[u8]) -> bool {
        self.claims.contains_key(key) || is_decision(key)
    }

    /// Takes the followed keys that exist in a full backup. They show what happened in revisions that are missing.
    pub(crate) fn state(&mut self, pairs: &[KeyValue<'_>]) {
        pairs.iter().for_each(|pair| self.written(pair));
        let existing: BTreeSet<&[u8]> = pairs.iter().map(|pair| pair.key).collect();
        for (key, claim) in &mut self.claims {
            if matches!(claim.standing, Standing::Held { .. }) && !existing.contains(&key[..]) {
                claim.standing = Standing::Over(Fate::Ended);
            }
        }
    }

    /// Whether a claim has lost its key by mistake. The end of its lease then deletes nothing, and is in no revision.
    pub(crate) fn needs_leases(&self) -> bool {
        self.claims.values().any(|claim| claim.standing == Standing::DeletedByMistake)
    }

    /// Takes the leases of a full backup that was taken after the moment.
    pub(crate) fn leases(&mut self, exists: impl Fn(i64) -> bool) {
        for claim in self.claims.values_mut() {
            if claim.standing == Standing::DeletedByMistake && !exists(claim.lease) {
                claim.standing = Standing::Over(Fate::Ended);
            }
        }
    }

    /// The keys to leave out, in key order.
    pub(crate) fn left_out(&self) -> impl Iterator<Item = (&[u8], Fate)> {
        self.claims.iter().filter_map(|(key, claim)| match claim.standing {
            Standing::Over(fate) => Some((&key[..], fate)),
            Standing::Held { .. } | Standing::DeletedByMistake => None,
        })
    }

    /// The keys that are restored although they were deleted later, because that looked like a mistake.
    pub(crate) fn spared(&self) -> impl Iterator<Item = &[u8]> {
        self.claims
            .iter()
            .filter(|(_, claim)| claim.standing == Standing::DeletedByMistake)
            .map(|(key, _)| &key[..])
    }

    /// The restored leases that hold a lock, or wait for one, under a key that is not restored. Their renewals succeed, so
    /// nothing tells their processes.
    pub(crate) fn unaware(&self) -> BTreeSet<i64> {
        let is_restored = |claim: &Claim| !matches!(claim.standing, Standing::Over(_));
        let restored: BTreeSet<i64> =
            self.claims.values().filter(|claim| is_restored(claim)).map(|claim| claim.lease).collect();
        let missing = self.joined.iter().filter(|(key, _)| !self.claims.get(*key).is_some_and(is_restored));
        missing.map(|(_, lease)| *lease).filter(|lease| restored.contains(lease)).collect()
    }

    /// The latest values of limits and removals, in key order. Some may equal those of the moment.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.decisions.iter().map(|(key, value)| (&key[..], value.as_deref()))
    }

    fn written(&mut self, pair: &KeyValue<'_>) {
        let KeyValue { key, lease, create_revision, value, .. } = *pair;
        if is_decision(key) {
            // A key with a lease was not meant to last.
            if lease == 0 {
                self.decisions.insert(key.to_vec(), Some(value.to_vec()));
            }
            return;
        }
        // A key that the moment lacks is behind all of its keys.
        let mut since = i64::MAX;
        if let Some(claim) = self.claims.get_mut(key) {
            since = claim.since;
            let held = Standing::Held { create_revision };
            claim.standing = match claim.standing {
                over @ Standing::Over(_) => over,
                _ if lease != claim.lease => Standing::Over(Fate::ChangedHands),
                Standing::DeletedByMistake => held,
                same if same == held => held,
                // It was deleted in a revision that the backup lacks.
                Standing::Held { .. } => Standing::Over(Fate::Ended),
            };
        }
        let Some(lock) = lock_of(key, lease) else { return };
        self.joined.insert(key.to_vec(), lease);
        // A newcomer, or a waiter that tries again, finds nobody ahead, and has the lock.
        let Some(vacated) = self.vacated.get_mut(lock) else { return };
        vacated.retain(|key| match self.claims.get_mut(key) {
            Some(claim) if claim.standing == Standing::DeletedByMistake => {
                if claim.since < since {
                    claim.standing = Standing::Over(Fate::ChangedHands);
                }
                claim.since >= since
            }
            _ => false,
        });
    }

    fn deleted(&mut self, key: &[u8], is_mistake: bool) {
        self.joined.remove(key);
        let Some(claim) = self.claims.get_mut(key) else { return };
        match claim.standing {
            Standing::Over(_) => {}
            _ if is_mistake => {
                claim.standing = Standing::DeletedByMistake;
                if let Some(lock) = lock_of(key, claim.lease) {
                    self.vacated.entry(lock.to_vec()).or_default().push(key.to_vec());
                }
            }
            _ => claim.standing = Standing::Over(Fate::Ended),
        }
    }

    fn presence_of(&self, key: &[u8]) -> Presence {
        self.presence.get(key).copied().unwrap_or_else(|| self.presence_by_default(key))
    }

    fn presence_by_default(&self, key: &[u8]) -> Presence {
        if (self.existed)(key) { Presence::Unleased } else { Presence::Absent }
    }
}

fn is_decision(key: &[u8]) -> bool {
    matches!(Class::of(key, false).rules().restore, Restore::Newest | Restore::Union)
}

/// The name of the lock or election in whose queue a key stands. etcd's clients name such keys `NAME/LEASE`.
pub(crate) fn lock_of(key: &[u8], lease: i64) -> Option<&[u8]> {
    key.strip_suffix(format!("/{lease:x}").as_bytes()).filter(|_| lease != 0)
}
