//! The state of the cluster, and its changes by entries.

use std::collections::{BTreeMap, BTreeSet};

use proto::{membershippb, raftpb};
use types::{MemberId, Write, raft::ConfState};

use crate::{
    Change, ClusterError, ConfChange, Downgrade, DowngradeRejection, Member, Rejection, Rows, Version,
    parse_downgrade_target,
    rows::{downgrade_row, member_row, removal_rows, version_row},
};

/// The cluster as replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// `--max-learners`, which must be equal on all members.
    learners_max: usize,
    /// By id. Invariant: no member is in `removed`, and no two members share a peer URL.
    pub(crate) members: BTreeMap<MemberId, Member>,
    /// Removed ids, which cannot be used again.
    pub(crate) removed: BTreeSet<MemberId>,
    /// The minor version that all members support; unknown until the first leader has set it.
    pub(crate) version: Option<Version>,
    downgrade: Downgrade,
}

/// The result of a successful conf change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The change, which the caller must pass to raft and to its peer connections.
    pub change: Change,
    /// The writes for the backend.
    pub writes: Vec<Write>,
}

/// The result of setting the cluster version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionSet {
    /// The previous version.
    pub previous: Option<Version>,
    /// The new version.
    pub version: Version,
    /// The writes for the backend.
    pub writes: Vec<Write>,
}

impl VersionSet {
    /// Whether the version was lowered. The caller must then create a snapshot immediately
    /// (contract/semantics.md 9.10).
    pub fn lowered(&self) -> bool {
        self.previous.is_some_and(|previous| self.version < previous)
    }
}

impl Cluster {
    /// Creates an empty cluster: before the first entries, or for a member that joins a running one.
    pub fn new(learners_max: usize) -> Cluster {
        Cluster { learners_max, ..Cluster::default() }
    }

    /// Changes `--max-learners`, which only affects later changes.
    pub fn with_learners_max(self, learners_max: usize) -> Cluster {
        Cluster { learners_max, ..self }
    }

    /// Restores the cluster from the rows of a backend.
    ///
    /// # Errors
    /// Returns `Corrupt` if a row is invalid.
    pub fn restore(learners_max: usize, rows: &Rows) -> Result<Cluster, ClusterError> {
        Ok(Cluster {
            learners_max,
            members: rows.parse_members()?,
            removed: rows.parse_removed()?,
            version: rows.parse_version()?,
            downgrade: rows.parse_downgrade()?,
        })
    }

    /// Checks whether a binary with the version `server` may serve this cluster (contract/semantics.md
    /// 14.17).
    ///
    /// # Errors
    /// Returns `ServerTooOld`, or `Rejected(TooManyLearners)` if there are more learners than this member
    /// allows.
    pub fn check(&self, server: Version) -> Result<(), ClusterError> {
        if self.learners().count() > self.learners_max {
            return Err(Rejection::TooManyLearners.into());
        }
        self.version.map_or(Ok(()), |cluster| check_server(server, cluster))
    }
}

// Methods that apply entries. The restored rows already reflect all entries up to the consistent index, so those
// entries are not replayed. etcd replays three kinds of entries in memory, with the same result (contract/semantics.md
// 14.18).
impl Cluster {
    /// Decodes a conf change and checks whether it can be applied now. Changes nothing.
    ///
    /// # Errors
    /// After `Rejected`, the caller must apply a conf change with the node id 0 to raft and answer the
    /// proposer. After `Malformed`, it must stop.
    pub fn validate(&self, wire: &raftpb::ConfChange) -> Result<ConfChange, ClusterError> {
        // As in etcd, a removed id is refused before the context is examined.
        if self.removed.contains(&MemberId(wire.node_id.unwrap_or(0))) {
            return Err(Rejection::IdRemoved.into());
        }
        let conf_change = ConfChange::from_wire(wire)?;
        let known = self.members.get(&conf_change.node_id);
        match (&conf_change.change, known) {
            (Change::Add(_), Some(_)) => return Err(Rejection::IdExists.into()),
            (Change::Add(member), None) => {
                self.check_unused(&member.peer_urls, None)?;
                // As in etcd, the limit applies only if both raft and the membership treat the new member as a learner.
                let learners = self.learners().count() + 1;
                if member.is_learner && conf_change.adds_learner && learners > self.learners_max {
                    return Err(Rejection::TooManyLearners.into());
                }
            }
            (Change::Promote(_) | Change::Remove(_) | Change::Update { .. }, None) => {
                return Err(Rejection::IdNotFound.into());
            }
            (Change::Promote(_), Some(member)) if !member.is_learner => {
                return Err(Rejection::NotLearner.into());
            }
            (Change::Update { peer_urls, .. }, Some(member)) => {
                self.check_unused(peer_urls, Some(member.id))?;
            }
            (Change::Promote(_) | Change::Remove(_), Some(_)) => {}
        }
        Ok(conf_change)
    }

