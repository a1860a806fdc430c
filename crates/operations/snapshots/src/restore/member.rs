//! Restores members for other tools.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::Db;
use cipher::Keys;
use cluster::Member;
use wal::snap::{self, SnapName};

use super::{Restore, build, place};
use crate::{
    dbfile,
    failure::Failure,
    keys::{self, Key},
    local::LocalFile,
    logs::Log,
    staging::StagingDir,
    walk::{self, Digest, Visit},
};

/// It ends with [`place::UNFINISHED`], so a data directory that has only this counts as empty.
const STAGING_DIR: &str = "backup.restore.tmp";

/// A member of a new cluster, with the paths of its files. The fields correspond to the flags of `snapshot
/// restore`.
#[derive(Clone, Debug, Default)]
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
    /// The keys that encrypt its files; `None` leaves them unencrypted.
    pub keys: Option<Arc<Keys>>,
}

impl NewMember {
    /// The same member with new data keys, if `key` is given to encrypt them. Writes nothing.
    ///
    /// # Errors
    /// When the source has no key.
    pub fn encrypted(self, key: Key<'_>) -> Result<NewMember, Failure> {
        let keys = key.map(|source| keys::generate(self.data_dir.as_ref(), source)).transpose()?;
        Ok(NewMember { keys, ..self })
    }

    /// A file in which to build the member's database, encrypted with the member's keys.
    pub fn file(&self, path: PathBuf) -> LocalFile {
        LocalFile::on(keys::disk(self.keys.clone()), path)
    }

    /// Checks the settings, and that the directories do not exist yet or are empty.
    ///
    /// # Errors
    /// With etcdutl's message.
    pub fn check(&self) -> Result<(), Failure> {
        let restore = self.restore("", 0);
        restore.members(Log::Silent)?;
        restore.check_targets()
    }

    /// Checks the settings, and creates a directory in which to build the member's database. That file is moved later, and
    /// a data directory that exists may be a file system of its own.
    ///
    /// # Errors
    /// As [`NewMember::check`] and [`StagingDir::new`].
    pub fn stage(&self) -> Result<StagingDir, Failure> {
        self.check()?;
        let data_dir = place::absolute(&self.restore("", 0).data_dir())?;
        StagingDir::new(if data_dir.exists() {
            data_dir.join(STAGING_DIR)
        } else {
            data_dir.with_added_extension(STAGING_DIR)
        })
    }

    /// Creates the directories from an intact database in a [`NewMember::file`]. The file is moved, so it must be
    /// on the same file system. If the caller has it open for writing, it is not read again. With `raised_to`, the cluster
    /// begins at that revision, and all earlier revisions count as compacted.
    ///
    /// # Errors
    /// As [`NewMember::check`], and when a file cannot be written.
    pub fn start_from(
        &self,
        database: &LocalFile,
        db: Option<Db>,
        raised_to: Option<i64>,
    ) -> Result<(), Failure> {
        let db = db.map_or_else(|| dbfile::open_copy(database, None), Ok)?;
        let last = build::last_row(&db)?;
        let raised_by = match raised_to {
            None => 0,
            Some(to) if to > last => to.abs_diff(last),
            Some(to) => {
                return Err(Failure::new(format!("revisions cannot be raised to {to}: they are at {last}")));
            }
        };
        let restore = self.restore(&database.path.to_string_lossy(), raised_by);
        let members = restore.members(Log::Silent)?;
        restore.check_targets()?;
        build::build(&restore, &members, build::Database::Moved(Box::new(db)), database.disk(), Log::Silent)
    }

    /// Checks the files that [`NewMember::start_from`] has made, as they are on the disk, and returns the database.
    ///
    /// # Errors
    /// What is missing or damaged, or belongs to another member.
    pub fn check_made(&self, visit: Visit<'_>) -> Result<Db, Failure> {
        let restore = self.restore("", 0);
        let members = restore.members(Log::Silent)?;
        let database = self.file(dbfile::db_path(&restore.data_dir()));
        let disk = &**database.disk();
        let wal_dir = restore.wal_dir();
        let log = dbfile::read_log(disk, restore.data_dir().as_ref(), wal_dir.as_ref())
            .map_err(|error| Failure::new(format!("its log in {wal_dir} cannot be read: {error}")))?;
        let is_local = |member: &Member| member.name == self.name && member.id == log.metadata.node_id;
        if !members.iter().any(is_local) || log.start.index != members.len() as u64 {
            return Err(Failure::new(format!("the log in {wal_dir} is not that of the new member")));
        }
        let snap_dir = restore.snap_dir();
        let name = SnapName { term: log.start.term, index: log.start.index };
        snap::read(disk, &Path::new(&snap_dir).join(name.file_name()))
            .map_err(|error| Failure::new(error.to_string()))?;
        dbfile::check_there(&database.path)?;
        Ok(walk::check(&database, Digest::Ignored, None, visit)?.db)
    }

    fn restore(&self, snapshot: &str, bump_revision: u64) -> Restore {
        let NewMember {
            name,
            data_dir,
            wal_dir,
            advertise_peer_urls,
            initial_cluster,
            initial_cluster_token,
            keys: _,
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
