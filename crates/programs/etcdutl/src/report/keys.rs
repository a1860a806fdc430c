//! Counts keys and their sizes by prefix.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use keyspace::Own;
use snapshots::walk::Row;
use types::{REVISION_KEY_LEN, Revision};

/// Number of prefixes that the report contains.
const PREFIXES: usize = 5;
/// Maximum number of prefixes that are counted. Others are left out.
const PREFIXES_MAX: usize = 100_000;
/// Length in bytes of the prefix of a key without separators.
const PLAIN_PREFIX: usize = 16;

/// The number of keys and rows below a prefix, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) keys: u64,
    pub(super) rows: u64,
    pub(super) bytes: u64,
}

/// Facts about the keys.
#[derive(Debug, Default)]
pub(super) struct Keys {
    pub(super) rows: u64,
    pub(super) alive: u64,
    pub(super) revision: i64,
    pub(super) largest_bytes: u64,
    pub(super) largest_key: String,
    pub(super) with_lease: u64,
    /// The kinds of Mainstay's own keys that exist.
    pub(super) own: BTreeSet<Own>,
    /// The largest first.
    pub(super) prefixes: Vec<(String, Share)>,
}

/// The newest row of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Newest {
    at: Revision,
    is_tombstone: bool,
    has_lease: bool,
}

/// Counts rows, which may come in any order.
#[derive(Default)]
pub(super) struct Counter {
    keys: Keys,
    /// Of several largest rows, the oldest is named.
    largest_at: Revision,
    newest: HashMap<Vec<u8>, Newest>,
    shares: BTreeMap<Vec<u8>, Share>,
}

impl Counter {
    pub(super) fn add(&mut self, row: &Row<'_>) {
        let Counter { keys, largest_at, newest, shares } = self;
        let Row { at, is_tombstone, pair, .. } = *row;
        let bytes = (REVISION_KEY_LEN + usize::from(is_tombstone) + row.bytes.len()) as u64;
        keys.rows += 1;
        keys.revision = keys.revision.max(at.main);
        if bytes > keys.largest_bytes || bytes == keys.largest_bytes && at < *largest_at {
            (keys.largest_bytes, *largest_at) = (bytes, at);
            keys.largest_key = String::from_utf8_lossy(pair.key).into_owned();
        }
        let this = Newest { at, is_tombstone, has_lease: pair.lease != 0 };
        let known = newest.entry(pair.key.to_vec()).or_insert(this);
        *known = this.max(*known);
        let prefix = prefix(pair.key);
        if shares.len() < PREFIXES_MAX || shares.contains_key(prefix) {
            let share = shares.entry(prefix.to_vec()).or_default();
            share.rows += 1;
            share.bytes += bytes;
        }
    }

    pub(super) fn finish(self) -> Keys {
        let Counter { mut keys, newest: mut alive, mut shares, .. } = self;
        alive.retain(|_, row| !row.is_tombstone);
        for key in alive.keys() {
            if let Some(share) = shares.get_mut(prefix(key)) {
                share.keys += 1;
            }
        }
        keys.own = alive.keys().filter_map(|key| Own::of(key)).collect();
        keys.alive = alive.len() as u64;
        keys.with_lease = alive.values().filter(|key| key.has_lease).count() as u64;
        let mut largest: Vec<(Vec<u8>, Share)> = shares.into_iter().collect();
        largest.sort_by_key(|(_, share)| std::cmp::Reverse(share.bytes));
        largest.truncate(PREFIXES);
        keys.prefixes = largest
            .into_iter()
            .map(|(prefix, share)| (String::from_utf8_lossy(&prefix).into_owned(), share))
            .collect();
        keys
    }
}

/// Returns the prefix under which a key is counted. It ends with the third slash, as in Kubernetes:
/// `/registry/pods/`. If there are fewer slashes, it ends with the last one. If there are none, it consists
/// of the first bytes.
fn prefix(key: &[u8]) -> &[u8] {
    let slashes = key.iter().enumerate().filter(|(_, byte)| **byte == b'/').map(|(at, _)| at);
    match slashes.take(3).last() {
        Some(at) => &key[..=at],
        None => &key[..key.len().min(PLAIN_PREFIX)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes() {
        for (key, expected) in [
            ("/registry/pods/default/a", "/registry/pods/"),
            ("/registry/x", "/registry/"),
            ("a/b", "a/"),
            ("plain", "plain"),
            ("a-very-long-name-without-any", "a-very-long-name"),
            ("", ""),
        ] {
            assert_eq!(prefix(key.as_bytes()), expected.as_bytes(), "{key}");
        }
    }
}
