//! How a restored database differs from the exact state of its moment.

use std::collections::{BTreeMap, BTreeSet};

use bolt::Db;
use crypto::digest::{Context, SHA256};
use keyspace::Class;
use mvcc::KeyValue;
use snapshots::{ledger::Ledger, walk::Row};
use types::Revision;

use crate::{
    Fate, database,
    decide::later::Follower,
    error::{Error, Result},
};

/// What a restore has changed because of what happened after its moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Amendment {
    /// The keys with a lease that are not restored, in key order.
    pub left_out: Vec<(Vec<u8>, Fate)>,
    /// The limits and marks of removed members that have their later value, in key order; `None` if they were deleted.
    pub carried: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// The keys with a lease that are restored although a later deletion took them, because it also took data.
    pub spared: Vec<Vec<u8>>,
    /// The leases whose processes joined a lock or an election later. They are left out, with their keys.
    pub unaware: BTreeSet<i64>,
    /// The last revision that was looked at; `None` if the backup has nothing after the moment.
    pub seen_until: Option<i64>,
    /// Whether some of the later changes are missing or could not be read.
    pub is_partial: bool,
}

impl Amendment {
    pub(super) fn of(follower: &Follower<'_>, db: &Db, keys: &Ledger) -> Result<Amendment> {
        let mut carried = Vec::new();
        for (key, value) in follower.decisions() {
            if database::value(db, keys, key)?.as_deref() != value {
                carried.push((key.to_vec(), value.map(<[u8]>::to_vec)));
            }
        }
        // Only the end of its lease tells such a process that its lock is gone.
        let unaware = follower.unaware();
        let ended = keys
            .leased()
            .filter(|pair| unaware.contains(&pair.lease) && Class::of(pair.key, true) == Class::Claim)
            .map(|pair| (pair.key, Fate::Ended));
        let fates = BTreeMap::from_iter(ended.chain(follower.left_out()));
        let left_out = fates.iter().map(|(key, fate)| (key.to_vec(), *fate)).collect();
        let spared = follower.spared().filter(|key| !fates.contains_key(key)).map(<[u8]>::to_vec).collect();
        Ok(Amendment { left_out, carried, spared, unaware, ..Amendment::default() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.left_out.is_empty() && self.carried.is_empty()
    }

    /// Each changed key, with its new value.
    fn changes(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let left_out = self.left_out.iter().map(|(key, _)| (&key[..], None));
        left_out.chain(self.carried.iter().map(|(key, value)| (&key[..], value.as_deref())))
    }

    /// Whether a key does not keep the row that it had at the moment.
    pub(super) fn replaces(&self, key: &[u8]) -> bool {
        self.left_out.binary_search_by(|(other, _)| other[..].cmp(key)).is_ok()
            || self.carried.binary_search_by(|(other, _)| other[..].cmp(key)).is_ok()
    }

    /// A hash of the changes, by which members make sure that they restore the same keys.
    pub(super) fn digest(&self) -> u64 {
        let mut hash = Context::new(&SHA256);
        for (key, value) in self.changes() {
            for part in [Some(key), value] {
                hash.update(&part.map_or(u64::MAX, |part| part.len() as u64).to_be_bytes());
                hash.update(part.unwrap_or_default());
            }
        }
        hash.finish().as_ref().iter().take(8).fold(0, |digest, byte| digest << 8 | u64::from(*byte))
    }

    /// The leases that lose all their keys. They are not restored, so a former holder cannot renew its lease, and learns
    /// that it holds nothing.
    pub(super) fn emptied_leases(&self, keys: &Ledger) -> BTreeSet<i64> {
        let mut emptied: BTreeSet<i64> = keys.leased().map(|pair| pair.lease).collect();
        for pair in keys.leased().filter(|pair| !self.replaces(pair.key)) {
            emptied.remove(&pair.lease);
        }
        emptied
    }

    /// The changes as the rows of a revision, each with whether it is a tombstone.
    fn rows(&self, revision: i64) -> impl Iterator<Item = (bool, Vec<u8>)> {
        self.changes().map(move |(key, value)| {
            let tombstone = KeyValue { key, ..KeyValue::default() };
            let pair = value.map_or(tombstone, |value| KeyValue {
                create_revision: revision,
                mod_revision: revision,
                version: 1,
                value,
                ..tombstone
            });
            let mut row = Vec::new();
            pair.encode(&mut row);
            (value.is_none(), row)
        })
    }

    /// Adds [`Amendment::rows`] to a database. It must then be compacted beyond `revision`.
    pub(super) fn write(&self, revision: i64, db: &mut Db, keys: Ledger) -> Result<Ledger> {
        let mut rows = keys.reopen();
        for (sub, (is_tombstone, row)) in (0..).zip(self.rows(revision)) {
            let row = Row::new(Revision::new(revision, sub), is_tombstone, &row).map_err(Error::Damaged)?;
            super::rows::put(db, &mut rows, &row)?;
        }
        Ok(rows.finish())
    }
}
