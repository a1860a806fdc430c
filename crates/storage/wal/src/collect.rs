//! Derives raft's initial state from the records (contract/semantics.md 14.14 and 14.16).

use std::{collections::VecDeque, ops::RangeBounds, path::Path};

use types::raft::{Entry, EntryKind, HardState, data_len};

use crate::{
    error::WalError,
    record::{Metadata, Record, SnapshotRecord},
};

/// The content of a log.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The member that the log belongs to.
    pub metadata: Metadata,
    /// The point from which raft starts: the valid snapshot record with the highest index.
    pub start: SnapshotRecord,
    /// All remaining valid snapshot records, in the order in which they were written.
    pub snapshots: Vec<SnapshotRecord>,
    /// The last hard state; zeros when there is none. Its commit index lies between `start` and the last
    /// entry.
    pub hard_state: HardState,
    /// All entries after `start`, without a gap. See [`Report::dropped_up_to`].
    pub entries: Vec<Entry>,
    /// Findings and repairs from reading the log.
    pub report: Report,
}

/// Findings and repairs from opening a log. Counts cover all segments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Records read.
    pub records: u64,
    /// Records that no side file lists. Some damage to them would go unnoticed, and damage to their frame
    /// headers would look like the end of the log. If the log was opened with a side directory, they are
    /// listed now.
    pub unprotected: u64,
    /// Bytes in side files that belong to no readable block.
    pub side_bytes_unreadable: u64,
    /// Side files that belong to another log, and were ignored.
    pub side_files_foreign: u64,
    /// The incomplete write at the end of the log, if there was one. It was removed.
    pub torn: Option<TornTail>,
    /// Normal entries up to this index were returned without their payload, as [`Payloads`] allows; 0 if none was.
    pub dropped_up_to: u64,
    /// Approximate size of those payloads.
    pub dropped_bytes: u64,
}

/// Which payloads of normal entries a reader needs. All are verified. By default, all are kept.
#[derive(Clone, Copy, Debug, Default)]
pub struct Payloads {
    /// Those after this index are always kept.
    pub applied: u64,
    /// Of the others, the newest are kept while all payloads together have at most this size.
    pub bytes_max: u64,
}

impl Payloads {
    /// For readers that need only indexes, terms and changes of membership.
    pub const NONE: Payloads = Payloads { applied: u64::MAX, bytes_max: 0 };
}

/// A write that a power loss interrupted. It was never synced, so it was never acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// File name of the segment.
    pub segment: String,
    /// Position of the first invalid frame. The log now ends there.
    pub offset: u64,
    /// Number of removed bytes.
    pub bytes: u64,
    /// Why the frame is invalid.
    pub what: String,
    /// Whether a copy of the segment was saved as `SEGMENT.broken`. False if a copy already existed, or if the disk is
    /// full.
    pub copied: bool,
}

/// Processes records in the order of the file.
#[derive(Default)]
pub(crate) struct Collector {
    metadata: Option<Metadata>,
    hard_state: Option<HardState>,
    snapshots: Vec<SnapshotRecord>,
    log: Log,
    /// A snapshot record above the current commit index. It becomes valid with a hard state that covers it.
    waiting: Option<SnapshotRecord>,
}

/// The entries that may still be needed.
#[derive(Default)]
struct Log {
    /// The index before the first of `entries`.
    base: u64,
    entries: VecDeque<Entry>,
    wanted: Payloads,
    /// Size of the payloads in `entries`.
    bytes: u64,
    dropped_up_to: u64,
    dropped_bytes: u64,
}

impl Collector {
    pub(crate) fn keeping(wanted: Payloads) -> Collector {
        Collector { log: Log { wanted, ..Log::default() }, ..Collector::default() }
    }

    pub(crate) fn take(&mut self, record: Record) {
        match record {
            Record::Metadata(metadata, _) => self.metadata = Some(metadata),
            Record::Entry(entry) => {
                // An entry after the waiting snapshot already continues from it (otherwise there would be a gap),
                // so a later hard state must not restart the log at that snapshot.
                self.waiting.take_if(|snapshot| entry.index > snapshot.index);
                self.log.push(entry);
            }
            Record::HardState(state) => {
                self.hard_state = Some(state);
                if let Some(snapshot) = self.waiting.take_if(|snapshot| snapshot.index <= state.commit) {
                    self.log.restart_at(&snapshot);
                }
            }
            Record::Snapshot(snapshot) => {
                if snapshot.index <= self.commit() {
                    self.log.restart_at(&snapshot);
                    self.waiting = None;
                } else {
                    self.waiting = Some(snapshot.clone());
                }
                self.snapshots.push(snapshot);
            }
            Record::Crc(_) | Record::Key(_) => {}
        }
    }

    fn commit(&self) -> u64 {
        self.hard_state.unwrap_or_default().commit
    }

