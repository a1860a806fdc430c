//! `snapshot restore`: creates the data directory of a new cluster from a snapshot file.
//!
//! All checks come first: the flags, the target directories, the digest, every page and every row. Then the complete
//! log is moved into place, together with the `.snap` file. The database is built next to them under a temporary name,
//! and is renamed last. A server refuses to start if it finds a log but no database. A crash therefore never leaves a
//! directory in which a server would create a new cluster.

pub mod build;
mod member;
mod place;
mod resolve;

pub use member::NewMember;

use std::{fs, io, path::Path};

use cluster::{InitialCluster, Member, parse_urls};
use golang::{join, quote_bytes};
use keyspace::Class;

use crate::{
    digest::SnapshotFile,
    failure::Failure,
    keys::{self, Key},
    kind, ledger,
    local::LocalFile,
    logs::Log,
    uses::Uses,
    walk::{self, Digest},
};

/// The settings of `snapshot restore`, by flag.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The path of the snapshot file.
    pub snapshot: String,
    /// `--name`.
    pub name: String,
    /// `--data-dir`; if empty, it is named after the member.
    pub data_dir: String,
    /// If empty, the log is inside the data directory.
    pub wal_dir: String,
    /// `--initial-advertise-peer-urls`.
    pub advertise_peer_urls: String,
    /// `--initial-cluster`.
    pub initial_cluster: String,
    /// `--initial-cluster-token`.
    pub initial_cluster_token: String,
    /// `--skip-hash-check`.
    pub skip_hash_check: bool,
    /// Only logged: this implementation does not map files into memory.
    pub memory_map_bytes: u64,
    /// 0 leaves revisions unchanged.
    pub bump_revision: u64,
    /// `--mark-compacted`.
    pub mark_compacted: bool,
    /// Record the ids of the old members as removed. etcdutl has no flag for this.
    pub keep_old_ids: bool,
}

impl Restore {
    fn data_dir(&self) -> String {
        if self.data_dir.is_empty() { format!("{}.etcd", self.name) } else { self.data_dir.clone() }
    }

    /// The directory of the log.
    pub fn wal_dir(&self) -> String {
        if self.wal_dir.is_empty() { join(&self.data_dir(), "member/wal") } else { self.wal_dir.clone() }
    }

    fn snap_dir(&self) -> String {
        join(&self.data_dir(), "member/snap")
    }

    /// Runs the restore.
    ///
    /// # Errors
    /// With etcdutl's message, where it has the same error. If the flags, the target directories or the snapshot
    /// are invalid, nothing has been written.
    pub fn run(&self, key: Key<'_>, log: Log) -> Result<(), Failure> {
        if (self.bump_revision > 0) != self.mark_compacted {
            return Err(Failure::bad_args("--mark-compacted required if --revision-bump > 0"));
        }
        let members = self.members(log)?;
        self.check_targets()?;
        self.log_step(log, "restoring snapshot");
        let snapshot = keys::file(Path::new(&self.snapshot), key)?;
        let disk =
            keys::disk(key.map(|source| keys::generate(self.data_dir().as_ref(), source)).transpose()?);
        let checked = self.check_snapshot(&snapshot)?;
        let (claims, uses) = (checked.claims, checked.uses);
        if checked.has_torn_meta {
            log.warn("one of the database's two meta pages is invalid; restoring the state of the other, which may lack the last commit", &[]);
        }
        build::build(self, &members, build::Database::Copied(checked), &disk, log)?;
        if claims > 0 {
            log.warn(
                "restored keys with leases; a lock among them returns to its former holder, unless its lease is revoked before clients connect",
                &[("leased-keys", claims.into())],
            );
        }
        if uses.revocations {
            // The restored cluster has no address yet.
            let sync = advice::mainstay!("cert sync").render(&advice::Cluster::default());
            log.warn(&format!("certificates that were revoked after this snapshot may work again; once the cluster runs, run `{sync}`"),
                &[],
            );
        }
        self.log_step(log, "restored snapshot");
        Ok(())
    }

    fn log_step(&self, log: Log, message: &str) {
        log.info(
            message,
            &[
                ("path", self.snapshot.as_str().into()),
                ("wal-dir", self.wal_dir().into()),
                ("data-dir", self.data_dir().into()),
                ("snap-dir", self.snap_dir().into()),
                ("initial-memory-map-size", self.memory_map_bytes.into()),
            ],
        );
    }

