//! Reads the entries of a log that is being written, a part at a time.

use std::path::Path;

use cipher::RecordKeyName;
use types::{
    mutant::{self, Mutant},
    raft::Entry,
};
use vfs::{Disk, OpenMode};

use crate::{
    error::{Context, WalError},
    name::list_segments,
    next::{Next, next_after},
    record::Record,
    walk::{Segment, SegmentKeys},
    window::Window,
};

/// A position in the log. It keeps no file open, so segments may be removed between two reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    sequence: u64,
    offset: u64,
    /// The running checksum; unknown before the first record.
    chain: Option<u32>,
    key: Option<RecordKeyName>,
}

impl Cursor {
    /// Reads on for about `bytes_max` bytes, and returns the entries among them whose indexes exceed `after`. They are in the
    /// order in which they were written, so they include those that were replaced later: the caller must check their indexes
    /// and terms. `after` must never decrease. The cursor does not move if there is no further valid record.
    ///
    /// # Errors
    /// Fails if the disk fails, or a key is missing.
    pub fn read(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        after: u64,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, WalError> {
        let names = list_segments(disk, dir)?;
        // When this segment began, the log ended before the wanted entry. So that entry was written later.
        let first = names.iter().rposition(|name| name.index <= after + 1).unwrap_or(0);
        let known = after + u64::from(mutant::is_on(Mutant::BacklogWithoutPayload));
        let mut entries = Vec::new();
        let mut bytes = 0;
        for (position, &name) in names.iter().enumerate().skip(first) {
            if name.sequence < self.sequence {
                continue;
            }
            if name.sequence > self.sequence {
                let chain = self.chain.filter(|_| position > first);
                *self = Cursor { sequence: name.sequence, offset: 0, chain, key: None };
            }
            let path = name.path(dir);
            let file = disk.open(&path, OpenMode::Read).doing("open", &path)?;
            let mut window = Window::new(file.clone()).doing("read", &path)?;
            let segment = Segment { name, path, file };
            let mut keys = SegmentKeys::new(disk, &segment);
            self.key.map_or(Ok(()), |key| keys.follow(&Record::Key(key)))?;
            while self.offset < window.len() {
                let next = next_after(&mut window, self.offset, self.chain, keys.current(), None, known);
                let frame = match next.doing("read", &segment.path)? {
                    Next::Frame(frame) => frame,
                    Next::End => break,
                    // It may be a batch that is being written.
                    Next::Bad(_) => return Ok(entries),
                };
                keys.follow(&frame.record)?;
                bytes += frame.end - self.offset;
                (self.offset, self.chain) = (frame.end, Some(frame.crc));
                match frame.record {
                    Record::Entry(entry) if entry.index > after => entries.push(entry),
                    Record::Key(key) => self.key = Some(key),
                    _ => {}
                }
                if bytes >= bytes_max {
                    return Ok(entries);
                }
            }
        }
        Ok(entries)
    }
}
