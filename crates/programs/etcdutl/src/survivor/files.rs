//! Reads the database and the log of a stopped member together, as a starting server would.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use bolt::Db;
use cluster::Member;
use golang::path_error;
use node::{BootError, DbFacts};
use snapshots::{
    Failure, Key, LocalFile,
    dbfile::{self, For},
};
use state::{Settings, State};
use types::raft::Entry;
use vfs::Disk;
use wal::{Recovered, WalError};

use super::{Peer, Survivor, identity, salvage};

/// The open files. While they are open, no member can start with them.
pub(super) struct Files {
    /// The configuration with which a member would start.
    pub(super) member: node::Config,
    /// The disk, with the directory's encryption keys if it is encrypted.
    pub(super) disk: Arc<dyn Disk>,
    /// Prevents members from starting.
    _lock: Db,
    /// The database that the server would start from: the member's own, or a database received from a leader.
    pub(super) database: PathBuf,
    pub(super) log: Recovered,
    /// See [`Survivor::damage`].
    damage: String,
}

impl Files {
    /// Opens the files for reading, and returns them with the state in their database.
    ///
    /// # Errors
    /// When they are in use, incomplete or damaged. The message says what can still be done.
    pub(super) fn open(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        key: Key<'_>,
    ) -> Result<(Files, State), Failure> {
        dbfile::check_data_dir(data_dir).map_err(|error| {
            // If an `apply` was interrupted before its last step, the server's startup check explains how to finish it.
            match node::is_new(&crate::data_dir::member(data_dir, wal_dir), &*dbfile::disk()) {
                Err(BootError::Mismatch(why)) => Failure::new(why),
                _ => error,
            }
        })?;
        let own = data_dir.join("member/snap/db");
        dbfile::check_there(&own)?;
        let disk = crate::data_dir::for_reading(&crate::data_dir::member(data_dir, wal_dir), key)?;
        let lock = dbfile::open(&LocalFile::on(Arc::clone(&disk), &own), For::Reading, Some(Duration::ZERO))?;
        let wal_dir = separate_log(data_dir, wal_dir)?;
        // All other members are removed later, so an outdated member list is harmless.
        let member =
            node::Config { force_new_cluster: true, ..crate::data_dir::member(data_dir, wal_dir.as_deref()) };
        let state = state_in(&disk, &own)?;
        let pair =
            dbfile::read_log(&*disk, data_dir, &member.wal_dir()).map_err(BootError::from).and_then(|log| {
                // The same check as at startup. It also finds the database that the server would use.
                judge_pair(&disk, &member, &state, &log).map(|(_, received)| (log, received))
            });
        let error = match pair {
            Ok((log, received)) => {
                let (state, database) = match received {
                    Some(path) => (state_in(&disk, &path)?, path),
                    None => (state, own),
                };
                return Ok((
                    Files { member, disk, _lock: lock, database, log, damage: String::new() },
                    state,
                ));
            }
            Err(error) => error,
        };
        let old = old_log(&disk, &member);
        let damage = match &error {
            _ if old.is_some() => None,
            BootError::Wal(WalError::NotFound { .. }) => {
                return Err(Failure::new(format!(
                    "there is no log in {}: specify its directory with --wal-dir. If it is lost, `etcdutl snapshot restore --skip-hash-check {}` creates a new member from the database alone",
                    member.wal_dir().display(),
                    usertext::escape::shell_path(&own)
                )));
            }
            BootError::Wal(WalError::Damaged { .. } | WalError::Unusable { .. }) => {
                Some("its log is damaged")
            }
            BootError::LogLost(_) => Some("its log ends before its database"),
            BootError::Database(_) => Some("its database is older than the start of its log"),
            _ => None,
        };
        match damage
            .and_then(|damage| Some((damage.to_owned(), salvage::log_after(&*disk, &member, &state)?)))
        {
            Some((damage, log)) => {
                Ok((Files { member, disk, _lock: lock, database: own, log, damage }, state))
            }
            None => Err(unusable(&member, &own, &error.to_string(), old)),
        }
    }

