//! Reads the database and the log of a stopped member together, as a starting server would. `recover` and `repair`
//! both learn here what the files give.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::UNIX_EPOCH,
};

use cluster::Member;
use golang::path_error;
use keyspace::{Class, Own};
use mvcc::{KeyValue, Keys};
use node::{BootError, DbFacts, FoundingClaim, FoundingId};
use snapshots::{Failure, Key, dbfile};
use state::State;
use types::{KeyRange, raft::Entry};
use vfs::{Disk, File};
use wal::Recovered;

use super::{
    Backups, Peer, Survivor,
    damaged::{self, Damage},
    database::{self, Database},
    identity,
};

/// The open files. While they are open, no member can start with them.
pub(super) struct Files {
    /// The configuration with which a member would start.
    pub(super) member: node::Config,
    /// The disk, with the directory's encryption keys if it is encrypted.
    pub(super) disk: Arc<dyn Disk>,
    /// Prevents members from starting.
    _lock: Option<Arc<dyn File>>,
    /// The database that the log is applied to: the member's own, or one received from a leader. `None` if the log
    /// must be applied from its first entry.
    pub(super) database: Option<PathBuf>,
    pub(super) log: Recovered,
    damage: Damage,
}

impl Files {
    /// Opens the files for reading, and returns them with the state in their database.
    ///
    /// # Errors
    /// When they are in use, or give nothing. The message says what can still be done.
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
        let member = crate::data_dir::member(data_dir, separate_log(data_dir, wal_dir)?.as_deref());
        Files::read(&member, crate::data_dir::for_reading(&member, key)?)
    }

    /// Like [`Files::open`], on a disk that has the keys.
    pub(super) fn read(member: &node::Config, disk: Arc<dyn Disk>) -> Result<(Files, State), Failure> {
        // All other members are removed later, so an outdated member list is harmless.
        let member = node::Config { force_new_cluster: true, ..member.clone() };
        let lock = database::lock(&member)?;
        let own = Database::read(&disk, &member.snap_dir().join("db"))?;
        let log = dbfile::read_log(&*disk, &member.data_dir, &member.wal_dir());
        let (database, log, damage) = match (own, log) {
            // The same check as at startup. It also finds the database that the server would use.
            (Ok(own), Ok(log)) => match judge_pair(&disk, &member, &own.state, &log) {
                Ok((_, None)) => (own, log, Damage::default()),
                Ok((_, Some(path))) => {
                    let received = Database::read(&disk, &path)?;
                    let unusable = |why| Failure::new(format!("{} {why}", path.display()));
                    (received.map_err(unusable)?, log, Damage::default())
                }
                Err(mismatch) => {
                    check_not_half_renewed(&disk, &member, &own.state)?;
                    damaged::salvage(&disk, &member, Ok(own), Ok(log), Some(mismatch))?
                }
            },
            (own, log) => {
                own.iter().try_for_each(|own| check_not_half_renewed(&disk, &member, &own.state))?;
                damaged::salvage(&disk, &member, own, log, None)?
            }
        };
        Ok((Files { member, disk, _lock: lock, database: database.path, log, damage }, database.state))
    }

    /// Describes the contents of these files. `state` is the state read from the database.
    ///
    /// # Errors
    /// As [`replay`].
    pub(super) fn survivor(&self, mut state: State) -> Result<Survivor, Failure> {
        let Recovered { metadata, start, hard_state, entries, .. } = &self.log;
        let stored = state.cluster().member(metadata.node_id).cloned();
        let unapplied = &entries[entries.partition_point(|entry| entry.index <= state.applied())..];
        let commit = hard_state.commit.max(state.applied());
        let committed = node::certain_index(state.cluster(), metadata.node_id, unapplied, commit);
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
        let has_served = state.cluster().members().any(|member| !member.client_urls.is_empty());
        let early =
            (!has_served).then(|| FoundingClaim::before_first_publication(&state, state.applied() > 0));
        let founding = FoundingId::load(&self.member.side_dir(), &*self.disk, *metadata)
            .map(FoundingClaim::Known)
            .or(early);
        Ok(Survivor {
            data_dir: self.member.data_dir.display().to_string(),
            wal_dir: self.member.wal_dir.as_ref().map(|dir| dir.display().to_string()).unwrap_or_default(),
            name: name.unwrap_or_default(),
            cluster: metadata.cluster_id.to_string(),
            founding: founding.filter(|claim| claim.origin().is_some()).map(|claim| claim.to_string()),
            members,
            committed,
            revision: state.store().revision(),
            compacted: state.store().compacted(),
            // The row that increases the revision after a restore has an empty key.
            keys: state.store().key_count() - u64::from(state.store().current(b"").is_some()),
            state: state_name(&id, &metadata.cluster_id.to_string(), hard_state.term, last),
            written: last_written(&self.member.wal_dir()).unwrap_or_default(),
            claims: claims(&state),
            backups: backups(&state),
            uses: snapshots::Uses::of(|prefix| has_prefix(&state, prefix)),
            damage: self.damage.why.clone(),
            dropped: self.damage.dropped,
            complete: self.damage.dropped == 0 && !self.damage.is_end_unknown,
            encrypted: cipher::keys_of(&*self.disk).is_some(),
            terms,
            id,
        })
    }
}

