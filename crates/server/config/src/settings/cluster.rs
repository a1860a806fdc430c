//! The settings of the cluster.

use super::discovery::Discovery;
use crate::url::Url;

/// The settings of the cluster. Except for the URLs and `learners_max`, they matter only for a member without
/// data. The crate `cluster` checks the rules for that case.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The advertised URLs for other members.
    pub advertise_peer: Vec<Url>,
    /// The advertised URLs for clients.
    pub advertise_client: Vec<Url>,
    /// `name=url,name=url`, as given or derived from the name.
    pub initial: String,
    /// Whether to create or to join a cluster.
    pub state: ClusterState,
    /// The token from which a new cluster's ids are derived.
    pub token: String,
    /// How to find the other members.
    pub discovery: Discovery,
    /// Whether to refuse membership changes that would lose the quorum.
    pub strict_reconfig_check: bool,
    /// Addresses of the cluster that this member adds itself to; empty if an operator adds it.
    pub join: Vec<String>,
    /// Whether a member that has lost its log asks the other members to replace it.
    pub replace_lost_member: bool,
    /// Whether a majority of the initial members may create the cluster without the others, as in etcd. It has no flag.
    pub majority_founds: bool,
    /// Maximum number of learners in the cluster.
    pub learners_max: usize,
}

/// Whether to create or to join a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// Create a cluster.
    New,
    /// Join a cluster.
    Existing,
}
