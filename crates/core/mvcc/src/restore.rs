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

/// The state derived from the rows read so far.
#[derive(Default)]
struct Restored {
    index: KeyIndex,
    /// The last rows, which are not in the index yet.
    batch: Batch,
    last: Revision,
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
        let finished = meta_revision(&snapshot, "finishedCompactRev", meta::FINISHED_COMPACT)?.unwrap_or(-1);
        let scheduled =
            meta_revision(&snapshot, "scheduledCompactRev", meta::SCHEDULED_COMPACT)?.unwrap_or(-1);
        let restored = read_rows(&snapshot)?;
        let compactions = if mutant::is_on(Mutant::RevisionFromRows) { 1 } else { finished.max(scheduled) };
        let store = Store {
            snapshot,
            lent: Default::default(),
            index: restored.index,
            // Compaction may have deleted the newest rows.
            revision: restored.last.main.max(compactions).max(1),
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

fn meta_revision(snapshot: &Snapshot, name: &'static str, key: &[u8]) -> Result<Option<i64>, MvccError> {
    match snapshot.get(bucket::META, key)? {
        None => Ok(None),
        Some(value) => match Revision::decode(&value) {
            Some((revision, false)) => Ok(Some(revision.main)),
            _ => Err(Corruption::Meta(name).into()),
        },
    }
}

fn read_rows(snapshot: &Snapshot) -> Result<Restored, MvccError> {
    let mut restored = Restored::default();
    let mut cursor = snapshot.cursor(bucket::KEY)?;
    let mut first = true;
    while let Some((key, row)) = cursor.next_ref()? {
        let (revision, tombstone) = Revision::decode(key)
            .filter(|(revision, _)| u32::try_from(revision.sub).is_ok())
            .ok_or(Corruption::RowKey { after: restored.last })?;
        if revision <= restored.last && !first {
            return Err(Corruption::RowOrder(revision).into());
        }
        first = false;
        restored.add(revision, tombstone, row)?;
    }
    restored.index_batch();
    Ok(restored)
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
        self.note_lease(&fields, tombstone);
        self.last = rev;
        Ok(())
    }

    fn index_batch(&mut self) {
        self.batch.move_to(&mut self.index, continued);
    }

    fn note_lease(&mut self, fields: &KeyValue<'_>, tombstone: bool) {
        if mutant::is_on(Mutant::LeaseKeysForgotten) {
            return;
        }
        if fields.lease != 0 && !tombstone {
            self.leases.insert(fields.key.to_vec(), LeaseId(fields.lease));
        } else if !self.leases.is_empty() {
            self.leases.remove(fields.key);
        }
    }
}