    /// Index of the last entry or valid snapshot record.
    fn last_index(&self, start: u64) -> u64 {
        start.max(self.log.base + self.log.entries.len() as u64)
    }

    /// Produces the result. `first_index` is the index in the name of the oldest segment.
    pub(crate) fn finish(mut self, dir: &Path, first_index: u64) -> Result<Recovered, WalError> {
        let unusable = |reason: String| WalError::Unusable { dir: dir.to_owned(), reason };
        let commit = self.commit();
        self.snapshots.retain(|snapshot| snapshot.index <= commit);
        // The last record is not always the newest: a member's own snapshot may have been recorded after a
        // newer snapshot from the leader. etcd also chooses by index.
        let start = self.snapshots.iter().max_by_key(|snapshot| snapshot.index).cloned();
        // Without a snapshot record, etcd looks for the beginning of the log.
        let wanted = start.as_ref().map_or(0, |start| start.index);
        if first_index > wanted {
            return Err(unusable(format!(
                "wal: file not found which matches the snapshot index '{wanted}': the segment with that index, the \
                 start point, is gone; the oldest one starts at {first_index}"
            )));
        }
        let Some(start) = start else {
            return Err(unusable(format!(
                "wal: snapshot not found: there is no snapshot record up to the commit index {commit}"
            )));
        };
        let differs = |other: &&SnapshotRecord| other.index == start.index && other.term != start.term;
        if let Some(other) = self.snapshots.iter().find(differs) {
            return Err(unusable(format!(
                "wal: snapshot mismatch: there are two snapshot records of the start point, index {}, with terms {} \
                 and {}: one of them belongs to another log",
                start.index, other.term, start.term
            )));
        }
        let last_index = self.last_index(start.index);
        if commit > last_index {
            return Err(unusable(format!(
                "state.commit {commit} is out of range [{}, {last_index}]: the log ends at {last_index}, committed \
                 entries are missing",
                start.index
            )));
        }
        let Log { dropped_up_to, dropped_bytes, .. } = self.log;
        let dropped = Report { dropped_up_to, dropped_bytes, ..Report::default() };
        let entries = self.log.above(start.index).map_err(|first| {
            unusable(format!(
                "wal: slice bounds out of range: entries are missing above the start point {}, the log resumes at \
                 {first}",
                start.index
            ))
        })?;
        let Some(metadata) = self.metadata else {
            return Err(unusable("there is no metadata record".to_owned()));
        };
        Ok(Recovered {
            metadata,
            start,
            snapshots: self.snapshots,
            hard_state: self.hard_state.unwrap_or_default(),
            entries,
            report: if dropped_up_to > wanted { dropped } else { Report::default() },
        })
    }
}

impl Log {
    /// Adds an entry. It replaces the one with the same index, and all later ones.
    fn push(&mut self, entry: Entry) {
        let end = self.base + self.entries.len() as u64;
        if entry.index <= self.base || entry.index > end + 1 {
            // The entry is below the stored ones, or after a gap that only a snapshot can explain.
            self.remove(..);
            self.base = entry.index.saturating_sub(1);
        } else {
            self.remove((entry.index - self.base - 1) as usize..);
        }
        self.dropped_up_to = self.dropped_up_to.min(entry.index.saturating_sub(1));
        self.bytes += entry.data.len() as u64;
        self.entries.push_back(entry);
        self.drop_payloads();
    }

    fn remove(&mut self, positions: impl RangeBounds<usize> + Clone) {
        self.bytes -= data_len(self.entries.range(positions.clone()));
        self.entries.drain(positions);
    }

    /// Drops the oldest payloads that are not wanted.
    fn drop_payloads(&mut self) {
        let first = self.dropped_up_to.saturating_sub(self.base) as usize;
        for entry in self.entries.iter_mut().skip(first) {
            if self.bytes <= self.wanted.bytes_max || entry.index > self.wanted.applied {
                break;
            }
            self.dropped_up_to = entry.index;
            if entry.kind == EntryKind::Normal {
                let bytes = std::mem::take(&mut entry.data).len() as u64;
                self.bytes -= bytes;
                self.dropped_bytes += bytes;
            }
        }
    }

    /// Drops the entries that a valid snapshot covers. If the log does not contain the snapshot's last entry,
    /// drops all entries, as raft did when it received the snapshot.
    fn restart_at(&mut self, snapshot: &SnapshotRecord) {
        if snapshot.index <= self.base {
            return;
        }
        let covered = snapshot.index - self.base;
        let last_covered = self.entries.get(covered as usize - 1);
        if last_covered.is_some_and(|entry| entry.term == snapshot.term) {
            self.remove(..covered as usize);
        } else {
            self.remove(..);
        }
        self.base = snapshot.index;
        self.dropped_bytes = 0;
        self.dropped_up_to = self.dropped_up_to.min(self.base + self.entries.len() as u64);
    }

