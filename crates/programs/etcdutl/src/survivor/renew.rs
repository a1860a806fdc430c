//! Converts one survivor to a new cluster, in its own directory. The old files are kept unchanged next to the
//! new ones.
//!
//! The slow steps use a temporary directory. The rest of the log is applied to a copy of the database, which then
//! becomes the database of a new cluster, as in `snapshot restore`. Then the old and the new directory are swapped
//! atomically. A crash therefore never leaves the data directory without `member`; if it did, a server would create an
//! empty cluster there. Some file systems need two renames; between them, servers refuse to start.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::Db;
use golang::path_error;
use rustix::{
    fs::{CWD, RenameFlags, renameat_with},
    io::Errno,
};
use snapshots::{
    Failure, Key, LocalFile, NewMember, StagingDir,
    dbfile::{self, For, text_of},
};
use state::State;
use vfs::{Disk, File, RealDisk};

use super::{
    Survivor,
    database::{self, open_state},
    files::{Files, replay, saved_name},
};

/// The temporary directory inside the data directory. If a run is interrupted, the next run removes it.
const STAGING_DIR: &str = node::Config::RENEWAL_DIR;
/// Number of writes per commit.
const COMMIT_WRITES: usize = 50_000;

/// A survivor that is being converted to a new cluster. While this value exists, no member can start on the survivor's
/// directory.
pub struct Renewal {
    files: Files,
    survivor: Survivor,
    /// The lock of the new database. A member that is restarted automatically must wait until it has been checked.
    new_lock: Option<Arc<dyn File>>,
}

impl Renewal {
    /// Reads a data directory. `state` is the [`Survivor::state`] that the directory had when the user chose
    /// it.
    ///
    /// # Errors
    /// When the directory is in use, cannot be read, or its content has changed.
    pub fn of(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        state: &str,
        key: Key<'_>,
    ) -> Result<Renewal, Failure> {
        let (files, state_now) = Files::open(data_dir, wal_dir, key)?;
        if key.is_some() {
            // This rejects an unencrypted directory if a key is given: we would write another unencrypted copy.
            crate::data_dir::for_writing(&files.member, key)?;
        }
        let survivor = files.survivor(state_now)?;
        if survivor.state != state {
            return Err(Failure::new(format!(
                "{} has changed since the plan was made: its state is {}, not {state}",
                data_dir.display(),
                survivor.state
            )));
        }
        Ok(Renewal { files, survivor, new_lock: None })
    }

    /// Describes the contents of the directory.
    pub fn survivor(&self) -> &Survivor {
        &self.survivor
    }

    /// Creates the new cluster. Its ids are derived from `token`, which must not have been used for another
    /// cluster. With `raised_to`, it begins at that revision, and all earlier revisions count as compacted. Returns the
    /// paths of the old files.
    ///
    /// # Errors
    /// When a file cannot be written. The old files are then still in place, unless only the last sync has failed.
    pub fn run(&mut self, token: &str, raised_to: Option<i64>) -> Result<Vec<PathBuf>, Failure> {
        let staging = StagingDir::new(self.files.member.data_dir.join(STAGING_DIR))?;
        let aside = self.replace(staging.path(), token, raised_to);
        // Without the old `member` directory, the next start explains how to continue with the new one.
        if !self.files.member.data_dir.join("member").exists() {
            staging.keep();
        }
        aside
    }

    fn replace(
        &mut self,
        staging: &Path,
        token: &str,
        raised_to: Option<i64>,
    ) -> Result<Vec<PathBuf>, Failure> {
        let node::Config { data_dir, wal_dir, .. } = &self.files.member;
        let member = self.member(staging, token);
        let database = member.file(staging.join("db"));
        match &self.files.database {
            Some(path) => copy(path, &database.path)?,
            None => drop(database::create(&database)?),
        }
        catch_up(&database, &self.files)?;
        member.start_from(&database, None, raised_to)?;
        self.new_lock = database::lock(&node::Config::new("", &member.data_dir))?;
        let member_dir = data_dir.join("member");
        let renew = || exchange(&staging.join("new/member"), &member_dir);
        let aside = match wal_dir {
            None => vec![renew()?],
            // The log is swapped first, because a server refuses to start while the log does not match the database.
            Some(wal_dir) => {
                let old_log = exchange(member.wal_dir.as_ref(), wal_dir)?;
                match sync_parent(wal_dir).and_then(|()| renew()) {
                    Ok(old_member) => vec![old_log, old_member],
                    Err(error) if member_dir.exists() => return Err(put_back(&old_log, wal_dir, error)),
                    // The next start explains how to continue with the new log.
                    Err(error) => return Err(error),
                }
            }
        };
        sync_parent(&member_dir)?;
        Ok(aside)
    }

    /// Opens the directory after [`Renewal::run`], as the next start will, and compares it with the survivor.
    ///
    /// # Errors
    /// How it differs from a cluster of one member that has the survivor's keys, at `revision`.
    pub fn verify(&self, revision: i64, key: Key<'_>) -> Result<(), String> {
        let node::Config { data_dir, wal_dir, .. } = &self.files.member;
        let dir = data_dir.display();
        let new = Survivor::read(data_dir, wal_dir.as_deref(), key)
            .map_err(|error| format!("the new files in {dir} cannot be opened: {error}"))?;
        if !new.damage.is_empty() {
            return Err(format!("no member can start on {dir}, because {}", new.damage));
        }
        if new.cluster == self.survivor.cluster || new.members.len() != 1 {
            return Err(format!("{dir} does not hold a new cluster of one member"));
        }
        if (new.keys, new.revision) != (self.survivor.keys, revision) {
            return Err(format!(
                "{dir} has {} keys at revision {}, not {} at revision {revision}",
                new.keys, new.revision, self.survivor.keys
            ));
        }
        Ok(())
    }

