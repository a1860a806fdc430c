//! Reads all segments from the oldest on, record by record, and verifies them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use cipher::{KeyError, Keys, RecordKey, RecordKeyName};
use types::{
    mutant::{self, Mutant},
    raft::HardState,
};
use vfs::{Disk, File};

use crate::{
    error::{Context, DamageCause, LostRecord, WalError},
    frame::RecordKind,
    limits::LOST_RECORDS_MAX,
    name::SegmentName,
    next::{Frame, Next, next, next_after, row_of},
    record::Record,
    side::{self, Row, Rows},
    tail,
    window::Window,
};

/// An open segment.
#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) name: SegmentName,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
}

/// A verified record with its position.
#[derive(Clone, Debug)]
pub struct Located {
    /// The segment it is in.
    pub segment: SegmentName,
    /// Position of its frame in bytes.
    pub offset: u64,
    /// Length of the frame, in bytes.
    pub length: u64,
    /// The record.
    pub record: Record,
    /// Whether the side file confirms every byte of the frame.
    pub named: bool,
}

/// The result of a walk.
#[derive(Default)]
pub(crate) struct Walked {
    /// End of the last valid frame in the last segment, in bytes.
    pub(crate) end: u64,
    /// Position after the last byte of the last segment that is not zero; at least `end`.
    pub(crate) used: u64,
    /// Records of the last segment, up to `end`, that may never have been durable. All earlier ones were
    /// synced, as later records prove.
    pub(crate) unproven: Vec<Row>,
    /// Why the frame at `end` is invalid, if it is an interrupted write.
    pub(crate) torn: Option<String>,
    /// The running checksum.
    pub(crate) crc: u32,
    pub(crate) metadata: Bytes,
    pub(crate) records: u64,
    /// Rows for the records that the side file does not list, and the binding of the file, for each segment.
    pub(crate) unnamed: Vec<(u32, Vec<Row>)>,
    pub(crate) side_bytes_unreadable: u64,
    pub(crate) side_files_foreign: u64,
    /// For each data key, the sequence number of the last segment that uses it.
    pub(crate) data_keys: BTreeMap<u32, u64>,
}

/// Reads `segments`. `side_dir` contains their side files, if they are enabled. Normal entries up to index
/// `known` are verified, but visited without their payload.
pub(crate) fn walk(
    disk: &dyn Disk,
    segments: &[Segment],
    side_dir: Option<&Path>,
    known: u64,
    visit: &mut dyn FnMut(Located),
) -> Result<Walked, WalError> {
    let mut walk = Walk {
        disk,
        side_dir,
        known,
        visit,
        done: Walked::default(),
        chain: None,
        last: None,
        last_index: 0,
        batch: Batch::default(),
    };
    let mut previous: Option<(&Segment, u64)> = None;
    for (i, segment) in segments.iter().enumerate() {
        if let Some((before, end)) = previous
            && before.name.sequence + 1 != segment.name.sequence
        {
            let what = format!(
                "walpb: crc mismatch: the next segment is {}, some in between are missing",
                segment.name.file_name()
            );
            return Err(walk.damaged(before, end, DamageCause::Chain(what), Vec::new()));
        }
        let end = walk.segment(segment, previous, i + 1 == segments.len())?;
        previous = Some((segment, end));
    }
    if let Some((last, end)) = previous
        && walk.done.torn.is_none()
    {
        walk.check_deleted(last, end)?;
    }
    Ok(walk.done)
}

struct Walk<'a> {
    disk: &'a dyn Disk,
    side_dir: Option<&'a Path>,
    known: u64,
    visit: &'a mut dyn FnMut(Located),
    done: Walked,
    /// The running checksum; unknown before the first record of the first segment.
    chain: Option<u32>,
    last: Option<HardState>,
    last_index: u64,
    batch: Batch,
}

/// The state of the batch that is being read.
#[derive(Default)]
struct Batch {
    has_entry: bool,
    /// Whether the batch has ended with a hard state that requires a sync. Any record after it proves that
    /// the batch is durable.
    closed: bool,
}

