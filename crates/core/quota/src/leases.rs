//! Counts the leases of users. A lease is stored without its user, so a member knows only the users of the grants that
//! it has applied. It keeps them in a file of its own.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use types::LeaseId;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct LeaseCounts {
    owners: BTreeMap<LeaseId, Arc<str>>,
    /// The number of leases in `owners`, by user; never 0.
    counts: BTreeMap<Arc<str>, u64>,
    /// The proposals of grants that may be in flight, oldest first. Only for users with a limit.
    proposals: BTreeMap<String, VecDeque<u64>>,
}

impl LeaseCounts {
    pub(crate) fn granted(&mut self, id: LeaseId, user: &str) {
        self.revoked(id);
        let user =
            self.counts.get_key_value(user).map_or_else(|| user.into(), |(known, _)| Arc::clone(known));
        *self.counts.entry(Arc::clone(&user)).or_default() += 1;
        self.owners.insert(id, user);
    }

    pub(crate) fn revoked(&mut self, id: LeaseId) {
        if let Some(user) = self.owners.remove(&id)
            && let Some(count) = self.counts.get_mut(&user)
        {
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&user);
            }
        }
    }

    /// Forgets the leases that do not exist.
    pub(crate) fn retain(&mut self, exists: impl Fn(LeaseId) -> bool) {
        let gone: Vec<LeaseId> = self.owners.keys().copied().filter(|id| !exists(*id)).collect();
        gone.into_iter().for_each(|id| self.revoked(id));
    }

    pub(crate) fn owners(&self) -> impl ExactSizeIterator<Item = (LeaseId, &str)> {
        self.owners.iter().map(|(id, user)| (*id, &**user))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    pub(crate) fn count(&self, user: &str) -> u64 {
        self.counts.get(user).copied().unwrap_or_default()
    }

    pub(crate) fn proposed(&mut self, user: &str, proposal: u64) {
        self.proposals.entry(user.to_owned()).or_default().push_back(proposal);
    }

    /// The number of a user's grants that are in flight.
    pub(crate) fn in_flight(&mut self, user: &str, is_in_flight: &dyn Fn(u64) -> bool) -> u64 {
        let Some(proposals) = self.proposals.get_mut(user) else { return 0 };
        while proposals.pop_front_if(|proposal| !is_in_flight(*proposal)).is_some() {}
        proposals.len() as u64
    }

    /// Forgets the proposals that have ended.
    pub(crate) fn release_ended(&mut self, is_in_flight: &dyn Fn(u64) -> bool) {
        self.proposals.retain(|_, proposals| {
            proposals.retain(|proposal| is_in_flight(*proposal));
            !proposals.is_empty()
        });
    }
}
