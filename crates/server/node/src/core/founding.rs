//! Gives all members of a cluster the same [`FoundingId`]. The transport keeps members with different ones apart, so two
//! identities in one cluster would split it. A member gets its identity in one of three ways, and never changes it:
//!
//! - The first members of a new cluster derive it from the first entry that publishes a member. That entry is committed,
//!   so all see the same one, and the id of its request is random.
//! - A member that has a leader takes the identity of the others.
//! - In a cluster of etcd or an earlier release, the member with the lowest id makes one up. It waits until every other
//!   member says that it has none, because one that is down or runs another program may have one in its directory.

use std::{collections::BTreeSet, time::Duration};

use telemetry::log;
use types::{
    MemberId, Moment,
    mutant::{self, Mutant},
    raft::Entry,
};

use super::{Core, contact::Contact};
use crate::{
    founding_id::{self, FoundingClaim, FoundingId, Origin},
    log_samples::{self, LogSamples},
    space::Level,
};

/// For how long all members must lack an identity. This is longer than a transport keeps an outdated claim.
const UNANIMOUS_FOR: Duration = Duration::from_secs(10);

/// See the module.
#[derive(Debug)]
pub(super) struct Founding {
    claim: FoundingClaim,
    /// All members, and since when each has said that it has no identity.
    unanimous: Option<(Vec<MemberId>, Moment)>,
    /// They keep apart two histories of one founding.
    samples: LogSamples,
    /// The last index of the samples that the transport has.
    claimed_index: u64,
    is_file_stale: bool,
}

impl Founding {
    pub(super) fn new(claim: FoundingClaim, samples: LogSamples) -> Founding {
        Founding { claim, unanimous: None, claimed_index: samples.last_index(), samples, is_file_stale: true }
    }

    /// Must be called for each applied entry.
    #[inline]
    pub(super) fn sample(&mut self, entry: &Entry) {
        self.is_file_stale |= self.samples.add(entry);
    }

    #[inline]
    pub(super) fn is_pending(&self) -> bool {
        matches!(self.claim, FoundingClaim::Pending(_))
    }

    /// The identity to take now, for a member that has none.
    fn find(&mut self, leader: MemberId, contact: Contact<'_>) -> Option<FoundingId> {
        let unanimous = self.unanimous.take();
        let of_leader = contact.peers.founding(leader).and_then(FoundingClaim::id);
        if of_leader.is_some() && !mutant::is_on(Mutant::FoundingOfOwn)
            || leader == MemberId(0)
            || self.is_pending()
        {
            return of_leader;
        }
        let local = contact.local;
        // All members have started by now, so none can still come with first entries of its own, and the origin is moot.
        let random = [local.config.seed, local.clock.unix_ms()].map(u64::to_le_bytes);
        let made_up = FoundingId::of(random.as_flattened(), Origin::Empty);
        if mutant::is_on(Mutant::FoundingOfOwn) {
            return Some(made_up);
        }
        let members: Vec<MemberId> = contact.cluster.members().map(|member| member.id).collect();
        let claims =
            || members.iter().filter(|id| **id != local.member_id).map(|id| contact.peers.founding(*id));
        let known: BTreeSet<FoundingId> = claims().flatten().filter_map(FoundingClaim::id).collect();
        if known.len() == 1 {
            return known.first().copied();
        }
        if members.iter().min() != Some(&local.member_id)
            || claims().any(|claim| claim != Some(FoundingClaim::Missing))
        {
            return None;
        }
        let since =
            unanimous.filter(|(earlier, _)| *earlier == members).map_or(local.now, |(_, since)| since);
        let is_alone = members == [leader];
        self.unanimous = Some((members, since));
        (is_alone || local.now.since(since) >= UNANIMOUS_FOR).then_some(made_up)
    }
}

impl Core {
    /// Must be called after each applied entry while the claim is pending, and without one after an installed database.
    #[cold]
    pub(super) fn pass_founding(&mut self, entry: Option<&Entry>) {
        // Only a cluster that began empty sends its log from the first entry. A database does not tell its origin.
        let origin = self.founding.claim.origin().or(entry.map(|_| Origin::Empty));
        if origin.is_some() && self.state.cluster().members().all(|member| member.client_urls.is_empty()) {
            return;
        }
        let of_leader = self.peers.founding(MemberId(self.raft.leader())).and_then(FoundingClaim::id);
        // A member that was added later may be reading the log of a cluster whose identity was made up.
        let own = entry.filter(|_| self.state.is_member(self.local.member_id));
        let id = of_leader.or(own.zip(origin).map(|(entry, origin)| FoundingId::of(&entry.data, origin)));
        self.claim_founding(id.map_or(FoundingClaim::Missing, FoundingClaim::Known));
    }

    /// Must be called regularly.
    pub(super) fn find_founding(&mut self) {
        if self.founding.claim.id().is_some() {
            return;
        }
        let contact = Contact::new(&self.local, &self.state, &*self.peers);
        // Until it has published itself, a member may not know who the others are.
        let is_current = self.founding.is_pending() || self.membership.publisher.is_done();
        let leader = MemberId(if is_current { self.raft.leader() } else { 0 });
        if let Some(id) = self.founding.find(leader, contact)
            && self.persist.gauge().level() == Level::Ample
        {
            self.claim_founding(FoundingClaim::Known(id));
        }
    }

    /// Must be called regularly.
    pub(super) fn claim_log(&mut self) {
        let Founding { claim, samples, claimed_index, is_file_stale, .. } = &mut self.founding;
        if std::mem::replace(claimed_index, samples.last_index()) != samples.last_index() {
            self.peers.claim_log(samples);
        }
        if let Some(id) = claim.id()
            && self.persist.gauge().level() == Level::Ample
            && std::mem::take(is_file_stale)
        {
            let local = &self.local;
            let owner = wal::Metadata { node_id: local.member_id, cluster_id: local.cluster_id };
            let path = local.config.side_dir().join(log_samples::FILE_NAME);
            self.journal.save_note(path, samples.file_text(id, owner));
        }
    }

    fn claim_founding(&mut self, claim: FoundingClaim) {
        self.founding.claim = claim;
        self.peers.claim_founding(claim);
        if let Some(id) = claim.id() {
            let local = &self.local;
            log!(Info, "learned the identity of the cluster's founding", "founding" => id.to_string());
            let owner = wal::Metadata { node_id: local.member_id, cluster_id: local.cluster_id };
            self.journal.save_note(founding_id::path(&local.config.side_dir()), id.file_text(owner));
        }
    }
}
