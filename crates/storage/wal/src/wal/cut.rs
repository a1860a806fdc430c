//! Begins a segment: the first of a new log, or the next of an existing log.

use std::{collections::BTreeMap, io, path::Path, sync::Arc};

use vfs::{Disk, File, sync_dir_above};

use crate::{
    ahead::Ahead,
    error::{Context, WalError},
    frame::{Encoder, RecordKind, WORD_BYTES, Word, frame_parts},
    guard::{GUARD, set_guard},
    name::{CUT, SegmentName, list_segments},
    options::WalOptions,
    prepare::{SegmentPreparer, create_locked},
    record::{Metadata, SnapshotRecord, decode_unverified, encode_hard_state},
    side::{self, Row, SideWriter},
    wal::{LiveSegment, Wal, parent, side_sync::SideSync},
};

impl Wal {
    /// Creates a log with checksum 0, the metadata and snapshot record 0. All of it is durable, and appears atomically
    /// (contract/semantics.md 14.20). `dir` may exist if it contains no log. Its parent directory must exist and be
    /// durable.
    ///
    /// # Errors
    /// `Exists` when there already is a log; `Io`.
    pub fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        metadata: Metadata,
        options: WalOptions,
    ) -> Result<Wal, WalError> {
        Wal::create_at(disk, dir, 0, metadata, options)
    }

    /// Like [`Wal::create`], for segments that will replace those in `old_dir`. Their sequence numbers follow the old
    /// ones after a gap, so that an old segment that reappears after a power loss is recognized as a leftover.
    ///
    /// # Errors
    /// Like [`Wal::create`]; `NotFound` when there is no log in `old_dir`.
    pub fn create_replacement(
        disk: Arc<dyn Disk>,
        dir: &Path,
        old_dir: &Path,
        metadata: Metadata,
        options: WalOptions,
    ) -> Result<Wal, WalError> {
        let sequence = list_segments(&*disk, old_dir)?.last().map_or(0, |last| last.sequence + 2);
        Wal::create_at(disk, dir, sequence, metadata, options)
    }

    fn create_at(
        disk: Arc<dyn Disk>,
        dir: &Path,
        sequence: u64,
        metadata: Metadata,
        options: WalOptions,
    ) -> Result<Wal, WalError> {
        let name = SegmentName { sequence, index: 0 };
        // The last rename makes everything appear atomically: if the directory exists (it may be a mount point),
        // the segment is renamed; otherwise the whole directory is.
        let is_there = make_vacant(&*disk, dir)?;
        let whole = dir.with_file_name(with_suffix(dir, ".tmp"));
        if disk.exists(&whole).doing("look for", &whole)? {
            disk.remove_dir_all(&whole).doing("remove", &whole)?;
        }
        let (first, building, target) = if is_there {
            (dir.join(CUT), dir.join(CUT), name.path(dir))
        } else {
            (name.path(&whole), whole, dir.to_owned())
        };
        if !is_there {
            disk.create_dir_all(&building).doing("create", &building)?;
        }
        let file = create_locked(&*disk, &first)?;
        let mut wal = Wal {
            preparer: SegmentPreparer::new(disk.clone(), dir, &options),
            keys: cipher::keys_of(&*disk),
            data_keys: BTreeMap::new(),
            disk,
            dir: dir.to_owned(),
            options,
            metadata,
            metadata_bytes: metadata.encode(),
            segments: vec![LiveSegment { name, file: Some(file.clone()), bytes: 0 }],
            left: Vec::new(),
            end: 0,
            ahead: Ahead::default(),
            encoder: Encoder::new(0),
            hard_state: None,
            last_index: 0,
            snapshots: vec![(0, sequence)],
            side: None,
            side_sync: SideSync::default(),
            unsynced: false,
            unsynced_commits: Vec::new(),
            poisoned: None,
        };
        wal.write_first(&*file, &first)?;
        let disk = wal.disk.clone();
        if is_there {
            sync_dir_above(&*disk, parent(dir)).doing("sync", parent(dir))?;
        } else {
            disk.sync_dir(&building).doing("sync", &building)?;
        }
        rename_durably(&*disk, &building, &target)?;
        set_guard(&*disk, dir, wal.keys.is_some())?;
        wal.open_side(0, true);
        wal.name_head();
        Ok(wal)
    }

    fn write_first(&mut self, file: &dyn File, path: &Path) -> Result<(), WalError> {
        self.encode_head(self.last_segment().name.sequence)?;
        self.encoder.content(0, RecordKind::Snapshot, [&SnapshotRecord::default().encode(), &[]]);
        file.write_all_at(&self.encoder.buffer, 0).doing("write", path)?;
        file.sync_data().doing("sync", path)?;
        self.end = self.encoder.buffer.len() as u64;
        Ok(())
    }

    /// Fills the buffer with the records that each segment begins with (contract/semantics.md 14.9).
    fn encode_head(&mut self, sequence: u64) -> Result<(), WalError> {
        self.encoder.buffer.clear();
        self.encoder.record(RecordKind::Crc, [&[], &[]]);
        self.encoder.record(RecordKind::Metadata, [&self.metadata_bytes, &[]]);
        self.encode_new_key(sequence)?;
        if let Some(state) = self.hard_state {
            self.encoder.content(0, RecordKind::HardState, [&encode_hard_state(state), &[]]);
        }
        Ok(())
    }

    /// Creates rows for the first records of a segment, which are in the buffer and already durable.
    fn name_head(&mut self) {
        let head = std::mem::take(&mut self.encoder.buffer);
        let mut at = 0;
        while let Some((row, end)) = named_frame(&head, at, self.keys.is_some()) {
            self.with_side(|side| {
                side.push(&row);
                Ok(())
            });
            at = end;
        }
        self.with_side(SideWriter::flush);
        self.encoder.buffer = head;
    }

    /// Opens the side file of the last segment, whose first record has the checksum `head_crc`. With
    /// `afresh`, side files of an earlier log are removed first.
    pub(crate) fn open_side(&mut self, head_crc: u32, afresh: bool) {
        let Some(dir) = self.options.side_dir.clone() else { return };
        let name = self.last_segment().name;
        let binding = side::binding(name, &self.metadata_bytes, head_crc);
        let opened = (|| {
            if afresh {
                make_side_dir(&*self.disk, &dir)?;
                for (_, path) in side::list(&*self.disk, &dir)? {
                    self.disk.remove_file(&path)?;
                }
            }
            let side = SideWriter::open(&*self.disk, &dir, name, binding)?;
            if afresh {
                self.disk.sync_dir(&dir)?;
            } else {
                self.side_sync.dir = Some((self.disk.clone(), dir));
            }
            Ok(side)
        })();
        self.set_side(opened);
    }
}

