//! The effects of membership on this member: its peers, whether it votes, whether it was removed.

use std::time::Duration;

use cluster::{Change, Member};
use proto::{
    Operation,
    etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction},
};
use state::State;
use telemetry::{log, metrics};
use types::{MemberId, Moment};

use super::{local::Local, publish::Publisher};
use crate::api::peers::{PeerAddress, Peers};

/// How long a removed member continues to serve, so that the client and the other members can learn of the
/// removal from it.
const LEAVE_AFTER: Duration = Duration::from_secs(1);

/// The core's membership state that is not replicated.
pub(super) struct Membership {
    /// The members that metrics and logs show.
    known: Vec<Member>,
    /// The members of the running cluster that this one joins. They are its peers until its own log lists the members.
    joined: Vec<PeerAddress>,
    /// When this member stops, after its removal.
    leave_at: Option<Moment>,
    pub(super) publisher: Publisher,
}

impl Membership {
    pub(super) fn new(joined: Vec<PeerAddress>, publisher: Publisher) -> Membership {
        Membership { known: Vec::new(), joined, leave_at: None, publisher }
    }

    /// When [`Membership::has_left`] may change.
    pub(super) fn next(&self) -> Option<Moment> {
        self.leave_at
    }

    /// Updates connections, metrics and logs after an applied change.
    pub(super) fn changed(&mut self, change: &Change, state: &State, peers: &mut dyn Peers, local: &Local) {
        self.log_change(change, local);
        self.refresh(state, peers, local);
        if matches!(change, Change::Remove(id) if *id == local.member_id) {
            self.leave_at.get_or_insert(local.now + LEAVE_AFTER);
        }
    }

    /// Adopts the current membership.
    pub(super) fn refresh(&mut self, state: &State, peers: &mut dyn Peers, local: &Local) {
        let members: Vec<Member> = state.cluster().members().cloned().collect();
        let own = members.iter().find(|member| member.id == local.member_id);
        let learners = members.iter().filter(|member| member.is_learner);
        local.summary.set_learners(learners.map(|member| member.id).collect());
        metrics().server_is_learner.set(i64::from(local.summary.is_learner()));
        let known_peers = &metrics().network_known_peers;
        let member_id = local.member_id.to_string();
        for gone in self.known.iter().filter(|old| !members.iter().any(|now| now.id == old.id)) {
            known_peers.with(&[&member_id, &gone.id.to_string()]).set(0);
        }
        for member in &members {
            known_peers.with(&[&member_id, &member.id.to_string()]).set(1);
        }
        let mut others: Vec<PeerAddress> = members.iter().map(address).collect();
        if own.is_some() {
            self.joined.clear();
        }
        for joined in &self.joined {
            if !others.iter().any(|other| other.id == joined.id) {
                others.push(joined.clone());
            }
        }
        others.retain(|other| other.id != local.member_id);
        peers.set_peers(others);
        peers.set_removed(state.cluster().removed().collect());
        self.known = members;
    }

    fn log_change(&self, change: &Change, local: &Local) {
        let cluster = local.cluster_id.to_string();
        let local = local.member_id.to_string();
        let before = |id: MemberId| self.known.iter().find(|member| member.id == id);
        match change {
            Change::Add(member) => log!(Info, "added member",
                "cluster-id" => cluster, "local-member-id" => local,
                "added-peer-id" => member.id.to_string(),
                "added-peer-peer-urls" => member.peer_urls.clone(),
                "added-peer-is-learner" => member.is_learner),
            Change::Remove(id) => log!(Info, "removed member",
                "cluster-id" => cluster, "local-member-id" => local,
                "removed-remote-peer-id" => id.to_string(),
                "removed-remote-peer-urls" => before(*id).map(|m| m.peer_urls.clone()).unwrap_or_default(),
                "removed-remote-peer-is-learner" => before(*id).is_some_and(|m| m.is_learner)),
            Change::Promote(id) => log!(Info, "promote member",
                "cluster-id" => cluster, "local-member-id" => local,
                "promoted-member-id" => id.to_string()),
            Change::Update { id, peer_urls } => log!(Info, "updated member",
                "cluster-id" => cluster, "local-member-id" => local,
                "updated-remote-peer-id" => id.to_string(),
                "updated-remote-peer-urls" => peer_urls.clone(),
                "updated-remote-peer-is-learner" => before(*id).is_some_and(|m| m.is_learner)),
        }
    }

    /// Another member, which is further ahead, reports that this one was removed.
    pub(super) fn leave(&mut self, now: Moment) {
        self.leave_at.get_or_insert(now);
    }

    /// Whether this member was removed and has served for long enough since.
    pub(super) fn has_left(&self, now: Moment) -> bool {
        self.leave_at.is_some_and(|at| at <= now)
    }
}

/// The leader's proposals that clear the alarms of removed members, which would block writes forever. Duplicates
/// are harmless. Alarms for ids that were never members are kept: id 0 stands for the whole cluster.
pub(super) fn disarm_removed(state: &State) -> Vec<Operation> {
    let alarms = state.alarms(AlarmType::None);
    let orphans = alarms.filter(|alarm| state.cluster().is_removed(MemberId(alarm.member_id)));
    let disarm = orphans.map(|alarm| {
        log!(Warn, "disarming the alarm of a removed member",
            "member-id" => MemberId(alarm.member_id).to_string(), "alarm" => alarm.alarm().as_str_name());
        let action = AlarmAction::Deactivate as i32;
        AlarmRequest { action, member_id: alarm.member_id, alarm: alarm.alarm }.into()
    });
    disarm.collect()
}

fn address(member: &Member) -> PeerAddress {
    PeerAddress { id: member.id, urls: member.peer_urls.clone() }
}
