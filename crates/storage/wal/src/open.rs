//! Opens an existing log: reads, verifies and locks it, and repairs an incomplete write at its end.

use std::{io, path::Path, sync::Arc};

use vfs::{Disk, File, OpenMode, ZEROS, sync_dir_above};

use crate::{
    ahead::Ahead,
    collect::{Collector, Payloads, Recovered, Report, TornTail},
    error::{Context, WalError},
    frame::Encoder,
    guard::set_guard,
    limits::PIECE_BYTES,
    name::{CUT, PREPARED, list_segments},
    options::WalOptions,
    prepare::{SegmentPreparer, lock},
    record::Record,
    side::{self, Row, SideWriter},
    wal::{LiveSegment, Wal, cut::make_side_dir, parent, side_sync::SideSync},
    walk::{Located, Segment, Walked, has_retired_key, walk},
};

/// Suffix for the copy of a segment that ended with an incomplete write.
const BROKEN: &str = ".broken";

impl Wal {
    /// Opens the log in `dir` for writing, and returns what raft needs.
    ///
    /// All segments are locked and read. An incomplete write at the end is copied and removed; nothing else
    /// is changed. All returned data is durable. Damage is an error: see [`WalError::Damaged`].
    ///
    /// # Errors
    /// `NotFound`, `Locked`, `Damaged`, `Unusable`, `Keys`, `Io`.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, options: WalOptions) -> Result<(Wal, Recovered), WalError> {
        Wal::open_from(disk, dir, options, 0, Payloads::default())
    }

    /// Like [`Wal::open`], with only these `payloads`. Faster if the start point is at or after `start`, the
    /// index that the caller expects. The payload of earlier entries is verified but not kept.
    ///
    /// # Errors
    /// Like [`Wal::open`].
    pub fn open_from(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: WalOptions,
        start: u64,
        payloads: Payloads,
    ) -> Result<(Wal, Recovered), WalError> {
        let side_dir = options.side_dir.as_deref();
        let all = open_segments(&*disk, dir, OpenMode::ReadWrite)?;
        let (left, segments) = part_leftovers(&*disk, dir, all, side_dir);
        for segment in &segments {
            lock(&*segment.file, &segment.path)?;
        }
        let (walked, mut recovered, snapshots) = recover(&*disk, dir, &segments, side_dir, start, payloads)?;
        let last = segments.last().expect("open_segments gives at least one");
        recovered.report.torn = repair(&*disk, last, &walked)?;
        // If a process was killed, or stopped because a sync failed, some readable records may not be
        // durable, although raft will rely on them. After a failed sync, the operating system considers them
        // written, and another sync would do nothing. So they are written again.
        rewrite(&*last.file, &walked.unproven).doing("write again", &last.path)?;
        last.file.sync_data().doing("sync", &last.path)?;
        disk.sync_dir(dir).doing("sync", dir)?;
        sync_dir_above(&*disk, parent(dir)).doing("sync", parent(dir))?;
        remove_leftovers(&*disk, dir)?;
        let keys = cipher::keys_of(&*disk);
        set_guard(&*disk, dir, keys.is_some())?;

        let live = |(segment, bytes): (&Segment, u64)| LiveSegment {
            name: segment.name,
            file: Some(segment.file.clone()),
            bytes,
        };
        let lengths = segment_lengths(&segments)?;
        let mut wal = Wal {
            preparer: SegmentPreparer::new(disk.clone(), dir, &options),
            disk,
            dir: dir.to_owned(),
            options,
            metadata: recovered.metadata,
            metadata_bytes: walked.metadata.clone(),
            segments: segments.iter().zip(lengths).map(live).collect(),
            left: left.into_iter().map(|segment| segment.path).collect(),
            end: walked.end,
            ahead: Ahead::default(),
            encoder: Encoder::new(walked.crc),
            keys,
            data_keys: walked.data_keys,
            hard_state: (recovered.hard_state != Default::default()).then_some(recovered.hard_state),
            last_index: recovered.entries.last().map_or(recovered.start.index, |entry| entry.index),
            snapshots,
            side: None,
            side_sync: SideSync::default(),
            unsynced: false,
            unsynced_commits: Vec::new(),
            poisoned: None,
        };
        wal.release_below(recovered.start.index);
        wal.name_unnamed(walked.unnamed);
        Ok((wal, recovered))
    }

    /// Creates rows for the records that have none, and opens the side file of the last segment.
    fn name_unnamed(&mut self, unnamed: Vec<(u32, Vec<Row>)>) {
        let Some(dir) = self.options.side_dir.clone() else { return };
        let named = (|| {
            make_side_dir(&*self.disk, &dir)?;
            self.remove_stale_sides(&dir)?;
            let mut last = None;
            for (segment, (binding, rows)) in self.segments.iter().zip(unnamed) {
                let is_last = segment.name == self.last_segment().name;
                if rows.is_empty() && !is_last {
                    continue;
                }
                let mut side = SideWriter::open(&*self.disk, &dir, segment.name, binding)?;
                rows.iter().for_each(|row| side.push(row));
                side.flush()?;
                side.sync()?;
                last = Some(side);
            }
            self.disk.sync_dir(&dir)?;
            last.ok_or_else(|| io::Error::other("the last segment has no side file"))
        })();
        self.set_side(named);
    }

    /// Removes side files of segments that were removed. Side files for segments after the last one must belong to
    /// another log, because otherwise this log would have been reported as damaged.
    fn remove_stale_sides(&self, dir: &Path) -> io::Result<()> {
        for (name, path) in side::list(&*self.disk, dir)? {
            if !self.segments.iter().any(|segment| segment.name == name) {
                self.disk.remove_file(&path)?;
            }
        }
        Ok(())
    }
}

