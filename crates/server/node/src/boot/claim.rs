//! What a starting member says about its founding and its log.

use std::io::ErrorKind;

use state::State;
use types::raft::{Entry, EntryKind};
use vfs::Disk;
use wal::Metadata;

use crate::{
    boot_error::BootError,
    config::Config,
    founding_id::{self, FoundingClaim, FoundingId, Origin},
    log_samples::LogSamples,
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
    let has_log = state.applied() > 0 || !committed.is_empty();
    if !has_log && let Some(origin) = awaited(config, disk) {
        return Ok(FoundingClaim::Pending(Some(origin)));
    }
    // The file remains if only etcd's directories were emptied or restored.
    set_awaited(config, disk, None)?;
    Ok(FoundingClaim::before_first_publication(state, has_log))
}

/// `stored_for` is the founding whose file of samples may be used.
pub(super) fn samples(
    config: &Config,
    disk: &dyn Disk,
    owner: Metadata,
    stored_for: Option<FoundingId>,
    (index, term): (u64, u64),
    committed: &[Entry],
) -> LogSamples {
    let stored = stored_for.and_then(|founding| LogSamples::load(&config.side_dir(), disk, founding, owner));
    LogSamples::at_start(stored, &Entry { index, term, ..Entry::default() }, committed)
}

/// The origin of the restored member whose database a member with an empty log waits for. With that origin, the member
/// gives no vote to members that began empty.
pub(super) fn awaited(config: &Config, disk: &dyn Disk) -> Option<Origin> {
    match FoundingClaim::parse(founding_id::read(&config.side_dir(), disk).ok()?.trim_end())? {
        FoundingClaim::Pending(origin) => origin,
        FoundingClaim::Missing | FoundingClaim::Known(_) => None,
    }
}

/// Must be called before a log is created, so that a restart cannot forget the origin.
///
/// # Errors
/// `Directory`.
pub(super) fn set_awaited(config: &Config, disk: &dyn Disk, origin: Option<Origin>) -> Result<(), BootError> {
    let path = founding_id::path(&config.side_dir());
    let done = match origin {
        Some(_) => vfs::replace_file(disk, &path, format!("{}\n", FoundingClaim::Pending(origin)).as_bytes()),
        None => match disk.remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| disk.sync_dir(&config.side_dir())),
        },
    };
    done.map_err(|source| BootError::Directory { path, source })
}
