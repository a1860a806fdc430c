//! The first state of a member without a log: the ids and first entries of a new cluster, or the ids that a
//! running cluster has assigned (contract/semantics.md 8.9).

use cluster::{InitialCluster, bootstrap_entries, cluster_id};
use types::{
    MemberId,
    mutant::{self, Mutant},
    raft::Entry,
};
use wal::Metadata;

use crate::{
    api::peers::PeerAddress,
    boot_error::BootError,
    config::{Config, RunningCluster},
    founding_id::Origin,
};

/// Whether this member can connect to peers. Without peers it can only form a cluster of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HasPeers {
    No,
    Yes,
}

/// The metadata and first entries of a new log.
pub(super) struct Founding {
    pub(super) metadata: Metadata,
    /// Entries that are committed from the start; none for a member that joins a cluster.
    pub(super) entries: Vec<Entry>,
    /// The members of the running cluster that this member joins.
    pub(super) joined: Vec<PeerAddress>,
    /// The origin of that cluster, if it is known to have been restored.
    pub(super) restored: Option<Origin>,
}

fn refuse<T>(what: impl ToString) -> Result<T, BootError> {
    Err(BootError::InitialCluster(what.to_string()))
}

impl Founding {
    /// Derives the first state from the settings.
    ///
    /// # Errors
    /// `InitialCluster`.
    pub(super) fn of(config: &Config, has_peers: HasPeers) -> Result<Founding, BootError> {
        let running = match (&config.running_cluster, has_peers) {
            _ if !config.join_existing => None,
            (Some(running), HasPeers::Yes) => Some(running),
            (Some(_), HasPeers::No) | (None, _) => {
                return refuse(
                    "--initial-cluster-state=existing needs a connection to the running cluster, and this member has none",
                );
            }
        };
        let cluster = InitialCluster::parse(&config.initial_cluster)
            .map_err(|e| BootError::InitialCluster(e.to_string()))?;
        cluster.check(&config.name).map_err(|e| BootError::InitialCluster(e.to_string()))?;
        if let Some(mismatch) = cluster.advertise_mismatch(&config.name, &config.advertise_peer_urls, "") {
            return refuse(mismatch);
        }
        if cluster.len() > 1 && has_peers == HasPeers::No {
            return refuse(format!(
                "--initial-cluster names {} members, but this member runs without peer connections",
                cluster.len()
            ));
        }
        let members = cluster
            .members(&config.initial_cluster_token)
            .map_err(|e| BootError::InitialCluster(e.to_string()))?;
        match running {
            Some(running) => Founding::joining(config, running, members),
            None => {
                let metadata = first_ids(config, &members);
                let running = config.running_cluster.as_ref();
                running.map_or(Ok(()), |running| check_new(config, running, metadata))?;
                // If the cluster already reached a quorum without this member, this member is not founding it.
                let works = running.is_some_and(|running| !running.started.is_empty());
                if !config.may_found && !works && members.len() > 1 {
                    return Err(BootError::Unconfirmed);
                }
                // A restored cluster has the same first entries. If this member wrote them, it would get no database.
                let may_be_restored = |running: &&RunningCluster| {
                    running.origin.map_or(works, |origin| origin != Origin::Empty)
                };
                if let Some(running) = running.filter(may_be_restored) {
                    return Ok(Founding {
                        restored: running.origin,
                        ..Founding::without_entries(metadata, &running.members)
                    });
                }
                Ok(Founding {
                    entries: bootstrap_entries(&members),
                    ..Founding::without_entries(metadata, &[])
                })
            }
        }
    }

    fn without_entries(metadata: Metadata, joined: &[PeerAddress]) -> Founding {
        Founding { metadata, entries: Vec::new(), joined: joined.to_vec(), restored: None }
    }

    fn joining(
        config: &Config,
        running: &RunningCluster,
        members: Vec<cluster::Member>,
    ) -> Result<Founding, BootError> {
        let theirs: Vec<cluster::Member> = running
            .members
            .iter()
            .map(|member| cluster::Member {
                id: member.id,
                peer_urls: member.urls.clone(),
                ..cluster::Member::default()
            })
            .collect();
        let assigned = cluster::assign_ids(&theirs, members, same_urls).map_err(|error| {
            // This member may have lost its log: its flags would be outdated if the membership has changed since its
            // first start.
            match running.member_at(&config.advertise_peer_urls).filter(|id| running.started.contains(id)) {
                Some(id) => BootError::LogLost(format!("{error}; {}", bootstrapped(id))),
                None => BootError::InitialCluster(error.to_string()),
            }
        })?;
        let metadata = Metadata { node_id: local(config, &assigned).id, cluster_id: running.id };
        check_new(config, running, metadata)?;
        Ok(Founding::without_entries(metadata, &running.members))
    }

