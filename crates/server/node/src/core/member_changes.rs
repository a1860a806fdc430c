//! Changes of membership that clients request. They are checked here before they are proposed, and again by
//! all members when they are applied (contract/semantics.md 8.2 to 8.5).

use cluster::{Change, Member};
use proto::etcdserverpb as pb;
use state::{Rejection, State};
use telemetry::{log, metrics};
use types::MemberId;

use super::{Raft, contact::Contact, local::Local};
use crate::api::{Error, call::Reply};

/// How much of the leader's log a learner must have before its promotion, in percent.
const READY_PERCENT: u128 = 90;

/// The change that adds a member.
///
/// # Errors
/// `BadPeerUrls`. With `--strict-reconfig-check`, also when the members that have started, or those that are
/// connected, would not be a quorum of the new cluster. The new member does not count as started.
pub(super) fn add(request: &pb::MemberAddRequest, contact: Contact<'_>) -> Result<Change, Error> {
    let local = contact.local;
    let urls = cluster::parse_urls(&request.peer_ur_ls).map_err(|_| Error::BadPeerUrls)?;
    let unix_secs = i64::try_from(local.clock.unix_ms() / 1000).unwrap_or(i64::MAX);
    let member = Member { is_learner: request.is_learner, ..Member::new("", &urls, "", Some(unix_secs)) };
    if let Err(error) = may_add(&member, contact) {
        log!(Warn, match error {
            Error::Unhealthy => "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum",
            _ => "rejecting member add request; not enough healthy members",
        },
            "local-member-id" => local.member_id.to_string(),
            "requested-member-add" => member.id.to_string(), "error" => error.to_string());
        return Err(error);
    }
    Ok(Change::Add(member))
}

fn may_add(member: &Member, contact: Contact<'_>) -> Result<(), Error> {
    if !contact.local.config.strict_reconfig_check {
        return Ok(());
    }
    if !member.is_learner && !contact.cluster.may_add_voter() {
        return Err(Error::NotEnoughStarted);
    }
    let voters = contact.cluster.voters().count();
    if voters != 1 && contact.connected_voters() < quorum(voters + 1) {
        return Err(Error::Unhealthy);
    }
    Ok(())
}

/// The change that removes a member.
///
/// # Errors
/// When the remaining members that have started, or those that are connected, would not be a quorum.
pub(super) fn remove(id: MemberId, contact: Contact<'_>) -> Result<Change, Error> {
    if let Err(error) = may_remove(id, contact) {
        log!(Warn, match error {
            Error::Unhealthy => "rejecting member remove request; local member has not been connected to all peers, reconfigure breaks active quorum",
            _ => "rejecting member remove request; not enough healthy members",
        },
            "local-member-id" => contact.local.member_id.to_string(),
            "requested-member-remove-id" => id.to_string(), "error" => error.to_string());
        return Err(error);
    }
    Ok(Change::Remove(id))
}

fn may_remove(id: MemberId, contact: Contact<'_>) -> Result<(), Error> {
    let cluster = contact.cluster;
    if cluster.voters().map(|member| member.id).eq([id]) {
        // No member could apply this change: each would crash, and crash again on every restart.
        return Err(Error::NotEnoughStarted);
    }
    let strict = contact.local.config.strict_reconfig_check;
    if !strict || cluster.member(id).is_some_and(|member| member.is_learner) {
        return Ok(());
    }
    if !cluster.may_remove_voter(id) {
        return Err(Error::NotEnoughStarted);
    }
    if id != contact.local.member_id && !contact.is_connected(id) {
        // The removed member is down, so the quorum already does not depend on it.
        return Ok(());
    }
    let voters = cluster.voters().count();
    // The other connected voters must be a quorum of the remaining cluster.
    if contact.connected_voters().saturating_sub(1) < quorum(voters.saturating_sub(1)) {
        return Err(Error::Unhealthy);
    }
    Ok(())
}

/// The change of a member's peer URLs, which are stored as given.
///
/// # Errors
/// `BadPeerUrls`. Upstream accepts invalid URLs, and its members crash when they apply them.
pub(super) fn update(request: pb::MemberUpdateRequest) -> Result<Change, Error> {
    if !crate::are_peer_urls(&request.peer_ur_ls) {
        return Err(Error::BadPeerUrls);
    }
    Ok(Change::Update { id: MemberId(request.id), peer_urls: request.peer_ur_ls })
}

