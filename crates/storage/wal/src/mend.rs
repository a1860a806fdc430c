//! Restores lost records byte by byte.
//!
//! The side file lists each record with its index, its term, and a checksum of its frame. The same entry from
//! another member, encoded at the same point of the running checksum, must produce exactly that frame. If it
//! does, the original bytes are restored. The same applies to snapshot records, which are also in `.snap` files, and to
//! the first records of segments. Nothing else is written: the log never becomes shorter, and nothing is
//! guessed.

use std::{collections::BTreeMap, path::Path};

use bytes::Bytes;
use cipher::RecordKey;
use proto::raft::entry_head;
use types::raft::{Entry, HardState};
use vfs::{Disk, OpenMode};

use crate::{
    error::{Context, DamageCause, LostRecord, WalError},
    frame::{Encoder, RecordKind, frame_parts},
    next::{Frame, Next, next},
    open::open_segments,
    prepare::lock,
    record::{Metadata, Record, SnapshotRecord, decode_unverified, encode_hard_state},
    side::{self, Row},
    walk::{Segment, SegmentKeys, lost},
    window::{Window, write_over},
};

/// Material for restoring lost records. Everything is checked against the checksums of the original bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Spare<'a> {
    /// The entries listed in [`WalError::Damaged`], from other members.
    pub entries: &'a [Entry],
    /// Possible owners of the log, for the first records of segments. Readable metadata in other segments is
    /// used too.
    pub metadata: &'a [Metadata],
    /// Possible contents of snapshot records.
    pub snapshots: &'a [SnapshotRecord],
}

/// Rewrites every frame that the side files list and the segments lack, with the content of `spare`. Returns
/// their number. Must be called before the log is opened again.
///
/// Hard states can be restored too, if their vote is 0 or equals that of another hard state in the segment;
/// the checksum decides. The first records of the oldest segment can only be restored if it is the log's very first
/// segment.
///
/// # Errors
/// `Locked`, `Io`, `Keys`; `Damaged` when a record cannot be restored from `spare`. The records before it have been
/// restored.
pub fn mend(disk: &dyn Disk, dir: &Path, side_dir: &Path, spare: Spare<'_>) -> Result<usize, WalError> {
    let segments = open_segments(disk, dir, OpenMode::ReadWrite)?;
    let entries: Entries<'_> = spare.entries.iter().map(|e| ((e.index, e.term), e)).collect();
    let mut owners: Vec<Bytes> = spare.metadata.iter().map(|metadata| metadata.encode()).collect();
    for segment in &segments {
        lock(&*segment.file, &segment.path)?;
        if let Some((_, metadata)) = read_head(segment)? {
            owners.push(metadata);
        }
    }
    let mut mended = 0;
    // The running checksum of a new log is 0.
    let mut chain = segments.first().filter(|segment| segment.name.index == 0).map(|_| 0);
    for segment in &segments {
        let (mending, heads) = Mending::new(disk, side_dir, segment, chain, &owners)?;
        let (records, end) = mending.run(&entries, spare.snapshots)?;
        if heads + records > 0 {
            segment.file.sync_data().doing("sync", &segment.path)?;
        }
        mended += heads + records;
        chain = Some(end);
    }
    Ok(mended)
}

/// Entries by index and term.
type Entries<'a> = BTreeMap<(u64, u64), &'a Entry>;

/// The checksum and the metadata at the beginning of a segment, if both are readable.
fn read_head(segment: &Segment) -> Result<Option<(Frame, Bytes)>, WalError> {
    let mut window = Window::new(segment.file.clone()).doing("open", &segment.path)?;
    let Next::Frame(head) = next(&mut window, 0, None, None).doing("read", &segment.path)? else {
        return Ok(None);
    };
    if !matches!(head.record, Record::Crc(_)) {
        return Ok(None);
    }
    let second = next(&mut window, head.end, Some(head.crc), None).doing("read", &segment.path)?;
    let Next::Frame(second) = second else { return Ok(None) };
    let Record::Metadata(_, metadata) = second.record else { return Ok(None) };
    Ok(Some((head, metadata)))
}

