//! What a walk must remember of the rows to say which of them are current, and what `HashKV` returns for them. Rows may
//! arrive in any order, and repeatedly. Each takes 32 bytes, whatever its size; only keys with a lease are kept by name.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, Hasher, RandomState},
};

use mvcc::KeyValue;
use types::{Revision, bucket};

use crate::intact::Row;

/// Stands for a key. With 64 bits, a collision among billions of keys could remove a row that is needed.
type Fingerprint = (u64, u32);

/// In [`Entry::len`].
const TOMBSTONE: u32 = 1 << 31;

/// A row without its contents. Entries sort by key, and then by revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    key_high: u64,
    key_low: u32,
    main: i64,
    sub: u32,
    /// The length of the encoded pair, and whether it is a [`TOMBSTONE`].
    len: u32,
    /// What the name and the pair add to any CRC32C, compared with as many zeros.
    sum: u32,
}

const _: () = assert!(size_of::<Entry>() == 32);

impl Entry {
    fn key(&self) -> Fingerprint {
        (self.key_high, self.key_low)
    }

    fn at(&self) -> Revision {
        Revision::new(self.main, self.sub.into())
    }

    fn is_tombstone(&self) -> bool {
        self.len & TOMBSTONE != 0
    }

    /// Its key in the bucket `key`.
    pub fn name(&self) -> Vec<u8> {
        row_name(self.at(), self.is_tombstone())
    }

    /// The size of its name and its pair.
    pub fn bytes(&self) -> usize {
        types::REVISION_KEY_LEN + usize::from(self.is_tombstone()) + (self.len & !TOMBSTONE) as usize
    }

    /// Continues a CRC32C with its name and its pair. A CRC is linear, so the row itself is not needed.
    pub fn append_to(&self, mut hash: u32) -> u32 {
        let mut left = self.bytes();
        while left > 0 {
            let zeros = &vfs::ZEROS[..left.min(vfs::ZEROS.len())];
            hash = crc32c::crc32c_append(hash, zeros);
            left -= zeros.len();
        }
        hash ^ self.sum
    }
}

/// The key of a row in the bucket `key`.
pub fn row_name(at: Revision, is_tombstone: bool) -> Vec<u8> {
    if is_tombstone { at.encode_tombstone().to_vec() } else { at.encode().to_vec() }
}

/// The newest row of a key among those with a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Leased {
    at: Revision,
    lease: i64,
    create_revision: i64,
}

/// Gathers the rows of a [`Ledger`].
#[derive(Debug, Default)]
pub struct Builder {
    hasher: RandomState,
    entries: Vec<Entry>,
    leased: BTreeMap<Vec<u8>, Leased>,
}

impl Builder {
    /// Adds a row.
    pub fn add(&mut self, row: &Row<'_>) {
        let Row { at, is_tombstone, bytes, pair } = *row;
        let (key_high, key_low) = self.fingerprint(pair.key);
        let name = at.encode_tombstone();
        let name = &name[..name.len() - usize::from(!is_tombstone)];
        let sum = !crc32c::crc32c_append(crc32c::crc32c_append(!0, name), bytes);
        // `Row::new` has checked that both numbers fit.
        let (sub, len) = (at.sub as u32, bytes.len() as u32 | if is_tombstone { TOMBSTONE } else { 0 });
        self.entries.push(Entry { key_high, key_low, main: at.main, sub, len, sum });
        if pair.lease != 0 && !is_tombstone {
            let leased = Leased { at, lease: pair.lease, create_revision: pair.create_revision };
            let newest = self.leased.entry(pair.key.to_vec()).or_insert(leased);
            *newest = leased.max(*newest);
        }
    }

    fn fingerprint(&self, key: &[u8]) -> Fingerprint {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key);
        let high = hasher.finish();
        hasher.write_u8(0);
        (high, hasher.finish() as u32)
    }

    /// Whether any row has a lease.
    pub fn has_leases(&self) -> bool {
        !self.leased.is_empty()
    }

    /// Must be called after the last row.
    pub fn finish(mut self) -> Ledger {
        self.entries.sort_unstable();
        self.entries.dedup();
        Ledger(self)
    }
}

