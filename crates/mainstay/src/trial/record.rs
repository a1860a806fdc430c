//! What a trial knows about itself, and the directory that keeps it across restarts.

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use mainstay_server::program::trial::RECORD;
use proto::etcdserverpb as pb;
use serde::{Deserialize, Serialize};
use vfs::{Disk, RealDisk};

use super::{remarks::Remark, usage::Usage};

/// Longer than two compactions of Kubernetes, for which a large database may wait.
const UNCOMPARED_SECONDS_MAX: f64 = 900.0;
/// A trial has no name until it has caught up.
pub(super) const WITHOUT_RECORD: &str = "`mainstay member list` shows the trial's id and peer URL, and `mainstay member remove ID` frees its seat; give both the cluster's --endpoints";
/// How often the lock is tried. A report holds it for a moment.
const LOCK_ATTEMPTS: u32 = 10;
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// The contents of [`RECORD`]. It has no password, and nothing of keys or values.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) access: Access,
    pub(super) cluster: Option<u64>,
    /// `None` until the cluster has answered the request to add it.
    pub(super) member: Option<u64>,
    pub(super) peer_urls: Vec<String>,
    /// Set before the cluster is asked to add it, and cleared when a quorum confirms that it is gone.
    pub(super) is_member: bool,
    pub(super) ending: Option<Ending>,
    /// The time that it has run, over all starts.
    pub(super) seconds: f64,
    /// The value of `seconds` at the last comparison. Records of earlier releases have the other name.
    #[serde(rename = "unhindered_at")]
    pub(super) compared_after: f64,
    /// `--compare-every`.
    #[serde(default)]
    pub(super) interval_seconds: f64,
    /// The revisions that the trial has applied itself, and that a comparison has covered.
    #[serde(default)]
    pub(super) writes: u64,
    /// The newest revision that is in `writes`, or that came with the copy of the database.
    #[serde(default)]
    pub(super) counted_to: Option<i64>,
    /// Whether authentication was on when it joined.
    #[serde(default)]
    pub(super) has_users: bool,
    /// The size of the largest database of a voter.
    pub(super) db_bytes: u64,
    /// The lowest and the highest revision of a comparison.
    pub(super) revisions: Option<(i64, i64)>,
    /// The time of the last comparison.
    pub(super) compared_at: Option<String>,
    /// Why the last round has compared nothing.
    pub(super) obstacle: Option<String>,
    pub(super) usage: Usage,
    /// By id, in hexadecimal.
    pub(super) voters: BTreeMap<String, Voter>,
    /// What `migrate check` says of the trial's database. It can be read only when the trial has ended.
    pub(super) database_remarks: Option<Vec<Remark>>,
}

/// How to call the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) endpoints: Vec<String>,
    pub(super) ca: Option<PathBuf>,
    pub(super) cert: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) skip_verify: bool,
}

impl Access {
    /// What a suggested command needs to reach the same cluster.
    pub(super) fn for_commands(&self) -> advice::Cluster {
        let mut cluster = advice::Cluster::default().with_flag("endpoints", &self.endpoints.join(","));
        for (flag, file) in [("cacert", &self.ca), ("cert", &self.cert), ("key", &self.key)] {
            if let Some(file) = file {
                cluster = cluster.with_flag(flag, &file.to_string_lossy());
            }
        }
        cluster
    }

    pub(super) fn tls(&self) -> client::Tls {
        let Access { ca, cert, key, skip_verify, .. } = self.clone();
        client::Tls { ca, cert, key, skip_verify, server_name: None }
    }
}

/// The results for one voter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Voter {
    pub(super) name: String,
    pub(super) version: String,
    /// The address at which it has answered last.
    pub(super) endpoint: Option<String>,
    /// Numbers of comparisons.
    pub(super) equal: u64,
    pub(super) different: u64,
    pub(super) first_difference: Option<Difference>,
    /// Why the last round has not compared it.
    pub(super) obstacle: Option<String>,
    pub(super) usage: Usage,
    pub(super) remarks: Vec<Remark>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Difference {
    pub(super) time: String,
    pub(super) revision: i64,
    pub(super) compact_revision: i64,
    pub(super) own_hash: u32,
    pub(super) voter_hash: u32,
}

/// Why a trial has ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "reason", content = "error")]
pub(super) enum Ending {
    Stopped,
    /// By another program.
    Removed,
    Promoted,
    LowSpace,
    DiskStalled,
    Failed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Verdict {
    Equal,
    Different,
    /// It was equal, but nothing has been compared for a while.
    Outdated,
    NotCompared,
}

impl Record {
    pub(super) fn read(dir: &Path) -> Result<Option<Record>> {
        let path = dir.join(RECORD);
        match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .with_context(|| format!("{} is damaged. {WITHOUT_RECORD}", path.display())),
        }
    }

    pub(super) fn require(dir: &Path) -> Result<Record> {
        Record::read(dir)?.with_context(|| {
            format!("there is no trial in {}. If its directory is lost, {WITHOUT_RECORD}", dir.display())
        })
    }

    /// Whether this member of the trial's cluster is the trial. No other member is ever removed.
    pub(super) fn is_own(&self, member: &pb::Member) -> bool {
        match self.member {
            Some(id) => member.id == id,
            None => {
                let has_urls = member.peer_ur_ls.iter().any(|url| self.peer_urls.contains(url));
                self.is_member && member.is_learner && member.name.is_empty() && has_urls
            }
        }
    }

