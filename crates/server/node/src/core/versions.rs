//! Versions: the leader sets the cluster version, and the storage version follows it. Also handles
//! downgrades.

use cluster::Version;
use proto::{
    Operation,
    etcdserverpb::{DowngradeRequest, DowngradeResponse, downgrade_request::DowngradeAction},
    membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest},
};
use state::State;
use telemetry::log;
use types::MemberId;

use super::{local::Local, persist::Persist};
use crate::api::{Error, call::Reply, peers::Peers};

/// The leader's proposals about the cluster version: to set or raise it, or to end a finished downgrade.
/// Duplicates are harmless.
pub(super) fn due(state: &State, peers: &dyn Peers, local: &Local) -> Vec<Operation> {
    let cluster = state.cluster();
    let servers = server_versions(state, peers, local);
    let mut operations = Vec::new();
    if cluster.downgrade().is_finished(&servers) {
        log!(Info, "the cluster has been downgraded",
            "cluster-version" => cluster.downgrade().target.clone());
        operations.push(DowngradeInfoSetRequest { enabled: false, ver: String::new() }.into());
    }
    if let Some(next) = cluster.next_version(&servers) {
        match cluster.version() {
            None => log!(Info, "setting up initial cluster version using v3 API",
                "cluster-version" => next.cluster_text()),
            Some(now) => log!(Info, "updating cluster version using v3 API",
                "from" => now.cluster_text(), "to" => next.cluster_text()),
        }
        operations.push(ClusterVersionSetRequest { ver: next.to_string() }.into());
    }
    operations
}

/// The server versions of all members; `None` for those that cannot be asked.
fn server_versions(state: &State, peers: &dyn Peers, local: &Local) -> Vec<Option<Version>> {
    let version = |id: MemberId| {
        if id == local.member_id {
            Some(local.config.release.version())
        } else {
            peers.server_version(id)?.parse().ok()
        }
    };
    state.cluster().members().map(|member| version(member.id)).collect()
}

/// Adapts the storage version to the cluster version.
pub(super) fn migrate_storage(state: &mut State, persist: &mut Persist, local: &Local) {
    // Until all members have reported their versions, the cluster has the lowest possible version, for which there is
    // no storage format.
    let is_decided = state.cluster().version() != Some(Version::MIN_CLUSTER);
    if is_decided && !persist.snapshots.log_is_newer() {
        match state.migrate_storage(None) {
            Ok(false) => {}
            Ok(true) => {
                let version = state.storage_version().map(|version| version.to_string());
                log!(Info, "updated storage version", "new-storage-version" => version);
                persist.want_commit();
            }
            Err(error) => log!(Warn, "failed to update storage version", "error" => error),
        }
    }
    show(state, local);
}

/// Publishes the versions for other threads.
pub(super) fn show(state: &State, local: &Local) {
    let cluster = state.cluster().version().map(|version| version.to_string());
    local.summary.set_versions(cluster, state.storage_version().map(|version| version.to_string()));
}

/// Checks a downgrade request, after the read barrier. Returns the change to propose, or `None` when nothing
/// must change.
///
/// # Errors
/// Why the request is refused.
pub(super) fn judge_downgrade(
    request: &DowngradeRequest,
    state: &State,
) -> Result<Option<DowngradeInfoSetRequest>, Error> {
    let action = DowngradeAction::try_from(request.action).map_err(|_| Error::UnknownMethod)?;
    let cluster = state.cluster();
    Ok(match action {
        DowngradeAction::Cancel if cluster.downgrade().enabled => {
            Some(DowngradeInfoSetRequest { enabled: false, ver: String::new() })
        }
        // An unnecessary cancellation is not an error for the client (contract/errors.tsv,
        // ErrGRPCNoInflightDowngrade).
        DowngradeAction::Cancel => None,
        DowngradeAction::Validate | DowngradeAction::Enable => {
            let target = cluster.validate_downgrade(&request.version).map_err(Error::Downgrade)?;
            let enables = action == DowngradeAction::Enable;
            enables.then(|| DowngradeInfoSetRequest { enabled: true, ver: target.to_string() })
        }
    })
}

/// The answer to all downgrade requests, which contains the cluster version.
pub(super) fn downgrade_reply(state: &State, local: &Local) -> Reply {
    let version = state.cluster().version().map(|v| v.cluster_text()).unwrap_or_default();
    Reply::Downgrade(DowngradeResponse { header: Some(local.header(state)), version })
}