struct Mending<'a> {
    segment: &'a Segment,
    rows: Vec<Row>,
    /// The votes of all readable hard states, and 0.
    votes: Vec<u64>,
    keys: SegmentKeys<'a>,
}

impl<'a> Mending<'a> {
    /// Also restores the first records of the segment, and returns their number. `chain` is the running
    /// checksum before the segment, if known.
    fn new(
        disk: &dyn Disk,
        side_dir: &Path,
        segment: &'a Segment,
        chain: Option<u32>,
        owners: &[Bytes],
    ) -> Result<(Mending<'a>, usize), WalError> {
        let load = |head_crc, metadata: &[u8]| {
            let binding = side::binding(segment.name, metadata, head_crc);
            side::load(disk, side_dir, segment.name, binding).doing("read the side file in", side_dir)
        };
        if let Some((head, metadata)) = read_head(segment)? {
            let rows = load(head.crc, &metadata)?.rows;
            return Ok((Mending { segment, rows, votes: vec![0], keys: SegmentKeys::new(disk, segment) }, 0));
        }
        for metadata in owners {
            let Some(chain) = chain else { break };
            let rows = load(chain, metadata)?.rows;
            let mut encoder = Encoder::new(chain);
            encoder.record(RecordKind::Crc, [&[], &[]]);
            encoder.record(RecordKind::Metadata, [metadata, &[]]);
            let head = encoder.buffer;
            let named = |row: &Row| {
                let frame = head.get(row.offset as usize..).and_then(|rest| rest.get(..row.length as usize));
                frame.is_some_and(|frame| crc32c::crc32c(frame) == row.crc)
            };
            if rows.len() >= 2 && rows[..2].iter().all(named) {
                write_over(&*segment.file, &head, 0).doing("mend", &segment.path)?;
                return Ok((
                    Mending { segment, rows, votes: vec![0], keys: SegmentKeys::new(disk, segment) },
                    2,
                ));
            }
        }
        let cause = DamageCause::BadFrame("the segment header cannot be repaired".to_owned());
        Err(damaged(segment, 0, cause, Vec::new()))
    }

    /// Processes the frames according to the rows, or by parsing them where there is no row. Returns the
    /// number of restored frames, and the checksum at the end.
    fn run(mut self, entries: &Entries<'_>, snapshots: &[SnapshotRecord]) -> Result<(usize, u32), WalError> {
        let segment = self.segment;
        let file = segment.file.clone();
        let mut window = Window::new(file.clone()).doing("open", &segment.path)?;
        self.collect_votes(&mut window)?;
        let mut offset = 0;
        let mut chain = None;
        let mut mended = 0;
        let rows = std::mem::take(&mut self.rows);
        for row in &rows {
            // There are no rows up to here, so the frames are parsed.
            while offset < row.offset {
                let Next::Frame(frame) =
                    next(&mut window, offset, chain, self.keys.current()).doing("read", &segment.path)?
                else {
                    let cause = DamageCause::BadFrame(
                        "the side file does not list the record that was here".to_owned(),
                    );
                    return Err(damaged(segment, offset, cause, vec![row.lost(segment.name.sequence)]));
                };
                self.keys.follow(&frame.record)?;
                (offset, chain) = (frame.end, Some(frame.crc));
            }
            let end = row.offset + u64::from(row.length);
            let sound =
                crc32c::crc32c(window.bytes(row.offset, u64::from(row.length)).doing("read", &segment.path)?)
                    == row.crc;
            if sound
                && let Next::Frame(frame) =
                    next(&mut window, row.offset, chain, self.keys.current()).doing("read", &segment.path)?
            {
                self.keys.follow(&frame.record)?;
                (offset, chain) = (frame.end, Some(frame.crc));
                continue;
            }
            let Some((frame, crc)) = chain.and_then(|chain| self.rebuild(row, chain, entries, snapshots))
            else {
                let cause = DamageCause::SideFile(
                    "none of the available replacements matches the original record".to_owned(),
                );
                let rest = rows.iter().filter(|other| other.offset >= row.offset);
                let lost = lost(segment, &mut window, rest)?;
                return Err(damaged(segment, row.offset, cause, lost));
            };
            write_over(&*file, &frame, row.offset).doing("mend", &segment.path)?;
            if let Some(name) = self.keys.name_in(row) {
                self.keys.follow(&Record::Key(name))?;
            }
            mended += 1;
            (offset, chain) = (end, Some(crc));
            // The buffered data is outdated.
            window = Window::new(file.clone()).doing("open", &segment.path)?;
        }
        while let Next::Frame(frame) =
            next(&mut window, offset, chain, self.keys.current()).doing("read", &segment.path)?
        {
            self.keys.follow(&frame.record)?;
            (offset, chain) = (frame.end, Some(frame.crc));
        }
        Ok((mended, chain.unwrap_or(0)))
    }

