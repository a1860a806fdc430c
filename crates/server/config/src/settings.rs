//! The typed, checked and immutable settings of a member.

mod build;
mod cluster;
mod compaction;
mod discovery;
mod encryption;
mod in_force;
mod log;
mod placement;
mod tls;
mod validate;

use std::{path::PathBuf, time::Duration};

use usertext::secret::Secret;

use crate::{gates::Gates, notice::Notice, url::Url, values::Values};

pub use self::{
    cluster::{Cluster, ClusterState},
    compaction::{AutoCompaction, Compaction},
    discovery::{Discovery, DiscoveryService},
    encryption::Encryption,
    log::{Log, LogFormat, LogLevel, LogOutput, Rotation},
    placement::Placement,
    tls::{Tls, TlsPolicy, TlsVersion},
};

pub(crate) use self::{
    build::{Context, Failure, build},
    tls::open_error,
    validate::Problem,
};

/// All settings of a member. Only [`crate::load`] creates them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The member.
    pub member: MemberSettings,
    /// Its cluster.
    pub cluster: Cluster,
    /// The timing of raft.
    pub raft: Raft,
    /// Its zone and its priority as a leader.
    pub placement: Placement,
    /// Data directories and files.
    pub storage: Storage,
    /// Limits for requests.
    pub limits: Limits,
    /// The listeners, and which clients they accept.
    pub listeners: Listeners,
    /// TLS for clients.
    pub client_tls: Tls,
    /// TLS for other members.
    pub peer_tls: Tls,
    /// TLS versions and cipher suites, for both clients and peers.
    pub tls_policy: TlsPolicy,
    /// Authentication.
    pub auth: Auth,
    /// The log.
    pub log: Log,
    /// Compactions.
    pub compaction: Compaction,
    /// Metrics, profiles, warnings, traces and the audit log.
    pub monitoring: Monitoring,
    /// Automatic backups; `None` if disabled.
    pub backup: Option<Backup>,
    /// Encryption at rest; `None` if disabled.
    pub encryption: Option<Encryption>,
    /// Corruption checks and other periodic work.
    pub checks: Checks,
    /// The feature gates.
    pub gates: Gates,
    /// Messages to log in this order when the log is available.
    pub notices: Vec<Notice>,
    /// Settings for encryption, TLS and backups that have no effect.
    pub ignored: Vec<Ignored>,
    /// The file that the settings are from.
    pub config_file: Option<PathBuf>,
    /// The arguments and the variables that it was loaded from.
    pub(crate) origin: Secret<Origin>,
    /// The values of all flags.
    pub(crate) values: Values,
}

pub(crate) type Origin = (Vec<String>, Vec<(String, String)>);

/// A setting that does not do what it was given for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ignored {
    /// The setting and the reason, without its value.
    pub what: String,
    /// The remedy.
    pub next: String,
}

impl Settings {
    /// Whether a flag was given, even with its default value.
    pub fn is_given(&self, flag: &str) -> bool {
        self.values.is_set(flag)
    }

    /// The names of settings that have no effect but differ from their default; gates as `feature-gates=NAME`.
    pub fn without_effect(&self) -> Vec<String> {
        self.values.without_effect()
    }
}

/// The settings of the member itself.
#[derive(Clone, Debug)]
pub struct MemberSettings {
    /// Its name, which is also the key in `--initial-cluster`.
    pub name: String,
    /// The parent of `member/`, never empty.
    pub data_dir: PathBuf,
    /// The directory of the WAL; `None` for `member/wal` in `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// The etcd version that this member reports to its peers.
    pub emulate: Emulate,
}

/// A version of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emulate {
    /// 3.7.
    V3_7,
    /// 3.6.
    V3_6,
}

/// The timing of raft.
#[derive(Clone, Copy, Debug)]
pub struct Raft {
    /// The length of a tick, which is also the heartbeat interval. Never zero.
    pub tick: Duration,
    /// Ticks without a leader before an election, at least 5.
    pub election_ticks: u32,
    /// Whether to skip most of the first election timeout.
    pub initial_election_tick_advance: bool,
    /// Whether to use pre-votes.
    pub pre_vote: bool,
    /// The read timeout of peer connections, at least 5 s.
    pub read_timeout: Duration,
    /// The write timeout of peer connections, at least 5 s.
    pub write_timeout: Duration,
}

/// Settings of data directories and files.
#[derive(Clone, Debug)]
pub struct Storage {
    /// Applied entries between two raft snapshots, never 0.
    pub snapshot_count: u64,
    /// Entries that are kept before a raft snapshot, never 0.
    pub snapshot_catchup_entries: u64,
    /// Maximum number of `.snap` files; 0 for no limit.
    pub snapshots_max: u64,
    /// Maximum number of WAL segments; 0 for no limit.
    pub wals_max: u64,
    /// Maximum size of the backend in bytes; `None` for no limit. Above it, writes are refused.
    pub quota_bytes: Option<u64>,
    /// The quota that Status reports: the configured value, or 2 GiB if that is 0.
    pub quota_reported: i64,
    /// Time from a write until the backend commits it, if no other follows or space is short.
    pub backend_batch_interval: Duration,
    /// The same while writes go on and there is room, if the interval is configured.
    pub backend_batch_age: Option<Duration>,
    /// Number of operations that cause an immediate commit of the backend, never 0.
    pub backend_batch_limit: u64,
    /// Whether free pages are kept in an array instead of a map.
    pub freelist_array: bool,
    /// Whether to lock the memory of the process, so that it is never swapped out.
    pub memory_mlock: bool,
    /// Whether to skip syncs.
    pub unsafe_no_fsync: bool,
    /// Minimum number of free megabytes that triggers a defragmentation at startup; 0 disables it.
    pub bootstrap_defrag_threshold_megabytes: u64,
    /// Whether to keep the data but remove all other members.
    pub force_new_cluster: bool,
}

