//! Starts a member whose files are damaged: lost data is fetched from other members where raft allows it
//! (RELIABILITY.md, P3).
//!
//! - **The log**: the side file lists each lost record. The entries of these records, written to their old
//!   positions, must produce the original bytes. The log is then unchanged, and raft is not involved.
//! - **The database**: another member's database replaces it, as a leader's snapshot would, and the log
//!   continues from there. The votes and entries in the log stay valid. The damaged file is kept.
//! - **Anything else**, above all a log whose hard state is lost: the member does not start. With its old id
//!   it could contradict votes and acknowledgements that it has forgotten, so it must be replaced.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use bolt::Db;
use cluster::InitialCluster;
use mvcc::MvccError;
use prost::Message;
use proto::raftpb;
use state::OpenError;
use telemetry::log;
use types::{
    MemberId,
    raft::{Entry, EntryKind, Snapshot, SnapshotMeta},
};
use vfs::Disk;
use wal::{LostRecord, Metadata, Record, RecordKind, Recovered, SnapshotRecord, Spare, Wal, WalError, snap};

use super::{HasPeers, Opened, open, open_state, take_received, wal_options};
use crate::{
    backend_thread::is_damage,
    boot_error::BootError,
    config::Config,
    donors::{Donors, EntryName, RepairRequest},
    founding_id::FoundingId,
    received,
};

/// Startup fails after this many repairs.
const REPAIRS_MAX: usize = 8;
/// Name of a database that is being received. The next start removes files with this prefix.
const ARRIVING: &str = "tmp-repair.db";
/// Name of the damaged database in `member/mainstay`. The next damaged database overwrites it.
pub(super) const SET_ASIDE: &str = "db.damaged";

/// Counts of repairs during startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repairs {
    /// Repaired records of the log.
    pub records: usize,
    /// Replaced databases.
    pub databases: usize,
}

/// Opens a directory, and repairs damage with data of other members if they can be reached.
///
/// # Errors
/// Any error from `open` or from a repair.
pub(super) fn open_repaired(
    config: &Config,
    disk: &Arc<dyn Disk>,
    has_peers: HasPeers,
) -> Result<(Opened, Repairs), BootError> {
    let mut repairs = Repairs::default();
    for _ in 0..REPAIRS_MAX {
        let error = match open(config, disk, has_peers) {
            Ok(opened) => return Ok((opened, repairs)),
            Err(error) => error,
        };
        let (Some(loss), Some(donors)) = (Loss::of(&error), config.donors.as_deref()) else {
            return Err(error);
        };
        log!(Warn, "found damage; asking other members for the lost data", "error" => error.to_string());
        let mut repair = Repair { config, disk, donors, repairs: &mut repairs };
        repair.run(&loss).map_err(|what| match what {
            // The repair has found further damage.
            Unrepaired::Also(error) => error,
            Unrepaired::Why(why) => BootError::Unrepaired { damage: Box::new(error), why },
        })?;
    }
    open(config, disk, has_peers).map(|opened| (opened, repairs))
}

/// Data loss found at startup.
enum Loss {
    Log(Vec<LostRecord>),
    Database,
}

impl Loss {
    /// The lost data behind `error`, if other members can provide it.
    fn of(error: &BootError) -> Option<Loss> {
        match error {
            BootError::Wal(WalError::Damaged { lost, .. }) => Some(Loss::Log(lost.clone())),
            BootError::Database(_) | BootError::State(OpenError::Rows(_)) => Some(Loss::Database),
            BootError::Backend { source, .. }
            | BootError::State(OpenError::Backend(source) | OpenError::Keys(MvccError::Backend(source))) => {
                is_damage(source).then_some(Loss::Database)
            }
            BootError::State(OpenError::Keys(MvccError::Corrupt(_))) => Some(Loss::Database),
            _ => None,
        }
    }
}

/// Why a repair failed.
enum Unrepaired {
    /// Another error prevents the start.
    Also(BootError),
    Why(String),
}

impl<E: Into<BootError>> From<E> for Unrepaired {
    fn from(error: E) -> Unrepaired {
        Unrepaired::Also(error.into())
    }
}

struct Repair<'a> {
    config: &'a Config,
    disk: &'a Arc<dyn Disk>,
    donors: &'a dyn Donors,
    repairs: &'a mut Repairs,
}

