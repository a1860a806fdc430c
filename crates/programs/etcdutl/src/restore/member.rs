//! Restores members for other tools.

use std::path::Path;

use super::{Restore, build};
use crate::{dbfile, failure::Failure, logs::Log};

/// A member of a new cluster, with the paths of its files. The fields correspond to the flags of `snapshot
/// restore`.
#[derive(Clone, Debug)]
pub struct NewMember {
    /// `--name`.
    pub name: String,
    /// `--data-dir`.
    pub data_dir: String,
    /// `--wal-dir`; if empty, the log is inside the data directory.
    pub wal_dir: String,
    /// `--initial-advertise-peer-urls`.
    pub advertise_peer_urls: String,
    /// `--initial-cluster`.
    pub initial_cluster: String,
    /// `--initial-cluster-token`.
    pub initial_cluster_token: String,
}

impl NewMember {
    /// Checks the settings, and that the directories do not exist yet or are empty.
    ///
    /// # Errors
    /// With etcdutl's message.
    pub fn check(&self) -> Result<(), Failure> {
        let restore = self.restore("", 0);
        restore.members(Log::Silent)?;
        restore.check_targets()
    }

    /// Creates the directories from an intact database. The database is moved, so it must be on the same file
    /// system. `raised_by` is added to the last revision, and all earlier revisions count as compacted. If it
    /// is 0, revisions are unchanged.
    ///
    /// # Errors
    /// As [`NewMember::check`], and when a file cannot be written.
    pub fn start_from(&self, database: &Path, raised_by: u64) -> Result<(), Failure> {
        let restore = self.restore(&database.to_string_lossy(), raised_by);
        let members = restore.members(Log::Silent)?;
        restore.check_targets()?;
        build::build(&restore, &members, None, &dbfile::disk(), Log::Silent)
    }

    fn restore(&self, snapshot: &str, bump_revision: u64) -> Restore {
        let NewMember {
            name,
            data_dir,
            wal_dir,
            advertise_peer_urls,
            initial_cluster,
            initial_cluster_token,
        } = self.clone();
        Restore {
            snapshot: snapshot.to_owned(),
            name,
            data_dir,
            wal_dir,
            advertise_peer_urls,
            initial_cluster,
            initial_cluster_token,
            skip_hash_check: true,
            memory_map_bytes: 0,
            bump_revision,
            mark_compacted: bump_revision > 0,
            keep_old_ids: true,
        }
    }
}
