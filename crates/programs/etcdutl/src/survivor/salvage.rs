//! Finds the entries that continue a database, in a log with which no member could start: it is damaged, or does not
//! fit the database.

use snapshots::Failure;
use state::State;
use types::raft::{Entry, HardState};
use wal::{Metadata, Record, Recovered, Report, Salvaged, SnapshotRecord, WalError};

/// The term of the entries that create a cluster. Every leader has a higher one.
const FOUNDING_TERM: u64 = 1;

/// The part of a log that follows the index `applied`.
#[derive(Debug, Default)]
pub(super) struct Tail {
    applied: u64,
    pub(super) metadata: Option<Metadata>,
    hard_state: HardState,
    /// From `applied + 1` on, without a gap.
    entries: Vec<Entry>,
    /// `entries` are committed up to here; at least `applied`.
    commit: u64,
    /// Whether records were missed since the last of `entries`. They may have replaced those above `commit`.
    has_missed: bool,
    /// Whether the log went on after such records in a way that does not confirm the entries above `commit`.
    is_doubtful: bool,
    /// Whether the cluster may have begun with a restored database, whose keys were never in the log. Only set if
    /// `applied` is 0.
    pub(super) may_be_restored: bool,
    /// The index of the newest snapshot record.
    pub(super) snapshot: u64,
    /// The index at which the member's log ended, as far as the files tell.
    pub(super) end: u64,
    /// Whether there is a gap after the last intact entry.
    pub(super) ends_in_gap: bool,
}

impl Tail {
    /// Reads the whole log, also behind damage. A missing log has no entries.
    ///
    /// # Errors
    /// When the disk fails, or a key is wrong.
    pub(super) fn read(disk: &dyn vfs::Disk, member: &node::Config, applied: u64) -> Result<Tail, Failure> {
        let mut tail = Tail::after(applied);
        let side_dir = member.data_dir.join("member/mainstay/wal");
        match wal::salvage(disk, &member.wal_dir(), Some(&side_dir), |found| tail.take(found)) {
            Ok(()) | Err(WalError::NotFound { .. }) => Ok(tail),
            Err(error) => Err(Failure::new(error.to_string())),
        }
    }

    fn after(applied: u64) -> Tail {
        Tail { applied, commit: applied, ..Tail::default() }
    }

    /// The index of the last entry that follows without a gap.
    pub(super) fn last(&self) -> u64 {
        self.applied + self.entries.len() as u64
    }

    fn take(&mut self, found: Salvaged) {
        match found {
            Salvaged::Record(Record::Metadata(metadata, _)) => self.metadata = Some(metadata),
            Salvaged::Record(Record::Entry(entry)) => self.take_entry(entry),
            Salvaged::Record(Record::HardState(state)) => {
                self.hard_state = state;
                self.end = self.end.max(state.commit);
                if !self.has_missed && !self.is_doubtful {
                    self.commit = self.commit.max(state.commit.min(self.last()));
                }
            }
            Salvaged::Record(Record::Snapshot(snapshot)) => self.take_snapshot(&snapshot),
            Salvaged::Record(Record::Crc(_) | Record::Key(_)) => {}
            Salvaged::LostEntry(index) => self.end = index,
            Salvaged::Gap => {
                self.ends_in_gap = true;
                self.has_missed = true;
                // The record that marks a restore would be here.
                if self.entries.last().is_some_and(|entry| entry.term == FOUNDING_TERM) {
                    self.suspect_restore();
                }
            }
        }
    }

    fn take_entry(&mut self, entry: Entry) {
        self.end = entry.index;
        self.ends_in_gap = false;
        if entry.index > self.last() + 1 || self.may_be_restored {
            self.has_missed = true;
            return;
        }
        self.entries.truncate(self.entries.partition_point(|earlier| earlier.index < entry.index));
        if self.last() <= self.commit {
            self.commit = self.last();
            self.is_doubtful = false;
        } else if self.has_missed {
            // Neighbours with the same term are from one leader's log, and so is everything before them.
            self.is_doubtful |= self.entries.last().is_some_and(|before| before.term != entry.term);
        }
        self.has_missed = false;
        if entry.index > self.applied {
            self.entries.push(entry);
        }
    }