/// Reads a log without locks and without changing anything: for tools, and for checks before it is opened. If
/// the log is being written, its end may look incomplete.
///
/// # Errors
/// `NotFound`, `Damaged`, `Unusable`, `Keys`, `Io`.
pub fn read(disk: &dyn Disk, dir: &Path, side_dir: Option<&Path>) -> Result<Recovered, WalError> {
    read_keeping(disk, dir, side_dir, Payloads::default())
}

/// Like [`read`], with only these `payloads`.
///
/// # Errors
/// Like [`read`].
pub fn read_keeping(
    disk: &dyn Disk,
    dir: &Path,
    side_dir: Option<&Path>,
    payloads: Payloads,
) -> Result<Recovered, WalError> {
    let all = open_segments(disk, dir, OpenMode::Read)?;
    let (_, segments) = part_leftovers(disk, dir, all, side_dir);
    let (walked, mut recovered, _) = recover(disk, dir, &segments, side_dir, 0, payloads)?;
    recovered.report.torn = torn_tail(&segments, &walked);
    Ok(recovered)
}

/// Reads and verifies a log record by record, without locks and without changing anything.
///
/// # Errors
/// `NotFound`, `Damaged`, `Keys`, `Io`. `visit` was then called for the earlier records.
pub fn scan(
    disk: &dyn Disk,
    dir: &Path,
    side_dir: Option<&Path>,
    mut visit: impl FnMut(Located),
) -> Result<Report, WalError> {
    let all = open_segments(disk, dir, OpenMode::Read)?;
    let (_, segments) = part_leftovers(disk, dir, all, side_dir);
    let walked = walk(disk, &segments, side_dir, 0, &mut visit)?;
    Ok(Report { torn: torn_tail(&segments, &walked), ..report(&walked) })
}

/// Opens all segments, oldest first.
pub(crate) fn open_segments(disk: &dyn Disk, dir: &Path, mode: OpenMode) -> Result<Vec<Segment>, WalError> {
    let mut names = list_segments(disk, dir)?;
    loop {
        let opened = names.iter().map(|name| {
            let path = name.path(dir);
            let file = disk.open(&path, mode).doing("open", &path)?;
            Ok(Segment { name: *name, path, file })
        });
        match opened.collect() {
            Err(error) if is_gone(&error) => {
                // A running member has removed the segment. Each attempt sees fewer old names, so the loop terminates.
                let there = list_segments(disk, dir)?;
                if there.first() <= names.first() {
                    return Err(error);
                }
                names = there;
            }
            opened => return opened,
        }
    }
}