    /// The entries after `start`. If there is a gap, returns the first index after it.
    fn above(mut self, start: u64) -> Result<Vec<Entry>, u64> {
        if self.base > start && !self.entries.is_empty() {
            return Err(self.base + 1);
        }
        let skip = (start.saturating_sub(self.base) as usize).min(self.entries.len());
        self.entries.drain(..skip);
        Ok(self.entries.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Record {
        Record::Entry(Entry { index, term, ..Entry::default() })
    }

    fn state(term: u64, commit: u64) -> Record {
        Record::HardState(HardState { term, vote: 0, commit })
    }

    fn snapshot(index: u64, term: u64) -> Record {
        Record::Snapshot(SnapshotRecord { index, term, ..SnapshotRecord::default() })
    }

    /// Start point, and (index, term) of the entries above it; or the error.
    fn collect(records: impl IntoIterator<Item = Record>) -> Result<(u64, Vec<(u64, u64)>), String> {
        let mut collector = Collector::default();
        let metadata = Metadata { node_id: types::MemberId(1), cluster_id: types::ClusterId(2) };
        collector.take(Record::Metadata(metadata, metadata.encode()));
        records.into_iter().for_each(|record| collector.take(record));
        let recovered = collector.finish(Path::new("/w"), 0).map_err(|e| e.to_string())?;
        let entries = recovered.entries.iter().map(|e| (e.index, e.term)).collect();
        Ok((recovered.start.index, entries))
    }

    #[test]
    fn a_new_log_starts_at_zero() {
        assert_eq!(collect([snapshot(0, 0)]), Ok((0, vec![])));
        assert_eq!(collect([snapshot(0, 0), entry(1, 1), state(1, 1)]), Ok((0, vec![(1, 1)])));
        assert!(collect([entry(1, 1), state(1, 1)]).unwrap_err().contains("no snapshot record"));
    }

    #[test]
    fn a_lower_index_replaces_the_tail() {
        let log =
            [snapshot(0, 0), entry(1, 1), entry(2, 1), entry(3, 1), state(1, 1), entry(2, 2), state(2, 1)];
        assert_eq!(collect(log), Ok((0, vec![(1, 1), (2, 2)])));
    }

    #[test]
    fn the_start_is_the_last_snapshot_record_within_the_commit() {
        let log = |commit| {
            let mut log = vec![snapshot(0, 0)];
            log.extend((1..=6).map(|i| entry(i, 1)));
            log.extend([state(1, commit), snapshot(3, 1), snapshot(5, 1)]);
            collect(log)
        };
        assert_eq!(log(4), Ok((3, vec![(4, 1), (5, 1), (6, 1)])));
        assert_eq!(log(5), Ok((5, vec![(6, 1)])));
        assert!(log(7).unwrap_err().contains("log ends at 6"));
    }

    #[test]
    fn a_start_point_with_two_terms_is_refused() {
        let log = |later| {
            let begin =
                [snapshot(0, 0), entry(1, 1), entry(2, 1), state(1, 2), snapshot(1, 7), snapshot(1, 1)];
            collect(begin.into_iter().chain(later))
        };
        assert!(log(None).unwrap_err().starts_with("wal: snapshot mismatch"));
        assert_eq!(log(Some(snapshot(2, 1))), Ok((2, vec![])), "only the start point counts");
    }

    #[test]
    fn a_received_snapshot_replaces_a_conflicting_log() {
        let before = || vec![snapshot(0, 0), entry(1, 1), entry(2, 1), entry(3, 1), state(1, 1)];
        let with = |more: &[Record]| collect(before().into_iter().chain(more.iter().cloned()));
        assert_eq!(with(&[snapshot(9, 2), state(2, 9)]), Ok((9, vec![])));
        assert_eq!(with(&[snapshot(9, 2), state(2, 9), entry(10, 2), state(2, 9)]), Ok((9, vec![(10, 2)])));
        assert_eq!(with(&[snapshot(9, 2), entry(10, 2), state(2, 9)]), Ok((9, vec![(10, 2)])));
        assert_eq!(with(&[snapshot(2, 2), state(2, 2)]), Ok((2, vec![])), "entry 3 is of another history");
        assert_eq!(with(&[snapshot(2, 1), state(2, 2)]), Ok((2, vec![(3, 1)])));
        assert_eq!(
            with(&[snapshot(9, 2)]),
            Ok((0, vec![(1, 1), (2, 1), (3, 1)])),
            "no hard state, not valid"
        );
    }

    #[test]
    fn gaps_are_refused() {
        let log = [snapshot(0, 0), entry(1, 1), entry(3, 1), state(1, 1)];
        assert!(collect(log).unwrap_err().contains("resumes at 3"));
    }
}
