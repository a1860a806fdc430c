//! Settings of the transport.

use std::{
    fmt,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use node::{EntryName, PeerInput, Release, SnapshotImage};
use rustls::ClientConfig;
use types::{ClusterId, MemberId, raft::Entry};
use vfs::Disk;

use crate::secret::Secret;

/// Creates the settings for one TLS connection. It is called for each connection, so that changed
/// certificates take effect.
pub type TlsSource = Arc<dyn Fn() -> Result<Arc<ClientConfig>, String> + Send + Sync>;

/// How to connect to other members.
#[derive(Clone, Default)]
pub struct DialOptions {
    /// For `https` addresses. Members speak HTTP/1.1 here, so ALPN offers no protocol: Go's server refuses
    /// protocols it does not know, and does not list HTTP/1.1.
    pub tls: Option<TlsSource>,
    /// Local address for outgoing connections; `None` lets the system choose.
    pub source: Option<IpAddr>,
}

/// Checks a received snapshot file; `Err` describes what is wrong with it.
pub type SnapshotCheck = Arc<dyn Fn(&Path, u64) -> Result<(), String> + Send + Sync>;

/// Settings of a [`crate::Transport`].
#[derive(Clone)]
pub struct Config {
    /// The id of this member.
    pub id: MemberId,
    /// Its cluster. Members of other clusters are refused.
    pub cluster: ClusterId,
    /// The version that this member reports to the others.
    pub release: Release,
    /// The URLs of this member, sent to the others.
    pub urls: Vec<String>,
    /// The zone that this member announces; empty if it has none.
    pub zone: String,
    /// Timeout for connecting, without the TLS handshake. etcd uses an election timeout plus one second.
    pub dial_timeout: Duration,
    /// A connection that is silent for this long is closed; at least [`READ_TIMEOUT`](crate::READ_TIMEOUT).
    pub read_timeout: Duration,
    /// How to connect to the others.
    pub way: DialOptions,
    /// Lets the others confirm that a request comes from this member.
    pub secret: Secret,
    /// The disk that received snapshot files are written to.
    pub disk: Arc<dyn Disk>,
    /// The directory of snapshot files: `member/snap`.
    pub snap_dir: PathBuf,
    /// Checks a received snapshot file, given its path and Raft index, before the file gets its final name. May block.
    pub check: SnapshotCheck,
    /// Serves data to members that are repairing their files; `None` refuses such requests.
    pub donor: Option<Arc<dyn Donor>>,
    /// Passes input from the network to the core. Returns `false` if there is no receiver any more. Must not
    /// block.
    pub deliver: Arc<dyn Fn(PeerInput) -> bool + Send + Sync>,
    /// Called when another member reports that this one was permanently removed from the cluster. This member
    /// should then stop.
    pub on_removed: Arc<dyn Fn() + Send + Sync>,
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config").field("id", &self.id).field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// Access to the data that a member gives to others for their repair. Both methods may block.
pub trait Donor: Send + Sync {
    /// The entries from `named` that are in this member's log: up to `bytes_max` bytes of data, but at least
    /// one entry.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    fn entries(&self, named: &[EntryName], bytes_max: usize) -> Result<Vec<Entry>, String>;

    /// The current database.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    fn database(&self) -> Result<SnapshotImage, String>;
}
