//! Restores the index from the rows (contract/semantics.md 14.3), and the state of compaction from two keys
//! in `meta` (14.4).

use std::collections::BTreeMap;

use bolt::Snapshot;
use bytes::Bytes;
use types::{
    LeaseId, Revision,
    bucket::{self, meta},
    mutant::{self, Mutant},
};

use crate::{
    MvccError, Store,
    compactions::{Compaction, CompactionHashes},
    error::Corruption,
    index::{Batch, KeyIndex, Record},
    limits::ROW_BYTES_MAX,
    outbox::Outbox,
    pins::Pins,
    row::KeyValue,
};

/// The state derived from the rows read so far, or from a [`Checkpoint`](crate::Checkpoint) that stands for them.
#[derive(Default)]
pub struct Restored {
    pub(crate) index: KeyIndex,
    /// The last rows, which are not in the index yet.
    pub(crate) batch: Batch,
    /// No row up to this revision remains to be read; `None` before the first.
    pub(crate) last: Option<Revision>,
    /// The lease of each key whose newest row has one.
    leases: BTreeMap<Vec<u8>, LeaseId>,
}

impl Store {
    /// Builds the store from the rows of a backend, and resumes an unfinished compaction.
    ///
    /// Also returns the leases of existing keys, in key order, because this information is not stored
    /// anywhere else (contract/semantics.md 6.10). Reads every row once.
    ///
    /// # Errors
    /// `Corrupt` when the rows contradict the format, `Backend` when they cannot be read.
    pub fn open(snapshot: Snapshot) -> Result<(Store, Vec<(LeaseId, Bytes)>), MvccError> {
        Store::open_from(snapshot, Restored::default())
    }

    /// Like [`Store::open`], but reads only the rows that follow those in `restored`.
    ///
    /// # Errors
    /// Like [`Store::open`].
    pub fn open_from(
        snapshot: Snapshot,
        mut restored: Restored,
    ) -> Result<(Store, Vec<(LeaseId, Bytes)>), MvccError> {
        let finished = finished_compaction(&snapshot)?;
        let scheduled =
            meta_revision(&snapshot, "scheduledCompactRev", meta::SCHEDULED_COMPACT)?.unwrap_or(-1);
        read_rows(&snapshot, &mut restored)?;
        let compactions = if mutant::is_on(Mutant::RevisionFromRows) { 1 } else { finished.max(scheduled) };
        let store = Store {
            snapshot,
            lent: Default::default(),
            index: restored.index,
            // Compaction may have deleted the newest rows.
            revision: restored.last.unwrap_or_default().main.max(compactions).max(1),
            compacted: finished.max(scheduled),
            outbox: Outbox::default(),
            pins: Pins::default().into(),
            compaction: Compaction::restored(finished, scheduled),
            hashes: CompactionHashes::default(),
            sweeps: 0,
            spare_changes: Vec::new(),
        };
        let leases = restored.leases.into_iter().map(|(key, lease)| (lease, Bytes::from(key)));
        Ok((store, leases.collect()))
    }
}

/// The last compaction whose deletes are all in `snapshot`; -1 before the first.
pub(crate) fn finished_compaction(snapshot: &Snapshot) -> Result<i64, MvccError> {
    Ok(meta_revision(snapshot, "finishedCompactRev", meta::FINISHED_COMPACT)?.unwrap_or(-1))
}

fn meta_revision(snapshot: &Snapshot, name: &'static str, key: &[u8]) -> Result<Option<i64>, MvccError> {
    match snapshot.get(bucket::META, key)? {
        None => Ok(None),
        Some(value) => match Revision::decode(&value) {
            Some((revision, false)) => Ok(Some(revision.main)),
            _ => Err(Corruption::Meta(name).into()),
        },
    }
}

fn read_rows(snapshot: &Snapshot, restored: &mut Restored) -> Result<(), MvccError> {
    let mut cursor = snapshot.cursor(bucket::KEY)?;
    if let Some(last) = restored.last {
        cursor.seek(&last.encode())?;
    }
    while let Some((key, row)) = cursor.next_ref()? {
        let (revision, tombstone) = Revision::decode(key)
            .filter(|(revision, _)| u32::try_from(revision.sub).is_ok())
            .ok_or(Corruption::RowKey { after: restored.last.unwrap_or_default() })?;
        if Some(revision) <= restored.last {
            return Err(Corruption::RowOrder(revision).into());
        }
        restored.add(revision, tombstone, row)?;
    }
    restored.index_batch();
    Ok(())
}

/// Reads a row. Returns its fields, and a record that assumes the row starts a generation of its key; see
/// [`continued`].
pub(crate) fn read_row(
    rev: Revision,
    tombstone: bool,
    row: &[u8],
) -> Result<(KeyValue<'_>, Record), Corruption> {
    let fields = KeyValue::decode(row).filter(|_| row.len() <= ROW_BYTES_MAX).ok_or(Corruption::Row(rev))?;
    let (create_revision, version) =
        if tombstone { (0, 0) } else { (fields.create_revision, fields.version) };
    Ok((fields, Record { rev, create_revision, version, row_len: row.len() as u32, tombstone }))
}

/// The record of a row that follows `newest`, the newest change of its key so far.
pub(crate) fn continued(record: Record, newest: Option<&Record>) -> Record {
    match newest.filter(|newest| !newest.tombstone && !record.tombstone) {
        // The first remaining row of a generation contains the create revision and version. Later versions are counted
        // from it.
        None => record,
        Some(newest) => Record {
            create_revision: newest.create_revision,
            version: newest.version.wrapping_add(1),
            ..record
        },
    }
}

impl Restored {
    fn add(&mut self, rev: Revision, tombstone: bool, row: &[u8]) -> Result<(), Corruption> {
        let (fields, record) = read_row(rev, tombstone, row)?;
        self.batch.push(fields.key, record);
        if self.batch.is_full() {
            self.index_batch();
        }
        self.note_lease(fields.key, if tombstone { 0 } else { fields.lease });
        self.last = Some(rev);
        Ok(())
    }

    fn index_batch(&mut self) {
        self.batch.move_to(&mut self.index, continued);
    }

    /// Records the lease of a key's newest row so far; 0 for none.
    pub(crate) fn note_lease(&mut self, key: &[u8], lease: i64) {
        if mutant::is_on(Mutant::LeaseKeysForgotten) {
            return;
        }
        if lease != 0 {
            self.leases.insert(key.to_vec(), LeaseId(lease));
        } else if !self.leases.is_empty() {
            self.leases.remove(key);
        }
    }
}
