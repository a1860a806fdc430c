//! The operator's settings for the core, fixed at the start.

use std::{
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use types::{ClusterId, MemberId, defaults};

use crate::{
    api::peers::PeerAddress, donors::Donors, founding_id::Origin, memory_shares::MemoryShares,
    release::Release,
};

/// Settings of a member. [`Config::new`] has etcd's defaults (contract/flags.tsv).
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of this member; key into `initial_cluster`.
    pub name: String,
    /// Root of `member/`.
    pub data_dir: PathBuf,
    /// Directory of the WAL; `None` means `member/wal` below `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// `name=url,...`: the initial members of a new cluster.
    pub initial_cluster: String,
    /// Mixed into the ids of a new cluster.
    pub initial_cluster_token: String,
    /// Join a running cluster instead of creating one. Only used if the member has no log yet.
    pub join_existing: bool,
    /// The cluster that runs at the addresses in `initial_cluster`, if there is one. Only used if the member has no log
    /// yet.
    pub running_cluster: Option<RunningCluster>,
    /// Whether this member may create a cluster although the other initial members have not answered.
    /// Otherwise the start fails with [`crate::BootError::Unconfirmed`].
    pub may_found: bool,
    /// Keep the data, but remove all other members from the cluster.
    pub force_new_cluster: bool,
    /// Never sync. A power loss or system crash then loses data, and may damage the log and the database.
    pub unsafe_no_fsync: bool,
    /// Defragment the database at the start when at least this many bytes are free; `None`: never.
    pub defragment_from_bytes: Option<u64>,
    /// Refuse changes of membership that could lose the quorum.
    pub strict_reconfig_check: bool,
    /// Before campaigning, ask the other members whether the campaign could succeed.
    pub pre_vote: bool,
    /// Shorten the first election timeout once the other members can be reached, so that the first leader is
    /// elected sooner.
    pub initial_election_tick_advance: bool,
    /// Whether the member campaigns as soon as it can reach all other members after startup. A program that starts
    /// all members of a cluster sets this for one of them.
    pub campaigns_first: bool,
    /// The failure domain that this member reports; empty if it has none.
    pub zone: String,
    /// See [`crate::Standing::priority`].
    pub leader_priority: i64,
    /// How long this member keeps a leadership that a client has moved to it, although another member is better.
    pub leader_hold: Duration,
    /// The round trip to its quorum above which this member, as the leader, is reported as too far away.
    pub warning_quorum_round_trip: Duration,
    /// The release that this member reports to others.
    pub release: Release,
    /// Peer URLs that this member announces.
    pub advertise_peer_urls: Vec<String>,
    /// Client URLs that this member announces.
    pub advertise_client_urls: Vec<String>,
    /// Length of a raft tick.
    pub tick: Duration,
    /// Ticks without a leader before a campaign.
    pub election_ticks: u32,
    /// Applied entries between raft snapshots.
    pub snapshot_count: u64,
    /// Entries kept in memory behind a raft snapshot.
    pub snapshot_catchup_entries: u64,
    /// Bytes of the log that are kept on disk for the receiver of a database. If the database is larger, its size applies.
    pub catch_up_bytes: u64,
    /// Maximum size of a message with entries for another member, in bytes; a single larger entry is still
    /// sent.
    pub append_bytes_max: u64,
    /// A new WAL segment begins after the batch that brings the current segment to at least this size.
    pub segment_bytes: u64,
    /// WAL segments kept; 0 = all.
    pub wals_max: usize,
    /// `.snap` files kept; 0 = all.
    pub snaps_max: usize,
    /// Backend size from which writes are refused; `None` = no limit.
    pub quota_bytes: Option<u64>,
    /// The quota that `Status` reports: the flag as given, 2 GiB for 0.
    pub quota_reported: i64,
    /// Time from a write until the backend commits it, if no other follows, or if the quota or the disk is nearly full.
    pub backend_batch_interval: Duration,
    /// The same while writes go on and there is room.
    pub backend_batch_age: Duration,
    /// Number of operations that triggers an immediate backend commit.
    pub backend_batch_limit: usize,
    /// Largest proposal, in bytes of the encoded `InternalRaftRequest`.
    pub request_bytes_max: usize,
    /// Bytes of proposals that may wait for the log. A stalled disk must not fill the memory.
    pub log_queue_bytes_max: u64,
    /// Bytes of puts that may wait in memory for the backend, on a leader with the entries that are not applied yet.
    /// Further writes wait before they are proposed, and a follower takes no more entries.
    pub unflushed_bytes_max: u64,
    /// Bytes of events that may wait for all watch streams together.
    pub watch_queue_bytes_max: usize,
    /// The other parts of the memory limit.
    pub memory: MemoryShares,
    /// How much work the core does at a time for large requests, and the memory limit for sorted lists.
    pub work_limits: state::Limits,
    /// Rows that a compaction removes in each step.
    pub compaction_batch_limit: usize,
    /// Up to this size of the database, each compaction stores a hash, so that `HashKV` at that revision answers as in
    /// etcd. The first after a start reads every page, which in a larger one would delay writes, and push the rows in use out of the page cache.
    pub compaction_hash_bytes_max: u64,
    /// Whether members compare those hashes to find corruption. Each then reads the whole database, whatever its size.
    pub compaction_hashes_compared: bool,
    /// From this size of the database on, a checkpoint of the key index spares a start from reading all rows.
    pub checkpoint_from_bytes: u64,
    /// Pause between two steps of a compaction.
    pub compaction_sleep: Duration,
    /// Automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Interval of progress notifications on idle watchers.
    pub progress_notify_interval: Duration,
    /// Replicate the remaining TTL of long leases.
    pub lease_checkpoint: bool,
    /// Write these checkpoints to disk even if the cluster version is below 3.6.
    pub lease_checkpoint_persist: bool,
    /// Renew known leases even while committed entries wait to be applied.
    pub fast_lease_keep_alive: bool,
    /// Maximum number of learners in the cluster.
    pub learners_max: usize,
    /// The type of tokens that clients use.
    pub tokens: TokenKind,
    /// Cancel open watches when their clients lose the permission to read the watched keys.
    pub end_revoked_watches: bool,
    /// Log a warning about entries that take longer than this to apply.
    pub warning_apply: Duration,
    /// Size of the backend's page cache, in bytes.
    pub backend_cache_bytes: usize,
    /// Size of the reserve file for a full disk, in bytes. Requests that need space are refused when the disk's free
    /// space falls below half this size, and accepted again when it reaches this size. 0 disables both.
    pub reserve_bytes: u64,
    /// Whether a second thread decrypts the database while its keys are indexed, if a CPU is available.
    pub decrypts_ahead: bool,
    /// Feature gates for the metrics: name, stage, whether it is enabled.
    pub features: Vec<(String, String, bool)>,
    /// The source from which lost data is fetched at startup. Without one, a damaged member does not start.
    pub donors: Option<Arc<dyn Donors>>,
    /// If set, startup waits while another process has the database open, and gives up when this flag becomes `true`.
    /// With `None`, startup fails at once instead of waiting.
    pub start_ends: Option<Arc<AtomicBool>>,
    /// Seed for all random values: election timeouts, lease ids, jitter.
    pub seed: u64,
}