    /// Continues with an existing empty log, and keeps its ids. `given` means that other members have the data:
    /// they have replaced this member, or were restored.
    ///
    /// # Errors
    /// `Mismatch` when the settings describe another member; otherwise like [`Founding::of`].
    pub(super) fn again(
        config: &Config,
        has_peers: HasPeers,
        metadata: Metadata,
        given: bool,
    ) -> Result<Founding, BootError> {
        let joined = given || config.join_existing && config.running_cluster.is_none();
        if joined && has_peers == HasPeers::Yes {
            // The other members know this member, and will connect to it.
            return Ok(Founding::without_entries(metadata, &[]));
        }
        let founding = Founding::of(config, has_peers)?;
        let expected = founding.metadata;
        if expected == metadata {
            return Ok(founding);
        }
        Err(BootError::Mismatch(format!(
            "the log in {} is empty and belongs to member {} of cluster {}, but the flags describe member {} of cluster {}; remove the empty directory to start over",
            config.wal_dir().display(),
            metadata.node_id,
            metadata.cluster_id,
            expected.node_id,
            expected.cluster_id
        )))
    }
}

/// Checks whether a member without a log may create the cluster that its flags describe, although `running` answers at
/// one of that cluster's addresses. Invalid flags are reported later, when the member starts.
///
/// # Errors
/// `LogLost`, `OtherCluster`; `InitialCluster` if `running` is this member's own cluster but does not list the member.
pub fn check_founding(config: &Config, running: &RunningCluster) -> Result<(), BootError> {
    let cluster = InitialCluster::parse(&config.initial_cluster).ok();
    let cluster = cluster.filter(|cluster| cluster.urls_of(&config.name).is_some());
    match cluster.and_then(|cluster| cluster.members(&config.initial_cluster_token).ok()) {
        Some(members) => check_new(config, running, first_ids(config, &members)),
        None => Ok(()),
    }
}

/// The ids of this member and its cluster, if it is one of the initial `members`.
fn first_ids(config: &Config, members: &[cluster::Member]) -> Metadata {
    let ids = members.iter().map(|member| member.id);
    Metadata { node_id: local(config, members).id, cluster_id: cluster_id(ids) }
}

/// Refuses to start a member that the others have already seen running, under this id or at its peer URLs:
/// its log is lost. It could vote twice in the same term, and it lacks entries that it has acknowledged. Also
/// refuses a member that the others know under another id, because only they can assign that id.
///
/// The ids of a restored or recovered cluster differ from the ids derived from the flags. If two members ignored
/// that cluster, they would form an empty cluster beside it.
fn check_new(config: &Config, running: &RunningCluster, own: Metadata) -> Result<(), BootError> {
    if mutant::is_on(Mutant::LostDiskRejoins) {
        return Ok(());
    }
    let by_id = running.members.iter().map(|member| member.id).find(|id| *id == own.node_id);
    let listed = by_id.or(running.member_at(&config.advertise_peer_urls));
    let address =
        running.members.iter().flat_map(|member| &member.urls).next().map_or("ADDRESS", String::as_str);
    let address = usertext::escape::shell_word(address);
    if running.id != own.cluster_id {
        let remedy = match listed {
            Some(id) if running.started.contains(&id) => bootstrapped(id),
            Some(id) => format!(
                "that cluster has member {id} at this member's peer URLs: start with --replace-lost-member, or, if that member was just added, with --initial-cluster-state=existing"
            ),
            None => format!(
                "that cluster has no member at this member's peer URLs, so --replace-lost-member cannot be used: start with --join {address} to join it"
            ),
        };
        let text = format!(
            "the flags would create the empty cluster {}, but a member in --initial-cluster answers for cluster {}, as happens after a restore or a recovery; {remedy}. To create a new cluster, stop the other one first",
            own.cluster_id, running.id
        );
        return Err(BootError::OtherCluster { text, is_listed: listed.is_some() });
    }
    match listed {
        Some(id) if running.started.contains(&id) => Err(BootError::LogLost(bootstrapped(id))),
        Some(id) if id != own.node_id => Err(BootError::LogLost(format!(
            "the flags would create a cluster with member {}, but a running cluster has member {id} at the same peer URLs: start with --initial-cluster-state=existing to join it, or with --replace-lost-member",
            own.node_id
        ))),
        Some(_) => Ok(()),
        None => refuse(format!(
            "the member has been permanently removed from the cluster: start with --join {address} to add it again"
        )),
    }
}

/// The error for a member that has run before. It begins with etcd's text.
fn bootstrapped(id: MemberId) -> String {
    format!(
        "member {id} has already been bootstrapped, and its data directory is empty: start it with --replace-lost-member to have the other members replace it. Or remove it from the cluster through another member's API and add it again with a new id"
    )
}

fn local<'a>(config: &Config, members: &'a [cluster::Member]) -> &'a cluster::Member {
    members.iter().find(|member| member.name == config.name).expect("the name is in the initial cluster")
}

/// Compares two lists of URLs as strings; names are not resolved.
fn same_urls(one: &[String], other: &[String]) -> Result<(), String> {
    let sorted = |urls: &[String]| {
        let mut urls = urls.to_vec();
        urls.sort_unstable();
        urls
    };
    if sorted(one) == sorted(other) {
        Ok(())
    } else {
        Err(format!("{:?} differ from {:?}", sorted(one), sorted(other)))
    }
}
