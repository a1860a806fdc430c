//! A checkpoint of the key index, with which a start reads only the newest rows (docs/format/checkpoint.md).
//!
//! It is one file of *segments*. The first, the *base*, has all changes up to some revision. Each later one has the
//! changes up to a later revision, so it costs only as much as was written. A segment is listed from the live index in
//! slices, and leaves as [`Frame`]s. When the file has too much beside the base, a new file replaces it.
//!
//! The caller stores the file's [`CheckpointName`] in the commits of the backend. A checkpoint is right for every
//! state that names it, because of three rules:
//!
//! 1. A segment is named only when the backend has all changes that were made before its listing ended. So it has no
//!    change that the backend lacks, and a key that changed during the listing has a later row, with its lease.
//! 2. No compaction goes beyond the named revision ([`Checkpoint::holds_compaction`]). So all later rows still exist, and
//!    the index still has them for the next segment.
//! 3. No compaction runs while a base is listed. So the base lacks no row that the backend has, and what later
//!    compactions have deleted follows from their revision.

mod load;
mod segment;

use types::LeaseId;

use self::segment::Segment;
use crate::Store;

/// Changes whenever the bytes of the file do. A checkpoint of another format is not used.
const FORMAT: u32 = 1;
/// A frame fills whole blocks, so that a later write never touches an encrypted block that is already named.
const BLOCK_BYTES: usize = 4096;
/// A frame begins with the length of its body, and its checksum.
const FRAME_HEAD_BYTES: usize = 8;
/// The padding of a segment costs a start about as much as this many changes.
const SEGMENT_WASTE: u64 = 128;
/// A file is not replaced for less waste than this, however small its base.
const WASTE_MIN: u64 = 1024;

/// Identifies a file and its content, up to the end of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointName {
    /// The number of the file.
    pub id: u64,
    /// The length in bytes. What follows is no part of the checkpoint.
    pub len: u64,
    /// The CRC-32C of the bodies of all frames.
    pub crc: u32,
}

impl CheckpointName {
    /// The name as the backend stores it.
    pub fn encode(self) -> bolt::Note {
        let words = [self.id, self.len, u64::from(FORMAT) << 32 | u64::from(self.crc)].map(u64::to_le_bytes);
        std::array::from_fn(|at| words.as_flattened()[at])
    }

    /// `None` if `note` is not the name of a checkpoint in this format.
    pub fn decode(note: &bolt::Note) -> Option<CheckpointName> {
        let [id, len, last] = [0, 1, 2].map(|word: usize| u64::from_le_bytes(note.as_chunks::<8>().0[word]));
        (last >> 32 == u64::from(FORMAT)).then_some(CheckpointName { id, len, crc: last as u32 })
    }
}

/// Bytes to write.
#[derive(Debug)]
pub struct Frame {
    /// The file with this frame at its end.
    pub name: CheckpointName,
    /// The frame, with its padding.
    pub bytes: Vec<u8>,
    /// Whether it ends a segment. The backend must then get this name, or none, before any later operation of the store.
    pub is_last: bool,
}

impl Frame {
    /// The position in the file.
    pub fn offset(&self) -> u64 {
        self.name.len - self.bytes.len() as u64
    }
}

/// The result of [`Checkpoint::step`].
#[derive(Debug)]
pub enum CheckpointStep {
    /// No segment has begun.
    Idle,
    /// A slice was listed, and more remains.
    Working,
    /// The segment is listed, and waits until the store's operations are committed.
    AwaitingCommit,
    /// This frame must be written next.
    Write(Frame),
}

/// The checkpoint of one store. The default is none, and so is the way to give one up.
#[derive(Default)]
pub struct Checkpoint {
    /// The file that the backend names.
    named: Option<Content>,
    segment: Option<Segment>,
}

/// What a file holds.
#[derive(Clone, Copy)]
struct Content {
    name: CheckpointName,
    /// It has the changes up to this main revision.
    revision: i64,
    /// The last compaction that was finished before the base.
    base_compacted: i64,
    /// The number of changes in the base.
    base_changes: u64,
    /// The work of a start beyond the base, in changes: later segments, and what was compacted before the store was opened.
    waste: u64,
    /// [`Store::rows_compacted`] before the base; 0 if the base is older than the store.
    rows_compacted: u64,
}

impl Content {
    fn empty(name: CheckpointName) -> Content {
        Content { name, revision: -1, base_compacted: -1, base_changes: 0, waste: 0, rows_compacted: 0 }
    }

    fn is_wasteful(&self, store: &Store) -> bool {
        self.waste + (store.rows_compacted() - self.rows_compacted) > self.base_changes / 2 + WASTE_MIN
    }
}

impl Checkpoint {
    /// The name that the backend must have.
    pub fn name(&self) -> Option<CheckpointName> {
        self.named.map(|content| content.name)
    }

    /// Whether there is no checkpoint, and none has begun.
    pub fn is_absent(&self) -> bool {
        self.named.is_none() && self.segment.is_none()
    }

    /// Whether [`Store::compact_step`] must not be called. The next segment ends that.
    pub fn holds_compaction(&self, store: &Store) -> bool {
        let Some(next) = store.compaction.queued.filter(|_| store.compaction.running.is_none()) else {
            return false;
        };
        self.segment.as_ref().is_some_and(Segment::is_base)
            || self.named.is_some_and(|named| next.revision > named.revision)
    }

    /// Begins a segment if one is needed, or if it `is_due` and there are changes. Returns whether it did. A new file gets
    /// the number `id`, which must differ from that of the present one.
    pub fn begin(&mut self, store: &Store, id: u64, is_due: bool) -> bool {
        if self.segment.is_some() {
            return false;
        }
        if self.named.is_none_or(|named| named.is_wasteful(store)) && store.compaction.running.is_none() {
            let empty = Content {
                base_compacted: store.compaction_finished(),
                rows_compacted: store.rows_compacted(),
                ..Content::empty(CheckpointName { id, len: 0, crc: 0 })
            };
            self.segment = Some(Segment::after(empty, store.revision));
        } else if is_due || self.holds_compaction(store) {
            let behind = self.named.filter(|named| named.revision < store.revision);
            self.segment = behind.map(|named| Segment::after(named, store.revision));
        }
        self.segment.is_some()
    }

    /// Lists up to about `max` changes. A frame is full at `frame_bytes`. `lease_of` tells the present lease of a key, so
    /// this must not be called in the middle of an entry.
    pub fn step(
        &mut self,
        store: &Store,
        max: usize,
        frame_bytes: usize,
        lease_of: impl Fn(&[u8]) -> Option<LeaseId>,
    ) -> CheckpointStep {
        let Some(segment) = &mut self.segment else { return CheckpointStep::Idle };
        match segment.list(store, max, frame_bytes, lease_of) {
            None if segment.is_full(frame_bytes) => CheckpointStep::Write(segment.frame(false)),
            None => CheckpointStep::Working,
            Some(ops) if store.outbox.committed() < ops => CheckpointStep::AwaitingCommit,
            Some(_) => {
                let frame = segment.frame(true);
                self.named = self.segment.take().map(Segment::into_content);
                CheckpointStep::Write(frame)
            }
        }
    }
}