impl Walk<'_> {
    /// Reads one segment. Returns the end of its records.
    fn segment(
        &mut self,
        segment: &Segment,
        previous: Option<(&Segment, u64)>,
        is_last: bool,
    ) -> Result<u64, WalError> {
        let mut window = Window::new(segment.file.clone()).doing("open", &segment.path)?;
        let (rows, binding) = self.head(segment, &mut window, previous)?;
        let mut rows = RowCursor { rows, next: 0 };
        let mut unnamed = Vec::new();
        (self.done.unproven, self.batch) = (Vec::new(), Batch::default());
        let mut keys = SegmentKeys::new(self.disk, segment);
        let mut offset = 0;
        let bad = loop {
            match next_after(&mut window, offset, self.chain, keys.current(), rows.expected(), self.known)
                .doing("read", &segment.path)?
            {
                Next::End => break None,
                Next::Bad(what) => break Some(what),
                Next::Frame(Frame { record: Record::Metadata(_, bytes), .. })
                    if bytes != self.done.metadata =>
                {
                    break Some(
                        "wal: conflicting metadata found: it differs from the segment header".to_owned(),
                    );
                }
                Next::Frame(frame) => {
                    let row = row_of(&frame, offset);
                    let named = match rows.check(&row) {
                        Ok(named) => named,
                        Err(what) => {
                            let lost = lost(segment, &mut window, rows.remaining(offset))?;
                            return Err(self.damaged(segment, offset, DamageCause::SideFile(what), lost));
                        }
                    };
                    keys.follow(&frame.record)?;
                    if !named {
                        unnamed.push(row);
                    }
                    self.accept(segment, offset, frame.end - offset, frame.record, named);
                    self.done.unproven.push(row);
                    self.chain = Some(frame.crc);
                    self.done.crc = frame.crc;
                    offset = frame.end;
                }
            }
        };
        self.done.unnamed.push((binding, unnamed));
        let missing = rows.remaining(offset);
        if !missing.is_empty() {
            let what = bad.unwrap_or_else(|| "the records end".to_owned());
            let lost = lost(segment, &mut window, missing)?;
            return Err(self.damaged(segment, offset, DamageCause::SideFile(what), lost));
        }
        if is_last {
            self.tail(segment, &mut window, offset, bad)?;
        } else if let Some(what) = bad {
            let cause = DamageCause::SyncedLater(format!("{what} (there is a later segment)"));
            return Err(self.damaged(segment, offset, cause, Vec::new()));
        }
        Ok(offset)
    }

    /// Checks the first two records of a segment, checksum and metadata, and loads its side file.
    fn head(
        &mut self,
        segment: &Segment,
        window: &mut Window,
        previous: Option<(&Segment, u64)>,
    ) -> Result<(Rows, u32), WalError> {
        let bad_head = |walk: &Self, offset, what: &str| {
            Err(walk.damaged(
                segment,
                offset,
                DamageCause::BadFrame(format!("invalid segment header: {what}")),
                Vec::new(),
            ))
        };
        let (head_crc, second) = match next(window, 0, None, None).doing("read", &segment.path)? {
            Next::Frame(Frame { record: Record::Crc(crc), end, .. }) => (crc, end),
            Next::Bad(what) => return bad_head(self, 0, &what),
            Next::End | Next::Frame(_) => return bad_head(self, 0, "the first record is not a checksum"),
        };
        if let (Some(chain), Some((before, end))) = (self.chain, previous)
            && chain != head_crc
        {
            let next = segment.name.file_name();
            let what = format!(
                "walpb: crc mismatch: expected: {head_crc:x} computed: {chain:x} at the head of {next}"
            );
            return Err(self.damaged(before, end, DamageCause::Chain(what), Vec::new()));
        }
        let metadata = match next(window, second, Some(head_crc), None).doing("read", &segment.path)? {
            Next::Frame(Frame { record: Record::Metadata(_, bytes), .. }) => bytes,
            Next::Bad(what) => return bad_head(self, second, &what),
            Next::End | Next::Frame(_) => return bad_head(self, second, "the second record is not metadata"),
        };
        if previous.is_some() && self.done.metadata != metadata {
            let what = "wal: conflicting metadata found: it differs from the previous segment";
            return bad_head(self, second, what);
        }
        let binding = side::binding(segment.name, &metadata, head_crc);
        self.done.metadata = metadata;
        let dir = self.side_dir.filter(|_| !mutant::is_on(Mutant::TailTruncated));
        let Some(dir) = dir else { return Ok((Rows::default(), binding)) };
        let rows = side::load(self.disk, dir, segment.name, binding).doing("read the side file in", dir)?;
        self.done.side_bytes_unreadable += rows.unreadable;
        self.done.side_files_foreign += u64::from(rows.foreign);
        Ok((rows, binding))
    }

    fn accept(&mut self, segment: &Segment, offset: u64, length: u64, record: Record, named: bool) {
        self.follow_batch(&record);
        match &record {
            Record::Entry(entry) => self.last_index = entry.index,
            Record::Snapshot(snapshot) => self.last_index = self.last_index.max(snapshot.index),
            Record::HardState(state) => self.last = Some(*state),
            Record::Key(name) => {
                self.done.data_keys.insert(name.data_key, segment.name.sequence);
            }
            Record::Metadata(..) | Record::Crc(_) => {}
        }
        self.done.records += 1;
        (self.visit)(Located { segment: segment.name, offset, length, record, named });
    }

    /// Updates `unproven`, with the same reasoning as in `tail`.
    fn follow_batch(&mut self, record: &Record) {
        if std::mem::take(&mut self.batch.closed) {
            self.done.unproven.clear();
            self.batch.has_entry = false;
        }
        match record {
            Record::Entry(_) => self.batch.has_entry = true,
            Record::HardState(state) => {
                let last = self.last.unwrap_or_default();
                self.batch.closed =
                    self.batch.has_entry || (state.term, state.vote) != (last.term, last.vote);
            }
            Record::Metadata(..) | Record::Crc(_) | Record::Snapshot(_) | Record::Key(_) => {}
        }
    }

    /// Classifies the end of the last segment.
    fn tail(
        &mut self,
        segment: &Segment,
        window: &mut Window,
        end: u64,
        bad: Option<String>,
    ) -> Result<(), WalError> {
        let used = window.used_end(end).doing("read", &segment.path)?;
        self.done.end = end;
        self.done.used = used;
        let what = match bad {
            None if used == end => return Ok(()),
            None => "data follows the end marker (a length word of zero)".to_owned(),
            Some(what) => what,
        };
        let is_encrypted = self.disk.keys().is_some();
        match tail::judge(window, end, what.clone(), self.last, is_encrypted).doing("read", &segment.path)? {
            None => self.done.torn = Some(what),
            Some(cause) => return Err(self.damaged(segment, end, cause, Vec::new())),
        }
        Ok(())
    }

    /// Whether a side file proves that there was a segment after the last one. Then that segment was deleted.
    fn check_deleted(&self, last: &Segment, end: u64) -> Result<(), WalError> {
        let Some(dir) = self.side_dir else { return Ok(()) };
        for (name, path) in side::list(self.disk, dir).doing("list", dir)? {
            if name.sequence != last.name.sequence + 1 {
                continue;
            }
            let binding = side::binding(name, &self.done.metadata, self.done.crc);
            let rows = side::load(self.disk, dir, name, binding).doing("read", &path)?.rows;
            if !rows.is_empty() {
                let what = format!("the segment after this one, {}, is gone", name.file_name());
                let lost = rows.iter().map(|row| row.lost(name.sequence)).collect();
                return Err(self.damaged(last, end, DamageCause::SideFile(what), lost));
            }
        }
        Ok(())
    }

    fn damaged(
        &self,
        segment: &Segment,
        offset: u64,
        cause: DamageCause,
        mut lost: Vec<LostRecord>,
    ) -> WalError {
        let entries = lost.iter().filter(|r| r.kind == RecordKind::Entry as u8);
        let first_lost_index = entries.map(|r| r.index).min().unwrap_or(self.last_index + 1);
        lost.truncate(LOST_RECORDS_MAX);
        WalError::Damaged { segment: segment.path.clone(), offset, cause, first_lost_index, lost }
    }
}