/// The row of a frame that was encoded at `at` in the first bytes of a segment, and the position of the next
/// frame.
fn named_frame(bytes: &[u8], at: usize, is_encrypted: bool) -> Option<(Row, usize)> {
    let word =
        bytes.get(at..at + WORD_BYTES)?.try_into().ok().map(u64::from_le_bytes).and_then(Word::parse)?;
    let end = at + word.frame() as usize;
    let frame = bytes.get(at..end)?;
    let (head, data) = frame_parts(frame)?;
    let (index, term) = decode_unverified(&head, data, is_encrypted)?.position();
    let length = frame.len() as u32;
    let crc = crc32c::crc32c(frame);
    Some((Row { offset: at as u64, kind: head.kind, length, crc, index, term }, end))
}

/// Creates the directory of the side files, and syncs it.
pub(crate) fn make_side_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.create_dir_all(dir)?;
    disk.sync_dir(parent(dir))?;
    sync_dir_above(disk, parent(parent(dir)))
}

/// Begins the next segment (contract/semantics.md 14.20). The log on disk is complete after every step.
/// Writes are blocked until this function returns, so it syncs only what the next batch depends on.
pub(crate) fn cut(wal: &mut Wal) -> Result<(), WalError> {
    let old = wal.tail_file()?;
    let old_path = wal.tail_path();
    if old.len().doing("measure", &old_path)? != wal.end {
        old.set_len(wal.end).doing("cut", &old_path)?;
        wal.unsynced = true;
    }
    wal.sync_now()?;
    wal.defer_side_sync();

    let building = wal.dir.join(CUT);
    let file = new_segment_file(wal, &building)?;
    let len = file.len().doing("measure", &building)?;
    let head_crc = wal.encoder.crc;
    let name = SegmentName { sequence: wal.last_segment().name.sequence + 1, index: wal.last_index + 1 };
    wal.encode_head(name.sequence)?;
    let bytes = wal.encoder.buffer.len() as u64;
    file.write_all_at(&wal.encoder.buffer, 0).doing("write", &building)?;
    file.sync_data().doing("sync", &building)?;

    let path = name.path(&wal.dir);
    rename_durably(&*wal.disk, &building, &path)?;
    if let Some(last) = wal.segments.last_mut() {
        last.bytes = wal.end;
    }
    wal.segments.push(LiveSegment { name, file: Some(file), bytes: 0 });
    wal.end = bytes;
    wal.ahead.begin(len);
    wal.open_side(head_crc, false);
    wal.name_head();
    Ok(())
}

