//! A log that is open for writing.

pub(crate) mod side_sync;

pub(crate) mod cut;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use cipher::{Keys, RecordKeyName};
use proto::raft::{entry_head, entry_len};
use types::{
    mutant::{self, Mutant},
    raft::{Entry, HardState},
};
use vfs::{Disk, File};

use self::side_sync::SideSync;
use crate::{
    ahead::Ahead,
    error::{Context, WalError},
    frame::{Encoder, RecordKind},
    limits::{BUSY_BUFFER_KEPT_BYTES, RECORD_BYTES_MAX, UNCACHED_BYTES_MIN},
    name::SegmentName,
    options::WalOptions,
    prepare::SegmentPreparer,
    record::{Metadata, Record, SnapshotRecord, encode_hard_state, key_position},
    side::{Row, SideWriter},
};

/// A log that is open for writing. Locks ensure that there is only one per directory.
///
/// A batch consists of what one call of [`Wal::append`] writes. It must not be acknowledged before
/// [`Wal::sync`] has returned. After a failed write or sync nothing more is written, because the state on
/// disk is unknown until the next start.
pub struct Wal {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) options: WalOptions,
    pub(crate) metadata: Metadata,
    /// The metadata record, which is repeated at the beginning of each segment.
    pub(crate) metadata_bytes: Bytes,
    /// All segments, oldest first; never empty. New records go to the last one.
    pub(crate) segments: Vec<LiveSegment>,
    /// Older segments before a gap. They do not belong to the log, and are removed with the next retired
    /// segment.
    pub(crate) left: Vec<PathBuf>,
    /// End of the last record in the last segment, in bytes.
    pub(crate) end: u64,
    pub(crate) ahead: Ahead,
    pub(crate) encoder: Encoder,
    /// The encryption keys of the disk.
    pub(crate) keys: Option<Arc<Keys>>,
    /// For each data key, the sequence number of the last segment that uses it.
    pub(crate) data_keys: BTreeMap<u32, u64>,
    /// The last hard state that was written; `None` in a new log.
    pub(crate) hard_state: Option<HardState>,
    /// Index of the last entry or snapshot record.
    pub(crate) last_index: u64,
    /// The remaining snapshot records, each with the sequence number of its segment; oldest first.
    pub(crate) snapshots: Vec<(u64, u64)>,
    /// The side file of the last segment. After an error there is none until the next segment.
    pub(crate) side: Option<SideWriter>,
    pub(crate) side_sync: SideSync,
    pub(crate) preparer: SegmentPreparer,
    /// Whether something was written since the last sync.
    pub(crate) unsynced: bool,
    /// The records before `end` that [`Wal::write_commit`] wrote, if nothing else was written since the last sync. The
    /// next write repeats them, so that it cannot reach the disk without them.
    pub(crate) unsynced_commits: Vec<u8>,
    /// Why writing is no longer allowed.
    pub(crate) poisoned: Option<String>,
}

/// One segment of the log.
pub(crate) struct LiveSegment {
    pub(crate) name: SegmentName,
    /// Open and locked, unless it was released.
    pub(crate) file: Option<Arc<dyn File>>,
    /// Size of the records in bytes. For the last segment, see [`Wal::end`].
    pub(crate) bytes: u64,
}

impl Wal {
    /// Writes a batch: the entries, then the hard state, even if it has not changed.
    ///
    /// If the previous batch was not synced, it is synced first: a batch on disk always proves that the
    /// previous one is durable, which distinguishes damage from an interrupted write. Begins a new segment if
    /// one is due.
    ///
    /// # Errors
    /// `OutOfOrder` and `TooLong` when the batch is refused, and nothing was written. All others poison the
    /// log.
    pub fn append(&mut self, entries: &[Entry], hard_state: HardState) -> Result<(), WalError> {
        self.check_order(entries)?;
        self.guarded(|wal| {
            wal.sync_last_batch()?;
            wal.cut_if_due_now()?;
            wal.write_batch(None, entries, hard_state)?;
            wal.release_buffer_above(BUSY_BUFFER_KEPT_BYTES);
            Ok(())
        })
    }