/// Compares the rows of a segment with its frames.
struct RowCursor {
    rows: Rows,
    next: usize,
}

impl RowCursor {
    /// The row of the next frame, if the previous frame has a row too. Otherwise the next frame's running checksum must
    /// be verified, because it is the only proof that the previous frame is not stale.
    fn expected(&self) -> Option<&Row> {
        let before = self.rows.rows.get(self.next.checked_sub(1)?)?;
        let row = self.rows.rows.get(self.next)?;
        (before.offset + u64::from(before.length) == row.offset).then_some(row)
    }

    /// Whether there is a row for this frame. Returns an error if a row contradicts it.
    fn check(&mut self, found: &Row) -> Result<bool, String> {
        match self.rows.rows.get(self.next) {
            Some(row) if row.offset < found.offset => Err(format!("no record begins at byte {}", row.offset)),
            Some(row) if row.offset == found.offset && row == found => {
                self.next += 1;
                Ok(true)
            }
            Some(row) if row.offset == found.offset => {
                Err("the record is not the one that was written".to_owned())
            }
            _ => Ok(false),
        }
    }

    /// The rows from this position on.
    fn remaining(&self, offset: u64) -> &[Row] {
        let from = self.rows.rows.partition_point(|row| row.offset < offset);
        &self.rows.rows[from.min(self.next)..]
    }
}