    /// Applies a conf change entry.
    ///
    /// # Errors
    /// Like [`Cluster::validate`]. Also returns `Malformed` if the entry and its context contain different
    /// members. Nothing changes then.
    pub fn change(&mut self, wire: &raftpb::ConfChange) -> Result<Changed, ClusterError> {
        let change = self.validate(wire)?.into_change()?;
        let writes = match &change {
            Change::Add(member) => {
                self.members.insert(member.id, member.clone());
                vec![member_row(member)]
            }
            Change::Promote(id) => self.edit(*id, |member| member.is_learner = false),
            Change::Update { id, peer_urls } => {
                self.edit(*id, |member| member.peer_urls.clone_from(peer_urls))
            }
            Change::Remove(id) => {
                self.members.remove(id);
                self.removed.insert(*id);
                removal_rows(*id)
            }
        };
        Ok(Changed { change, writes })
    }

    /// Records the published name and client URLs of a member. Has no effect for a removed member.
    ///
    /// # Errors
    /// Returns `UnknownMember` if the id never belonged to a member, and `Malformed` if the request has no attributes.
    pub fn set_attributes(
        &mut self,
        request: &membershippb::ClusterMemberAttrSetRequest,
    ) -> Result<Vec<Write>, ClusterError> {
        let Some(attributes) = &request.member_attributes else {
            return Err(ClusterError::Malformed("member attributes are missing".to_owned()));
        };
        let id = MemberId(request.member_id);
        if !self.members.contains_key(&id) && !self.removed.contains(&id) {
            return Err(ClusterError::UnknownMember(id));
        }
        Ok(self.edit(id, |member| {
            member.name.clone_from(&attributes.name);
            member.client_urls.clone_from(&attributes.client_urls);
        }))
    }

    /// Sets the cluster version. `server` is the version of this binary.
    ///
    /// # Errors
    /// Returns `Malformed` if the text is not a version, and `ServerTooOld` if this binary is older. Nothing
    /// changes then.
    pub fn set_version(
        &mut self,
        request: &membershippb::ClusterVersionSetRequest,
        server: Version,
    ) -> Result<VersionSet, ClusterError> {
        let version: Version = request.ver.parse().map_err(|error: crate::VersionError| {
            ClusterError::Malformed(format!("cluster version: {error}"))
        })?;
        check_server(server, version)?;
        let previous = self.version.replace(version);
        Ok(VersionSet { previous, version, writes: vec![version_row(version)] })
    }

    /// Starts or cancels a downgrade.
    pub fn set_downgrade(&mut self, request: &membershippb::DowngradeInfoSetRequest) -> Vec<Write> {
        self.downgrade = if request.enabled {
            Downgrade { target: request.ver.clone(), enabled: true }
        } else {
            Downgrade::default()
        };
        vec![downgrade_row(&self.downgrade)]
    }

    /// Changes a member and returns its row. Has no effect for an unknown member.
    fn edit(&mut self, id: MemberId, change: impl FnOnce(&mut Member)) -> Vec<Write> {
        let Some(member) = self.members.get_mut(&id) else { return Vec::new() };
        change(member);
        vec![member_row(member)]
    }