    /// Writes the last hard state again with a higher commit index; does nothing if `commit` is not higher. The record
    /// survives the end of the process. It causes no sync, now or before the next batch, so a power loss may undo it.
    ///
    /// # Errors
    /// Every error poisons the log.
    pub fn write_commit(&mut self, commit: u64) -> Result<(), WalError> {
        let Some(last) = self.hard_state.filter(|last| last.commit < commit) else { return Ok(()) };
        self.guarded(|wal| {
            wal.sync_last_batch()?;
            wal.write_batch(None, &[], HardState { commit, ..last })?;
            wal.unsynced_commits.extend_from_slice(&wal.encoder.buffer);
            Ok(())
        })
    }

    /// Writes and syncs a snapshot record. The record is only valid if the commit index covers it
    /// (contract/semantics.md 14.14), so the hard state that is written with it raises the commit index if
    /// necessary. Earlier segments are unlocked.
    ///
    /// The caller must have synced the database at that index, and then the `.snap` file
    /// (contract/semantics.md 14.20).
    ///
    /// # Errors
    /// Every error poisons the log.
    pub fn save_snapshot(&mut self, snapshot: SnapshotRecord) -> Result<(), WalError> {
        self.guarded(|wal| {
            wal.sync_now()?;
            wal.cut_if_due_now()?;
            let mut hard_state = wal.hard_state.unwrap_or_default();
            hard_state.commit = hard_state.commit.max(snapshot.index);
            wal.write_batch(Some(&snapshot), &[], hard_state)?;
            wal.sync_now()
        })?;
        self.release_below(snapshot.index);
        Ok(())
    }

