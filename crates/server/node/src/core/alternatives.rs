//! Tells a member without a leader whether its clients could be served elsewhere. If not, refusing them only turns a wait
//! into an error.

use std::collections::BTreeMap;

use types::{MemberId, Moment};

use super::contact::Contact;

/// How long a sign counts, in election timeouts. A voter without a leader campaigns again within two, and so does one
/// that has just started.
const SIGN_TIMEOUTS: u32 = 3;

/// When each other voter was last known not to serve.
#[derive(Debug, Default)]
pub(super) struct Alternatives(BTreeMap<MemberId, Moment>);

impl Alternatives {
    /// That member asks for a vote or grants one, so it has no leader.
    pub(super) fn lacks_leader(&mut self, id: MemberId, contact: Contact<'_>) {
        if contact.cluster.member(id).is_some() {
            self.0.insert(id, contact.local.now);
        }
    }

    /// Must be called for each tick without a leader.
    pub(super) fn tick(&mut self, contact: Contact<'_>) {
        let local = contact.local;
        self.0.retain(|_, at| local.now.since(*at) < local.config.election_timeout() * SIGN_TIMEOUTS);
        let down = contact.cluster.voters().filter(|voter| contact.peers.is_down(voter.id));
        self.0.extend(down.map(|voter| (voter.id, local.now)));
    }

    /// Whether the voters of which nothing is known are a quorum. A silent one may only be cut off from this member.
    pub(super) fn may_exist(&self, contact: Contact<'_>) -> bool {
        let voters = || contact.cluster.voters().map(|voter| voter.id);
        let unknown = voters().filter(|id| *id != contact.local.member_id && !self.0.contains_key(id));
        unknown.count() > voters().count() / 2
    }
}
