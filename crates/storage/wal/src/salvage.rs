//! Reads what is intact in a damaged log, also behind the damage. For tools: no member starts from such a log.
//!
//! After an invalid frame, reading resumes at the next frame that the side file confirms. Without one, it resumes at
//! the next frame whose checksum continues from the frame before it.

use std::{io, path::Path};

use vfs::{Disk, OpenMode};

use crate::{
    error::{Context, WalError},
    frame::RecordKind,
    next::{Frame, Next, next, next_after, row_of},
    open::open_segments,
    record::Record,
    side::{self, Row},
    tail::{self, Budget},
    walk::{Segment, SegmentKeys, has_retired_key},
    window::Window,
};

/// What [`salvage`] finds, in the order of the log.
#[derive(Clone, Debug)]
pub enum Salvaged {
    /// A verified record.
    Record(Record),
    /// Any number of records may be missing here. An interrupted write at the end is a gap, too.
    Gap,
    /// The side file lists an entry with this index in the current gap.
    LostEntry(u64),
}

/// Reads all segments, without locks and without changing anything.
///
/// # Errors
/// `NotFound`, `Keys`, `Io`.
pub fn salvage(
    disk: &dyn Disk,
    dir: &Path,
    side_dir: Option<&Path>,
    mut visit: impl FnMut(Salvaged),
) -> Result<(), WalError> {
    let mut chain = None;
    for segment in open_segments(disk, dir, OpenMode::Read)? {
        if !has_retired_key(disk, &segment) {
            chain = read_segment(disk, &segment, side_dir, chain, &mut visit)?;
        }
    }
    Ok(())
}

/// `before` is the running checksum at the end of the previous segment. Returns that at the end of this one.
fn read_segment(
    disk: &dyn Disk,
    segment: &Segment,
    side_dir: Option<&Path>,
    before: Option<u32>,
    visit: &mut dyn FnMut(Salvaged),
) -> Result<Option<u32>, WalError> {
    let path = &segment.path;
    let mut window = Window::new(segment.file.clone()).doing("open", path)?;
    let rows = rows_of(disk, segment, &mut window, side_dir).doing("read", path)?;
    let mut keys = SegmentKeys::new(disk, segment);
    let mut budget = Budget::for_bytes(window.len());
    let mut offset = 0;
    let mut chain = None;
    let mut is_in_gap = false;
    loop {
        let listed = &rows[rows.partition_point(|row| row.offset < offset)..];
        let row = listed.first().filter(|row| row.offset == offset);
        if let Some(frame) = verified(&mut window, offset, chain, row, &mut keys, path)? {
            if offset == 0 && before.is_some_and(|crc| crc != frame.crc) {
                visit(Salvaged::Gap);
            }
            (offset, chain, is_in_gap) = (frame.end, Some(frame.crc), false);
            visit(Salvaged::Record(frame.record));
            continue;
        }
        if offset > 0 && listed.is_empty() && window.is_zero(offset, window.len()).doing("read", path)? {
            return Ok(chain);
        }
        if !std::mem::replace(&mut is_in_gap, true) {
            visit(Salvaged::Gap);
        }
        (offset, chain) = match (row, listed.first()) {
            (Some(row), _) => {
                if row.kind == RecordKind::Entry {
                    visit(Salvaged::LostEntry(row.index));
                }
                (row.offset + u64::from(row.length).max(1), None)
            }
            (None, Some(later)) => (later.offset, None),
            (None, None) => match tail::next_chain(&mut window, offset, &mut budget).doing("read", path)? {
                Some((offset, crc)) => (offset, Some(crc)),
                None => return Ok(None),
            },
        };
    }
}

/// The frame at `offset`, if its row confirms it, or, without a row, the running checksum.
fn verified(
    window: &mut Window,
    offset: u64,
    chain: Option<u32>,
    row: Option<&Row>,
    keys: &mut SegmentKeys<'_>,
    path: &Path,
) -> Result<Option<Frame>, WalError> {
    if offset > window.len() {
        return Ok(None);
    }
    let Next::Frame(frame) = next_after(window, offset, chain, keys.current(), row, 0).doing("read", path)?
    else {
        return Ok(None);
    };
    let has_lost_key = keys.is_encrypted() && keys.current().is_none() && frame.record.kind().is_content();
    if has_lost_key || row.is_some_and(|row| *row != row_of(&frame, offset)) {
        return Ok(None);
    }
    keys.follow(&frame.record)?;
    Ok(Some(frame))
}

/// The rows of a segment. There are none if its head is damaged, because only the head shows that they belong to it.
fn rows_of(
    disk: &dyn Disk,
    segment: &Segment,
    window: &mut Window,
    side_dir: Option<&Path>,
) -> io::Result<Vec<Row>> {
    if let Some(dir) = side_dir
        && let Next::Frame(Frame { record: Record::Crc(crc), end, .. }) = next(window, 0, None, None)?
        && let Next::Frame(Frame { record: Record::Metadata(_, metadata), .. }) =
            next(window, end, Some(crc), None)?
    {
        return Ok(side::load(disk, dir, segment.name, side::binding(segment.name, &metadata, crc))?.rows);
    }
    Ok(Vec::new())
}