    /// Describes the contents of these files. `state` is the state read from the database.
    ///
    /// # Errors
    /// As [`replay`].
    pub(super) fn survivor(&self, mut state: State) -> Result<Survivor, Failure> {
        let Recovered { metadata, start, hard_state, entries, .. } = &self.log;
        let stored = state.cluster().member(metadata.node_id).cloned();
        replay(&mut state, entries, u64::MAX, |_| Ok(()))?;
        let mut members: Vec<Peer> = state.cluster().members().map(peer).collect();
        if state.cluster().member(metadata.node_id).is_none() {
            let own = identity::last_known(&*self.disk, &self.member, metadata.node_id, stored);
            members.push(Peer { outside: true, ..peer(&own) });
        }
        let id = metadata.node_id.to_string();
        let name = members.iter().find(|member| member.id == id).map(|member| member.name.clone());
        let terms = terms((start.term, start.index), entries);
        let last = terms.last().copied().unwrap_or_default();
        Ok(Survivor {
            data_dir: self.member.data_dir.display().to_string(),
            wal_dir: self.member.wal_dir.as_ref().map(|dir| dir.display().to_string()).unwrap_or_default(),
            name: name.unwrap_or_default(),
            cluster: metadata.cluster_id.to_string(),
            members,
            committed: hard_state.commit.max(start.index),
            revision: state.store().revision(),
            compacted: state.store().compacted(),
            // The row that increases the revision after a restore has an empty key.
            keys: state.store().key_count() - u64::from(state.store().current(b"").is_some()),
            state: state_name(&id, &metadata.cluster_id.to_string(), hard_state.term, last),
            written: last_written(&self.member.wal_dir()).unwrap_or_default(),
            damage: self.damage.clone(),
            encrypted: cipher::keys_of(&*self.disk).is_some(),
            terms,
            id,
        })
    }
}

fn peer(member: &Member) -> Peer {
    Peer {
        id: member.id.to_string(),
        name: member.name.clone(),
        learner: member.is_learner,
        outside: false,
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
    }
}