    /// The only member of the new cluster. It keeps the survivor's name, addresses and keys.
    fn member(&self, staging: &Path, token: &str) -> NewMember {
        let survivor = &self.survivor;
        let name = if survivor.name.is_empty() { "default" } else { &survivor.name };
        let urls = survivor.itself().map(|member| member.peer_urls.clone()).unwrap_or_default();
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        let wal_dir = self.files.member.wal_dir.as_ref().map(|dir| dir.with_added_extension(STAGING_DIR));
        // An interrupted run may have left this directory behind.
        if let Some(dir) = &wal_dir {
            let _ = fs::remove_dir_all(dir);
        }
        NewMember {
            name: name.to_owned(),
            data_dir: staging.join("new").display().to_string(),
            wal_dir: wal_dir.map(|dir| dir.display().to_string()).unwrap_or_default(),
            advertise_peer_urls: urls.join(","),
            initial_cluster: pairs.join(","),
            initial_cluster_token: token.to_owned(),
            keys: cipher::keys_of(&*self.files.disk),
        }
    }
}

fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::copy(from, to).map(drop).map_err(|error| {
        let what = path_error("copy to", to, &error);
        match error.kind() {
            io::ErrorKind::StorageFull => Failure::new(format!(
                "{what}: the old database is kept, so there must be space for a second database of the same size"
            )),
            _ => Failure::new(what),
        }
    })
}

/// Applies the entries that the database does not contain. The whole log counts as committed, since there is
/// no other member that could contradict it.
pub(super) fn catch_up(database: &LocalFile, files: &Files) -> Result<(), Failure> {
    let mut db = dbfile::open(database, For::Writing, None)?;
    let mut state = open_state(&db)?;
    replay(&mut state, &files.log.entries, u64::MAX, |state| {
        if state.dirty_writes() < COMMIT_WRITES { Ok(()) } else { commit(state, &mut db) }
    })?;
    if state.is_dirty() { commit(&mut state, &mut db) } else { Ok(()) }
}

fn commit(state: &mut State, db: &mut Db) -> Result<(), Failure> {
    let failed = |error: bolt::BoltError| Failure::new(text_of(&error));
    let sealed = state.seal();
    for write in &sealed.writes {
        db.apply(write).map_err(failed)?;
    }
    db.commit().map_err(failed)?;
    state.committed(sealed.batch, db.snapshot());
    Ok(())
}

/// Replaces `old` with `new`. Returns the new path of the old files.
fn exchange(new: &Path, old: &Path) -> Result<PathBuf, Failure> {
    let failed = |error: io::Error| {
        let what = path_error("rename", old, &error);
        match error.kind() {
            io::ErrorKind::ResourceBusy => Failure::new(format!(
                "{what}: it is a mount point. Copy the directory elsewhere, and specify the copy instead"
            )),
            _ => Failure::new(what),
        }
    };
    let aside = unused(old);
    fs::rename(new, &aside).map_err(failed)?;
    match renameat_with(CWD, &aside, CWD, old, RenameFlags::EXCHANGE) {
        Ok(()) => {}
        // Some file systems cannot exchange two directories in one step.
        Err(error) if [Errno::INVAL, Errno::NOSYS, Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error) => {
            fs::rename(&aside, new).map_err(failed)?;
            // After a power loss between the next two steps, the server finds the new member directory and refuses to
            // create an empty cluster.
            sync_parent(new)?;
            sync_parent(old)?;
            fs::rename(old, &aside).map_err(failed)?;
            if let Err(error) = fs::rename(new, old) {
                // The first error is reported, since it is more important.
                let _ = fs::rename(&aside, old);
                return Err(failed(error));
            }
        }
        Err(error) => {
            let _ = fs::remove_dir_all(&aside);
            return Err(failed(error.into()));
        }
    }
    Ok(aside)
}

/// Puts back the old log, which the old database needs. Returns the error to report.
fn put_back(old_log: &Path, wal_dir: &Path, error: Failure) -> Failure {
    match fs::remove_dir_all(wal_dir).and_then(|()| fs::rename(old_log, wal_dir)) {
        Ok(()) => error,
        Err(why) => Failure::new(format!(
            "{error}. The old log is in {}, and must be moved back to {} before the member can start. Moving it back failed: {why}",
            old_log.display(),
            wal_dir.display()
        )),
    }
}

/// Makes the name of `path` durable.
fn sync_parent(path: &Path) -> Result<(), Failure> {
    let dir = path.parent().unwrap_or(path);
    RealDisk.sync_dir(dir).map_err(|error| Failure::new(path_error("sync", dir, &error)))
}

/// Returns the first unused [`saved_name`] of `path`.
fn unused(path: &Path) -> PathBuf {
    let name = |number| saved_name(path, number);
    (1..).map(name).find(|name| !name.exists()).unwrap_or_else(|| name(0))
}
