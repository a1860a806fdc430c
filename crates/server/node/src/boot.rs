//! Starts a member from its data directory.
//!
//! The order and the checks are those of contract/semantics.md 14.14–14.19: locks first, then everything is
//! read and checked before a thread starts or a byte is changed. Entries that may have been acknowledged are
//! never removed: an inconsistent directory is refused, with the reason and a remedy.

mod checksums;
mod claim;
mod convert;
mod defragment;
mod directories;
mod first_flags;
mod forced;
mod founding;
mod judge;
mod keys;
mod lock;
mod membership;
mod outgrown;
mod plaintext;
mod repair;
mod restored;

use std::{
    io,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, sync_channel},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use bolt::{BoltError, Db};
use consensus::{MemLog, RawNode};
use founding::Founding;
use mvcc::{Checkpoint, Restored};
use state::State;
use telemetry::log;
use types::{
    ClusterId, MemberId, bucket,
    mutant::{self, Mutant},
    raft::{Entry, HardState, Snapshot, SnapshotMeta},
};
use vfs::Disk;
use wal::{Metadata, Payloads, Recovered, SnapshotRecord, Wal, WalError, WalOptions, snap};

use crate::{
    api::{
        NodeHandle, Summary,
        input::Input,
        peers::{Alone, PeerAddress, Peers},
    },
    backend_thread::{BackendThread, Install, Reencryptor},
    boot_error::BootError,
    checkpoint_files::CheckpointFiles,
    clock::Clock,
    config::{Config, QUOTA_BYTES_DEFAULT},
    core::{Core, Parts, SnapshotBase},
    database_facts::DbFacts,
    file_size::FileSize,
    inbox::Inbox,
    lease_owners::OwnersFile,
    log_thread::LogThread,
    reader_thread::Reader,
    received,
    release::Release,
    replace,
    space::{Keeper, RoomyDisk, Space},
    worker::Worker,
};

pub use convert::{Conversion, disable_encryption, enable_encryption};
pub(crate) use founding::HasPeers;
pub use founding::check_founding;
pub use keys::open_disk;
pub use plaintext::plaintext_files;
pub use repair::Repairs;

/// A running member.
#[derive(Debug)]
pub struct RunningMember {
    handle: NodeHandle,
    core: Option<JoinHandle<Result<(), String>>>,
    space: Arc<Space>,
    published: Receiver<()>,
}

impl RunningMember {
    /// A handle to this member.
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Waits until the member has published its name and URLs; client listeners may open only then. Returns
    /// `false` when that takes longer than `timeout`, or the member has stopped.
    pub fn wait_published(&self, timeout: Duration) -> bool {
        match self.published.recv_timeout(timeout) {
            Ok(()) => true,
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => false,
        }
    }

    /// Whether it has stopped by itself; [`RunningMember::stop`] returns the reason.
    pub fn has_ended(&self) -> bool {
        let has_ended = self.core.as_ref().is_none_or(JoinHandle::is_finished);
        // `is_finished` gives no memory ordering, but callers go on to read the core's exit reason from the summary.
        std::sync::atomic::fence(std::sync::atomic::Ordering::Acquire);
        has_ended
    }

    /// Stops the member. Everything applied is in the file afterwards.
    ///
    /// # Errors
    /// Why the member could not continue, now or earlier. After a failure such as a full disk, the next start
    /// restores missing data from the log.
    pub fn stop(self) -> Result<(), String> {
        self.end(Input::Stop)
    }

    /// Stops the member as if its process were killed: peers are not notified, and the next start replays the log.
    pub fn kill(self) {
        // The result only reports the kill.
        let _ = self.end(Input::Kill);
    }

    fn end(mut self, how: Input) -> Result<(), String> {
        self.space.stop();
        // Fails only when the member has stopped already.
        let _ = self.handle.inbox.send(how);
        match self.core.take().map(JoinHandle::join) {
            Some(Ok(result)) => result,
            Some(Err(_)) => Err("the core thread has panicked".into()),
            None => Ok(()),
        }
    }
}

/// Starts a member with `config`, without connections to others.
///
/// # Errors
/// See [`BootError`]. Nothing runs then, and all locks are released.
pub fn start(config: Config, disk: Arc<dyn Disk>) -> Result<RunningMember, BootError> {
    start_with(config, disk, HasPeers::No, |_| Ok(Box::new(Alone)))
}

