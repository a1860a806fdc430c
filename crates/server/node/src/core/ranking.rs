//! Orders voters by their [`Standing`], for successions and hand-overs.

use std::{collections::BTreeMap, time::Duration};

use types::MemberId;

use super::contact::Contact;
use crate::standing::Standing;

/// For each of some members, the number of the others that outrank it. Members with the lowest rank are the best.
#[derive(Debug, Default)]
pub(super) struct Ranks(BTreeMap<MemberId, usize>);

impl Ranks {
    pub(super) fn among(members: &[MemberId], contact: Contact<'_>) -> Ranks {
        let standing = |id: &MemberId| contact.peers.standing(*id).unwrap_or(Standing::UNKNOWN);
        let standings: Vec<Standing> = members.iter().map(standing).collect();
        let rank = |own: &Standing| standings.iter().filter(|other| other.outranks(*own)).count();
        Ranks(members.iter().copied().zip(standings.iter().map(rank)).collect())
    }

    /// The ranks of the voters that may succeed `lost`. Members that announce no standing take their turns in id order,
    /// and all must use the same order, so all ranks are equal if there is such a member.
    pub(super) fn of_successors(lost: MemberId, contact: Contact<'_>) -> Ranks {
        let is_present = |id: &MemberId| *id == contact.local.member_id || contact.is_connected(*id);
        let voters = contact.cluster.voters().map(|voter| voter.id);
        let successors: Vec<MemberId> = voters.filter(|id| *id != lost).filter(is_present).collect();
        if successors.iter().all(|id| contact.peers.standing(*id).is_some()) {
            Ranks::among(&successors, contact)
        } else {
            Ranks::default()
        }
    }

    /// 0 for a member that was not ranked.
    pub(super) fn of(&self, id: MemberId) -> usize {
        self.0.get(&id).copied().unwrap_or(0)
    }
}

/// Tells the other members how suitable this one is as the leader.
pub(super) fn announce(is_fit: bool, contact: Contact<'_>) {
    let priority = contact.local.config.leader_priority;
    contact.peers.announce(Standing { priority, quorum_round_trip: quorum_round_trip(contact), is_fit });
}

/// See [`Standing::quorum_round_trip`].
fn quorum_round_trip(contact: Contact<'_>) -> Option<Duration> {
    let round_trip = |id: MemberId| {
        if id == contact.local.member_id { Some(Duration::ZERO) } else { contact.peers.round_trip(id) }
    };
    let mut round_trips: Vec<Duration> =
        contact.cluster.voters().filter_map(|voter| round_trip(voter.id)).collect();
    round_trips.sort_unstable();
    let found = *round_trips.get(contact.cluster.voters().count() / 2)?;
    // A voter that is still being measured may turn out to be nearer than those that are known.
    let is_pending = |id: MemberId| round_trip(id).is_none() && contact.is_connected(id);
    let is_final = found <= Standing::NEAR_MAX || !contact.cluster.voters().any(|voter| is_pending(voter.id));
    is_final.then_some(found)
}