/// A cluster, as one of its members describes it to a member that joins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunningCluster {
    /// Its id.
    pub id: ClusterId,
    /// Its members, including the joining member, which was added before it started.
    pub members: Vec<PeerAddress>,
    /// The members that have published their client URLs.
    pub started: Vec<MemberId>,
    /// `None` if the member was not asked, or does not know it, as with etcd.
    pub origin: Option<Origin>,
}

impl RunningCluster {
    /// The member that has one of these peer URLs.
    pub fn member_at(&self, urls: &[String]) -> Option<MemberId> {
        let is_there = |member: &&PeerAddress| member.urls.iter().any(|url| urls.contains(url));
        self.members.iter().find(is_there).map(|member| member.id)
    }
}

/// Automatic compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AutoCompaction {
    /// Never.
    #[default]
    Off,
    /// Keep all revisions that are younger than this.
    Periodic(Duration),
    /// Keep this many revisions.
    Revision(i64),
}

/// The type of tokens that clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// Random tokens, which every member remembers until they expire from disuse.
    Simple {
        /// The lifetime of an unused token.
        ttl: Duration,
    },
    /// Signed tokens. They are verified before a call reaches the core ([`crate::Caller::claims`]).
    Signed,
    /// No token is valid.
    None,
}

/// Default lifetime of an unused simple token.
const TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(300);

/// The default quota: 2 GiB.
pub const QUOTA_BYTES_DEFAULT: u64 = 2 << 30;

impl Config {
    /// The default of [`Config::backend_batch_age`]. With the wait for an append and the commit itself, the file is at
    /// most a second old.
    pub const BATCH_AGE: Duration = Duration::from_millis(800);

