//! The roles of a node, and the transitions that they request.

use std::{collections::BTreeMap, fmt};

use super::leader::Leader;
use crate::message::NO_NODE;

/// The role of a node, with the state that only this role has.
#[derive(Debug)]
pub(crate) enum Role {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

#[derive(Debug)]
pub(crate) struct Follower {
    /// The leader; 0 if it is unknown. Never this node itself.
    pub(super) leader: u64,
}

#[derive(Debug)]
pub(crate) struct Candidate {
    /// Whether it only asks the others if it could win, without starting a new term.
    pub(super) pre_vote: bool,
    /// The first response of each member.
    pub(super) votes: BTreeMap<u64, bool>,
}

/// How a campaign starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Campaign {
    /// With a pre-vote.
    PreVote,
    /// With an election.
    Election,
    /// With an election at the leader's request. Members then grant their votes even if they have a leader.
    Transfer,
}

/// The transition after an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Keep the role.
    Stay,
    /// Become a follower without a leader in the current term.
    Follow,
    /// Start a campaign, if that is allowed.
    Hup(Campaign),
    /// Start the election after winning the pre-vote.
    Campaign,
    /// Become the leader.
    Lead,
}

/// The name of a role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RoleKind {
    /// Follows a leader, or has none.
    #[default]
    Follower,
    /// Requests votes.
    Candidate,
    /// Replicates its log to the others.
    Leader,
    /// Requests pre-votes.
    PreCandidate,
}

impl Role {
    pub(super) fn kind(&self) -> RoleKind {
        match self {
            Role::Follower(_) => RoleKind::Follower,
            Role::Candidate(candidate) if candidate.pre_vote => RoleKind::PreCandidate,
            Role::Candidate(_) => RoleKind::Candidate,
            Role::Leader(_) => RoleKind::Leader,
        }
    }

    /// The leader of this term as far as the node `own` knows; 0 if it is unknown.
    pub(super) fn leader(&self, own: u64) -> u64 {
        match self {
            Role::Follower(follower) => follower.leader,
            Role::Candidate(_) => NO_NODE,
            Role::Leader(_) => own,
        }
    }
}

impl fmt::Display for RoleKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RoleKind::Follower => "StateFollower",
            RoleKind::Candidate => "StateCandidate",
            RoleKind::Leader => "StateLeader",
            RoleKind::PreCandidate => "StatePreCandidate",
        })
    }
}
