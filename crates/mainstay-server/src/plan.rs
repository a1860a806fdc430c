//! Converts settings to the configuration of the member and its network servers.

pub(crate) mod dry_start;
pub(crate) mod trial;

use std::{
    hash::{BuildHasher, RandomState},
    path::PathBuf,
    sync::Arc,
};

use anyhow::{Result, anyhow};
use config::{ClusterState, Emulate, Gate, Settings, TlsVersion, Url};
use node::Release;
use rustix::process::{Resource, getrlimit};

use crate::{
    chores::corruption::Checks,
    configure::tokens,
    membership::peers::{self, PeerPlan},
    serving::network::Network,
};

/// Maximum number of network threads without `--network-threads`. They spend up to ten times as long on a request as
/// the core does, so more threads would rarely have work.
const NETWORK_THREADS_MAX: usize = 16;

/// Lower bound of the limit on bytes in flight (requests and replies), however little memory there is.
const BYTES_IN_FLIGHT_MIN: usize = 32 << 20;

/// Number of file descriptors that are reserved for the member itself (contract/semantics.md 9.14).
const OWN_FILES: usize = 150;

/// Everything that is needed to start a server.
pub(crate) struct Plan {
    /// The configuration of the member.
    pub(crate) node: node::Config,
    /// The connections to other members; `None` if there are none.
    pub(crate) peers: Option<PeerPlan>,
    /// The corruption checks, which compare this member with the others.
    pub(crate) checks: Checks,
    /// The configuration of the network servers, without their pages and log messages.
    pub(crate) network: Network,
}

/// Creates the plan of a server with these settings.
///
/// # Errors
/// Fails if the key for tokens or the pair in `--client-cert-file` is invalid.
pub(crate) fn plan(settings: &Settings) -> Result<Plan> {
    check_own_certificate(settings)?;
    let (tokens, kind) = tokens::tokens(&settings.auth)?;
    let node = node::Config { tokens: kind, ..node(settings) };
    let mut network = Network { tokens, ..network(settings) };
    network.listen.distrust = crate::trust::kept::distrust(&node.data_dir);
    let peers = Some(peers::plan_with(settings, network.listen.distrust.clone()));
    Ok(Plan { node, peers, checks: checks(settings), network })
}

/// Checks the certificate in `--client-cert-file` at startup. etcd does too, because its gateway connects with that
/// certificate. Mainstay only uses the certificate to replace a member.
fn check_own_certificate(settings: &Settings) -> Result<()> {
    let tls = &settings.client_tls;
    let listeners = &settings.listeners;
    let mut listens = listeners.client.iter().chain(&listeners.client_http).chain(&listeners.metrics);
    let secure = listens.any(|url| url.scheme().is_tls());
    if let Some((cert, key)) = tls.client_cert.as_ref().zip(tls.client_key.as_ref()).filter(|_| secure) {
        client::certificate(cert, key).map_err(|error| anyhow!("--client-cert-file: {error}"))?;
    }
    Ok(())
}

/// Creates the plan for starting the same server again in this process.
///
/// # Errors
/// Like [`plan`].
pub(crate) fn plan_again(settings: &mut Settings) -> Result<Plan> {
    // This flag applies to a single start, because members may have been added since.
    settings.storage.force_new_cluster = false;
    plan(settings)
}

fn checks(settings: &Settings) -> Checks {
    let Settings { checks, gates, .. } = settings;
    Checks {
        initial: gates.enabled(Gate::InitialCorruptCheck),
        periodic: checks.corrupt_check,
        compaction: gates.enabled(Gate::CompactHashCheck).then_some(checks.compact_hash_check),
    }
}

fn texts(urls: &[Url]) -> Vec<String> {
    urls.iter().map(Url::to_string).collect()
}