    fn collect_votes(&mut self, window: &mut Window) -> Result<(), WalError> {
        for row in self.rows.iter().filter(|row| row.kind == RecordKind::HardState) {
            let frame = window.bytes(row.offset, u64::from(row.length)).doing("read", &self.segment.path)?;
            if crc32c::crc32c(frame) != row.crc {
                continue;
            }
            // The checksum of the whole frame proves that it is correct, so the running checksum does not
            // matter here.
            let Some((head, data)) = frame_parts(frame) else { continue };
            if let Some(Record::HardState(state)) = decode_unverified(&head, data, self.keys.is_encrypted())
                && !self.votes.contains(&state.vote)
            {
                self.votes.push(state.vote);
            }
        }
        Ok(())
    }

    /// Rebuilds the frame for `row`. Also returns the running checksum after it.
    fn rebuild(
        &self,
        row: &Row,
        chain: u32,
        entries: &Entries<'_>,
        snapshots: &[SnapshotRecord],
    ) -> Option<(Vec<u8>, u32)> {
        let fits = |encoder: Encoder| {
            let same =
                encoder.buffer.len() == row.length as usize && crc32c::crc32c(&encoder.buffer) == row.crc;
            same.then_some((encoder.buffer, encoder.crc))
        };
        // This reuses the nonce of the lost record. That is safe, because only a candidate that reproduces the
        // original bytes is stored.
        let content = |data: [&[u8]; 2]| {
            let mut encoder = Encoder::new(chain);
            encoder.key = self.keys.current().map(RecordKey::for_trials);
            encoder.content(row.offset, row.kind, data);
            fits(encoder)
        };
        match row.kind {
            RecordKind::Entry => {
                let entry = entries.get(&(row.index, row.term))?;
                content([&entry_head(entry), &entry.data])
            }
            RecordKind::HardState => self.votes.iter().find_map(|vote| {
                let state = HardState { term: row.term, vote: *vote, commit: row.index };
                content([&encode_hard_state(state), &[]])
            }),
            RecordKind::Snapshot => {
                let first = SnapshotRecord::default();
                let known = snapshots.iter().chain([&first]);
                let named = known.filter(|record| (record.index, record.term) == (row.index, row.term));
                named.map(SnapshotRecord::encode).find_map(|data| content([&data, &[]]))
            }
            RecordKind::Key => {
                let mut encoder = Encoder::new(chain);
                encoder.key_record(self.keys.name_in(row)?);
                fits(encoder)
            }
            RecordKind::Metadata | RecordKind::Crc => None,
        }
    }
}

fn damaged(segment: &Segment, offset: u64, cause: DamageCause, lost: Vec<LostRecord>) -> WalError {
    let first_lost_index = lost.iter().map(|r| r.index).min().unwrap_or(segment.name.index);
    WalError::Damaged { segment: segment.path.clone(), offset, cause, first_lost_index, lost }
}
