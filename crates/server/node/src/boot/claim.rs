//! What a starting member says about its founding.

use std::io::ErrorKind;

use state::State;
use types::raft::{Entry, EntryKind};
use vfs::Disk;
use wal::Metadata;

use crate::{
    boot_error::BootError,
    config::Config,
    founding_id::{self, FoundingClaim, FoundingId, Origin},
};

/// `committed` are the committed entries of the log.
///
/// # Errors
/// `Directory` if the file of an earlier cluster cannot be removed.
pub(super) fn at_start(
    config: &Config,
    disk: &dyn Disk,
    owner: Metadata,
    state: &State,
    committed: &[Entry],
) -> Result<FoundingClaim, BootError> {
    let has_served = state.cluster().members().any(|member| !member.client_urls.is_empty())
        || committed.iter().any(|entry| entry.kind == EntryKind::Normal && !entry.data.is_empty());
    if has_served {
        return Ok(FoundingId::load(&config.side_dir(), disk, owner)
            .map_or(FoundingClaim::Missing, FoundingClaim::Known));
    }
    // The file remains if only etcd's directories were emptied or restored.
    let path = founding_id::path(&config.side_dir());
    match disk.remove_file(&path).and_then(|()| disk.sync_dir(&config.side_dir())) {
        Err(source) if source.kind() != ErrorKind::NotFound => Err(BootError::Directory { path, source }),
        _ => Ok(before_first_publication(state, committed)),
    }
}

fn before_first_publication(state: &State, committed: &[Entry]) -> FoundingClaim {
    let has_data = state.store().revision() > 1 || state.auth().revision() > 1;
    if !has_data {
        let has_log = state.applied() > 0 || !committed.is_empty();
        return FoundingClaim::Pending(has_log.then_some(Origin::Empty));
    }
    // The first leader has term 2. From then on, the data may be from entries, and a wrong origin would split the cluster.
    if state.term() <= 1 { FoundingClaim::Pending(Some(Origin::Restored)) } else { FoundingClaim::Missing }
}
