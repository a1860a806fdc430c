//! Recovers a cluster that has lost most of its members: reports what the files of a surviving member
//! contain, and creates a new cluster from them.
//!
//! In raft, the most complete log is the log whose last entry has the highest term, with ties broken by the highest
//! index. It contains every acknowledged entry that any other survivor has.

mod damaged;
mod database;
mod files;
mod identity;
mod renew;
mod salvage;

use std::{path::Path, sync::Arc};

use serde::{Deserialize, Serialize};
use snapshots::{Failure, Key, Uses};

use self::files::{Files, replay};

pub use self::renew::Renewal;

/// A stopped member, identified by its data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    /// The path as the user gave it.
    pub data_dir: String,
    /// Directory of the log; empty if it is inside the data directory.
    #[serde(default)]
    pub wal_dir: String,
    /// The member's name. Empty if it has never published one.
    pub name: String,
    /// The member's id in hexadecimal.
    pub id: String,
    /// The cluster's id in hexadecimal.
    pub cluster: String,
    /// The identity of the cluster's founding, if the member knows it, or its origin if the member has never served. Logs of
    /// different foundings cannot be compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founding: Option<String>,
    /// All members of the cluster. Includes this survivor even if it was removed or has not finished joining.
    pub members: Vec<Peer>,
    /// For each term in the log, in order: the term and the index of its last entry.
    pub terms: Vec<(u64, u64)>,
    /// Highest index that is certain to be committed. etcd's `--force-new-cluster` keeps the log up to here.
    pub committed: u64,
    /// The revision of the keys after the whole log has been applied.
    pub revision: i64,
    /// The last compacted revision; -1 for none.
    pub compacted: i64,
    /// Number of existing keys.
    pub keys: u64,
    /// A fingerprint of the directory's content. It changes whenever the content does.
    pub state: String,
    /// When the log was last written, in seconds since 1970; 0 if that is unknown.
    #[serde(default)]
    pub written: u64,
    /// Number of users' keys with a lease. Their holders may have lost them to others later.
    #[serde(default)]
    pub claims: u64,
    /// Why no member can start with the files; empty if they are intact.
    #[serde(default)]
    pub damage: String,
    /// Number of entries after [`Survivor::last`] that the log has had, and that cannot be used because of the damage.
    #[serde(default)]
    pub dropped: u64,
    /// Whether the files are known to give every entry that the member had.
    #[serde(default)]
    pub complete: bool,
    /// Whether the directory is encrypted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
    /// What its data says about backups.
    #[serde(default)]
    pub backups: Backups,
    /// What its keys say about its clients.
    #[serde(default)]
    pub uses: Uses,
}

/// What is needed to compare a survivor with a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// The locations that writers have noted in the cluster.
    pub locations: Vec<String>,
    /// The names of the keys with which the cluster owns locations.
    pub owners: Vec<String>,
    /// The revision of its users and roles.
    pub auth_revision: u64,
    /// Whether authentication is enabled.
    pub auth_enabled: bool,
}

/// A member of the cluster in the member list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The id in hexadecimal.
    pub id: String,
    /// Empty until the member has started.
    pub name: String,
    /// Whether the member is a learner.
    pub learner: bool,
    /// Whether this node is not in the cluster: it was removed, or has not finished joining. Only set for the survivor
    /// itself.
    #[serde(default)]
    pub outside: bool,
    /// URLs for other members.
    pub peer_urls: Vec<String>,
    /// URLs for clients.
    pub client_urls: Vec<String>,
}

impl Survivor {
    /// Whether the two are known to belong to different foundings.
    pub fn is_of_other_founding(&self, other: &Survivor) -> bool {
        let claim = |one: &Survivor| node::FoundingClaim::parse(one.founding.as_ref()?);
        claim(self).zip(claim(other)).is_some_and(|(own, theirs)| own.contradicts(theirs))
    }

    /// Reads a data directory. Writes nothing.
    ///
    /// # Errors
    /// When the directory is in use, or gives nothing.
    pub fn read(data_dir: &Path, wal_dir: Option<&Path>, key: Key<'_>) -> Result<Survivor, Failure> {
        let (files, state) = Files::open(data_dir, wal_dir, key)?;
        files.survivor(state)
    }

    /// Like [`Survivor::read`], on a disk that has the keys.
    pub(crate) fn read_on(member: &node::Config, disk: Arc<dyn vfs::Disk>) -> Result<Survivor, Failure> {
        let (files, state) = Files::read(member, disk)?;
        files.survivor(state)
    }

    /// Term and index of the last entry. The survivor with the highest pair has the most complete log.
    pub fn last(&self) -> (u64, u64) {
        self.terms.last().copied().unwrap_or_default()
    }

    /// The index up to which two members of a cluster have the same log. If two entries have the same term
    /// and index, they are equal, and so are all entries before them.
    pub fn common(&self, other: &Survivor) -> u64 {
        let shared = self.terms.iter().filter_map(|(term, last)| {
            let (_, theirs) = other.terms.iter().find(|(same, _)| same == term)?;
            Some(*last.min(theirs))
        });
        shared.max().unwrap_or(0).max(self.committed.min(other.committed))
    }

    /// Number of log entries that this member has and `other` lacks.
    pub fn surplus(&self, other: &Survivor) -> u64 {
        self.last().1.saturating_sub(self.common(other))
    }

    /// This member's entry in the member list.
    pub fn itself(&self) -> Option<&Peer> {
        self.members.iter().find(|member| member.id == self.id)
    }
}

/// Whether two survivors have the same keys at the end of their common log. Returns `None` if they cannot be
/// compared, because one of them has compacted the history that is needed for that. Reads both directories.
///
/// # Errors
/// As [`Survivor::read`].
pub fn are_alike(one: &Survivor, other: &Survivor, key: Key<'_>) -> Result<Option<bool>, Failure> {
    let index = one.common(other);
    let read = |survivor: &Survivor| {
        let wal_dir = Some(survivor.wal_dir.as_str()).filter(|dir| !dir.is_empty());
        let (files, mut state) = Files::open(survivor.data_dir.as_ref(), wal_dir.map(AsRef::as_ref), key)?;
        replay(&mut state, &files.log.entries, index, |_| Ok(()))?;
        Ok::<_, Failure>((files, state))
    };
    // The files stay open until the end, so that no member can start with them.
    let ((_one, one), (_other, other)) = (read(one)?, read(other)?);
    let mut states = [one, other];
    // A database can be ahead of the common log.
    let revision = states.iter().map(|state| state.store().revision()).min().unwrap_or_default();
    if states.iter().any(|state| state.store().compacted() != states[0].store().compacted()) {
        return Ok(None);
    }
    let mut hashes = Vec::new();
    for state in &mut states {
        let hash =
            state.store_mut().hash_at_rest(revision).map_err(|error| Failure::new(error.to_string()))?;
        hashes.push(hash.hash);
    }
    Ok(Some(hashes[0] == hashes[1]))
}

#[cfg(test)]
mod tests;