/// The change that promotes a learner to a voter.
///
/// # Errors
/// `NotLeader` on any member but the leader, because only the leader knows whether the learner is ready.
/// Other errors say why the learner or the cluster is not ready.
pub(super) fn promote(id: MemberId, raft: &Raft, contact: Contact<'_>) -> Result<Change, Error> {
    match may_promote(id, raft, contact) {
        Ok(()) => Ok(Change::Promote(id)),
        // Not logged as a failure, because the call is forwarded to the leader.
        Err(Error::NotLeader) => Err(Error::NotLeader),
        Err(error) => {
            // Membership errors use upstream's messages, which begin with the name of the server.
            let text = match &error {
                Error::Rejected(rejection) => rejection.to_string(),
                own => format!("etcdserver: {own}"),
            };
            metrics().server_learner_promote_failures.with(&[&text]).inc();
            Err(error)
        }
    }
}

fn may_promote(id: MemberId, raft: &Raft, contact: Contact<'_>) -> Result<(), Error> {
    let local = contact.local;
    let progress = raft.status().progress;
    let Some(own) = progress.get(&local.member_id.0) else { return Err(Error::NotLeader) };
    let Some(learner) = progress.get(&id.0) else {
        return Err(Rejection::Cluster(cluster::Rejection::IdNotFound).into());
    };
    if u128::from(learner.matched) * 100 < u128::from(own.matched) * READY_PERCENT {
        log!(Error, "rejecting promote learner: learner is not ready",
            "learner-match" => learner.matched, "leader-match" => own.matched);
        return Err(Error::LearnerNotReady);
    }
    if local.config.strict_reconfig_check && !contact.cluster.may_promote() {
        log!(Warn, "rejecting member promote request; not enough healthy members",
            "local-member-id" => local.member_id.to_string(), "requested-member-promote-id" => id.to_string());
        return Err(Error::NotEnoughStarted);
    }
    Ok(())
}

/// The answer for a change that was applied, or rejected during apply.
///
/// # Errors
/// The rejection.
pub(super) fn answer(
    change: Change,
    outcome: Result<state::Reply, Rejection>,
    state: &State,
    local: &Local,
) -> Result<Reply, Rejection> {
    let (kind, id) = raft_change(&change);
    log!(Info, "applied a configuration change through raft",
        "local-member-id" => local.member_id.to_string(),
        "raft-conf-change" => kind, "raft-conf-change-node-id" => id.to_string());
    if matches!(change, Change::Promote(_)) {
        match &outcome {
            Ok(_) => metrics().server_learner_promote_successes.inc(),
            Err(error) => metrics().server_learner_promote_failures.with(&[&error.to_string()]).inc(),
        }
    }
    outcome?;
    let header = header(state, local);
    let members = members(state);
    Ok(match change {
        Change::Add(member) => {
            let member = Some(wire_member(&member));
            Reply::MemberAdd(pb::MemberAddResponse { header, member, members })
        }
        Change::Remove(_) => Reply::MemberRemove(pb::MemberRemoveResponse { header, members }),
        Change::Update { .. } => Reply::MemberUpdate(pb::MemberUpdateResponse { header, members }),
        Change::Promote(_) => Reply::MemberPromote(pb::MemberPromoteResponse { header, members }),
    })
}

/// The type of the conf change, as upstream's logs name it, and the affected member.
fn raft_change(change: &Change) -> (&'static str, MemberId) {
    match change {
        Change::Add(member) if member.is_learner => ("ConfChangeAddLearnerNode", member.id),
        Change::Add(member) => ("ConfChangeAddNode", member.id),
        Change::Remove(id) => ("ConfChangeRemoveNode", *id),
        Change::Update { id, .. } => ("ConfChangeUpdateNode", *id),
        Change::Promote(id) => ("ConfChangeAddNode", *id),
    }
}

/// All members, for a client.
pub(super) fn list(state: &State, local: &Local) -> Reply {
    Reply::MemberList(pb::MemberListResponse { header: header(state, local), members: members(state) })
}

/// A header without a revision, as for all membership calls (contract/semantics.md 8.8).
fn header(state: &State, local: &Local) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision: 0, ..local.header(state) })
}

fn members(state: &State) -> Vec<pb::Member> {
    state.cluster().members().map(wire_member).collect()
}

fn wire_member(member: &Member) -> pb::Member {
    pb::Member {
        id: member.id.0,
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.clone(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
