//! The changes of a key before its newest one, which exist until they are compacted.

use std::collections::VecDeque;

use types::Revision;

use super::record::Record;

/// One older change, in 24 bytes. Its `create_revision` is derived, see [`Older::record`].
#[derive(Clone, Copy)]
struct Past {
    main: i64,
    /// Number of puts since the key was created, up to this one; 0 for a tombstone.
    version: i64,
    sub: u32,
    /// `row_len << 1 | tombstone`.
    len_and_mark: u32,
}

impl Past {
    fn new(record: &Record) -> Past {
        Past {
            main: record.rev.main,
            version: record.version,
            sub: u32::try_from(record.rev.sub).expect("the range is checked when a record is added"),
            len_and_mark: record.row_len << 1 | u32::from(record.tombstone),
        }
    }

    fn rev(&self) -> Revision {
        Revision { main: self.main, sub: i64::from(self.sub) }
    }

    fn tombstone(&self) -> bool {
        self.len_and_mark & 1 == 1
    }
}

/// The older changes of one key, oldest first. Never empty while a leaf refers to its slot.
pub(super) struct Older {
    /// A deque, so that compaction can remove a long history in slices.
    past: VecDeque<Past>,
    /// The `create_revision` for `past[0]`, which is needed once the first put of that generation is compacted.
    first_create: i64,
}

impl Older {
    /// Creates the history of a key when the key gets its second change.
    fn new(first: &Record) -> Older {
        Older { past: vec![Past::new(first)].into(), first_create: first.create_revision }
    }

    /// Number of older changes.
    pub(super) fn len(&self) -> usize {
        self.past.len()
    }

    /// The change at `position`; 0 is the oldest.
    ///
    /// Within one generation of a key, versions are consecutive, so the generation's first put is `version - 1`
    /// positions earlier. If that put was compacted, the change belongs to the oldest generation in the list.
    pub(super) fn record(&self, position: usize) -> Record {
        let past = &self.past[position];
        let create_revision = if past.tombstone() {
            0
        } else {
            usize::try_from(past.version.wrapping_sub(1))
                .ok()
                .and_then(|puts_before| position.checked_sub(puts_before))
                .map_or(self.first_create, |first| self.past[first].main)
        };
        Record {
            rev: past.rev(),
            create_revision,
            version: past.version,
            row_len: past.len_and_mark >> 1,
            tombstone: past.tombstone(),
        }
    }

    /// The number of older changes up to main revision `at`.
    pub(super) fn count_up_to(&self, at: i64) -> usize {
        self.past.partition_point(|past| past.main <= at)
    }

    /// Of the first `keep.len()` changes, keeps those whose flag is set. Also keeps all later ones. Returns
    /// how many remain.
    ///
    /// The removed changes must not leave a gap within a generation. This holds because compaction keeps at most
    /// the newest of the covered changes, and tombstones.
    fn retain(&mut self, keep: &[bool]) -> usize {
        let first = keep.iter().position(|kept| *kept).unwrap_or(keep.len());
        if first < self.past.len() {
            self.first_create = self.record(first).create_revision;
        }
        let mut kept: Vec<Past> = Vec::new();
        for (past, keep) in self.past.drain(..keep.len()).zip(keep) {
            if *keep {
                kept.push(past);
            }
        }
        for past in kept.into_iter().rev() {
            self.past.push_front(past);
        }
        if self.past.capacity() > 2 * self.past.len() {
            self.past.shrink_to_fit();
        }
        self.past.len()
    }
}

/// All changes of a key by position: 0 is the oldest, and the last is the newest.
pub(crate) struct Changes<'a> {
    older: Option<&'a Older>,
    newest: Record,
}

impl<'a> Changes<'a> {
    pub(super) fn new(older: Option<&'a Older>, newest: Record) -> Changes<'a> {
        Changes { older, newest }
    }

    /// Number of changes before the newest.
    pub(super) fn older_len(&self) -> usize {
        self.older.map_or(0, Older::len)
    }

    /// The change at `position`, which is at most [`older_len`](Changes::older_len).
    pub(crate) fn record(&self, position: usize) -> Record {
        match self.older {
            Some(older) if position < older.len() => older.record(position),
            _ => self.newest,
        }
    }

    /// The number of changes up to main revision `at`.
    pub(crate) fn count_up_to(&self, at: i64) -> usize {
        if self.newest.rev.main <= at {
            return self.older_len() + 1;
        }
        self.older.map_or(0, |older| older.count_up_to(at))
    }

    /// The newest change up to main revision `at`.
    pub(crate) fn newest_up_to(&self, at: i64) -> Option<Record> {
        self.count_up_to(at).checked_sub(1).map(|position| self.record(position))
    }

    /// The changes of one revision, oldest first.
    pub(crate) fn of_revision(&self, main: i64) -> impl Iterator<Item = Record> {
        // Clients may send any revision, including `i64::MIN`.
        (self.count_up_to(main.saturating_sub(1))..self.count_up_to(main))
            .map(|position| self.record(position))
    }
}

/// The older changes of all keys, by slot.
#[derive(Default)]
pub(super) struct OlderSlots {
    slots: Vec<Option<Older>>,
    free: Vec<u32>,
}

impl OlderSlots {
    /// Adds `record` as the newest of the older changes in `slot`, or in a new slot.
    pub(super) fn push(&mut self, slot: Option<u32>, record: &Record) -> u32 {
        if let Some(slot) = slot {
            let older = self.slots[slot as usize].as_mut().expect("a leaf names only slots in use");
            older.past.push_back(Past::new(record));
            return slot;
        }
        let older = Some(Older::new(record));
        if let Some(slot) = self.free.pop() {
            self.slots[slot as usize] = older;
            return slot;
        }
        self.slots.push(older);
        u32::try_from(self.slots.len() - 1).expect("fewer keys than 2^32 fit into memory")
    }

    /// Prefetches the data that [`OlderSlots::prefetch_end`] reads into the CPU cache.
    pub(super) fn prefetch(&self, slot: u32) {
        os::prefetch::value(&self.slots[slot as usize]);
    }

    /// Prefetches the memory where the next change in `slot` will be stored.
    pub(super) fn prefetch_end(&self, slot: u32) {
        if let Some(last) = self.older(slot).past.back() {
            os::prefetch::line(std::ptr::from_ref(last).wrapping_add(1));
        }
    }

    /// The older changes in `slot`.
    pub(super) fn older(&self, slot: u32) -> &Older {
        self.slots[slot as usize].as_ref().expect("a leaf names only slots in use")
    }

    /// See [`Older::retain`]. If nothing remains, frees the slot and returns `None`.
    pub(super) fn retain(&mut self, slot: u32, keep: &[bool]) -> Option<u32> {
        let older = self.slots[slot as usize].as_mut().expect("a leaf names only slots in use");
        if older.retain(keep) > 0 {
            return Some(slot);
        }
        self.slots[slot as usize] = None;
        self.free.push(slot);
        if self.free.len() == self.slots.len() {
            *self = OlderSlots::default();
        }
        None
    }

    /// Memory on the heap in bytes, without the allocator's overhead.
    pub(super) fn heap_bytes(&self) -> usize {
        let past: usize = self.slots.iter().flatten().map(|older| older.past.capacity()).sum();
        self.slots.capacity() * size_of::<Option<Older>>()
            + self.free.capacity() * size_of::<u32>()
            + past * size_of::<Past>()
    }
}
