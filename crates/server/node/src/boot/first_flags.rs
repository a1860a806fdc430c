//! Warns of flags that only count at the first start, and that describe another cluster than the directory has.
//!
//! Most members keep these flags for ever, while members come and go. So they are only compared with a cluster that
//! has never lost a member.

use cluster::{Cluster, InitialCluster};
use telemetry::log;
use wal::Metadata;

use crate::config::Config;

pub(super) fn warn(config: &Config, cluster: &Cluster, own: Metadata) {
    if let Some((flag, why)) = contradiction(config, cluster, own) {
        log!(Warn, "a flag that only counts at the first start contradicts the data directory, and is ignored",
            "flag" => flag, "reason" => why, "data-dir" => config.data_dir.display().to_string(),
            "advice" => "if this directory has the right data, correct the flag; otherwise move the directory away, and start again");
    }
}

fn contradiction(config: &Config, cluster: &Cluster, own: Metadata) -> Option<(&'static str, String)> {
    if config.force_new_cluster || cluster.removed().next().is_some() || cluster.member(own.node_id).is_none()
    {
        return None;
    }
    let named =
        InitialCluster::parse(&config.initial_cluster).ok()?.members(&config.initial_cluster_token).ok()?;
    let is_listed = |named: &cluster::Member| {
        cluster.members().any(|member| member.name == named.name || member.peer_urls == named.peer_urls)
    };
    if let Some(other) = named.iter().find(|named| named.name != config.name && !is_listed(named)) {
        return Some(("--initial-cluster", format!("the cluster has never had the member {}", other.name)));
    }
    if config.join_existing {
        let is_alone = cluster.members().count() == 1;
        return is_alone
            .then(|| ("--initial-cluster-state", "this member has created a cluster of its own".to_owned()));
    }
    let has_first_members = cluster::cluster_id(cluster.members().map(|member| member.id)) == own.cluster_id;
    let has_other_id = |named: &cluster::Member| {
        cluster.members().any(|member| member.peer_urls == named.peer_urls && member.id != named.id)
    };
    // Without the flag, nothing is contradicted.
    let is_given = config.initial_cluster_token != Config::new("", "").initial_cluster_token;
    (is_given && has_first_members && named.iter().all(has_other_id))
        .then(|| ("--initial-cluster-token", "the cluster was created with another token".to_owned()))
}