fn node(settings: &Settings) -> node::Config {
    let Settings { member, cluster, raft, storage, limits, compaction, checks, gates, .. } = settings;
    let features = gates.all().map(|(facts, on)| (facts.name.to_string(), facts.stage.to_string(), on));
    let defaults = node::Config::new(&member.name, &member.data_dir);
    let memory = crate::configure::memory::limit();
    node::Config {
        wal_dir: member.wal_dir.clone().map(named),
        initial_cluster: cluster.initial.clone(),
        initial_cluster_token: cluster.token.clone(),
        advertise_peer_urls: texts(&cluster.advertise_peer),
        advertise_client_urls: texts(&cluster.advertise_client),
        join_existing: cluster.state == ClusterState::Existing,
        force_new_cluster: storage.force_new_cluster,
        unsafe_no_fsync: storage.unsafe_no_fsync,
        defragment_from_bytes: Some(storage.bootstrap_defrag_threshold_megabytes)
            .filter(|megabytes| *megabytes > 0)
            .map(|megabytes| megabytes.saturating_mul(1 << 20)),
        strict_reconfig_check: cluster.strict_reconfig_check,
        pre_vote: raft.pre_vote,
        zone: settings.placement.zone.clone(),
        leader_priority: settings.placement.leader_priority,
        warning_quorum_round_trip: settings.placement.warning_quorum_round_trip,
        initial_election_tick_advance: raft.initial_election_tick_advance,
        release: match member.emulate {
            Emulate::V3_7 => Release::V3_7,
            Emulate::V3_6 => Release::V3_6,
        },
        tick: raft.tick,
        election_ticks: raft.election_ticks,
        snapshot_count: storage.snapshot_count,
        snapshot_catchup_entries: storage.snapshot_catchup_entries,
        wals_max: size(storage.wals_max),
        snaps_max: size(storage.snapshots_max),
        quota_bytes: storage.quota_bytes,
        quota_reported: storage.quota_reported,
        backend_batch_interval: storage.backend_batch_interval,
        backend_batch_age: storage.backend_batch_age.unwrap_or(node::Config::BATCH_AGE),
        backend_batch_limit: size(storage.backend_batch_limit),
        request_bytes_max: size(limits.request_bytes_max),
        work_limits: work_limits(memory),
        memory: node::MemoryShares::of(memory),
        backend_cache_bytes: size(queue_bytes_max(defaults.backend_cache_bytes as u64, memory, 8)),
        log_queue_bytes_max: queue_bytes_max(defaults.log_queue_bytes_max, memory, 8),
        unflushed_bytes_max: queue_bytes_max(defaults.unflushed_bytes_max, memory, 4),
        watch_queue_bytes_max: size(queue_bytes_max(defaults.watch_queue_bytes_max as u64, memory, 16)),
        compaction_batch_limit: size(compaction.batch_limit),
        compaction_hashes_compared: gates.enabled(Gate::CompactHashCheck),
        checkpoint_from_bytes: std::env::var("MAINSTAY_TEST_CHECKPOINT_BYTES")
            .ok()
            .and_then(|bytes| bytes.parse().ok())
            .unwrap_or(defaults.checkpoint_from_bytes),
        compaction_sleep: compaction.sleep,
        auto_compaction: match compaction.auto {
            config::AutoCompaction::Off => node::AutoCompaction::Off,
            config::AutoCompaction::Periodic(period) => node::AutoCompaction::Periodic(period),
            config::AutoCompaction::Revision(count) => node::AutoCompaction::Revision(count),
        },
        progress_notify_interval: checks.watch_progress_notify,
        lease_checkpoint: gates.enabled(Gate::LeaseCheckpoint),
        fast_lease_keep_alive: gates.enabled(Gate::FastLeaseKeepAlive),
        lease_checkpoint_persist: gates.enabled(Gate::LeaseCheckpointPersist),
        learners_max: cluster.learners_max,
        end_revoked_watches: settings.auth.end_revoked_watches,
        warning_apply: settings.monitoring.warning_apply,
        features: features.collect(),
        seed: seed(),
        ..defaults
    }
}

/// Replaces a path that ends with `.` or `..` by a path that ends with the directory's name. When a lost member is
/// replaced, the name is needed to derive a new directory name.
fn named(dir: PathBuf) -> PathBuf {
    if dir.file_name().is_some() { dir } else { dir.canonicalize().unwrap_or(dir) }
}

/// Converts a setting to a `usize`. Values that do not fit mean no limit.
fn size(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// A different number for each start. It randomizes election timeouts, and makes names unique.
fn seed() -> u64 {
    RandomState::new().hash_one(std::time::SystemTime::now())
}

fn listener(url: &Url, traffic: rpc::Traffic) -> rpc::Listener {
    let address = if url.scheme().is_unix() {
        rpc::Address::Unix(url.address().into())
    } else {
        rpc::Address::Tcp(url.address().to_string())
    };
    rpc::Listener { address, secure: url.scheme().is_tls(), traffic }
}

/// The listeners, starting with those for other members.
fn listen(settings: &Settings) -> rpc::Listen {
    let listeners = &settings.listeners;
    let traffic = if listeners.client_http.is_empty() { rpc::Traffic::All } else { rpc::Traffic::Grpc };
    let groups = [
        (&listeners.peer, rpc::Traffic::Peer),
        (&listeners.client, traffic),
        (&listeners.client_http, rpc::Traffic::Http),
        (&listeners.metrics, rpc::Traffic::Metrics),
    ];
    let mut all = Vec::new();
    for (urls, traffic) in groups {
        for url in urls {
            all.push(listener(url, traffic));
        }
    }
    let peer_tls = tls(&settings.peer_tls, settings)
        .map(|tls| rpc::Tls { check_origin: !settings.peer_tls.skip_san_check, ..tls });
    rpc::Listen {
        listeners: all,
        client_tls: tls(&settings.client_tls, settings),
        peer_tls,
        members: settings.is_given("certs-dir").then_some(config::certs_dir::MEMBERS),
        reuse_port: listeners.reuse_port,
        ..rpc::Listen::default()
    }
}

fn network(settings: &Settings) -> Network {
    let listeners = &settings.listeners;
    let keepalive = &listeners.keepalive;
    Network {
        listen: listen(settings),
        limits: rpc::Limits {
            request_bytes_max: size(settings.limits.request_bytes_max),
            txn_ops_max: size(settings.limits.txn_ops_max),
            streams_max: settings.limits.streams_max,
            connections_max: connections_max(),
            bytes_in_flight_max: bytes_in_flight_max(crate::configure::memory::limit()),
            peer_write_timeout: settings.raft.write_timeout,
            ..rpc::Limits::default()
        },
        network_threads: settings.limits.network_threads.unwrap_or_else(network_threads),
        keepalive: rpc::Keepalive {
            min_time: keepalive.min_time,
            interval: keepalive.interval,
            timeout: keepalive.timeout,
        },
        bcrypt_cost: settings.auth.bcrypt_cost,
        tokens: Arc::default(),
        extensive_metrics: settings.monitoring.extensive_metrics,
        profiles: settings.monitoring.pprof,
        cors: listeners.cors.clone(),
        host_whitelist: listeners.host_whitelist.clone(),
        gateway: listeners.grpc_gateway,
        gateway_cert_auth: settings.auth.gateway_cert_auth,
        audit: settings.monitoring.audit.clone(),
        tracing: settings.monitoring.tracing.clone(),
        slow: rpc::Slow {
            unary: settings.monitoring.warning_unary_request,
            read: settings.monitoring.warning_apply,
        },
        ui: settings.monitoring.ui,
    }
}

/// The default configuration of the servers, without listeners.
pub(crate) fn network_defaults() -> Network {
    Network {
        listen: rpc::Listen::default(),
        limits: rpc::Limits::default(),
        network_threads: network_threads(),
        keepalive: rpc::Keepalive::default(),
        bcrypt_cost: 10,
        tokens: Arc::default(),
        extensive_metrics: false,
        profiles: false,
        cors: Vec::new(),
        host_whitelist: Vec::new(),
        gateway: true,
        gateway_cert_auth: false,
        audit: None,
        tracing: None,
        slow: rpc::Slow::default(),
        ui: false,
    }
}

/// Maximum number of connections, so that enough file descriptors remain for the member itself.
fn connections_max() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let max = usize::try_from(files).unwrap_or(usize::MAX).saturating_sub(OWN_FILES);
    max.clamp(1, rpc::Limits::default().connections_max)
}