    /// Makes all appended records durable, with one `fdatasync`, or none if nothing was appended.
    ///
    /// # Errors
    /// Every error poisons the log.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.guarded(Wal::sync_now)
    }

    /// Begins a new segment if the last one is full, like the next `append` would. Meant to be called when the
    /// caller is idle.
    ///
    /// # Errors
    /// Every error poisons the log.
    pub fn cut_if_due(&mut self) -> Result<(), WalError> {
        self.guarded(Wal::cut_if_due_now)
    }

    /// Syncs everything and removes the prepared segment. A log that is dropped without this loses nothing.
    ///
    /// # Errors
    /// Fails if the last batch may not be durable.
    pub fn close(mut self) -> Result<(), WalError> {
        self.sync()?;
        self.sync_side();
        match self.preparer.take() {
            Some(prepared) => self.disk.remove_file(&prepared.path).doing("remove", &prepared.path),
            None => Ok(()),
        }
    }

    /// The member that the log belongs to.
    pub fn metadata(&self) -> Metadata {
        self.metadata
    }

    /// The index of the snapshot record from which a restart begins.
    pub fn snapshot_index(&self) -> u64 {
        self.start().map_or(0, |(index, _)| index)
    }

    /// The index of the snapshot record from which a restart begins, and the sequence number of its segment.
    /// It is the valid record with the highest index, as in [`Recovered::start`](crate::Recovered::start).
    pub(crate) fn start(&self) -> Option<(u64, u64)> {
        let commit = self.hard_state().commit;
        self.snapshots.iter().copied().filter(|(index, _)| *index <= commit).max_by_key(|(index, _)| *index)
    }

    /// The index of the last entry, or of a later snapshot record; 0 in a new log.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// The last hard state written; zeros in a new log.
    pub fn hard_state(&self) -> HardState {
        self.hard_state.unwrap_or_default()
    }

    /// Size of the records in all segments, in bytes.
    pub fn size(&self) -> u64 {
        self.segments.iter().rev().skip(1).map(|segment| segment.bytes).sum::<u64>() + self.end
    }

    /// All segments, oldest first.
    pub fn segments(&self) -> impl ExactSizeIterator<Item = SegmentName> + '_ {
        self.segments.iter().map(|segment| segment.name)
    }

    /// The handle with which segments are created in advance.
    pub fn preparer(&self) -> SegmentPreparer {
        self.preparer.clone()
    }

    /// Whether an earlier failure prevents writing.
    pub fn is_poisoned(&self) -> bool {
        self.poisoned.is_some()
    }

    /// Refuses batches that neither continue the log nor replace its tail.
    fn check_order(&self, entries: &[Entry]) -> Result<(), WalError> {
        let mut last = self.last_index;
        for (i, entry) in entries.iter().enumerate() {
            let fits =
                if i == 0 { entry.index <= last + 1 && entry.index > 0 } else { entry.index == last + 1 };
            if !fits {
                return Err(WalError::OutOfOrder { last, got: entry.index });
            }
            last = entry.index;
            // A little less than the longest accepted record, to leave room for the record and entry headers, and
            // for a tag.
            if entry.data.len() as u64 > RECORD_BYTES_MAX - 64 {
                return Err(WalError::TooLong { bytes: entry_len(entry) as u64 });
            }
        }
        Ok(())
    }

    /// Runs an operation on the disk. If it fails, the log is poisoned.
    pub(crate) fn guarded<T>(
        &mut self,
        act: impl FnOnce(&mut Wal) -> Result<T, WalError>,
    ) -> Result<T, WalError> {
        if let Some(why) = &self.poisoned {
            return Err(WalError::Poisoned(why.clone()));
        }
        let result = act(self);
        if let Err(error) = &result {
            self.poisoned = Some(error.to_string());
        }
        result
    }

    fn write_batch(
        &mut self,
        snapshot: Option<&SnapshotRecord>,
        entries: &[Entry],
        hard_state: HardState,
    ) -> Result<(), WalError> {
        self.encoder.buffer.clear();
        self.end -= self.unsynced_commits.len() as u64;
        self.encoder.buffer.append(&mut self.unsynced_commits);
        self.encode_key_if_due()?;
        if let Some(snapshot) = snapshot {
            let start = self.encoder.content(self.end, RecordKind::Snapshot, [&snapshot.encode(), &[]]);
            self.name_record(start, RecordKind::Snapshot, (snapshot.index, snapshot.term));
        }
        for (position, entry) in entries.iter().enumerate() {
            if let Some(later) = entries.get(position + 2) {
                os::prefetch::value(&*later.data);
            }
            let start = self.encoder.content(self.end, RecordKind::Entry, [&entry_head(entry), &entry.data]);
            self.name_record(start, RecordKind::Entry, (entry.index, entry.term));
        }
        self.encode_hard_state(hard_state);
        self.write_buffer()?;
        self.hard_state = Some(hard_state);
        if let Some(last) = entries.last() {
            self.last_index = last.index;
        }
        if let Some(snapshot) = snapshot {
            self.last_index = self.last_index.max(snapshot.index);
            self.snapshots.push((snapshot.index, self.last_segment().name.sequence));
        }
        Ok(())
    }

    pub(crate) fn encode_hard_state(&mut self, state: HardState) {
        let start = self.encoder.content(self.end, RecordKind::HardState, [&encode_hard_state(state), &[]]);
        self.name_record(start, RecordKind::HardState, Record::HardState(state).position());
    }

    /// Prepares the row in the side file for the record that starts at `start` in the buffer.
    pub(crate) fn name_record(&mut self, start: usize, kind: RecordKind, (index, term): (u64, u64)) {
        if let Some(side) = &mut self.side {
            let frame = &self.encoder.buffer[start..];
            let length = frame.len() as u32;
            let crc = crc32c::crc32c(frame);
            side.push(&Row { offset: self.end + start as u64, kind, length, crc, index, term });
        }
    }

    fn write_buffer(&mut self) -> Result<(), WalError> {
        let file = self.tail_file()?;
        let bytes = self.encoder.buffer.len() as u64;
        self.ahead.prepare(&*file, self.end, bytes, self.options.segment_bytes);
        // From here on, the state on disk is unknown until the next sync.
        self.unsynced = true;
        let written = if bytes < UNCACHED_BYTES_MIN {
            file.write_all_at(&self.encoder.buffer, self.end)
        } else {
            file.write_uncached_at(&self.encoder.buffer, self.end)
        };
        written.map_err(|source| self.tail_failed("append to", source))?;
        self.end += bytes;
        self.preparer.observe(self.end);
        Ok(())
    }

    pub(crate) fn release_buffer_above(&mut self, bytes: usize) {
        if self.encoder.buffer.capacity() > bytes {
            (self.encoder.buffer, self.encoder.encrypted) = (Vec::new(), Vec::new());
        }
    }

    /// Syncs, unless only commit indexes were written since the last sync.
    fn sync_last_batch(&mut self) -> Result<(), WalError> {
        if self.unsynced_commits.is_empty() { self.sync_now() } else { Ok(()) }
    }

    pub(crate) fn sync_now(&mut self) -> Result<(), WalError> {
        if !self.unsynced {
            return Ok(());
        }
        let mut synced = self.tail_file()?.sync_data();
        if mutant::is_on(Mutant::SyncAgain) {
            synced = synced.or_else(|_| self.tail_file().map_or(Ok(()), |file| file.sync_data()));
        }
        synced.map_err(|source| self.tail_failed("sync", source))?;
        self.unsynced = false;
        self.unsynced_commits.clear();
        // Rows may only be written after the sync, because a row that survives a power loss proves that its
        // record was durable.
        self.with_side(SideWriter::flush);
        Ok(())
    }

    fn cut_if_due_now(&mut self) -> Result<(), WalError> {
        if self.end >= self.options.segment_bytes { cut::cut(self) } else { Ok(()) }
    }

    /// Runs an operation on the side file. If it fails, the side file is abandoned.
    pub(crate) fn with_side(&mut self, act: impl FnOnce(&mut SideWriter) -> std::io::Result<()>) {
        if let Some(side) = &mut self.side
            && let Err(error) = act(side)
        {
            self.set_side(Err(error));
        }
    }

    pub(crate) fn last_segment(&self) -> &LiveSegment {
        self.segments.last().expect("a log has at least one segment, and purge keeps one")
    }

    pub(crate) fn tail_file(&self) -> Result<Arc<dyn File>, WalError> {
        let file = self.last_segment().file.clone();
        Ok(file.expect("the last segment is never released"))
    }

    pub(crate) fn tail_path(&self) -> PathBuf {
        self.last_segment().name.path(&self.dir)
    }

    /// The path is only needed for the error text, so it is not computed for every batch.
    fn tail_failed(&self, doing: &'static str, source: std::io::Error) -> WalError {
        WalError::Io { doing, path: self.tail_path(), source }
    }

    /// Unlocks all segments before the one that contains `index`, so that they can be removed.
    pub(crate) fn release_below(&mut self, index: u64) {
        let needed = segment_of(&self.segments, index);
        for segment in &mut self.segments[..needed] {
            segment.file = None;
        }
    }
}