    /// The members of the new cluster, by id.
    pub fn members(&self, log: Log) -> Result<Vec<Member>, Failure> {
        let failed = |error: &dyn std::fmt::Display| Failure::new(error.to_string());
        let texts: Vec<&str> = self.advertise_peer_urls.split(',').collect();
        let advertised = parse_urls(&texts).map_err(|e| failed(&e))?;
        let cluster = InitialCluster::parse(&self.initial_cluster).map_err(|e| failed(&e))?;
        let Some(listed) = cluster.urls_of(&self.name) else {
            return Err(Failure::new(format!(
                "couldn't find local name {} in the initial cluster configuration",
                quote_bytes(self.name.as_bytes())
            )));
        };
        if let Err(reason) = resolve::same(&advertised, listed, log) {
            return Err(match cluster.advertise_mismatch(&self.name, &advertised, &reason) {
                Some(error) => failed(&error),
                None => Failure::new(format!(
                    "failed to resolve {} to match --initial-cluster={cluster} ({reason})",
                    advertised.join(",")
                )),
            });
        }
        cluster.check(&self.name).map_err(|e| failed(&e))?;
        let mut members = cluster.members(&self.initial_cluster_token).map_err(|e| failed(&e))?;
        members.sort_by_key(|member| member.id);
        Ok(members)
    }

    /// Fails if a directory to be created is in use.
    pub fn check_targets(&self) -> Result<(), Failure> {
        let data_dir = self.data_dir();
        let leftovers = place::leftovers(self)?;
        let is_leftover = |path: &Path| {
            place::absolute(&join(&path.to_string_lossy(), ""))
                .is_ok_and(|path| leftovers.iter().any(|dir| path.starts_with(dir)))
        };
        let is_left = |entry: io::Result<fs::DirEntry>| {
            entry.is_ok_and(|entry| {
                entry.file_name().to_string_lossy().contains(place::UNFINISHED) || is_leftover(&entry.path())
            })
        };
        let is_empty = || fs::read_dir(&data_dir).is_ok_and(|mut entries| entries.all(is_left));
        if Path::new(&data_dir).exists() && !is_empty() {
            let shown = quote_bytes(data_dir.as_bytes());
            return Err(Failure::new(format!("data-dir {shown} not empty or could not be read")));
        }
        let wal_dir = self.wal_dir();
        if Path::new(&wal_dir).exists() && !is_leftover(wal_dir.as_ref()) {
            return Err(Failure::new(format!("wal-dir {} exists", quote_bytes(wal_dir.as_bytes()))));
        }
        Ok(())
    }

    /// Checks all of the snapshot.
    pub fn check_snapshot(&self, snapshot: &LocalFile) -> Result<Checked, Failure> {
        let path = &snapshot.path;
        let file = SnapshotFile::open_to_restore(snapshot)?;
        if !file.has_digest && !self.skip_hash_check {
            let text = "snapshot missing hash but --skip-hash-check=false";
            return Err(Failure::new(kind::explain(text, path)));
        }
        let digest = if self.skip_hash_check { Digest::Skipped } else { Digest::Required };
        let mut rows = ledger::Builder::default();
        let mut uses = Uses::default();
        let mut visit = |row: &walk::Row<'_>| {
            rows.add(row);
            uses.add(row.pair.key);
        };
        let mut sum = 0;
        let mut add = |piece: &[u8]| {
            sum = crc32c::crc32c_append(sum, piece);
            Ok(())
        };
        let is_clear = snapshot.is_clear();
        let intact = if is_clear {
            walk::check(snapshot, digest, Some(&mut add), &mut visit)?
        } else {
            // What is copied is an image of the pages in use, not the file.
            let intact = walk::check(snapshot, digest, None, &mut visit)?;
            file.read_db(0, add).map_err(|error| Failure::new(golang::path_error("read", path, &error)))?;
            intact
        };
        let has_torn_meta = !bolt::check_metas(&intact.db.snapshot()).is_empty();
        let layout = is_clear.then_some(intact.layout);
        let is_claim = |pair: &mvcc::KeyValue<'_>| Class::of(pair.key, true) == Class::Claim;
        let claims = if rows.has_leases() { rows.finish().leased().filter(is_claim).count() } else { 0 };
        Ok(Checked { file: snapshot.clone(), sum, layout, claims, uses, has_torn_meta })
    }
}

/// A snapshot that was found intact.
#[derive(Debug)]
pub struct Checked {
    file: LocalFile,
    /// The CRC32C of its database.
    sum: u32,
    layout: Option<bolt::Layout>,
    /// The number of users' keys that have a lease.
    claims: usize,
    uses: Uses,
    has_torn_meta: bool,
}