fn is_gone(error: &WalError) -> bool {
    matches!(error, WalError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
}

/// Separates the segments before the last gap from those after it, if a member can start from the later segments
/// alone. etcd begins with the segment of its snapshot, and ignores older ones. After a power loss, a removed
/// segment may reappear without those that were removed after it, and its key may be gone.
fn part_leftovers(
    disk: &dyn Disk,
    dir: &Path,
    mut segments: Vec<Segment>,
    side_dir: Option<&Path>,
) -> (Vec<Segment>, Vec<Segment>) {
    let is_hole = |pair: &[Segment]| pair[0].name.sequence + 1 != pair[1].name.sequence;
    let ends_leftovers = |pair: &[Segment]| is_hole(pair) || has_retired_key(disk, &pair[0]);
    let Some(hole) = segments.windows(2).rposition(ends_leftovers) else { return (Vec::new(), segments) };
    let rest = segments.split_off(hole + 1);
    if recover(disk, dir, &rest, side_dir, 0, Payloads::NONE).is_ok() {
        return (segments, rest);
    }
    segments.extend(rest);
    (Vec::new(), segments)
}

/// The index of each snapshot record, and the sequence number of its segment.
type Snapshots = Vec<(u64, u64)>;

/// Reads and verifies `segments`. Also returns the index of each valid snapshot record, and the sequence
/// number of its segment. Entries up to index `known` are probably not needed: their payload is dropped, and if some
/// turn out to be needed, the log is read a second time.
fn recover(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Segment],
    side_dir: Option<&Path>,
    known: u64,
    payloads: Payloads,
) -> Result<(Walked, Recovered, Snapshots), WalError> {
    let mut reading = Reading::new(segments, payloads);
    let walked = walk(disk, segments, side_dir, known, &mut |located| reading.take(located))?;
    let (recovered, snapshots) = reading.finish(dir, segments, &walked)?;
    if recovered.entries.first().is_some_and(|entry| entry.index <= known) {
        return recover(disk, dir, segments, side_dir, 0, payloads);
    }
    Ok((walked, recovered, snapshots))
}

/// State while the log is being read.
struct Reading {
    collector: Collector,
    snapshots: Snapshots,
    first_index: u64,
}

impl Reading {
    fn new(segments: &[Segment], payloads: Payloads) -> Reading {
        let first_index = segments.first().map_or(0, |segment| segment.name.index);
        Reading { collector: Collector::keeping(payloads), snapshots: Vec::new(), first_index }
    }

    fn take(&mut self, located: Located) {
        if let Record::Snapshot(snapshot) = &located.record {
            self.snapshots.push((snapshot.index, located.segment.sequence));
        }
        self.collector.take(located.record);
    }

    fn finish(
        self,
        dir: &Path,
        segments: &[Segment],
        walked: &Walked,
    ) -> Result<(Recovered, Snapshots), WalError> {
        let mut recovered = self.collector.finish(dir, self.first_index)?;
        let Report { dropped_up_to, dropped_bytes, .. } = recovered.report;
        recovered.report =
            Report { dropped_up_to, dropped_bytes, torn: torn_tail(segments, walked), ..report(walked) };
        let commit = recovered.hard_state.commit;
        let valid = self.snapshots.into_iter().filter(|(index, _)| *index <= commit).collect();
        Ok((recovered, valid))
    }
}

fn report(walked: &Walked) -> Report {
    Report {
        records: walked.records,
        unprotected: walked.unnamed.iter().map(|(_, rows)| rows.len() as u64).sum(),
        side_bytes_unreadable: walked.side_bytes_unreadable,
        side_files_foreign: walked.side_files_foreign,
        ..Report::default()
    }
}

fn torn_tail(segments: &[Segment], walked: &Walked) -> Option<TornTail> {
    let what = walked.torn.clone()?;
    let segment = segments.last()?.name.file_name();
    Some(TornTail { segment, offset: walked.end, bytes: walked.used - walked.end, what, copied: false })
}

fn segment_lengths(segments: &[Segment]) -> Result<Vec<u64>, WalError> {
    segments.iter().map(|segment| segment.file.len().doing("measure", &segment.path)).collect()
}

