//! Assembles the core from the parts prepared at startup.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use state::State;
use types::{
    ClusterId, LeaseId, MemberId,
    mutant::{self, Mutant},
    raft::HardState,
};
use watch::Hub;

use super::{
    Core, Raft, SnapshotBase,
    apply_queue::ApplyQueue,
    auto_compaction::AutoCompactor,
    barrier::ReadBarrier,
    checkpoints::Checkpoints,
    compaction::Compaction,
    founding::Founding,
    identity::Identities,
    large_reads::LargeReads,
    leadership::Leadership,
    leases::LeaseDriver,
    limits::Limits,
    local::Local,
    membership::Membership,
    meters::{self, Meters},
    outbox::Outbox,
    persist::Persist,
    proposals::Proposals,
    publish::Publisher,
    request_id::RequestIds,
    rotation::Rotation,
    tokens::Tokens,
    watches::Watches,
};
use crate::{
    api::{
        Summary,
        peers::{PeerAddress, Peers},
    },
    backend_thread::BackendJob,
    clock::Clock,
    config::{Config, TokenKind},
    file_size::FileSize,
    founding_id::FoundingClaim,
    log_samples::LogSamples,
    log_thread::{Journal, LogJob},
    reader_thread::ReadJob,
    space::Gauge,
    worker::Worker,
};

/// The parts prepared at startup.
pub(crate) struct Parts {
    pub(crate) config: Config,
    pub(crate) member_id: MemberId,
    pub(crate) cluster_id: ClusterId,
    pub(crate) raft: Raft,
    pub(crate) hard_state: HardState,
    pub(crate) state: State,
    /// The checkpoint from which `state` was opened, if any.
    pub(crate) checkpoint: mvcc::Checkpoint,
    /// The members of the running cluster that this one joins.
    pub(crate) joined: Vec<PeerAddress>,
    /// The last state of the database on disk, and its size.
    pub(crate) committed: (bolt::Snapshot, FileSize),
    pub(crate) base: SnapshotBase,
    /// Index of the last raft snapshot.
    pub(crate) last_snapshot: u64,
    /// Size of the entries after it, in memory or not.
    pub(crate) log_bytes: u64,
    pub(crate) founding: FoundingClaim,
    pub(crate) samples: LogSamples,
    pub(crate) lease_owners: BTreeMap<LeaseId, String>,
    pub(crate) log: Worker<LogJob>,
    pub(crate) backend: Worker<BackendJob>,
    pub(crate) reader: Worker<ReadJob>,
    pub(crate) peers: Box<dyn Peers>,
    pub(crate) summary: Arc<Summary>,
    pub(crate) clock: Clock,
    pub(crate) gauge: Gauge,
    /// The keys of an encrypted directory.
    pub(crate) keys: Option<Arc<cipher::Keys>>,
    pub(crate) published: SyncSender<()>,
}

impl Core {
    pub(crate) fn new(parts: Parts) -> Core {
        let Parts { config, member_id, raft, state, summary, clock, .. } = parts;
        let now = clock.now();
        let token_ttl = match config.tokens {
            TokenKind::Simple { ttl } => ttl,
            TokenKind::Signed | TokenKind::None => Duration::ZERO,
        };
        let limits = watch::Limits::for_request_bytes(config.request_bytes_max)
            .with_large_replies(config.memory.large_replies as usize);
        let limits = watch::Limits {
            large_rows: config.work_limits.slice_rows,
            queued_bytes_max: config.watch_queue_bytes_max,
            ..limits
        };
        let hub = Hub::new(limits, state.store().revision(), state.store().compacted());
        let auto = AutoCompactor::new(config.auto_compaction, now);
        let backend = parts.backend;
        let last_snapshot = parts.last_snapshot;
        let id_seed = if mutant::is_on(Mutant::ProposalIdsAgain) { 0 } else { config.seed };
        let mut core = Core {
            outbox: Outbox::default(),
            journal: Journal::new(parts.log, parts.hard_state, parts.log_bytes),
            persist: Persist::new(backend, parts.committed, parts.base, last_snapshot, parts.gauge),
            peers: parts.peers,
            leadership: Leadership::new(&config, now),
            identities: Identities::new(Tokens::new(token_ttl, summary.holders().clone())),
            proposals: Proposals::new(RequestIds::new(member_id.0, id_seed, clock.unix_ms())),
            limits: Limits::new(&config, &state, parts.lease_owners, now),
            barrier: ReadBarrier::new(member_id.0, config.seed),
            large_reads: LargeReads::new(parts.reader),
            apply_queue: ApplyQueue::default(),
            watches: Watches::new(hub),
            leases: LeaseDriver::default(),
            compaction: Compaction::new(auto, &state, now),
            checkpoints: Checkpoints::new(parts.checkpoint, parts.keys.clone()),
            membership: Membership::new(parts.joined, Publisher::new(parts.published)),
            meters: Meters::default(),
            founding: Founding::new(parts.founding, parts.samples),
            rotation: Rotation::new(parts.keys),
            local: Local { config, member_id, cluster_id: parts.cluster_id, clock, now, summary },
            raft,
            state,
            stopping: None,
        };
        if let Some((cluster, stored)) = core.state.cluster().version().zip(core.state.storage_version())
            && cluster < stored
        {
            // The previous process may have exited before the log was shortened.
            core.persist.version_lowered(core.state.applied());
        }
        core.state.set_limits(core.local.config.work_limits);
        core.watches.refresh_header(&core.state, &core.local);
        meters::show_facts(&core.state, &core.local);
        core
    }
}