/// The position of the segment from which reading must start for `index`: the last one whose name has an index of
/// at most `index`.
pub(crate) fn segment_of(segments: &[LiveSegment], index: u64) -> usize {
    segments.iter().rposition(|segment| segment.name.index <= index).unwrap_or(0)
}

impl std::fmt::Debug for Wal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wal")
            .field("tail", &self.tail_path())
            .field("end", &self.end)
            .field("last_index", &self.last_index)
            .field("hard_state", &self.hard_state)
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

/// The parent directory of `path`.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

impl Wal {
    /// Begins a batch with a key record if it is the first batch since the log was opened, or if the data key is
    /// new. Nonces are derived from file offsets, and an earlier process may have written at the following
    /// offsets, so keeping that process's key could reuse a nonce.
    pub(crate) fn encode_key_if_due(&mut self) -> Result<(), WalError> {
        let Some(keys) = &self.keys else { return Ok(()) };
        if self.encoder.key.as_ref().is_some_and(|key| key.name().data_key == keys.current()) {
            return Ok(());
        }
        if let Some((start, name)) = self.encode_new_key(self.last_segment().name.sequence)? {
            self.name_record(start, RecordKind::Key, key_position(name));
        }
        Ok(())
    }

    /// In an encrypted log, generates a key for the segment `sequence`, and appends its record to the buffer.
    /// Returns the record's position in the buffer.
    pub(crate) fn encode_new_key(
        &mut self,
        sequence: u64,
    ) -> Result<Option<(usize, RecordKeyName)>, WalError> {
        let Some(keys) = &self.keys else { return Ok(None) };
        let key = keys.new_record_key(sequence).doing("make a key for", &self.dir)?;
        let name = key.name();
        self.encoder.key = Some(key);
        self.data_keys.insert(name.data_key, sequence);
        Ok(Some((self.encoder.key_record(name), name)))
    }
}
