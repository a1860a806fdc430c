//! Finds entries in this member's log for a peer that has lost them.

use std::collections::{BTreeMap, BTreeSet};

use types::raft::Entry;
use vfs::Disk;
use wal::{Record, WalError};

use crate::{config::Config, donors::EntryName};

/// Finds entries in the log of a member that may be running. Returns at most `bytes_max` bytes of data, but
/// at least one entry. Blocks.
///
/// # Errors
/// When the log cannot be read and no entry was found before the error.
pub fn find_entries(
    config: &Config,
    disk: &dyn Disk,
    named: &[EntryName],
    bytes_max: usize,
) -> Result<Vec<Entry>, WalError> {
    let wanted: BTreeSet<EntryName> = named.iter().copied().collect();
    let mut found = BTreeMap::new();
    let mut bytes = 0;
    // The side files are not used, because they may be ahead of the log or behind it. The member that asks
    // checks the entries itself.
    let read = wal::scan(disk, &config.wal_dir(), None, |located| {
        if let Record::Entry(entry) = located.record {
            let name = EntryName::of(&entry);
            if wanted.contains(&name) && bytes < bytes_max && !found.contains_key(&name) {
                bytes += entry.data.len();
                found.insert(name, entry);
            }
        }
    });
    if found.is_empty() {
        // The end of a log that is being written may look incomplete. The part before it is valid.
        read?;
    }
    Ok(found.into_values().collect())
}
