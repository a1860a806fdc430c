//! What a starting member says about its founding.

use std::io::ErrorKind;

use state::State;
use types::raft::{Entry, EntryKind};
use vfs::Disk;
use wal::Metadata;

use crate::{
    boot_error::BootError,
    config::Config,
    founding_id::{self, FoundingClaim, FoundingId},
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
        _ => Ok(FoundingClaim::before_first_publication(state, state.applied() > 0 || !committed.is_empty())),
    }
}