impl Repair<'_> {
    fn run(&mut self, loss: &Loss) -> Result<(), Unrepaired> {
        match loss {
            Loss::Log(lost) => self.mend_log(lost),
            Loss::Database => match self.replace_database() {
                // If both the log and the database are damaged, the log is repaired first, because it determines which
                // database is compatible.
                Err(Unrepaired::Also(BootError::Wal(WalError::Damaged { lost, .. }))) => self.mend_log(&lost),
                replaced => replaced,
            },
        }
    }

    fn mend_log(&mut self, lost: &[LostRecord]) -> Result<(), Unrepaired> {
        let log = self.config.wal_dir();
        let side = self.config.wal_side_dir();
        let metadata = self.likely_owner();
        let snapshots = self.snapshots()?;
        let mut asked = BTreeSet::new();
        let mut entries = Vec::new();
        self.fetch_entries(lost, &mut asked, &mut entries)?;
        loop {
            let spare = Spare { entries: &entries, metadata: &metadata, snapshots: &snapshots };
            let error = match wal::mend(&**self.disk, &log, &side, spare) {
                Ok(0) => return Err(Unrepaired::Why("no side file lists the missing part".into())),
                Ok(mended) => {
                    self.repairs.records += mended;
                    log!(Warn, "repaired the write-ahead log: it matches the original exactly",
                        "records" => mended, "entries-of-other-members" => entries.len());
                    return Ok(());
                }
                Err(error) => error,
            };
            // Damage after a damaged segment header becomes visible only once the header is repaired, and so
            // on for each segment.
            let more = match &error {
                WalError::Damaged { lost, .. } => self.fetch_entries(lost, &mut asked, &mut entries)?,
                _ => false,
            };
            if !more {
                let came = entries.len();
                let asked = asked.len();
                let why =
                    format!("other members had {came} of {asked} lost entries, which is not enough: {error}");
                return Err(Unrepaired::Why(why));
            }
        }
    }

    /// Requests lost entries that were not requested before. Returns whether there were any.
    fn fetch_entries(
        &self,
        lost: &[LostRecord],
        asked: &mut BTreeSet<EntryName>,
        entries: &mut Vec<Entry>,
    ) -> Result<bool, Unrepaired> {
        let lost = lost.iter().filter(|record| record.kind == RecordKind::Entry as u8);
        let names = lost.map(|record| EntryName { index: record.index, term: record.term });
        let named: Vec<EntryName> = names.filter(|name| asked.insert(*name)).collect();
        if !named.is_empty() {
            entries.extend(self.donors.entries(&self.request()?, &named).map_err(Unrepaired::Why)?);
        }
        Ok(!named.is_empty())
    }

    fn replace_database(&mut self) -> Result<(), Unrepaired> {
        let options = wal_options(self.config);
        let (mut wal, recovered) =
            Wal::open_from(Arc::clone(self.disk), &self.config.wal_dir(), options, 0, wal::Payloads::NONE)?;
        let start = recovered.start.index;
        let request = self.request()?;
        let may_be_received = start > 0 && !request.urls.is_empty();
        let index = if may_be_received && let Some(index) = received::find(self.config, self.disk, start)? {
            // An earlier repair, or the installation of a leader's snapshot, was interrupted before its last
            // step.
            index
        } else {
            self.fetch_database(&request, &mut wal, &recovered)?
        };
        wal.close()?;
        self.set_aside()?;
        let (_db, state) = take_received(self.config, self.disk, index)?;
        self.repairs.databases += 1;
        log!(Warn, "replaced the damaged database with a copy from another member",
            "index" => state.applied(), "revision" => state.store().revision(),
            "damaged-file" => self.config.side_dir().join(SET_ASIDE).display().to_string());
        Ok(())
    }

    /// Fetches a database from which the log can continue, syncs it as if it had been received from a leader, and
    /// makes the log begin there. Returns its index.
    fn fetch_database(
        &self,
        request: &RepairRequest,
        wal: &mut Wal,
        log: &Recovered,
    ) -> Result<u64, Unrepaired> {
        let dir = self.config.snap_dir();
        let arriving = dir.join(ARRIVING);
        let mut found = None;
        let mut judge = || {
            found = Some(self.examine(&arriving, log)?);
            Ok(())
        };
        self.donors.database(request, &arriving, &mut judge).map_err(Unrepaired::Why)?;
        let Some(snapshot) = found else {
            return Err(Unrepaired::Why("received a database that was not checked".into()));
        };
        let SnapshotMeta { index, term, conf_state } = snapshot.meta.clone();
        let target = received::path_of(&dir, index);
        let failed = |source| BootError::Directory { path: target.clone(), source };
        self.disk.rename(&arriving, &target).map_err(failed)?;
        self.disk.sync_dir(&dir).map_err(failed)?;
        if index > log.start.index {
            snap::write(&**self.disk, &dir, &snapshot).map_err(|error| Unrepaired::Why(error.to_string()))?;
            // This also saves a commit index of at least `index`.
            wal.save_snapshot(SnapshotRecord { index, term, conf_state })?;
        }
        Ok(index)
    }

    /// Checks that a database is complete, and that the log can continue from it.
    fn examine(&self, path: &Path, log: &Recovered) -> Result<Snapshot, String> {
        received::check_received(Arc::clone(self.disk), path, log.start.index)?;
        let options = received::checking_options();
        let db = Db::open(Arc::clone(self.disk), path, options).map_err(|e| e.to_string())?;
        let state = open_state(self.config, &db, None).map_err(|e| e.to_string())?;
        let index = state.applied();
        let term = state.term();
        if term == 0 && index > log.start.index {
            return Err(format!("the database has no term for its applied index {index}"));
        }
        let meta = SnapshotMeta { index, term, conf_state: state.cluster().conf_state() };
        Ok(Snapshot { meta, data: state.cluster().v2_snapshot().into() })
    }

    /// Keeps a damaged database for later inspection. Does nothing when there is none.
    fn set_aside(&self) -> Result<(), Unrepaired> {
        let path = self.config.db_path();
        let aside = self.config.side_dir().join(SET_ASIDE);
        let failed = |source| BootError::Directory { path: aside.clone(), source };
        if self.disk.exists(&path).map_err(failed)? {
            self.disk.rename(&path, &aside).map_err(failed)?;
            self.disk.sync_dir(&self.config.side_dir()).map_err(failed)?;
            self.disk.sync_dir(&self.config.snap_dir()).map_err(failed)?;
        }
        Ok(())
    }

    /// Candidates for this member's ids: those of each initial member in the flags. The checksums of the log
    /// show which one is right, if any.
    fn likely_owner(&self) -> Vec<Metadata> {
        let flags = InitialCluster::parse(&self.config.initial_cluster).ok();
        let members = flags.and_then(|flags| flags.members(&self.config.initial_cluster_token).ok());
        let members = members.unwrap_or_default();
        let cluster_id = cluster::cluster_id(members.iter().map(|member| member.id));
        members.iter().map(|member| Metadata { node_id: member.id, cluster_id }).collect()
    }

    /// The snapshot records of the readable `.snap` files.
    fn snapshots(&self) -> Result<Vec<SnapshotRecord>, Unrepaired> {
        let dir = self.config.snap_dir();
        let names = snap::list(&**self.disk, &dir).map_err(|error| Unrepaired::Why(error.to_string()))?;
        let read = names.iter().filter_map(|name| snap::read(&**self.disk, &dir.join(name.file_name())).ok());
        let record = |SnapshotMeta { index, term, conf_state }| SnapshotRecord { index, term, conf_state };
        Ok(read.map(|snapshot| record(snapshot.meta)).collect())
    }

    /// The members that can be asked: from the flags, and from conf changes in the log before the damage.
    fn request(&self) -> Result<RepairRequest, Unrepaired> {
        let mut metadata = None;
        let mut urls: BTreeSet<String> = BTreeSet::new();
        let named = self.config.initial_cluster.split(',').filter_map(|pair| pair.split_once('='));
        urls.extend(named.map(|(_, url)| url.trim().to_owned()));
        let mut logged: BTreeMap<MemberId, Vec<String>> = BTreeMap::new();
        // If the damage is in the log, the scan ends there with an error, which is expected.
        let _ = wal::scan(&**self.disk, &self.config.wal_dir(), None, |located| match located.record {
            Record::Metadata(found, _) => metadata = Some(found),
            Record::Entry(entry) if entry.kind == EntryKind::ConfChange => {
                let Ok(wire) = raftpb::ConfChange::decode(entry.data) else { return };
                let Ok(change) = cluster::ConfChange::from_wire(&wire) else { return };
                logged.entry(change.node_id).or_default().extend_from_slice(change.peer_urls());
                if wire.r#type == Some(raftpb::ConfChangeType::ConfChangeRemoveNode as i32) {
                    logged.remove(&change.node_id);
                }
            }
            _ => {}
        });
        let Some(metadata) = metadata else {
            return Err(Unrepaired::Why("the log no longer contains the member id and cluster id".into()));
        };
        // A lone member would wait in vain for removed members, and for its own former addresses.
        logged.remove(&metadata.node_id);
        urls.extend(logged.into_values().flatten());
        for own in &self.config.advertise_peer_urls {
            urls.remove(own);
        }
        let urls = urls.into_iter().collect();
        let founding = FoundingId::load(&self.config.side_dir(), &**self.disk, metadata);
        Ok(RepairRequest { founding, cluster: metadata.cluster_id, member: metadata.node_id, urls })
    }
}