/// See [`Survivor::written`].
fn last_written(wal_dir: &Path) -> Option<u64> {
    let files = fs::read_dir(wal_dir).ok()?.flatten();
    let segments = files.filter(|file| file.path().extension() == Some(OsStr::new("wal")));
    let newest = segments
        .filter_map(|file| file.metadata().ok().filter(fs::Metadata::is_file)?.modified().ok())
        .max()?;
    Some(newest.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// The state in a database file.
fn state_in(disk: &Arc<dyn Disk>, database: &Path) -> Result<State, Failure> {
    open_state(&dbfile::open(&LocalFile::on(Arc::clone(disk), database), For::ReadingCopy, None)?)
}

/// The log's directory, if it is outside the default location. `None` for the default location, even if the user named
/// it explicitly: the log is then replaced together with the `member` directory.
///
/// # Errors
/// When the directory cannot be exchanged separately: it has no name, or is elsewhere within the member's
/// directory, which is replaced as a whole.
fn separate_log(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
    let Some(given) = wal_dir else { return Ok(None) };
    let named = match given.file_name() {
        Some(_) => given.to_owned(),
        // `.` and `..` have no file name to derive the names of the old and new logs from.
        None => fs::canonicalize(given).map_err(|error| Failure::new(path_error("open", given, &error)))?,
    };
    if named.parent().is_none() {
        let what = format!(
            "the log is in {}, which cannot be renamed: move it to another directory",
            named.display()
        );
        return Err(Failure::new(what));
    }
    let above = std::path::absolute(&named).ok().and_then(|path| fs::canonicalize(path.parent()?).ok());
    let Ok(member) = fs::canonicalize(data_dir.join("member")) else { return Ok(Some(named)) };
    if named.file_name() == Some(OsStr::new("wal")) && above.as_ref() == Some(&member) {
        return Ok(None);
    }
    let paths = [above, fs::canonicalize(&named).ok()];
    if paths.iter().flatten().any(|path| path.starts_with(&member)) {
        let what = format!(
            "the log is in {}, within {}, which is replaced as a whole: move it to another directory, and specify that with --wal-dir",
            named.display(),
            member.display()
        );
        return Err(Failure::new(what));
    }
    Ok(Some(named))
}

/// The error for files that a member cannot be started from. `old` is the result of [`old_log`].
fn unusable(member: &node::Config, database: &Path, why: &str, old: Option<PathBuf>) -> Failure {
    let mut text = format!("no member can start on {}: {why}", database.display());
    if let Some(old) = old {
        let old = old.display();
        let log_dir = member.wal_dir();
        let log_dir = log_dir.display();
        text.push_str(&format!(
            ". The log of this database is in {old}, where an interrupted `mainstay recover apply` has left it: move {log_dir} away if it exists, rename {old} to {log_dir}, and try again"
        ));
    }
    Failure::new(text)
}

/// The log that belongs to the member's own database, if it was renamed. `apply` swaps a separate log directory
/// before the member directory, and power can fail between the two swaps.
fn old_log(disk: &Arc<dyn Disk>, member: &node::Config) -> Option<PathBuf> {
    let wal_dir = member.wal_dir.as_ref()?;
    let state = state_in(disk, &member.snap_dir().join("db")).ok()?;
    let names = (1..).map(|number| saved_name(wal_dir, number));
    names.take_while(|path| path.exists()).find(|path| {
        let with = node::Config { wal_dir: Some(path.clone()), ..member.clone() };
        let log = wal::read(&**disk, path, None);
        log.is_ok_and(|log| judge_pair(disk, &with, &state, &log).is_ok())
    })
}

/// A name next to `path` under which its old files are saved. Members recognize such names, and ignore the files.
pub(super) fn saved_name(path: &Path, number: u32) -> PathBuf {
    path.with_added_extension(format!("lost-{number}"))
}

/// [`node::Config::judge_pair`] for the state in a database.
fn judge_pair(
    disk: &Arc<dyn Disk>,
    member: &node::Config,
    state: &State,
    log: &Recovered,
) -> Result<(u64, Option<PathBuf>), BootError> {
    let facts =
        DbFacts { applied: state.applied(), cluster: state.cluster(), storage: state.storage_version() };
    member.judge_pair(disk, facts, log)
}

/// Reads the state from a database.
///
/// # Errors
/// When rows cannot be read.
pub(super) fn open_state(db: &Db) -> Result<State, Failure> {
    let defaults = node::Config::new("", "");
    let settings = Settings {
        server_version: node::SERVER_VERSION
            .parse()
            .map_err(|_| Failure::new("the version of this program cannot be parsed"))?,
        // The cluster has already enforced its own limit.
        learners_max: usize::MAX,
        leases: lease::Config {
            ttl_secs_min: lease::ttl_min_secs(defaults.election_ticks, defaults.tick),
            ..lease::Config::default()
        },
        lease_checkpoint_persist: false,
    };
    State::open(db.snapshot(), settings).map_err(|error| Failure::new(error.to_string()))
}

/// Applies the entries that a state does not contain yet, up to an index. Calls `applied` after each of them.
///
/// # Errors
/// When an entry is invalid, or `applied` fails.
pub(super) fn replay(
    state: &mut State,
    entries: &[Entry],
    index: u64,
    mut applied: impl FnMut(&mut State) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let from = state.applied();
    for entry in entries.iter().filter(|entry| entry.index > from && entry.index <= index) {
        state.apply(entry, |_| false).map_err(Failure::new)?;
        applied(state)?;
    }
    Ok(())
}

/// See [`Survivor::terms`].
fn terms(start: (u64, u64), entries: &[Entry]) -> Vec<(u64, u64)> {
    let mut terms = vec![start];
    for entry in entries {
        match terms.last_mut() {
            Some((term, last)) if *term == entry.term => *last = entry.index,
            _ => terms.push((entry.term, entry.index)),
        }
    }
    terms
}

/// See [`Survivor::state`].
fn state_name(id: &str, cluster: &str, term: u64, (last_term, last): (u64, u64)) -> String {
    let sum = crc32c::crc32c(format!("{cluster}/{id}/{term}/{last_term}/{last}").as_bytes());
    format!("{last_term}-{last}-{sum:08x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_identify_a_log() {
        let entry = |(term, index)| Entry { term, index, ..Entry::default() };
        let entries: Vec<Entry> = [(2, 6), (2, 7), (4, 8)].into_iter().map(entry).collect();
        assert_eq!(terms((2, 5), &entries), [(2, 7), (4, 8)]);
        assert_eq!(terms((0, 0), &entries), [(0, 0), (2, 7), (4, 8)]);
        assert_eq!(terms((3, 9), &[]), [(3, 9)]);
        assert_ne!(state_name("a", "b", 1, (1, 2)), state_name("a", "b", 2, (1, 2)));
    }
}