    /// Checks that no member except `except` has one of these peer URLs.
    fn check_unused(&self, peer_urls: &[String], except: Option<MemberId>) -> Result<(), Rejection> {
        let mut others = self.members.values().filter(|member| Some(member.id) != except);
        let used = others.any(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url)));
        if used { Err(Rejection::PeerUrlExists) } else { Ok(()) }
    }
}

// Queries.
impl Cluster {
    /// All members by id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// All voters by id.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| !member.is_learner)
    }

    /// All learners by id.
    pub fn learners(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| member.is_learner)
    }

    /// The member with this id.
    pub fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Whether the id belongs to a removed member.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// The ids of all removed members, in order.
    pub fn removed(&self) -> impl Iterator<Item = MemberId> {
        self.removed.iter().copied()
    }

    /// The initial configuration for raft (contract/semantics.md 14.16).
    pub fn conf_state(&self) -> ConfState {
        ConfState {
            voters: self.voters().map(|member| member.id.0).collect(),
            learners: self.learners().map(|member| member.id.0).collect(),
            ..ConfState::default()
        }
    }

    /// The cluster version; `None` until the first leader has set it.
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// The current downgrade.
    pub fn downgrade(&self) -> &Downgrade {
        &self.downgrade
    }

    /// Whether enough started voters remain for the new quorum after a voter is added. A cluster with only one voter
    /// may always add a second, once the first has started (contract/semantics.md 8.3).
    pub fn may_add_voter(&self) -> bool {
        let (voters, started) = self.count_voters(None);
        (started == 1 && voters == 1) || started >= quorum(voters + 1)
    }

    /// Whether enough started voters remain for the new quorum after the voter `id` is removed.
    pub fn may_remove_voter(&self, id: MemberId) -> bool {
        let (voters, started) = self.count_voters(Some(id));
        started >= quorum(voters)
    }

    /// Whether there are enough started voters for the new quorum after a learner is promoted. The learner counts as
    /// started.
    pub fn may_promote(&self) -> bool {
        let (voters, started) = self.count_voters(None);
        started + 1 >= quorum(voters + 1)
    }

    /// The number of voters except `except`, and how many of them have started.
    fn count_voters(&self, except: Option<MemberId>) -> (usize, usize) {
        let voters = || self.voters().filter(|member| Some(member.id) != except);
        (voters().count(), voters().filter(|member| member.is_started()).count())
    }

    /// Checks the target of a downgrade request. A linearizable read must precede this (contract/semantics.md
    /// 9.10).
    ///
    /// # Errors
    /// See [`DowngradeRejection`].
    pub fn validate_downgrade(&self, target: &str) -> Result<Version, DowngradeRejection> {
        let target = parse_downgrade_target(target)?;
        let version = self.version.ok_or(DowngradeRejection::ClusterVersionUnavailable)?;
        if Some(target) != version.downgrade_target() {
            return Err(DowngradeRejection::InvalidTarget);
        }
        if self.downgrade.enabled {
            return Err(DowngradeRejection::InProcess);
        }
        Ok(target)
    }

    /// The version that the leader should set for the cluster, given the versions of all servers (`None` for
    /// unreachable servers). `None` if it should not change (contract/semantics.md 8.14, 9.10).
    pub fn next_version(&self, servers: &[Option<Version>]) -> Option<Version> {
        let all: Option<Vec<Version>> = servers.iter().copied().collect();
        let lowest = all.and_then(|versions| versions.into_iter().min());
        let Some(version) = self.version else {
            return Some(lowest.map_or(Version::MIN_CLUSTER, Version::minor_only));
        };
        let lowest = lowest?;
        if self.downgrade.enabled {
            let target = self.downgrade.target_version()?;
            let reachable =
                Some(target) == version.downgrade_target() && Some(target) == lowest.downgrade_target();
            return reachable.then_some(target);
        }
        (version < lowest && version.may_become(lowest)).then(|| lowest.minor_only())
    }
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// The minor version of the cluster must not exceed the binary's minor version.
fn check_server(server: Version, cluster: Version) -> Result<(), ClusterError> {
    let server = server.minor_only();
    if server < cluster { Err(ClusterError::ServerTooOld { server, cluster }) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