/// Removes an incomplete write: saves a copy, then replaces everything after the last valid record by zeros.
/// It can safely be repeated after a power loss.
fn repair(disk: &dyn Disk, last: &Segment, walked: &Walked) -> Result<Option<TornTail>, WalError> {
    let mut torn = torn_tail(std::slice::from_ref(last), walked);
    if let Some(torn) = &mut torn {
        torn.copied = keep_copy(disk, last, walked.used)?;
        zero(&*last.file, walked.end, walked.used).doing("cut", &last.path)?;
    }
    let len = last.file.len().doing("measure", &last.path)?;
    if len % 8 != 0 {
        // Removes a partial length word, which etcd also treats as an incomplete write (upstream:
        // server/storage/wal/decoder.go).
        last.file.set_len(len - len % 8).doing("cut", &last.path)?;
    }
    Ok(torn)
}

/// Writes existing records again. A power loss at this point is harmless, because the bytes are the same. If
/// the disk now returns different data than during the walk, nothing is written, so that the damage does not
/// become permanent.
fn rewrite(file: &dyn File, records: &[Row]) -> io::Result<()> {
    let mut piece = Vec::new();
    let mut at = records.first().map_or(0, |row| row.offset);
    for row in records {
        let from = piece.len();
        piece.resize(from + row.length as usize, 0);
        file.read_exact_at(&mut piece[from..], row.offset)?;
        if crc32c::crc32c(&piece[from..]) != row.crc {
            let what = format!("the record at byte {} differs from what was read before", row.offset);
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        if piece.len() >= PIECE_BYTES {
            file.write_all_at(&piece, at)?;
            at += piece.len() as u64;
            piece.clear();
        }
    }
    if piece.is_empty() { Ok(()) } else { file.write_all_at(&piece, at) }
}

/// Zeroes the range backwards from its end, so that after a crash at any earlier step, recovery finds the same
/// incomplete frame.
fn zero(file: &dyn File, from: u64, to: u64) -> io::Result<()> {
    let mut end = to;
    while end > from {
        let start = end.saturating_sub(ZEROS.len() as u64).max(from);
        file.write_all_at(&ZEROS[..(end - start) as usize], start)?;
        end = start;
    }
    Ok(())
}

/// Saves the first `used` bytes of a segment as `SEGMENT.broken`, unless that file exists. Returns whether it
/// did. A full disk does not prevent startup, because the removed part was never acknowledged.
fn keep_copy(disk: &dyn Disk, segment: &Segment, used: u64) -> Result<bool, WalError> {
    let mut name = segment.name.file_name() + BROKEN;
    let kept = segment.path.with_file_name(&name);
    if disk.exists(&kept).doing("look for", &kept)? {
        return Ok(false);
    }
    name += ".tmp";
    let building = segment.path.with_file_name(name);
    let copied = copy(disk, &*segment.file, &building, used).and_then(|()| disk.rename(&building, &kept));
    match copied {
        Err(e) if vfs::is_full(&e) => {
            disk.remove_file(&building).doing("remove", &building)?;
            Ok(false)
        }
        copied => copied.doing("copy to", &kept).map(|()| true),
    }
}

fn copy(disk: &dyn Disk, from: &dyn File, to: &Path, bytes: u64) -> io::Result<()> {
    let to = disk.open(to, OpenMode::Create)?;
    to.set_len(0)?;
    each_piece(from, 0, bytes, |piece, at| to.write_if_room_at(piece, at))?;
    to.sync_data()
}

/// Reads `[start, end)` of a file, and passes each piece to `write` with its offset.
fn each_piece(
    from: &dyn File,
    start: u64,
    end: u64,
    mut write: impl FnMut(&[u8], u64) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = vec![0; PIECE_BYTES.min((end - start) as usize)];
    let mut at = start;
    while at < end {
        let count = (end - at).min(buffer.len() as u64) as usize;
        from.read_exact_at(&mut buffer[..count], at)?;
        write(&buffer[..count], at)?;
        at += count as u64;
    }
    Ok(())
}

/// Removes temporary files that a crash has left. They contain no data of the log.
fn remove_leftovers(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    for entry in disk.list(dir).doing("list", dir)? {
        let known = PREPARED.contains(&entry.name.as_str()) || entry.name == CUT;
        if known || entry.name.ends_with(".broken.tmp") {
            let path = dir.join(&entry.name);
            disk.remove_file(&path).doing("remove", &path)?;
        }
    }
    Ok(())
}