/// The rows whose frames are missing or different on disk.
pub(crate) fn lost<'a>(
    segment: &Segment,
    window: &mut Window,
    rows: impl IntoIterator<Item = &'a Row>,
) -> Result<Vec<LostRecord>, WalError> {
    let mut lost = Vec::new();
    for row in rows {
        let length = u64::from(row.length);
        let frame = window.bytes(row.offset, length).doing("read", &segment.path)?;
        if frame.len() as u64 != length || crc32c::crc32c(frame) != row.crc {
            lost.push(row.lost(segment.name.sequence));
        }
    }
    lost.truncate(LOST_RECORDS_MAX);
    Ok(lost)
}

/// Whether `segment` begins with a key that was retired from the key ring. Keys are only retired after their
/// segments were removed, so such a segment is a leftover.
pub(crate) fn has_retired_key(disk: &dyn Disk, segment: &Segment) -> bool {
    let Some(keys) = cipher::keys_of(disk) else { return false };
    let Ok(mut window) = Window::new(segment.file.clone()) else { return false };
    let mut offset = 0;
    let mut chain = None;
    while let Ok(Next::Frame(frame)) = next(&mut window, offset, chain, None) {
        match frame.record {
            Record::Key(name) => return keys.has_retired(name),
            Record::Crc(_) | Record::Metadata(..) => (offset, chain) = (frame.end, Some(frame.crc)),
            Record::Entry(_) | Record::HardState(_) | Record::Snapshot(_) => break,
        }
    }
    false
}

/// Follows the key records of a segment that is being read.
pub(crate) struct SegmentKeys<'a> {
    segment: &'a Segment,
    keys: Option<Arc<Keys>>,
    current: Option<RecordKey>,
}

impl<'a> SegmentKeys<'a> {
    pub(crate) fn new(disk: &dyn Disk, segment: &'a Segment) -> SegmentKeys<'a> {
        SegmentKeys { segment, keys: cipher::keys_of(disk), current: None }
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.keys.is_some()
    }

    /// The key of the next record.
    pub(crate) fn current(&self) -> Option<&RecordKey> {
        self.current.as_ref()
    }

    /// Must be called with each valid record, before it is used.
    ///
    /// # Errors
    /// `Keys` when the record needs keys other than the disk's, or is unencrypted although the disk has keys.
    #[inline]
    pub(crate) fn follow(&mut self, record: &Record) -> Result<(), WalError> {
        let Segment { name, path, .. } = self.segment;
        match (record, &self.keys) {
            (Record::Key(key), Some(keys)) => {
                self.current = Some(keys.record_key(*key, name.sequence, path)?);
            }
            (Record::Key(_), None) => return Err(KeyError::KeyRequired { path: path.clone() }.into()),
            (_, Some(_)) if self.current.is_none() && record.kind().is_content() => {
                return Err(KeyError::NotEncrypted { path: path.clone() }.into());
            }
            _ => {}
        }
        Ok(())
    }

    /// The content of the key record that `row` lists; `None` for other rows.
    pub(crate) fn name_in(&self, row: &Row) -> Option<RecordKeyName> {
        let keys = self.keys.as_ref().filter(|_| row.kind == RecordKind::Key)?;
        let bytes = (u128::from(row.term) << 64 | u128::from(row.index)).to_le_bytes();
        Some(keys.record_key_name(row.index as u32, *bytes.last_chunk()?))
    }
}