/// Maximum total size of the requests and replies in flight: at most a quarter of the process's memory limit.
fn bytes_in_flight_max(memory: Option<u64>) -> usize {
    let max = rpc::Limits::default().bytes_in_flight_max;
    memory.map_or(max, |bytes| size(bytes / 4).clamp(BYTES_IN_FLIGHT_MIN, max))
}

/// The size of a queue: `default`, or the process's memory limit divided by `divisor` if that is less.
fn queue_bytes_max(default: u64, memory: Option<u64>, divisor: u64) -> u64 {
    const QUEUE_BYTES_MIN: u64 = 16 << 20;
    memory.map_or(default, |bytes| (bytes / divisor).max(QUEUE_BYTES_MIN).min(default))
}

/// Sorted lists get at most three eighths of the process's memory limit.
fn work_limits(memory: Option<u64>) -> node::WorkLimits {
    let usual = node::WorkLimits::default();
    let share = memory.map_or(usize::MAX, |bytes| size(bytes / 8 * 3));
    node::WorkLimits { sorted_bytes: usual.sorted_bytes.min(share), ..usual }
}

/// Reserves one CPU each for the core and the log thread, if there are enough.
fn network_threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    processors.saturating_sub(2).clamp(1, NETWORK_THREADS_MAX)
}

fn tls(tls: &config::Tls, settings: &Settings) -> Option<rpc::Tls> {
    let policy = &settings.tls_policy;
    let cert = tls.cert.clone()?;
    let key = tls.key.clone()?;
    let version = |version: TlsVersion| match version {
        TlsVersion::Tls12 => rpc::TlsVersion::Tls12,
        TlsVersion::Tls13 => rpc::TlsVersion::Tls13,
    };
    Some(rpc::Tls {
        cert,
        key,
        trusted_ca: tls.trusted_ca.clone(),
        cert_optional: false,
        client_cert_auth: tls.client_cert_auth,
        crl: tls.crl.clone(),
        allowed_hostnames: tls.allowed_hostnames.clone(),
        allowed_common_names: tls.allowed_cns.clone(),
        check_origin: false,
        cipher_suites: policy.cipher_suites.clone(),
        version_min: policy.version_min.map(version),
        version_max: policy.version_max.map(version),
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use config::{Command, Sources};

    use super::*;

    #[test]
    fn a_directory_has_a_name() {
        assert_eq!(named("logs/wal".into()), PathBuf::from("logs/wal"));
        assert!(named(".".into()).file_name().is_some());
    }

    #[test]
    fn forcing_a_new_cluster_is_not_repeated() {
        let args = ["etcd".to_owned(), "--force-new-cluster".to_owned()];
        let sources = Sources {
            args: &args,
            variables: &[],
            read: &|_| Err(io::ErrorKind::NotFound.into()),
            default_host: &|| Err("there is none".into()),
        };
        let Ok(Command::Start(mut settings)) = config::load(&sources) else { panic!("they start a member") };
        assert!(plan(&settings).unwrap().node.force_new_cluster);
        assert!(!plan_again(&mut settings).unwrap().node.force_new_cluster);
    }
}