/// Limits for requests.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of comparisons, and of operations in each branch, of a transaction.
    pub txn_ops_max: u64,
    /// Maximum size of a proposal in bytes.
    pub request_bytes_max: u64,
    /// Maximum number of streams per connection; `u32::MAX` for no limit.
    pub streams_max: u32,
    /// Number of threads for connections; `None` if it depends on the machine.
    pub network_threads: Option<usize>,
}

/// The listeners, and which clients they accept.
#[derive(Clone, Debug)]
pub struct Listeners {
    /// URLs for other members.
    pub peer: Vec<Url>,
    /// URLs for clients: gRPC, and also HTTP if `client_http` is empty.
    pub client: Vec<Url>,
    /// URLs for HTTP clients only.
    pub client_http: Vec<Url>,
    /// URLs for `/metrics` and health checks only, with the TLS settings for clients.
    pub metrics: Vec<Url>,
    /// Whether to set `SO_REUSEPORT`.
    pub reuse_port: bool,
    /// Whether to set `SO_REUSEADDR`.
    pub reuse_address: bool,
    /// Keepalive pings.
    pub keepalive: Keepalive,
    /// Allowed CORS origins; `*` for all.
    pub cors: Vec<String>,
    /// Host names allowed in the `Host` header of requests without TLS; `*` for all.
    pub host_whitelist: Vec<String>,
    /// Whether to serve the JSON gateway.
    pub grpc_gateway: bool,
}

/// Keepalive pings on client connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// Minimum interval between client pings. More frequent pings count as violations.
    pub min_time: Duration,
    /// Time without data before the server sends a ping; zero for never.
    pub interval: Duration,
    /// Maximum time for the response; zero disables pings.
    pub timeout: Duration,
}

/// Authentication.
#[derive(Clone, Debug)]
pub struct Auth {
    /// The kind of tokens: `simple` or `jwt,...`.
    pub token: String,
    /// The cost of password hashes, from 4 to 31.
    pub bcrypt_cost: u32,
    /// The lifetime of an unused simple token.
    pub token_ttl: Duration,
    /// Whether to end open watches when their user loses the permission to read. Not available in etcd.
    pub end_revoked_watches: bool,
    /// Whether a certificate names the user of a JSON request.
    pub gateway_cert_auth: bool,
    /// The file with the password of root, for the calls of this member.
    pub root_password_file: Option<PathBuf>,
}

/// Metrics, profiles, warnings, traces and the audit log.
#[derive(Clone, Debug)]
pub struct Monitoring {
    /// Whether to collect histograms of gRPC calls.
    pub extensive_metrics: bool,
    /// Whether to serve profiles. Enabled by `--enable-pprof` or by the log level `debug`.
    pub pprof: bool,
    /// Requests that take longer cause a warning.
    pub warning_unary_request: Duration,
    /// Entries that take longer to apply cause a warning.
    pub warning_apply: Duration,
    /// The OpenTelemetry settings; `None` if disabled.
    pub tracing: Option<Tracing>,
    /// The audit log settings; `None` if disabled.
    pub audit: Option<Audit>,
    /// Whether to serve the web page.
    pub ui: bool,
}

/// The settings of automatic backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The target, never empty.
    pub to: String,
    /// When full backups are created.
    pub schedule: String,
    /// How many backups are kept.
    pub keep: String,
    /// Whether to compress them.
    pub compress: bool,
    /// The keys that backups are encrypted to; empty for none.
    pub encrypt_to: String,
    /// Whether the metadata service of the cloud instance may be asked for credentials.
    pub instance_credentials: bool,
    /// The file with user name and password; `None` without a login.
    pub login_file: Option<PathBuf>,
}

/// The settings of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The file; `None` for standard error.
    pub file: Option<PathBuf>,
    /// Whether to log hashes instead of keys.
    pub redact_keys: bool,
}

/// The OpenTelemetry settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracing {
    /// The address of the collector.
    pub address: String,
    /// The service name, the same on all members.
    pub service_name: String,
    /// The instance id, different on all members. May be empty.
    pub instance_id: String,
    /// The sampling rate, at most 1,000,000.
    pub samples_per_million: u32,
}

/// Corruption checks and other periodic work.
#[derive(Clone, Copy, Debug)]
pub struct Checks {
    /// Interval of corruption checks of all members; `None` for never.
    pub corrupt_check: Option<Duration>,
    /// Interval of checks of compaction hashes, never zero.
    pub compact_hash_check: Duration,
    /// Interval of checks whether a downgrade is complete.
    pub downgrade_check: Duration,
    /// Interval of progress replies to idle watchers, at least 100 ms.
    pub watch_progress_notify: Duration,
}
