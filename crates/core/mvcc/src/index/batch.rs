//! Changes that are sorted by key before they are added to the index.
//!
//! In revision order, each change hits a different part of a large index, so adding it mostly means waiting for cache
//! misses. Neighbours in key order are in the same leaf, which is then in the CPU cache.

use super::{
    KeyIndex, follow,
    packed::common_len,
    record::{Head, Record},
};
use crate::limits::{BATCH_BYTES, BATCH_CHANGES_MAX};

/// Changes of any keys, in the order of their revisions.
#[derive(Default)]
pub(crate) struct Batch {
    /// For each change, the key and the packed record.
    bytes: Vec<u8>,
    locations: Vec<Location>,
}

/// Where a change is in the bytes of its batch.
struct Location {
    /// Eight bytes of the key as an integer, used as the sort key.
    part: u64,
    /// The offset in the batch's bytes, which is greater for later changes.
    start: u32,
    key_len: u32,
}

impl Location {
    fn key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.start as usize..][..self.key_len as usize]
    }
}

impl Batch {
    /// Whether the changes should be added to the index now.
    pub(crate) fn is_full(&self) -> bool {
        self.locations.len() >= BATCH_CHANGES_MAX || self.bytes.len() >= BATCH_BYTES
    }

    /// Adds a change. Its revision must be greater than all others, and the batch must not be full.
    pub(crate) fn push(&mut self, key: &[u8], record: Record) {
        // Both numbers fit in `u32`: the batch was not full, and a row is shorter than 2^31 bytes.
        self.locations.push(Location { part: 0, start: self.bytes.len() as u32, key_len: key.len() as u32 });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(&Head::only(record).encode());
    }

    /// Moves all changes to `index`. `complete` gets each record and the newest change of its key, and returns what
    /// the index stores.
    pub(crate) fn move_to(
        &mut self,
        index: &mut KeyIndex,
        complete: impl Fn(Record, Option<&Record>) -> Record,
    ) {
        sort(&self.bytes, &mut self.locations, ROUNDS);
        let (Batch { bytes, locations }, KeyIndex { tree, older }) = (&*self, index);
        let changes = locations.iter().map(|location| {
            let key = location.key(bytes);
            (key, &bytes[location.start as usize + key.len()..])
        });
        tree.upsert_all(changes, |packed, head| {
            let record = complete(Head::decode(packed).record, head.as_ref().map(|head| &head.record));
            follow(head, record, older)
        });
        self.locations.clear();
        self.bytes.clear();
    }
}

/// Maximum number of sorting rounds, each of which compares a later part of the keys.
const ROUNDS: u32 = 4;
/// A run of at most this many changes with the same `part` is not sorted further.
const NEIGHBOURS_MAX: usize = 8;

/// Sorts changes roughly by key: each round compares eight bytes after the common prefix. The changes of one key
/// always stay in their order.
fn sort(bytes: &[u8], locations: &mut [Location], rounds: u32) {
    let common = common_prefix_len(bytes, locations);
    for location in &mut *locations {
        location.part = first_word(&location.key(bytes)[common..]);
    }
    // A single integer can be compared without branches.
    locations.sort_unstable_by_key(|location| u128::from(location.part) << 32 | u128::from(location.start));
    if rounds > 1 {
        let equal = locations.chunk_by_mut(|a, b| a.part == b.part);
        equal.filter(|equal| equal.len() > NEIGHBOURS_MAX).for_each(|equal| sort(bytes, equal, rounds - 1));
    }
}

fn common_prefix_len(bytes: &[u8], locations: &[Location]) -> usize {
    let mut common = locations.first().map(|location| location.key(bytes)).unwrap_or_default();
    for location in locations {
        let key = location.key(bytes);
        if !key.starts_with(common) {
            common = &common[..common_len(common, key)];
        }
    }
    common.len()
}

/// The first eight bytes as a number, padded with zeros.
fn first_word(bytes: &[u8]) -> u64 {
    if let Some(first) = bytes.first_chunk() {
        return u64::from_be_bytes(*first);
    }
    let mut word = [0; 8];
    word[..bytes.len()].copy_from_slice(bytes);
    u64::from_be_bytes(word)
}
