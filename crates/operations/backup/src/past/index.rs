//! Says where the newest row of each wanted key is: in the snapshot, or in a copy of the rows of deltas.

use std::collections::BTreeMap;

use snapshots::walk::Row;
use types::{KeyRange, Revision};

use crate::{Spill, Spilled, error::Result, restore::view::Collect};

/// See the module.
#[derive(Default)]
pub(super) struct Index {
    /// The keys of all slots, one after the other.
    keys: Vec<u8>,
    slots: Vec<Slot>,
    later: BTreeMap<Revision, Spilled>,
    spill: Spill,
}

/// A row without its value.
#[derive(Clone, Copy)]
pub(super) struct Slot {
    key_start: usize,
    key_len: u32,
    pub(super) at: Revision,
    pub(super) bytes: u32,
    is_tombstone: bool,
}

impl Slot {
    fn key<'a>(&self, keys: &'a [u8]) -> &'a [u8] {
        &keys[self.key_start..][..self.key_len as usize]
    }
}

impl Collect for Index {
    fn stored(&mut self, row: &Row<'_>) {
        let Row { at, is_tombstone, bytes, pair } = *row;
        self.slots.push(Slot {
            key_start: self.keys.len(),
            key_len: pair.key.len() as u32,
            at,
            bytes: bytes.len() as u32,
            is_tombstone,
        });
        self.keys.extend_from_slice(pair.key);
    }

    fn later(&mut self, row: &Row<'_>) -> Result<()> {
        self.stored(row);
        if !row.is_tombstone {
            self.later.insert(row.at, self.spill.push(row.bytes)?);
        }
        Ok(())
    }
}

impl Index {
    /// Keeps only the existing keys, in their order. Must be called after the last row.
    pub(super) fn settle(&mut self) {
        let Index { keys, slots, .. } = self;
        slots.sort_unstable_by(|one, other| {
            one.key(keys).cmp(other.key(keys)).then_with(|| other.at.cmp(&one.at))
        });
        slots.dedup_by_key(|slot| slot.key(keys));
        slots.retain(|slot| !slot.is_tombstone);
    }

    pub(super) fn range(&self, range: &KeyRange) -> &[Slot] {
        let rest = &self.slots[self.slots.partition_point(|slot| *self.key(slot) < range.key[..])..];
        &rest[..rest.partition_point(|slot| range.contains(self.key(slot)))]
    }

    pub(super) fn key(&self, slot: &Slot) -> &[u8] {
        slot.key(&self.keys)
    }

    /// A row of a delta; `None` for a row of the snapshot.
    pub(super) fn later_row(&self, at: Revision) -> Result<Option<Vec<u8>>> {
        self.later.get(&at).map(|place| self.spill.read(*place)).transpose()
    }
}