/// Starts a member with `config`; `connect` creates its transport to the other members.
///
/// # Errors
/// See [`BootError`]. Nothing runs then, and all locks are released.
pub fn start_among(
    config: Config,
    disk: Arc<dyn Disk>,
    connect: impl FnOnce(NodeHandle) -> io::Result<Box<dyn Peers>>,
) -> Result<RunningMember, BootError> {
    start_with(config, disk, HasPeers::Yes, connect)
}

/// Whether the directory of `config` has no log yet, in which case starting the member would create one.
///
/// # Errors
/// When the directory cannot be read, or a recovery or conversion of it was interrupted.
pub fn is_new(config: &Config, disk: &dyn Disk) -> Result<bool, BootError> {
    judge::check_not_half_renewed(config, disk)?;
    convert::check_finished(config, disk)?;
    Ok(!wal::exists(disk, &config.wal_dir())?)
}

fn start_with(
    config: Config,
    disk: Arc<dyn Disk>,
    has_peers: HasPeers,
    connect: impl FnOnce(NodeHandle) -> io::Result<Box<dyn Peers>>,
) -> Result<RunningMember, BootError> {
    let ready = make_ready(config, disk, has_peers, Clock::start(), connect)?;
    start_threads(ready)
}

/// A member whose directory is read and checked, before its threads start.
pub(crate) struct Ready {
    /// Lost data that was restored from other members.
    pub(crate) repairs: Repairs,
    pub(crate) parts: Parts,
    pub(crate) log: LogThread,
    pub(crate) backend: BackendThread,
    pub(crate) reader: Reader,
    pub(crate) space: Arc<Space>,
    pub(crate) handle: NodeHandle,
    pub(crate) published: Receiver<()>,
}

pub(crate) fn make_ready(
    config: Config,
    disk: Arc<dyn Disk>,
    has_peers: HasPeers,
    clock: Clock,
    connect: impl FnOnce(NodeHandle) -> io::Result<Box<dyn Peers>>,
) -> Result<Ready, BootError> {
    let space = Arc::new(Space::new(&config, disk));
    let disk: Arc<dyn Disk> = Arc::new(RoomyDisk::new(Arc::clone(&space)));
    let (opened, repairs) = repair::open_repaired(&config, &disk, has_peers)?;
    assemble(config, disk, space, opened, repairs, clock, connect)
}

/// The checked content of a directory.
struct Opened {
    wal: Wal,
    db: Db,
    state: State,
    /// The checkpoint from which `state` was opened, if any.
    checkpoint: Checkpoint,
    metadata: Metadata,
    start: SnapshotRecord,
    hard_state: HardState,
    entries: Vec<Entry>,
    /// Tells which of the entries have no payload.
    report: wal::Report,
    /// The members of the running cluster that this member joins.
    joined: Vec<PeerAddress>,
}