/// See the module.
#[derive(Debug)]
pub struct Ledger(Builder);

/// The number and a checksum of the current rows of a database. Older rows do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The number of keys.
    pub keys: u64,
    sum: u64,
}

impl Ledger {
    /// To add further rows.
    pub fn reopen(self) -> Builder {
        self.0
    }

    /// The rows of each key, the oldest first.
    fn histories(&self) -> impl Iterator<Item = &[Entry]> {
        self.0.entries.chunk_by(|one, other| one.key() == other.key())
    }

    /// The revision of the current row of a key; `None` if the key does not exist.
    pub fn written_at(&self, key: &[u8]) -> Option<Revision> {
        let key = self.0.fingerprint(key);
        let newest = self.0.entries[..self.0.entries.partition_point(|entry| entry.key() <= key)].last()?;
        (newest.key() == key && !newest.is_tombstone()).then(|| newest.at())
    }

    /// The existing keys that have a lease, in key order, each with only its lease and its create revision.
    pub fn leased(&self) -> impl Iterator<Item = KeyValue<'_>> {
        let current = self.0.leased.iter().filter(|(key, leased)| self.written_at(key) == Some(leased.at));
        current.map(|(key, &Leased { lease, create_revision, .. })| KeyValue {
            key,
            lease,
            create_revision,
            ..KeyValue::default()
        })
    }

    /// The empty key, with which revisions are raised, does not count.
    pub fn contents(&self) -> Contents {
        let empty = self.0.fingerprint(b"");
        let current =
            self.histories().filter_map(<[_]>::last).filter(|row| !row.is_tombstone() && row.key() != empty);
        current.fold(Contents::default(), |Contents { keys, sum }, row| Contents {
            keys: keys + 1,
            sum: sum.wrapping_add(row.sum.into()),
        })
    }

    /// What a member with these rows answers to `HashKV` for `revision`, if it has compacted up to `compacted`; -1 for
    /// never. `None` if no key is left: etcd's hash then also covers rows that a compaction has left behind.
    pub fn hash(&self, revision: i64, compacted: i64) -> Option<u32> {
        let mut counted: Vec<&Entry> = Vec::new();
        let mut has_keys = false;
        for history in self.histories() {
            let history = &history[..history.partition_point(|row| row.main <= revision)];
            // If the newest revision deletes a key, etcd treats it as deleted, even if the same revision writes it again.
            let has_ended = history.iter().any(|row| row.main == revision && row.is_tombstone());
            let current = history.last().filter(|row| !row.is_tombstone() && !has_ended);
            has_keys |= current.is_some();
            counted.extend(history.iter().filter(|row| row.main > compacted || Some(*row) == current));
        }
        counted.sort_unstable_by_key(|row| (row.main, row.sub));
        let hash =
            counted.iter().fold(crc32c::crc32c(bucket::KEY.as_bytes()), |hash, row| row.append_to(hash));
        (has_keys || compacted < 0).then_some(hash)
    }

    /// Removes the rows that a member's compaction up to revision `at` removes, and returns them, the oldest first.
    pub fn compact(&mut self, at: i64) -> Vec<Entry> {
        let mut gone = Vec::new();
        for history in self.histories() {
            let old = &history[..history.partition_point(|row| row.main <= at)];
            // Members keep the tombstones of the compacted revision itself.
            let keeps_last = old.last().is_some_and(|row| !row.is_tombstone() || row.main == at);
            gone.extend_from_slice(&old[..old.len() - usize::from(keeps_last)]);
        }
        let mut next = gone.iter().peekable();
        self.0.entries.retain(|row| next.next_if_eq(&row).is_none());
        gone.sort_unstable_by_key(Entry::at);
        gone
    }

    /// The size of all rows.
    pub fn bytes(&self) -> u64 {
        self.0.entries.iter().map(|row| row.bytes() as u64).sum()
    }

    /// All rows, the oldest first.
    pub fn into_rows(mut self) -> Vec<Entry> {
        self.0.entries.sort_unstable_by_key(Entry::at);
        self.0.entries
    }
}
