//! `--force-new-cluster`: this member continues as a cluster of one, with its data and its ids
//! (contract/semantics.md 8.10).
//!
//! The whole log counts as committed, as in `mainstay recover`: the others may have acknowledged any of its writes, and a write
//! without an answer may always take effect. Only this member's own uncommitted removal ends it. All other members
//! are removed by conf changes that bypass consensus. These changes are written to the log and synced before raft
//! starts. They are first applied to a copy of the membership: if raft refused one of them, no later start could get
//! past it.

use cluster::{Cluster, forced_entries};
use prost::Message;
use proto::raftpb;
use state::State;
use telemetry::log;
use types::{
    MemberId,
    raft::{Entry, EntryKind, HardState},
};
use wal::{Metadata, Wal};

use crate::{boot_error::BootError, certain::last_as_member, config::Config};

/// Commits the log, and appends conf changes that remove the others. `entries` begin above
/// the log's start; the hard state's commit index is at least the database's applied index.
///
/// # Errors
/// `Wal`; `Mismatch` for a conf change that cannot be read, or if this member cannot become the only voter.
pub(super) fn forget_others(
    config: &Config,
    wal: &mut Wal,
    state: &State,
    metadata: Metadata,
    hard_state: HardState,
    entries: &mut Vec<Entry>,
) -> Result<HardState, BootError> {
    let own = metadata.node_id;
    let unapplied = &entries[entries.partition_point(|entry| entry.index <= state.applied())..];
    let kept = last_as_member(state.cluster(), own, unapplied, hard_state.commit);
    let dropped = entries.last().map_or(0, |entry| entry.index.saturating_sub(kept));
    entries.retain(|entry| entry.index <= kept);
    let mut cluster = state.cluster().clone();
    apply(&mut cluster, entries.iter().filter(|entry| entry.index > state.applied()))?;
    let ids: Vec<MemberId> = cluster.members().map(|member| member.id).collect();
    let changes = forced_entries(&ids, own, hard_state.term, kept);
    let obstacle = match cluster.member(own) {
        Some(_) => "is a learner",
        None if cluster.is_removed(own) => "was removed from its cluster",
        None => "had not finished joining its cluster",
    };
    apply(&mut cluster, changes.iter())?;
    if !cluster.voters().map(|member| member.id).eq([own]) {
        return Err(BootError::Mismatch(format!(
            "--force-new-cluster needs a voter, and member {own} {obstacle}. Its log and database are unchanged; `{}` shows how to create a new cluster from them",
            config.recover_plan_command()
        )));
    }
    let commit = changes.last().map_or(kept, |entry| entry.index);
    let forced = HardState { commit, ..hard_state };
    if dropped > 0 {
        log!(Warn, "--force-new-cluster drops the end of the log from this member's removal on; the other members may have acknowledged its writes",
            "dropped-entries" => dropped, "first-dropped-index" => kept + 1, "last-dropped-index" => kept + dropped);
    }
    // A change of members is applied only after its commit index is durable.
    if forced != hard_state {
        wal.append(&changes, forced)?;
        wal.sync()?;
        wal.sync_side();
        entries.extend(changes);
    }
    log!(Info, "forcing restart member",
        "cluster-id" => metadata.cluster_id.to_string(), "local-member-id" => metadata.node_id.to_string(),
        "wal-commit-index" => hard_state.commit, "commit-index" => commit);
    Ok(forced)
}

/// Applies the conf changes among `entries`.
fn apply<'a>(cluster: &mut Cluster, entries: impl Iterator<Item = &'a Entry>) -> Result<(), BootError> {
    for entry in entries.filter(|entry| entry.kind == EntryKind::ConfChange) {
        let change = raftpb::ConfChange::decode(entry.data.clone()).map_err(|error| {
            BootError::Mismatch(format!(
                "the conf change at log index {} cannot be read: {error}",
                entry.index
            ))
        })?;
        // A change that fails here also fails when the member applies its entry.
        let _ = cluster.change(&change);
    }
    Ok(())
}
