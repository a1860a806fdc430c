//! Refuses a stale directory that dates from when its member was the only voter, if the cluster has since grown or
//! been restored.
//!
//! The leader detects other rolled-back directories. But this member would elect itself, and serve its old data as
//! a second cluster.

use prost::Message;
use proto::raftpb;
use state::State;
use types::raft::EntryKind;
use wal::Recovered;

use crate::{boot_error::BootError, config::Config, donors::RepairRequest};

/// If this member is the only voter according to its whole log, asks the other members named in the flags
/// whether the cluster has grown or been restored. No voter can be added without an entry in that log.
///
/// # Errors
/// `Outgrown`.
pub(super) fn check(config: &Config, state: &State, log: &Recovered) -> Result<(), BootError> {
    let urls = config.urls_of_others();
    let Some(donors) = config.donors.as_deref().filter(|_| !urls.is_empty() && !config.force_new_cluster)
    else {
        return Ok(());
    };
    let mut cluster = state.cluster().clone();
    let unapplied = log.entries.iter().filter(|entry| entry.index > state.applied());
    for entry in unapplied.filter(|entry| entry.kind == EntryKind::ConfChange) {
        if let Ok(wire) = raftpb::ConfChange::decode(entry.data.clone()) {
            // A change that fails here also fails when the member applies its entry.
            let _ = cluster.change(&wire);
        }
    }
    let own = log.metadata.node_id;
    if !cluster.voters().map(|member| member.id).eq([own]) {
        return Ok(());
    }
    let request = RepairRequest { cluster: log.metadata.cluster_id, member: own, founding: None, urls };
    if let Some(url) = donors.successor(&request) {
        return Err(BootError::Outgrown(format!(
            "the member at {url} belongs to a new cluster that was restored or recovered from the cluster in {} and has replaced it. Start with --replace-lost-member if the new cluster lists this member; otherwise move the data directory away, and start with --join {}. If this directory has the right data, stop the other cluster first",
            config.data_dir.display(),
            usertext::escape::shell_word(&url)
        )));
    }
    match donors.voters(&request).into_iter().find(|id| *id != own && !cluster.is_removed(*id)) {
        None => Ok(()),
        Some(voter) => Err(BootError::Outgrown(format!(
            "according to {} this member is the only voter, but member {voter} is also a voter in the running cluster: the directory is an old copy, and using it would create a second cluster. Start with --replace-lost-member",
            config.data_dir.display()
        ))),
    }
}
