//! Finds the keys that differ between the backup and the cluster, a page at a time.
//!
//! Each page is read at the newest revision. A common revision is not needed, because each write checks its own key.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client::Client;
use keyspace::{Class, Included, Own, Selection};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use types::{KeyRange, Revision};

use super::{
    Action, Outcome, Undo,
    earlier::{Earlier, Row},
    journal::{Draft, Entry},
};
use crate::{decide::later::lock_of, error::Result};

/// Number of keys in the first page, and the maximum for later ones.
const PAGE_KEYS_FIRST: usize = 16;
const PAGE_KEYS_MAX: usize = 500;
/// Pages get fewer keys if they would be larger than this.
const PAGE_BYTES: usize = 4 << 20;
/// Maximum number of leases whose existence is remembered.
const LEASES_MAX: usize = 10_000;

/// The keys with a prefix. The empty key does not exist.
#[must_use]
pub fn range_of(prefix: &[u8]) -> KeyRange {
    let first = if prefix.is_empty() { &[0] } else { prefix };
    KeyRange::new(first.to_vec(), client::prefix_end(prefix))
}

pub(super) fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// What a comparison has found beside the entries of the journal.
#[derive(Default)]
pub(super) struct Notes {
    /// The kinds of Mainstay's own keys that differ, and that a prefix of their own would undo.
    pub(super) own_left_out: BTreeSet<Own>,
    /// The deleted keys whose lease still lives, without their values, and the positions of their entries.
    pub(super) claims: Vec<(KeyValue, u64)>,
    /// Whether an entry is an object of Kubernetes.
    pub(super) has_objects: bool,
}

/// Adds all differences below a prefix to the journal, in the order of their keys. Calls `count` with the number of keys
/// in each page.
pub(super) async fn compare(
    undo: &Undo<'_>,
    prefix: &[u8],
    earlier: &Earlier,
    journal: &mut Draft,
    count: &mut dyn FnMut(u64),
) -> Result<Notes> {
    let (client, mut notes) = (undo.client, Notes::default());
    let KeyRange { key: first, end } = undo.range(prefix);
    let mut leases = Leases { client, known: BTreeMap::new() };
    let mut next = Some(first);
    let mut limit = PAGE_KEYS_FIRST;
    while let Some(from) = next {
        let mut rows = earlier.rows(&KeyRange::new(from.clone(), end.clone()), limit);
        // The requested range ends at the last backup row of this page. With an open end, etcd would count all later
        // keys for each page.
        let mut bytes = 0;
        let is_full = |row: &Row| {
            bytes += row.bytes;
            bytes >= PAGE_BYTES
        };
        let last = rows.iter().position(is_full).unwrap_or(limit - 1);
        next = rows.get(last).map(|last| after(&last.key));
        rows.truncate(last + 1);
        let range_end = next.clone().unwrap_or_else(|| end.clone());
        let page = client
            .range(pb::RangeRequest { key: from, range_end, limit: limit as i64, ..Default::default() })
            .await?;
        if let Some(last) = page.kvs.last().filter(|_| page.more) {
            rows.retain(|row| row.key <= last.key);
            next = Some(after(&last.key));
        }
        let largest = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).max().unwrap_or(1);
        limit = (PAGE_BYTES / largest.max(1)).clamp(1, PAGE_KEYS_MAX.min(2 * limit));

        let olds = rows.into_iter().map(|Row { key, at, .. }| {
            let old = Old { row: at, pair: earlier.pair(&[], at)?, has_expired: false };
            Ok((key, (Some(old), None)))
        });
        let mut keys: BTreeMap<Bytes, (Option<Old>, Option<KeyValue>)> = olds.collect::<Result<_>>()?;
        for pair in page.kvs {
            let both = keys.entry(pair.key.clone()).or_default();
            both.1 = Some(pair);
        }
        count(keys.len() as u64);
        // A lease that the key still has is alive.
        let doubtful = keys.values_mut().filter_map(|(old, live)| {
            old.as_mut().filter(|old| {
                old.pair.lease != 0 && live.as_ref().is_none_or(|live| live.lease != old.pair.lease)
            })
        });
        leases.mark_expired(doubtful.collect()).await?;
        for (key, (old, live)) in keys {
            let own = Own::of(&key).filter(|_| !undo.names(&key));
            if own.is_some_and(|own| own.rules().undo == Included::Never) {
                continue;
            }
            let claims = Selection { prefix, with_leased: undo.include_leased };
            let with_claims = Class::Claim.is_included(|rules| rules.undo, claims);
            let Some(mut entry) = difference(&key, old.as_ref(), live.as_ref(), with_claims) else {
                continue;
            };
            let old = old.map(|old| old.pair);
            let is_object = entry.outcome == Outcome::Pending
                && old.as_ref().or(live.as_ref()).is_some_and(|pair| (undo.is_object)(&key, &pair.value));
            // An object that looks changed may have been deleted and replaced.
            if !(undo.actions.contains(&entry.action) || is_object && old.is_some()) {
                continue;
            }
            if let Some(own) = own {
                notes.own_left_out.insert(own);
                continue;
            }
            if is_object && old.is_none() {
                entry.outcome = Outcome::Stays;
            }
            notes.has_objects |= is_object;
            let at = journal.add(&entry)?;
            let is_claim = live.is_none() && entry.lease != 0 && entry.outcome == Outcome::Pending;
            if let Some(pair) = old.filter(|_| is_claim && !with_claims) {
                notes.claims.push((KeyValue { key, value: Bytes::new(), ..pair }, at));
            }
        }
    }
    Ok(notes)
}