    pub(super) fn verdict(&self) -> Verdict {
        if self.voters.values().any(|voter| voter.different > 0) {
            Verdict::Different
        } else if self.voters.values().any(|voter| voter.equal > 0) {
            if self.seconds - self.compared_after > UNCOMPARED_SECONDS_MAX.max(2.0 * self.interval_seconds) {
                Verdict::Outdated
            } else {
                Verdict::Equal
            }
        } else {
            Verdict::NotCompared
        }
    }

    /// Notes a comparison of the history after `compacted`, up to `revision`.
    pub(super) fn note_comparison(&mut self, compacted: i64, revision: i64) {
        let counted_to = self.counted_to.unwrap_or(revision);
        self.writes += u64::try_from(revision - counted_to.max(compacted)).unwrap_or(0);
        self.counted_to = Some(counted_to.max(revision));
        let (lowest, highest) = self.revisions.unwrap_or((revision, revision));
        self.revisions = Some((lowest.min(revision), highest.max(revision)));
        self.compared_after = self.seconds;
    }

    /// Whether the data is needed to find out what went wrong.
    pub(super) fn is_evidence(&self) -> bool {
        let has_failed = matches!(self.ending, Some(Ending::Failed(_))) && self.revisions.is_some();
        has_failed || self.verdict() == Verdict::Different
    }
}

/// The data directory of a trial, locked against other trials.
pub(super) struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Checks that a trial may run in a directory, and returns the record of the earlier one. Writes nothing.
    pub(super) fn inspect(path: &Path) -> Result<Option<Record>> {
        let shown = path.display();
        ensure!(!Directory::is_locked(path), "a trial is already running in {shown}");
        let Some(record) = Record::read(path)? else {
            let is_harmless = |entry: io::Result<fs::DirEntry>| {
                let names = ["lost+found", "trial.log", "trial.json.tmp"];
                entry.is_ok_and(|entry| names.iter().any(|name| entry.file_name() == *name))
            };
            ensure!(
                !path.exists() || fs::read_dir(path).is_ok_and(|mut entries| entries.all(is_harmless)),
                "{shown} is neither empty nor the directory of a trial: choose a new --data-dir"
            );
            return Ok(None);
        };
        if !record.is_member {
            // A service manager would otherwise take back a seat that an operator has just freed.
            ensure!(
                record.ending != Some(Ending::Removed),
                "the trial in {shown} was removed from its cluster: choose a new --data-dir"
            );
            ensure!(
                record.ending != Some(Ending::Promoted),
                "the trial in {shown} was promoted to a voter. Find out what promotes learners in this cluster before you try again, with a new --data-dir"
            );
            ensure!(
                !record.is_evidence(),
                "{shown} keeps the data of a trial that went wrong: choose a new --data-dir"
            );
        }
        Ok(Some(record))
    }

    pub(super) fn is_locked(path: &Path) -> bool {
        File::open(path).is_ok_and(|dir| matches!(dir.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Creates the directory if necessary.
    pub(super) fn lock(path: &Path) -> Result<Directory> {
        let failed = || format!("cannot use {}", path.display());
        RealDisk.create_dir_all(path).with_context(failed)?;
        path.parent().map_or(Ok(()), |above| vfs::sync_dir_above(&RealDisk, above)).with_context(failed)?;
        Directory::try_lock(path)?
            .with_context(|| format!("a trial is already running in {}", path.display()))
    }

    /// `None` if a trial runs there. Writes nothing.
    pub(super) fn try_lock(path: &Path) -> Result<Option<Directory>> {
        let failed = || format!("cannot use {}", path.display());
        let lock = File::open(path).with_context(failed)?;
        for _ in 0..LOCK_ATTEMPTS {
            match lock.try_lock() {
                Ok(()) => return Ok(Some(Directory { path: path.to_owned(), _lock: lock })),
                Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_PAUSE),
                Err(TryLockError::Error(error)) => return Err(error).with_context(failed),
            }
        }
        Ok(None)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn save(&self, record: &Record) -> Result<()> {
        let path = self.path.join(RECORD);
        vfs::replace_file(&RealDisk, &path, &serde_json::to_vec_pretty(record)?)
            .with_context(|| format!("cannot write {}", path.display()))
    }

    pub(super) fn remove_data(&self) -> Result<()> {
        let path = self.path.join("member");
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.with_context(|| format!("cannot remove {}", path.display())),
        }
    }

    /// Deletes the copy of the cluster's data unless it is still needed. That comes first, since the disk may be full.
    pub(super) fn close(self, record: &Record) -> Result<()> {
        let removed = if record.is_member || record.is_evidence() { Ok(()) } else { self.remove_data() };
        self.save(record).and(removed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lasts_only_while_comparisons_go_on() {
        let mut record = Record { interval_seconds: 300.0, seconds: 100.0, ..Record::default() };
        record.voters.insert("a".into(), Voter { equal: 1, ..Voter::default() });
        record.note_comparison(0, 5);
        for (seconds, interval, verdict) in [
            (1000.0, 300.0, Verdict::Equal),
            (1001.0, 300.0, Verdict::Outdated),
            (4000.0, 3600.0, Verdict::Equal),
        ] {
            assert_eq!(Record { seconds, interval_seconds: interval, ..record.clone() }.verdict(), verdict);
        }
    }

    #[test]
    fn a_write_counts_once_and_only_if_a_hash_has_covered_it() {
        let mut record = Record { counted_to: Some(10), ..Record::default() };
        for (compacted, revision, writes) in [(0, 8, 0), (0, 15, 5), (0, 15, 5), (0, 12, 5), (100, 103, 8)] {
            record.note_comparison(compacted, revision);
            assert_eq!(record.writes, writes);
        }
    }
}
