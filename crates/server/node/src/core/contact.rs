//! Tells which other members this one is connected to.

use std::time::Duration;

use cluster::Cluster;
use state::State;
use types::{MemberId, Moment};

use super::local::Local;
use crate::api::peers::Peers;

/// How long a member must be connected to count for a change of membership (upstream: `HealthInterval`).
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

/// The cluster, as seen by this member.
#[derive(Clone, Copy)]
pub(super) struct Contact<'a> {
    pub(super) local: &'a Local,
    pub(super) cluster: &'a Cluster,
    pub(super) peers: &'a dyn Peers,
}

impl<'a> Contact<'a> {
    pub(super) fn new(local: &'a Local, state: &'a State, peers: &'a dyn Peers) -> Contact<'a> {
        Contact { local, cluster: state.cluster(), peers }
    }

    /// Whether this member has been connected to `leader` since `since`, or to a quorum if it is the leader itself.
    pub(super) fn is_kept_with(self, leader: MemberId, since: Moment) -> bool {
        if leader != self.local.member_id {
            return self.is_connected_since(leader, since);
        }
        let connected = self.count_since(self.cluster.members().map(|member| member.id), since);
        connected > self.cluster.members().count() / 2
    }

    /// The number of voters that have been connected for long enough, including this member.
    pub(super) fn connected_voters(self) -> usize {
        let since = Moment(self.local.now.0.saturating_sub(HEALTH_INTERVAL.as_nanos() as u64));
        self.count_since(self.cluster.voters().map(|member| member.id), since)
    }

    /// Whether this member is connected to enough voters to be elected.
    pub(super) fn reaches_quorum(self) -> bool {
        let voters = || self.cluster.voters().map(|member| member.id);
        voters().filter(|id| *id == self.local.member_id || self.is_connected(*id)).count()
            > voters().count() / 2
    }

    /// Whether that member could lead, as far as it tells.
    pub(super) fn is_fit(self, id: MemberId) -> bool {
        self.peers.standing(id).is_none_or(|standing| standing.is_fit)
    }

    /// Whether the other voters that are connected and fit form a quorum.
    pub(super) fn others_are_fit_quorum(self) -> bool {
        let voters = || self.cluster.voters().map(|member| member.id);
        let is_fit_other =
            |id: &MemberId| *id != self.local.member_id && self.is_connected(*id) && self.is_fit(*id);
        voters().filter(is_fit_other).count() > voters().count() / 2
    }

    /// Whether messages reach that member now.
    pub(super) fn is_connected(self, id: MemberId) -> bool {
        self.peers.active_since(id).is_some()
    }

    /// The number of `members` that have been connected since `since`. This member always counts.
    fn count_since(self, members: impl Iterator<Item = MemberId>, since: Moment) -> usize {
        members.filter(|&id| id == self.local.member_id || self.is_connected_since(id, since)).count()
    }

    /// Whether messages have reached that member without a break since `since`.
    pub(super) fn is_connected_since(self, id: MemberId, since: Moment) -> bool {
        self.peers.active_since(id).is_some_and(|active| active < self.local.clock.instant(since))
    }
}