    fn take_snapshot(&mut self, snapshot: &SnapshotRecord) {
        self.snapshot = self.snapshot.max(snapshot.index);
        self.end = self.end.max(snapshot.index);
        let Some(position) = snapshot.index.checked_sub(self.applied + 1) else { return };
        if snapshot.term == FOUNDING_TERM {
            self.suspect_restore();
        }
        // A leader's snapshot replaces the entries that contradict it.
        let own = usize::try_from(position).ok().and_then(|position| self.entries.get(position));
        self.has_missed |= own.is_none_or(|entry| entry.term != snapshot.term);
    }

    fn suspect_restore(&mut self) {
        if self.applied == 0 {
            (self.may_be_restored, self.commit) = (true, 0);
            self.entries.clear();
        }
    }

    /// The log that a new cluster applies to `state`. `intact` is the member's log if it is not damaged; if the
    /// entries reach its end, all of them count, as for any survivor. Otherwise only the certain ones do.
    pub(super) fn into_log(
        mut self,
        state: &State,
        metadata: Metadata,
        intact: Option<&Recovered>,
    ) -> Recovered {
        let position = |entry: &Entry| (entry.term, entry.index);
        let end = intact.map(|log| log.entries.last().map_or((log.start.term, log.start.index), position));
        if self.is_doubtful || end.is_none() || self.entries.last().map(position) != end {
            let certain = node::certain_index(state.cluster(), metadata.node_id, &self.entries, self.commit);
            self.entries.retain(|entry| entry.index <= certain);
        }
        let conf_state = state.cluster().conf_state();
        Recovered {
            metadata,
            start: SnapshotRecord { index: self.applied, term: state.term(), conf_state },
            snapshots: Vec::new(),
            hard_state: HardState { commit: self.commit, ..self.hard_state },
            entries: self.entries,
            report: Report::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Salvaged {
        Salvaged::Record(Record::Entry(Entry { index, term, ..Entry::default() }))
    }

    fn commit(commit: u64) -> Salvaged {
        Salvaged::Record(Record::HardState(HardState { term: 9, vote: 0, commit }))
    }

    fn snapshot(index: u64, term: u64) -> Salvaged {
        Salvaged::Record(Record::Snapshot(SnapshotRecord { index, term, ..SnapshotRecord::default() }))
    }

    /// The last index without a gap, the committed one, and the end of the log.
    fn read(applied: u64, log: &[Salvaged]) -> (u64, u64, u64) {
        let mut tail = Tail::after(applied);
        log.iter().for_each(|found| tail.take(found.clone()));
        (tail.last(), tail.commit, tail.end)
    }

    #[test]
    fn a_gap_matters_only_if_the_database_lacks_its_entries() {
        let log = [entry(1, 2), Salvaged::Gap, Salvaged::LostEntry(2), entry(3, 2), entry(4, 2), commit(3)];
        assert_eq!(read(2, &log), (4, 3, 4));
        assert_eq!(read(0, &log), (1, 0, 4));
        assert_eq!(read(0, &log[..3]), (1, 0, 2));
    }

    #[test]
    fn entries_that_a_gap_may_have_replaced_are_not_committed_by_later_records() {
        let log = |after| [entry(1, 2), entry(2, 2), commit(1), Salvaged::Gap, commit(2), after, commit(3)];
        assert_eq!(read(0, &log(entry(3, 2))), (3, 3, 3), "the same leader went on");
        assert_eq!(read(0, &log(entry(3, 3))), (3, 1, 3));
        assert_eq!(read(0, &log(entry(2, 3))), (2, 2, 3), "the doubtful entry was written again");
    }

    #[test]
    fn a_leaders_snapshot_does_not_commit_the_entries_that_it_replaces() {
        let log = |snapshot| [entry(1, 2), entry(2, 2), commit(1), snapshot, commit(2)];
        assert_eq!(read(0, &log(snapshot(2, 2))), (2, 2, 2));
        assert_eq!(read(0, &log(snapshot(2, 3))), (2, 1, 2));
        assert_eq!(read(0, &log(snapshot(7, 2))), (2, 1, 7));
    }

    #[test]
    fn the_log_of_a_restored_cluster_needs_its_database() {
        for mark in [snapshot(1, FOUNDING_TERM), Salvaged::Gap] {
            let log = [snapshot(0, 0), entry(1, FOUNDING_TERM), commit(1), mark, entry(2, 2), commit(2)];
            assert_eq!(read(0, &log), (0, 0, 2));
            assert_eq!(read(1, &log), (2, 2, 2));
        }
    }
}