/// See [`Survivor::claims`].
fn claims(state: &State) -> u64 {
    let leases = state.leases();
    let leased = leases.iter().flat_map(|lease| leases.keys(lease.id));
    leased.filter(|key| Class::of(key, true) == Class::Claim).count() as u64
}

fn has_prefix(state: &State, prefix: &str) -> bool {
    let range = KeyRange::new(prefix.to_owned(), [prefix.as_bytes(), b"\xff"].concat());
    state.store().range(&range, 0, 1, Keys::Skip).is_ok_and(|listing| !listing.rows.is_empty())
}

/// Reads the keys of docs/format/backup.md. Rows that cannot be read are left out: the recovery then says that it could
/// not compare.
fn backups(state: &State) -> Backups {
    let (store, auth) = (state.store(), state.auth());
    let mut found =
        Backups { auth_revision: auth.revision(), auth_enabled: auth.is_enabled(), ..Backups::default() };
    let prefix = Own::Backup.prefix();
    let listing = store.range(&KeyRange::new(prefix, Own::Backup.end()), 0, 0, Keys::Include);
    for row in listing.map(|listing| listing.rows).unwrap_or_default() {
        let name = String::from_utf8_lossy(&row.key[prefix.len()..]);
        found.owners.extend(name.strip_prefix("owner/").map(str::to_owned));
        let location = || {
            let stored = store.fetch(&row).ok()?;
            let memory: serde_json::Value = serde_json::from_slice(KeyValue::decode(&stored)?.value).ok()?;
            Some(memory["location"].as_str()?.to_owned())
        };
        found.locations.extend(name.starts_with("memory/").then(location).flatten());
    }
    found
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

/// Refuses a database whose log was renamed. `apply` swaps a separate log directory before the member directory, and
/// power can fail between the two swaps.
fn check_not_half_renewed(disk: &Arc<dyn Disk>, member: &node::Config, state: &State) -> Result<(), Failure> {
    let Some(wal_dir) = &member.wal_dir else { return Ok(()) };
    if !saved_name(wal_dir, 1).exists() {
        return Ok(());
    }
    let mut knows_owner = false;
    // The records before an error are enough.
    let _ = wal::scan(&**disk, wal_dir, None, |located| {
        if let wal::Record::Metadata(owner, _) = located.record {
            knows_owner = state.cluster().member(owner.node_id).is_some();
        }
    });
    let names = (1..).map(|number| saved_name(wal_dir, number));
    let old = names.take_while(|path| path.exists()).find(|path| {
        let with = node::Config { wal_dir: Some(path.clone()), ..member.clone() };
        let log = wal::read(&**disk, path, None);
        // The log of an earlier, finished recovery belongs to a member that this database lists as removed, and the
        // database then has the owner of the present log.
        let is_earlier = |log: &Recovered| state.cluster().is_removed(log.metadata.node_id) && knows_owner;
        log.is_ok_and(|log| !is_earlier(&log) && judge_pair(disk, &with, state, &log).is_ok())
    });
    let Some(old) = old else { return Ok(()) };
    Err(Failure::new(format!(
        "no member can start on {}: the log of its database is in {old}, where an interrupted `mainstay recover apply` has left it: move {log_dir} away if it exists, rename {old} to {log_dir}, and try again",
        member.data_dir.display(),
        old = old.display(),
        log_dir = wal_dir.display()
    )))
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
        state.apply(entry, |_| false).map_err(|why| {
            Failure::new(format!(
                "{why}. Start the release that wrote this log and stop it again, or restore a backup"
            ))
        })?;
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