fn open(config: &Config, disk: &Arc<dyn Disk>, has_peers: HasPeers) -> Result<Opened, BootError> {
    keys::check(config, &**disk)?;
    // A refused first start must leave no files.
    if is_new(config, &**disk)? && disk.exists(&config.db_path()).is_ok_and(|exists| !exists) {
        Founding::of(config, has_peers)?;
    }
    let options = wal_options(config);
    let (db, has_log) = directories::prepare(config, &**disk, || {
        if wal::exists(&**disk, &config.wal_dir())? {
            judge::check_db_present(config, &**disk)?;
        }
        keys::save_or_adopt(config, &**disk)?;
        let begun = Instant::now();
        let db = open_backend(config, disk)?;
        // Check again: a conversion may have held the lock, and changed the directory meanwhile.
        keys::check(config, &**disk)?;
        convert::remove_unfinished(config, &**disk)?;
        // While the lock is held, no other process can create a log.
        let has_log = wal::exists(&**disk, &config.wal_dir())?;
        log!(Info, "opened backend db",
            "path" => config.db_path().display().to_string(), "took" => log::duration(begun.elapsed()));
        Ok((db, has_log))
    })?;
    let (checkpoint, restored) = CheckpointFiles::new(config, Arc::clone(disk)).load(&db).unzip();
    let state = open_state(config, &db, restored)?;
    log!(Info, "restore consistentIndex", "index" => state.applied());
    log!(Info, "kvstore restored", "current-rev" => state.store().revision());
    report_quota(config);
    let unlisted = |error: snap::SnapError| BootError::Mismatch(error.to_string());
    snap::remove_leftovers(&**disk, &config.snap_dir()).map_err(unlisted)?;
    if has_log {
        judge::check_not_restored(config, &**disk, state.applied())?;
        let is_locked = |error: &WalError| matches!(error, WalError::Locked { .. });
        // The log starts at the newest snapshot, unless the power failed between writing the `.snap` file and its WAL
        // record.
        let newest = snap::list(&**disk, &config.snap_dir()).map_err(unlisted)?.first().copied();
        let start = newest.map_or(0, |name| name.index);
        let bytes_max =
            if mutant::is_on(Mutant::WholeLogAtStart) { u64::MAX } else { config.memory.spare_log() };
        let payloads = Payloads { applied: state.applied(), bytes_max };
        let open = || Wal::open_from(Arc::clone(disk), &config.wal_dir(), options.clone(), start, payloads);
        let (wal, recovered) =
            match lock::open_when_free(config, &config.wal_dir(), lock::LOG_TIMEOUT, is_locked, open) {
                Err(error) if restored::forget_earlier_log(config, &**disk, &db, &error)? => open()?,
                opened => opened?,
            };
        let opened = resume(config, disk, has_peers, wal, recovered, db, state)?;
        // The database may have been replaced by a received one, which names no checkpoint.
        let checkpoint = checkpoint.filter(|_| opened.db.found_note().is_some()).unwrap_or_default();
        return Ok(Opened { checkpoint, ..opened });
    }
    if state.applied() > 0 {
        return Err(BootError::LogLost(format!(
            "{} holds data up to log index {}, but there is no write-ahead log in {}; specify the right --wal-dir, or, if other members are running, start with --replace-lost-member",
            config.db_path().display(),
            state.applied(),
            config.wal_dir().display()
        )));
    }
    let founding = Founding::of(config, has_peers)?;
    replace::begin(config, &**disk, founding.metadata.node_id)?;
    claim::set_awaited(config, &**disk, founding.restored)?;
    let wal = Wal::create(Arc::clone(disk), &config.wal_dir(), founding.metadata, options)?;
    begin(wal, db, state, founding)
}

fn wal_options(config: &Config) -> WalOptions {
    WalOptions {
        side_dir: Some(config.wal_side_dir()),
        room_bytes: config.reserve_bytes,
        segment_bytes: config.segment_bytes,
    }
}

fn report_quota(config: &Config) {
    let name = "v3-applier";
    let size = config.quota_reported;
    match config.quota_bytes {
        None => {
            log!(Info, "disabled backend quota", "quota-name" => name, "quota-size-bytes" => size);
        }
        Some(bytes) => {
            let message = if bytes == QUOTA_BYTES_DEFAULT {
                "enabled backend quota with default value"
            } else {
                "enabled backend quota"
            };
            log!(Info, message,
                "quota-name" => name, "quota-size-bytes" => size, "quota-size" => log::size(bytes));
        }
    }
}

fn open_backend(config: &Config, disk: &Arc<dyn Disk>) -> Result<Db, BootError> {
    let path = config.db_path();
    let failed = |source| BootError::backend(&path, source);
    let options = bolt::Options {
        cache_bytes: config.backend_cache_bytes,
        side_dir: Some(config.side_dir()),
        seed: config.seed,
        ..bolt::Options::default()
    };
    let open = || Db::open(Arc::clone(disk), &path, options.clone());
    let is_locked = |error: &BoltError| matches!(error, BoltError::Locked { .. });
    let mut db = lock::open_when_free(config, &path, Duration::MAX, is_locked, open).map_err(failed)?;
    let present = db.snapshot().buckets().map_err(failed)?;
    let missing = bucket::ALL.iter().filter(|name| !present.iter().any(|p| p == *name));
    let mut changed = false;
    for name in missing {
        db.create_bucket(name).map_err(failed)?;
        changed = true;
    }
    if changed {
        db.commit().map_err(failed)?;
    }
    Ok(db)
}

