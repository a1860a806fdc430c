//! Lists the changes between two revisions in key order, and encodes them as frames.

use std::ops::ControlFlow;

use types::LeaseId;

use super::{BLOCK_BYTES, Content, FRAME_HEAD_BYTES, Frame, SEGMENT_WASTE};
use crate::{
    Store,
    index::{Record, common_len},
    varint,
};

/// Listing a change takes about as long as passing this many unchanged keys.
const LOOKS_PER_CHANGE: usize = 8;

/// A segment that is being listed.
pub(super) struct Segment {
    /// The file before this segment, but its name includes the frames so far.
    content: Content,
    /// The segment has the changes after `content.revision`, up to this main revision.
    to: i64,
    position: Position,
    changes: u64,
    /// The encoded changes of the next frame.
    body: Vec<u8>,
    /// The key of the last encoded change.
    last_key: Vec<u8>,
}

enum Position {
    /// The listing resumes at this key, with its changes after this main revision.
    At(Vec<u8>, i64),
    /// The listing has ended, when the store had emitted this many operations.
    End(u64),
}

impl Segment {
    pub(super) fn after(content: Content, to: i64) -> Segment {
        let position = Position::At(Vec::new(), content.revision);
        Segment { content, to, position, changes: 0, body: Vec::new(), last_key: Vec::new() }
    }

    pub(super) fn is_base(&self) -> bool {
        self.content.revision < 0
    }

    pub(super) fn is_full(&self, frame_bytes: usize) -> bool {
        self.body.len() >= frame_bytes.max(1)
    }

    /// Lists a slice. At the end, returns the number of operations that must be committed before the segment is named.
    pub(super) fn list(
        &mut self,
        store: &Store,
        max: usize,
        frame_bytes: usize,
        lease_of: impl Fn(&[u8]) -> Option<LeaseId>,
    ) -> Option<u64> {
        let (first, first_after) = match &mut self.position {
            Position::At(key, after) => (std::mem::take(key), *after),
            Position::End(ops) => return Some(*ops),
        };
        let from = self.content.revision;
        let mut looks = max.max(1).saturating_mul(LOOKS_PER_CHANGE);
        let mut key = Vec::new();
        let stopped = store.index.visit_changed(&first, from, |entry, is_changed| {
            // Never at the first key, whose listing may have begun.
            if looks == 0 {
                return ControlFlow::Break(Position::At(entry.to_vec(), from));
            }
            looks -= 1;
            if !is_changed {
                return ControlFlow::Continue(());
            }
            entry.read(&mut key);
            let changes = entry.changes();
            let mut after = if key == first { first_after } else { from };
            let all = changes.count_up_to(i64::MAX);
            for position in changes.count_up_to(after)..changes.count_up_to(self.to) {
                let record = changes.record(position);
                // A slice may end within a long history, but not within a revision.
                if record.rev.main > after && (looks == 0 || self.is_full(frame_bytes)) {
                    return ControlFlow::Break(Position::At(key.clone(), after));
                }
                let lease = if position + 1 == all { lease_of(&key) } else { None };
                self.push(&key, &record, lease.unwrap_or(LeaseId::NONE));
                after = record.rev.main;
                looks = looks.saturating_sub(LOOKS_PER_CHANGE);
            }
            ControlFlow::Continue(())
        });
        let end = stopped.is_none().then(|| store.ops_emitted());
        self.position = stopped.unwrap_or(Position::End(store.ops_emitted()));
        end
    }

    fn push(&mut self, key: &[u8], record: &Record, lease: LeaseId) {
        let shared = common_len(&self.last_key, key);
        let numbers = [
            shared as u64,
            (key.len() - shared) as u64,
            (self.to - record.rev.main) as u64,
            record.rev.sub as u64,
            // Rows from a disk may have any create revision.
            record.rev.main.wrapping_sub(record.create_revision) as u64,
            record.version as u64,
            u64::from(record.row_len) << 1 | u64::from(record.tombstone),
            lease.0 as u64,
        ];
        numbers.into_iter().for_each(|number| varint::push(&mut self.body, number));
        self.body.extend_from_slice(&key[shared..]);
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(&key[shared..]);
        self.changes += 1;
    }

    /// Takes the encoded changes.
    pub(super) fn frame(&mut self, is_last: bool) -> Frame {
        let mut bytes = Vec::with_capacity(self.body.len() + 2 * BLOCK_BYTES);
        bytes.resize(FRAME_HEAD_BYTES, 0);
        varint::push(&mut bytes, self.to as u64);
        varint::push(&mut bytes, self.content.base_compacted.wrapping_add(1) as u64);
        bytes.append(&mut self.body);
        let (head, body) = bytes.split_at_mut(FRAME_HEAD_BYTES);
        let name = &mut self.content.name;
        name.crc = crc32c::crc32c_append(name.crc, body);
        // A body ends soon after `frame_bytes`, and a key is shorter than 2^31 bytes.
        head.copy_from_slice([body.len() as u32, name.crc].map(u32::to_le_bytes).as_flattened());
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        name.len += bytes.len() as u64;
        Frame { name: *name, bytes, is_last }
    }

    /// The file with this segment, after its last frame.
    pub(super) fn into_content(self) -> Content {
        let content = Content { revision: self.to, ..self.content };
        if self.is_base() {
            Content { base_changes: self.changes, ..content }
        } else {
            Content { waste: content.waste + self.changes + SEGMENT_WASTE, ..content }
        }
    }
}
