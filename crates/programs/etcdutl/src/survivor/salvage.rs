//! Salvages the database of a survivor whose log is damaged or behind the database. No member could start with such
//! a log, but the database holds a valid past state of the cluster.

use state::State;
use types::raft::{Entry, HardState};
use wal::{Record, Recovered, Report, SnapshotRecord};

/// Builds a log that starts at the database's applied index and holds those later entries that are readable and known
/// to be committed. `None` if the member that wrote the log is unknown to the database.
pub(super) fn log_after(disk: &dyn vfs::Disk, config: &node::Config, state: &State) -> Option<Recovered> {
    let applied = state.applied();
    let mut metadata = None;
    let mut hard_state = HardState::default();
    let mut entries: Vec<Entry> = Vec::new();
    // The scan ends at the damage.
    let _ = wal::scan(disk, &config.wal_dir(), None, |located| match located.record {
        Record::Metadata(found, _) => metadata = Some(found),
        Record::HardState(found) => hard_state = found,
        Record::Entry(entry) => {
            entries.truncate(entries.partition_point(|earlier| earlier.index < entry.index));
            if entry.index == applied + 1 + entries.len() as u64 {
                entries.push(entry);
            }
        }
        Record::Crc(_) | Record::Snapshot(_) | Record::Key(_) => {}
    });
    let cluster = state.cluster();
    let metadata =
        metadata.filter(|own| cluster.member(own.node_id).is_some() || cluster.is_removed(own.node_id))?;
    // The lost records may have replaced entries that were not committed.
    entries.retain(|entry| entry.index <= hard_state.commit);
    let commit = entries.last().map_or(applied, |entry| entry.index);
    Some(Recovered {
        metadata,
        start: SnapshotRecord { index: applied, term: state.term(), conf_state: cluster.conf_state() },
        snapshots: Vec::new(),
        hard_state: HardState { commit, ..hard_state },
        entries,
        report: Report::default(),
    })
}