/// A key in the backup.
struct Old {
    row: Revision,
    pair: KeyValue,
    /// Whether it has a lease that the cluster no longer has.
    has_expired: bool,
}

fn difference(
    name: &[u8],
    old: Option<&Old>,
    live: Option<&KeyValue>,
    include_leased: bool,
) -> Option<Entry> {
    let has_expired = old.is_some_and(|old| old.has_expired);
    let lease = old.filter(|_| !has_expired).map_or(0, |old| old.pair.lease);
    let (action, key) = match (old, live) {
        (None, None) => return None,
        (Some(old), Some(live)) if old.pair.value == live.value && (has_expired || lease == live.lease) => {
            return None;
        }
        (Some(_), Some(_)) => (Action::ChangeBack, Bytes::new()),
        (Some(_), None) => (Action::BringBack, Bytes::new()),
        (None, Some(live)) => (Action::Delete, live.key.clone()),
    };
    let outcome = match live {
        _ if include_leased => Outcome::Pending,
        Some(live) if live.lease != 0 && live.lease != lease => Outcome::Leased,
        _ if has_expired => Outcome::LeaseExpired,
        // Its process has unlocked, or was told that the lock is lost. It would hold the lock without knowing.
        None if lock_of(name, lease).is_some() => Outcome::Leased,
        _ => Outcome::Pending,
    };
    let shown = live.map_or(0, |live| live.mod_revision);
    let row = old.map_or(Revision::new(0, 0), |old| old.row);
    Some(Entry { action, outcome, shown, row, lease, key, at: 0 })
}

/// Asks the cluster which leases it has.
struct Leases<'a> {
    client: &'a Client,
    known: BTreeMap<i64, bool>,
}

impl Leases<'_> {
    async fn mark_expired(&mut self, keys: Vec<&mut Old>) -> Result<()> {
        if self.known.len() >= LEASES_MAX {
            self.known.clear();
        }
        let ids = BTreeSet::from_iter(keys.iter().map(|old| old.pair.lease));
        let unknown = Vec::from_iter(ids.into_iter().filter(|id| !self.known.contains_key(id)));
        let replies = self.client.leases_time_to_live(&unknown, false).await?;
        self.known.extend(unknown.into_iter().zip(replies.iter().map(|reply| reply.ttl < 0)));
        keys.into_iter().for_each(|old| old.has_expired = self.known[&old.pair.lease]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Action::*, Outcome::*, *};

    /// In this test, a negative id stands for an expired lease.
    #[test]
    fn leases_decide_what_is_left_out() {
        let pair = |(value, lease): (&'static str, i64)| KeyValue {
            value: value.into(),
            lease,
            ..KeyValue::default()
        };
        for (old, live, expected) in [
            (Some(("a", 0)), Some(("a", 0)), None),
            (Some(("a", 1)), Some(("a", 1)), None),
            (Some(("a", -1)), Some(("a", 0)), None),
            (Some(("a", -1)), Some(("a", 2)), None),
            (Some(("a", 0)), Some(("b", 0)), Some((ChangeBack, Pending, 0))),
            (Some(("a", 1)), Some(("b", 1)), Some((ChangeBack, Pending, 1))),
            (Some(("a", 1)), Some(("a", 0)), Some((ChangeBack, Pending, 1))),
            (Some(("a", 0)), Some(("a", 2)), Some((ChangeBack, Leased, 0))),
            (Some(("a", -1)), Some(("b", 2)), Some((ChangeBack, Leased, 0))),
            (Some(("a", -1)), Some(("b", 0)), Some((ChangeBack, LeaseExpired, 0))),
            (Some(("a", 0)), None, Some((BringBack, Pending, 0))),
            (Some(("a", 1)), None, Some((BringBack, Pending, 1))),
            (Some(("a", 3)), None, Some((BringBack, Leased, 3))),
            (Some(("a", -1)), None, Some((BringBack, LeaseExpired, 0))),
            (None, Some(("a", 0)), Some((Delete, Pending, 0))),
            (None, Some(("a", 2)), Some((Delete, Leased, 0))),
        ] {
            let was =
                old.map(|old| Old { row: Revision::new(2, 0), pair: pair(old), has_expired: old.1 < 0 });
            let found = |include_leased| {
                let entry = difference(b"lock/3", was.as_ref(), live.map(pair).as_ref(), include_leased);
                entry.map(|entry| (entry.action, entry.outcome, entry.lease))
            };
            assert_eq!(found(false), expected, "{old:?} {live:?}");
            assert_eq!(
                found(true),
                expected.map(|(action, _, lease)| (action, Pending, lease)),
                "{old:?} {live:?}"
            );
        }
    }
}