fn open_state(config: &Config, db: &Db, restored: Option<Restored>) -> Result<State, BootError> {
    let election_ticks = config.election_ticks;
    let settings = state::Settings {
        server_version: config.release.version(),
        learners_max: config.learners_max,
        leases: lease::Config {
            ttl_secs_min: lease::ttl_min_secs(election_ticks, config.tick),
            revoke_retry: config.request_timeout(),
            ..lease::Config::default()
        },
        lease_checkpoint_persist: config.lease_checkpoint_persist,
    };
    let state = match restored {
        Some(restored) => State::open_from(db.snapshot(), settings, restored)?,
        None => keys::decrypting_ahead(config, db, || State::open(db.snapshot(), settings))?,
    };
    state
        .cluster()
        .check(config.release.version())
        .map_err(|error| membership::explain(error, config, &state))?;
    cluster::check_storage_version(state.storage_version(), config.release.version())?;
    Ok(state)
}

/// Replaces the database by the one received for `index`, and opens it. The received file may contain later
/// entries, because it may have been in use already (see [`received::find`]).
///
/// # Errors
/// When the disk fails, or the file contains fewer entries.
fn take_received(config: &Config, disk: &Arc<dyn Disk>, index: u64) -> Result<(Db, State), BootError> {
    received::put_in_place(config, &**disk, index)?;
    let db = open_backend(config, disk)?;
    let state = open_state(config, &db, None)?;
    if state.applied() < index {
        return Err(BootError::Mismatch(format!(
            "the database received from the leader ({}) holds the log up to index {}, not {index} as the leader said; move the data directory away, and start with --replace-lost-member",
            config.db_path().display(),
            state.applied()
        )));
    }
    Ok((db, state))
}

/// Writes the first entries of a new cluster, already committed. A member that joins a cluster gets its
/// entries from the others.
fn begin(mut wal: Wal, db: Db, state: State, founding: Founding) -> Result<Opened, BootError> {
    let Founding { metadata, entries, joined, .. } = founding;
    let hard_state = match entries.len() as u64 {
        0 => HardState::default(),
        commit => HardState { term: 1, vote: 0, commit },
    };
    if !entries.is_empty() {
        wal.append(&entries, hard_state)?;
    }
    wal.sync()?;
    wal.sync_side();
    log!(Info, "starting local member", "local-member-id" => metadata.node_id.to_string(), "cluster-id" => metadata.cluster_id.to_string());
    Ok(Opened {
        wal,
        db,
        state,
        checkpoint: Checkpoint::default(),
        metadata,
        start: SnapshotRecord::default(),
        hard_state,
        entries,
        report: wal::Report::default(),
        joined,
    })
}

/// Checks an existing log and database.
fn resume(
    config: &Config,
    disk: &Arc<dyn Disk>,
    has_peers: HasPeers,
    mut wal: Wal,
    recovered: Recovered,
    db: Db,
    state: State,
) -> Result<Opened, BootError> {
    let Recovered { start, hard_state, entries, report, .. } = &recovered;
    if let Some(torn) = &report.torn {
        log!(Warn, "truncated a write torn by a power loss; it was never acknowledged",
            "segment" => torn.segment.clone(), "offset" => torn.offset, "bytes" => torn.bytes, "what" => torn.what.clone());
    }
    let applied = state.applied();
    let last = entries.last().map_or(start.index, |entry| entry.index);
    if last == 0 && applied == 0 && *hard_state == HardState::default() {
        // The power failed between the creation of the log and its first entries.
        let given = replace::was_begun(config, &**disk, recovered.metadata.node_id)?
            || claim::awaited(config, &**disk).is_some();
        let founding = Founding::again(config, has_peers, recovered.metadata, given)?;
        return begin(wal, db, state, founding);
    }
    let (db, state) = if start.index > applied
        && let Some(index) = received::find(config, disk, start.index)?
    {
        // The last run ended after a leader's snapshot was recorded in the log, but before its database was
        // installed.
        log!(Info, "recovering the database from a leader's snapshot", "snapshot-index" => start.index);
        drop((db, state));
        take_received(config, disk, index)?
    } else {
        (db, state)
    };
    let applied = state.applied();
    judge::check_pair(config, &**disk, DbFacts::of(&state), &recovered)?;
    outgrown::check(config, &state, &recovered)?;
    // Remove any other received databases: the log does not need them, and the raft messages that came with them were
    // lost when the last run ended.
    received::remove_below(&config.snap_dir(), &**disk, u64::MAX)?;
    membership::warn_of_v2_keys(config, &**disk, state.storage_version(), &recovered);
    first_flags::warn(config, state.cluster(), recovered.metadata);
    let Recovered { metadata, start, hard_state, mut entries, report, .. } = recovered;
    // etcd does not sync a hard state that only moves the commit index, but everything in the database is
    // committed.
    let mut hard_state = HardState { commit: hard_state.commit.max(applied), ..hard_state };
    if config.force_new_cluster {
        hard_state = forced::forget_others(config, &mut wal, &state, metadata, hard_state, &mut entries)?;
    } else {
        log!(Info, "restarting local member",
            "cluster-id" => metadata.cluster_id.to_string(), "local-member-id" => metadata.node_id.to_string(),
            "commit-index" => hard_state.commit, "applied-index" => applied);
    }
    let checkpoint = Checkpoint::default();
    Ok(Opened {
        wal,
        db,
        state,
        checkpoint,
        metadata,
        start,
        hard_state,
        entries,
        report,
        joined: Vec::new(),
    })
}

