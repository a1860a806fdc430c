//! The naive store: a map with all changes of all revisions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mvcc::{Change, ChangeKind, HistoryRow, MvccError, RowRef};
use prost::Message;
use proto::mvccpb::KeyValue;
use types::Revision;

use super::backing::Backing;
use crate::{Extent, HistoryChunk, HistoryError, HistoryQuery, PrevRows};

/// An operation of a transaction.
#[derive(Clone, Debug)]
pub(super) enum Op {
    Put(&'static str, String),
    Delete(&'static str),
}

/// A change with the resulting pair.
#[derive(Clone, Debug)]
pub(super) struct Made {
    pub(super) change: Change,
    /// As clients see it: a deleted pair contains its key and revision.
    pub(super) kv: KeyValue,
}

impl Made {
    fn row(&self) -> RowRef {
        RowRef {
            key: Bytes::new(),
            rev: self.change.revision,
            create_revision: self.kv.create_revision,
            version: self.kv.version,
            row_len: self.change.row.len() as u32,
        }
    }
}

#[derive(Debug)]
pub(super) struct Store {
    /// All revisions, including compacted ones.
    pub(super) history: BTreeMap<i64, Vec<Made>>,
    pub(super) head: i64,
    pub(super) compacted: i64,
    /// The revisions of all compactions.
    pub(super) compactions: BTreeSet<i64>,
    /// The real store, if it answers instead of this one.
    pub(super) real: Option<Backing>,
    /// Whether only another thread can read the rows of every third revision.
    pub(super) is_partly_on_disk: bool,
}

impl Store {
    pub(super) fn new() -> Store {
        Store {
            history: BTreeMap::new(),
            head: 1,
            compacted: -1,
            compactions: BTreeSet::new(),
            real: None,
            is_partly_on_disk: false,
        }
    }

    /// The pair of a key after all changes before `before`, if it exists.
    pub(super) fn pair_before(&self, key: &[u8], before: Revision) -> Option<&Made> {
        let mut earlier = self.history.range(..=before.main).rev().flat_map(|(_, made)| made.iter().rev());
        let newest = earlier.find(|made| made.change.key() == key && made.change.revision < before)?;
        (newest.change.kind == ChangeKind::Put).then_some(newest)
    }

    /// Applies a transaction. Returns its changes, or none if it has no effect.
    pub(super) fn write(&mut self, ops: &[Op]) -> Vec<Change> {
        let main = self.head + 1;
        for op in ops {
            let sub = self.history.get(&main).map_or(0, |made| made.len() as i64);
            let revision = Revision::new(main, sub);
            let (Op::Put(key, _) | Op::Delete(key)) = op;
            let found = self.pair_before(key.as_bytes(), revision);
            let before = found.map(|made| made.kv.clone());
            let prev = found.map(Made::row);
            let key = Bytes::from_static(key.as_bytes());
            let stored = match (op, &before) {
                (Op::Delete(_), None) => continue,
                (Op::Delete(_), Some(_)) => KeyValue { key, ..KeyValue::default() },
                (Op::Put(_, value), before) => KeyValue {
                    key,
                    create_revision: before.as_ref().map_or(main, |kv| kv.create_revision),
                    mod_revision: main,
                    version: before.as_ref().map_or(1, |kv| kv.version + 1),
                    value: value.clone().into(),
                    lease: 0,
                },
            };
            let change = Change {
                revision,
                row: stored.encode_to_vec().into(),
                kind: if matches!(op, Op::Delete(_)) { ChangeKind::Delete } else { ChangeKind::Put },
                create: stored.version == 1,
                prev,
            };
            self.history
                .entry(main)
                .or_default()
                .push(Made { change, kv: KeyValue { mod_revision: main, ..stored } });
        }
        let made = self.history.get(&main).cloned().unwrap_or_default();
        self.head += i64::from(!made.is_empty());
        let changes: Vec<Change> = made.into_iter().map(|made| made.change).collect();
        let Some(real) = &mut self.real else { return changes };
        let real = real.write(ops);
        assert_eq!(real, changes);
        real
    }

    /// Whether a watch may miss a change: at a compacted revision, only the last change of each key remains.
    pub(super) fn may_be_gone(&self, made: &Made) -> bool {
        let revision = made.change.revision;
        let key = made.change.key();
        let mut later = self.history[&revision.main].iter().skip(revision.sub as usize + 1);
        self.compactions.contains(&revision.main) && later.any(|later| later.change.key() == key)
    }

    /// Whether the history on the disk still contains a change. It contains all changes after the compacted revision.
    /// Of the older changes, it contains each key's newest row, unless that is a delete.
    fn stored(&self, made: &Made) -> bool {
        let revision = made.change.revision;
        if revision.main >= self.compacted {
            return revision.main > self.compacted || !self.may_be_gone(made);
        }
        let superseded = (self.history.range(revision.main..=self.compacted).flat_map(|(_, made)| made))
            .any(|later| later.change.key() == made.change.key() && later.change.revision > revision);
        !superseded && made.change.kind == ChangeKind::Put
    }

    pub(super) fn compact(&mut self, revision: i64) {
        self.compacted = revision;
        self.compactions.insert(revision);
        if let Some(real) = &mut self.real {
            real.store.compact(revision).unwrap();
        }
    }

    pub(super) fn read(&self, query: &HistoryQuery) -> Result<HistoryChunk, HistoryError> {
        let (rows, covered_to) = self.read_rows(query);
        HistoryChunk::new(query, &rows, covered_to)
    }

    pub(super) fn read_rows(&self, query: &HistoryQuery) -> (Vec<HistoryRow>, i64) {
        let mut rows = Vec::new();
        let mut bytes = 0;
        for (main, made) in self.history.range(query.from..=query.to) {
            for Made { change, .. } in made.iter().filter(|made| self.stored(made)) {
                if let Extent::Part { from_sub } = query.extent
                    && (change.revision.sub < from_sub || rows.len() == query.rows_max)
                {
                    continue;
                }
                bytes += change.row.len();
                rows.push(HistoryRow {
                    revision: change.revision,
                    tombstone: change.kind == ChangeKind::Delete,
                    row: change.row.clone(),
                });
            }
            if bytes >= query.bytes_max || rows.len() >= query.rows_max {
                return (rows, *main);
            }
        }
        (rows, query.to)
    }
}

impl PrevRows for Store {
    fn prev(&self, key: &[u8], before_main: i64) -> Option<RowRef> {
        assert!(before_main > self.compacted, "a read below the compacted revision");
        if let Some(real) = &self.real {
            return real.prev(key, before_main);
        }
        self.pair_before(key, Revision::new(before_main, 0)).map(Made::row)
    }

    fn fetch(&self, row: &RowRef) -> Result<Option<Bytes>, MvccError> {
        if let Some(real) = &self.real {
            return real.fetch(row);
        }
        Ok((!self.is_partly_on_disk || row.rev.main % 3 != 0).then(|| self.row(row)))
    }
}

impl Store {
    /// Reads a row, also from the disk.
    pub(super) fn row(&self, row: &RowRef) -> Bytes {
        self.history[&row.rev.main][row.rev.sub as usize].change.row.clone()
    }
}