/// Renames a file or directory, and syncs its parent directory. If the sync fails, the rename is undone: a
/// later sync would not make it durable, but the next start would rely on the new name.
fn rename_durably(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), WalError> {
    disk.rename(from, to).doing("rename to", to)?;
    let synced = disk.sync_dir(parent(to)).doing("sync", parent(to));
    if synced.is_err() {
        let _ = disk.rename(to, from);
    }
    synced
}

/// Creates the file of the next segment under a name that etcd never opens. Its first records are about to be
/// written, but files with etcd's own temporary names must contain only zeros.
fn new_segment_file(wal: &Wal, building: &Path) -> Result<Arc<dyn File>, WalError> {
    if let Some(prepared) = wal.preparer.take() {
        wal.disk.rename(&prepared.path, building).doing("rename to", building)?;
        // Otherwise, a power loss could leave the first records under the old name.
        wal.disk.sync_dir(&wal.dir).doing("sync", &wal.dir)?;
        return Ok(prepared.file);
    }
    if wal.disk.exists(building).doing("look for", building)? {
        wal.disk.remove_file(building).doing("remove", building)?;
    }
    create_locked(&*wal.disk, building)
}

/// Prepares the directory for a new log; returns whether it exists. A directory with a log is refused.
/// Temporary files are removed, and all others are kept, such as `lost+found` on a mounted file system.
fn make_vacant(disk: &dyn Disk, dir: &Path) -> Result<bool, WalError> {
    if !disk.exists(dir).doing("look for", dir)? {
        return Ok(false);
    }
    let entries = disk.list(dir).doing("list", dir)?;
    if entries.iter().any(|entry| entry.name.ends_with(".wal") && entry.name != GUARD) {
        return Err(WalError::Exists { dir: dir.to_owned() });
    }
    for entry in entries.iter().filter(|entry| !entry.is_dir && entry.name.ends_with(".tmp")) {
        let path = dir.join(&entry.name);
        disk.remove_file(&path).doing("remove", &path)?;
    }
    Ok(true)
}

/// The last component of `dir`, followed by `suffix`.
fn with_suffix(dir: &Path, suffix: &str) -> std::ffi::OsString {
    let mut name = dir.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    name
}

/// Whether there is a log in `dir`.
///
/// # Errors
/// Fails if the directory cannot be listed.
pub fn exists(disk: &dyn Disk, dir: &Path) -> Result<bool, WalError> {
    match list_segments(disk, dir) {
        Ok(_) => Ok(true),
        Err(WalError::NotFound { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