fn report_starting(state: &State, release: Release, member_id: MemberId, cluster_id: ClusterId) {
    let member = member_id.to_string();
    let release = release.text();
    match state.cluster().version() {
        Some(version) => log!(Info, "starting etcd server",
            "local-member-id" => member, "local-server-version" => release,
            "cluster-id" => cluster_id.to_string(), "cluster-version" => version.cluster_text()),
        None => log!(Info, "starting etcd server",
            "local-member-id" => member, "local-server-version" => release,
            "cluster-version" => "to_be_decided"),
    }
}

/// Starts raft, and assembles the parts of the member.
fn assemble(
    config: Config,
    disk: Arc<dyn Disk>,
    space: Arc<Space>,
    opened: Opened,
    repairs: Repairs,
    clock: Clock,
    connect: impl FnOnce(NodeHandle) -> io::Result<Box<dyn Peers>>,
) -> Result<Ready, BootError> {
    let Opened {
        wal,
        mut db,
        mut state,
        checkpoint,
        metadata,
        start,
        hard_state,
        mut entries,
        report,
        joined,
    } = opened;
    let committed = &entries[..entries.partition_point(|entry| entry.index <= hard_state.commit)];
    let founding = claim::at_start(&config, &*disk, metadata, &state, committed)?;
    // If etcd has written the database, it may also have run on a restored log, beside the old files of this member.
    let stored_for = founding.id().filter(|_| !db.has_unstored_checksums());
    let samples = claim::samples(&config, &*disk, metadata, stored_for, (start.index, start.term), committed);
    let owners_file = OwnersFile::new(&config, Arc::clone(&disk));
    let lease_owners = owners_file.load(&state);
    let checkpoints = CheckpointFiles::new(&config, Arc::clone(&disk));
    checkpoints.keep_only(checkpoint.name(), &mut db);
    checksums::store(&config, &*disk, &mut db, &mut state)?;
    defragment::defragment_if_due(&config, &mut db, &mut state)
        .map_err(|source| BootError::Backend { path: config.db_path(), source })?;
    let (member_id, cluster_id): (MemberId, ClusterId) = (metadata.node_id, metadata.cluster_id);
    let last_snapshot = start.index;
    // Raft must never send an entry without its payload. A member that lacks one of them gets the database.
    let hollow = entries.partition_point(|entry| entry.index <= report.dropped_up_to);
    let (index, term) =
        entries.drain(..hollow).next_back().map_or((start.index, start.term), |last| (last.index, last.term));
    let log_bytes = report.dropped_bytes + types::raft::data_len(&entries);
    let meta = SnapshotMeta { index, term, conf_state: state.cluster().conf_state() };
    let data = state.membership();
    let log = MemLog::restore(hard_state, Snapshot { meta, data }, entries)
        .map_err(|e| BootError::Raft(e.to_string()))?;
    let raft_config = consensus::Config {
        election_ticks: config.election_ticks,
        applied: state.applied(),
        message_bytes_max: config.append_bytes_max,
        // A follower whose syncs are slow still gets each entry at once, and can serve from memory.
        inflight_messages_max: 4096,
        inflight_bytes_max: 512 << 20,
        pre_vote: config.pre_vote,
        // At low write rates, acknowledgements of commits would be a quarter of all messages.
        acknowledge_commits: false,
        reader_confirms: true,
        seed: config.seed,
        ..consensus::Config::new(member_id.0)
    };
    report_starting(&state, config.release, member_id, cluster_id);
    let raft = RawNode::new(raft_config, log).map_err(|e| BootError::Raft(e.to_string()))?;
    let inbox = Arc::new(Inbox::default());
    let install: Install = {
        let config = config.clone();
        let disk = Arc::clone(&disk);
        Box::new(move |index| {
            let (mut db, mut state) = take_received(&config, &disk, index).map_err(|e| e.to_string())?;
            if state.applied() == index {
                checksums::store(&config, &*disk, &mut db, &mut state).map_err(|e| e.to_string())?;
                return Ok((db, state));
            }
            // The database is ahead of `index`, where the running raft node would continue. A restart resolves this,
            // because it continues from the stored state.
            let held = state.applied();
            Err(format!(
                "the database that the leader sent for index {index} holds the log up to index {held}; restart the member"
            ))
        })
    };
    let base = {
        let index = state.applied();
        let term = state.term();
        let meta = SnapshotMeta { index, term, conf_state: state.cluster().conf_state() };
        SnapshotBase { meta, membership: state.membership() }
    };
    space.serve(&inbox, wal.preparer());
    // Check the free space before the first request, because the disk may be full.
    space.look();
    let summary = Arc::new(Summary::new(member_id, cluster_id, config.name.clone(), config.release));
    let handle = NodeHandle::new(Arc::clone(&inbox), Arc::clone(&summary));
    let peers = connect(handle.clone()).map_err(BootError::Peers)?;
    peers.claim_founding(founding);
    peers.claim_log(&samples);
    let (published, published_receiver) = sync_channel(1);
    let snap_dir = config.snap_dir();
    let keys = cipher::keys_of(&*disk);
    let reencryptor = Reencryptor::new(&disk, snap_dir.clone(), space.gauge());
    let reader = Reader::new(Arc::clone(&disk), config.wal_dir(), Arc::clone(&inbox));
    let parts = Parts {
        keys,
        member_id,
        cluster_id,
        raft,
        hard_state,
        state,
        checkpoint,
        joined,
        committed: (db.snapshot(), FileSize::of(&db)),
        base,
        last_snapshot,
        log_bytes,
        founding,
        samples,
        lease_owners,
        log: Worker::default(),
        backend: Worker::default(),
        reader: Worker::default(),
        peers,
        summary,
        clock: clock.clone(),
        gauge: space.gauge(),
        published,
        config,
    };
    Ok(Ready {
        repairs,
        parts,
        log: LogThread::new(wal, disk, snap_dir, Arc::clone(&inbox)),
        backend: BackendThread::new(
            db,
            install,
            reencryptor,
            owners_file,
            checkpoints,
            clock,
            Arc::clone(&inbox),
        ),
        reader,
        space,
        handle,
        published: published_receiver,
    })
}

/// Starts a thread for each worker.
fn start_threads(ready: Ready) -> Result<RunningMember, BootError> {
    let Ready { repairs: _, mut parts, mut log, backend, reader, space, handle, published } = ready;
    let failed = BootError::Thread;
    log.start_workers().map_err(failed)?;
    parts.log.start("log", log).map_err(failed)?;
    parts.backend.start("backend", backend).map_err(failed)?;
    parts.reader.start("reader", reader).map_err(failed)?;
    let kept = Arc::clone(&space);
    let inbox = Arc::clone(&handle.inbox);
    let body = move || {
        let _keeper = Keeper::start(Arc::clone(&kept));
        Core::new(parts).run(&inbox, &kept)
    };
    let core = std::thread::Builder::new()
        .name("core".into())
        .stack_size(proto::STACK_BYTES)
        .spawn(telemetry::scope::inherit(body))
        .map_err(failed)?;
    Ok(RunningMember { handle, core: Some(core), space, published })
}