    /// etcd's defaults for a member with this name and data directory.
    pub fn new(name: &str, data_dir: impl Into<PathBuf>) -> Config {
        Config {
            name: name.to_string(),
            data_dir: data_dir.into(),
            wal_dir: None,
            initial_cluster: format!("{name}=http://localhost:2380"),
            initial_cluster_token: "etcd-cluster".into(),
            join_existing: false,
            running_cluster: None,
            may_found: true,
            force_new_cluster: false,
            unsafe_no_fsync: false,
            defragment_from_bytes: None,
            strict_reconfig_check: true,
            pre_vote: true,
            initial_election_tick_advance: true,
            campaigns_first: false,
            zone: String::new(),
            leader_priority: 0,
            leader_hold: Duration::from_secs(15 * 60),
            warning_quorum_round_trip: Duration::from_millis(10),
            release: Release::default(),
            advertise_peer_urls: vec!["http://localhost:2380".into()],
            advertise_client_urls: vec!["http://localhost:2379".into()],
            tick: Duration::from_millis(defaults::HEARTBEAT_MILLIS),
            election_ticks: (defaults::ELECTION_MILLIS / defaults::HEARTBEAT_MILLIS) as u32,
            snapshot_count: defaults::SNAPSHOT_COUNT,
            snapshot_catchup_entries: defaults::SNAPSHOT_CATCHUP_ENTRIES,
            catch_up_bytes: 1 << 30,
            append_bytes_max: 1 << 20,
            segment_bytes: wal::limits::SEGMENT_BYTES,
            wals_max: defaults::WALS_MAX,
            snaps_max: defaults::SNAPS_MAX,
            quota_bytes: Some(QUOTA_BYTES_DEFAULT),
            quota_reported: QUOTA_BYTES_DEFAULT as i64,
            backend_batch_interval: Duration::from_millis(100),
            backend_batch_age: Config::BATCH_AGE,
            backend_batch_limit: 10_000,
            request_bytes_max: defaults::REQUEST_BYTES_MAX,
            log_queue_bytes_max: 256 << 20,
            unflushed_bytes_max: 512 << 20,
            watch_queue_bytes_max: watch::Limits::default().queued_bytes_max,
            memory: MemoryShares::of(None),
            work_limits: state::Limits::default(),
            compaction_batch_limit: 1_000,
            compaction_hash_bytes_max: 256 << 20,
            compaction_hashes_compared: false,
            checkpoint_from_bytes: 256 << 20,
            compaction_sleep: Duration::from_millis(10),
            auto_compaction: AutoCompaction::Off,
            progress_notify_interval: Duration::from_secs(600),
            lease_checkpoint: false,
            lease_checkpoint_persist: false,
            fast_lease_keep_alive: true,
            learners_max: defaults::LEARNERS_MAX,
            tokens: TokenKind::Simple { ttl: TOKEN_TTL_DEFAULT },
            end_revoked_watches: true,
            warning_apply: Duration::from_millis(100),
            backend_cache_bytes: 48 << 20,
            reserve_bytes: 64 << 20,
            decrypts_ahead: true,
            features: Vec::new(),
            donors: None,
            start_ends: None,
            seed: 0,
        }
    }

    /// The peer URLs of the other members in `initial_cluster`.
    pub fn urls_of_others(&self) -> Vec<String> {
        let pairs = self.initial_cluster.split(',').filter_map(|pair| pair.split_once('='));
        let urls = pairs.map(|(_, url)| url.trim().to_owned());
        urls.filter(|url| !self.advertise_peer_urls.contains(url)).collect()
    }

    /// The command that shows what this member's files hold, quoted for a shell.
    pub fn recover_plan_command(&self) -> String {
        use usertext::escape::shell_path;
        // A path that begins with a dash would be taken for a flag.
        let is_dashed = self.data_dir.as_os_str().as_encoded_bytes().starts_with(b"-");
        let data_dir = PathBuf::from(if is_dashed { "." } else { "" }).join(&self.data_dir);
        let wal_dir = self.wal_dir.as_ref().map(|dir| format!(" --wal-dir {}", shell_path(dir)));
        format!("mainstay recover plan {}{}", shell_path(&data_dir), wal_dir.unwrap_or_default())
    }

    /// The directory with the files of the member.
    pub(crate) fn member_dir(&self) -> PathBuf {
        self.data_dir.join("member")
    }

    /// `member/snap`: the directory of the database, `.snap` files and received databases.
    pub fn snap_dir(&self) -> PathBuf {
        self.data_dir.join("member/snap")
    }

    /// The backend file.
    pub(crate) fn db_path(&self) -> PathBuf {
        self.snap_dir().join("db")
    }

    /// The WAL directory.
    pub fn wal_dir(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join("member/wal"))
    }

    /// Directory of the files that etcd does not have.
    pub fn side_dir(&self) -> PathBuf {
        self.data_dir.join("member/mainstay")
    }

    /// Directory of our additional files about the log.
    pub(crate) fn wal_side_dir(&self) -> PathBuf {
        self.side_dir().join("wal")
    }

    /// The file that reserves disk space.
    pub(crate) fn reserve_path(&self) -> PathBuf {
        self.side_dir().join("reserve")
    }

    /// Timeout of a proposal or a read: 5 s plus two election timeouts.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout()
    }

    /// Time without a leader before a campaign.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.tick * self.election_ticks
    }
}
