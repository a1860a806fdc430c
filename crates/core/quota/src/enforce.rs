//! Decides whether a request may be proposed, and follows the applied entries.

mod rules;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use auth::{Auth, Right};
use bytes::Bytes;
use keyspace::{NeedsRoot, OWN_PREFIX, Own};
use mvcc::{Change, ChangeKind, Store};
use types::{KeyRange, LeaseId, Moment};

use crate::{
    account::{Demand, Rule},
    accounts::{AccountId, Accounts},
    keys::{intersection, prefix_range},
    leases::LeaseCounts,
    name::Name,
    refusal::{Exceeded, Refusal},
    rule::{RULES_PREFIX, Resource, Scope, Target},
    writes::{Put, Txn, Write},
};

/// What a row occupies beyond its key and value, at most.
const ROW_EXTRA_BYTES: u64 = 80;
/// An entry with more changes than this is not followed change by change, which would delay other requests.
const CHANGES_MAX: usize = 10_000;
/// Root's keys for limits, backups and Kubernetes' compactions. A full prefix needs them to recover.
const EXEMPT_PREFIXES: [&[u8]; 2] = [OWN_PREFIX.as_bytes(), b"compact_rev_key"];

/// A request, and the state that it meets.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Its entry, without a header.
    pub entry: &'a [u8],
    /// Its user; empty without authentication.
    pub user: &'a str,
    /// The keys.
    pub store: &'a Store,
    /// The permissions.
    pub auth: &'a Auth,
    /// The time.
    pub now: Moment,
    /// Whether a client still waits for a proposal of this member.
    pub is_in_flight: &'a dyn Fn(u64) -> bool,
}

impl Request<'_> {
    fn is_root(&self) -> bool {
        !self.auth.is_enabled() || self.auth.is_root(self.user)
    }

    /// Whether limits apply to a put of `key`. A put without permission will be rejected when it is applied. It must
    /// neither reserve space of others, nor learn their use.
    #[inline]
    fn is_limited(&self, key: &[u8]) -> bool {
        if EXEMPT_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) && self.is_root() {
            return false;
        }
        !self.auth.is_enabled() || self.auth.grants(self.user, Right::Write).contains(key) || self.is_root()
    }

    /// Whether a put or a deletion would change Mainstay's own state, although the user may not.
    fn is_forbidden(&self, write: Write<'_>) -> bool {
        match write {
            Write::Put(Put { key, .. }) | Write::Delete { key, end: [] } => {
                Own::of(key).is_some_and(|own| own.rules().needs_root != NeedsRoot::No) && !self.is_root()
            }
            Write::Delete { key, end } => {
                let range = KeyRange::new(Bytes::copy_from_slice(key), Bytes::copy_from_slice(end));
                intersection(&range, &prefix_range(OWN_PREFIX.as_bytes())).is_some()
                    && !self.is_root()
                    && Own::ALL.into_iter().any(|own| self.takes_protected(&range, own))
            }
            Write::Txn(_) | Write::LeaseGrant | Write::Other => false,
        }
    }

    /// Whether deleting `range` would take keys of this kind that only root may delete. Without such keys in it, a range
    /// can be deleted as in etcd.
    fn takes_protected(&self, range: &KeyRange, own: Own) -> bool {
        let is_protected = match own.rules().needs_root {
            NeedsRoot::No => false,
            NeedsRoot::WhenNamed => Own::of(&range.key) == Some(own),
            NeedsRoot::Always => true,
        };
        is_protected
            && intersection(range, &prefix_range(own.prefix().as_bytes()))
                .is_some_and(|taken| self.store.usage(&taken).keys > 0)
    }

    /// The exact demand of a put, which needs a search in the index.
    fn demand(&self, put: Put<'_>) -> Demand {
        let usage = self.store.usage(&KeyRange::single(Bytes::copy_from_slice(put.key)));
        let bytes = row_bytes(put) + if put.keeps_value { usage.live_bytes } else { 0 };
        Demand { bytes, new_keys: 1 - usage.keys, key_history: usage.history_bytes }
    }
}

#[inline]
fn row_bytes(put: Put<'_>) -> u64 {
    (put.key.len() + put.value_len) as u64 + ROW_EXTRA_BYTES
}

/// Space in an account for a write.
#[derive(Clone, Copy, Debug)]
struct Reservation {
    account: AccountId,
    demand: Demand,
    /// The id of the proposal, once there is one.
    proposal: u64,
    /// Whether the proposal has only one put, and its reservations name all accounts of that put. Applying it then
    /// needs no second search.
    is_sole_put: bool,
}

/// The limits of a member, and their use.
#[derive(Debug)]
pub struct Quotas {
    pub(crate) rules: BTreeMap<Target, Arc<Rule>>,
    /// Keys below [`RULES_PREFIX`] that are not limits, with the reason.
    pub(crate) ignored: BTreeMap<Vec<u8>, String>,
    pub(crate) accounts: Accounts,
    pub(crate) leases: LeaseCounts,
    /// `--quota-backend-bytes`.
    quota_bytes: Option<u64>,
    /// The number of reservations at the back that belong to the request which was just admitted.
    admitted: usize,
    /// Whether the last admitted request is a grant of a user whose leases are limited.
    is_limited_grant: bool,
    /// In the order of their proposals.
    reservations: VecDeque<Reservation>,
    /// When reservations were last searched for proposals that have ended.
    released_at: Option<Moment>,
    /// Whether an entry is partly applied. A measurement then contains some of its changes.
    is_mid_entry: bool,
    /// Whether the entries of other members are applied long after they were written, and so count for no write rate.
    pub is_catching_up: bool,
}

impl Quotas {
    /// No limits; see [`Quotas::load`]. `seed` must not be known to clients.
    pub fn new(quota_bytes: Option<u64>, seed: u64) -> Quotas {
        Quotas {
            rules: BTreeMap::new(),
            ignored: BTreeMap::new(),
            accounts: Accounts::new(seed),
            leases: LeaseCounts::default(),
            quota_bytes,
            admitted: 0,
            is_limited_grant: false,
            reservations: VecDeque::new(),
            released_at: None,
            is_mid_entry: false,
            is_catching_up: false,
        }
    }

    /// Whether requests must pass [`Quotas::admit`].
    #[inline]
    pub fn is_active(&self, auth: &Auth) -> bool {
        !self.accounts.is_empty() || auth.is_enabled()
    }

    /// Checks a request, and reserves what it needs. If it is admitted, the next call must be [`Quotas::proposed`] or
    /// [`Quotas::withdraw`].
    ///
    /// # Errors
    /// Why it must not be proposed.
    pub fn admit(&mut self, request: &Request<'_>) -> Result<(), Refusal> {
        self.admitted = 0;
        self.is_limited_grant = false;
        let has_users = request.auth.is_enabled();
        let checked = match Write::of_entry(request.entry) {
            write if has_users && request.is_forbidden(write) => return Err(Refusal::NotRoot),
            Write::Put(put) => self.admit_put(put, request),
            Write::Txn(txn) => {
                let mut is_forbidden = false;
                let mut puts = 0;
                let mut last = None;
                txn.visit(&mut |write| {
                    is_forbidden |= has_users && request.is_forbidden(write);
                    if let Write::Put(put) = write {
                        puts += 1;
                        last = Some(put);
                    }
                });
                match last {
                    _ if is_forbidden => return Err(Refusal::NotRoot),
                    None => Ok(()),
                    Some(put) if puts == 1 => self.admit_put(put, request),
                    Some(_) => self.admit_txn(txn, request),
                }
            }
            Write::LeaseGrant => self.admit_grant(request),
            Write::Delete { .. } | Write::Other => Ok(()),
        };
        checked.map_err(Refusal::Exceeded)
    }

    #[inline]
    fn admit_put(&mut self, put: Put<'_>, request: &Request<'_>) -> Result<(), Box<Exceeded>> {
        if self.accounts.is_empty() || !request.is_limited(put.key) {
            return Ok(());
        }
        let demand = Demand { bytes: row_bytes(put), new_keys: 1, key_history: 0 };
        let mut is_ample = !put.keeps_value;
        self.accounts.each_of(put.key, |id, account| {
            is_ample &= account.has_ample_room(demand.bytes, request.now);
            account.reserve(&demand);
            self.reservations.push_back(Reservation { account: id, demand, proposal: 0, is_sole_put: true });
            self.admitted += 1;
        });
        if is_ample || self.admitted == 0 { Ok(()) } else { self.admit_put_exactly(put, request) }
    }

    #[cold]
    fn admit_put_exactly(&mut self, put: Put<'_>, request: &Request<'_>) -> Result<(), Box<Exceeded>> {
        let demand = request.demand(put);
        let admitted = self.reservations.iter().rev().take(self.admitted);
        let wanted: Vec<_> = admitted.map(|reservation| Reservation { demand, ..*reservation }).collect();
        self.withdraw();
        self.reserve_exactly(&wanted, request)
    }

    fn admit_txn(&mut self, txn: Txn<'_>, request: &Request<'_>) -> Result<(), Box<Exceeded>> {
        if self.accounts.is_empty() {
            return Ok(());
        }
        let reserve = |(account, demand)| Reservation { account, demand, proposal: 0, is_sole_put: false };
        let wanted: Vec<_> = self.demands(txn, request).into_iter().map(reserve).collect();
        self.reserve_exactly(&wanted, request)
    }

    /// The demand of the larger branch, for each account. Which branch will run is not known yet.
    fn demands(&mut self, txn: Txn<'_>, request: &Request<'_>) -> BTreeMap<AccountId, Demand> {
        let mut larger: BTreeMap<AccountId, Demand> = BTreeMap::new();
        for branch in txn.branches() {
            let mut sums: BTreeMap<AccountId, Demand> = BTreeMap::new();
            let mut add = |id, demand| {
                let sum = sums.entry(id).or_default();
                *sum = sum.and(demand);
            };
            for write in branch {
                match write {
                    Write::Put(put) if request.is_limited(put.key) => {
                        let mut demand = None;
                        self.accounts.each_of(put.key, |id, _| {
                            add(id, *demand.get_or_insert_with(|| request.demand(put)));
                        });
                    }
                    Write::Txn(inner) => {
                        self.demands(inner, request).into_iter().for_each(|(id, demand)| add(id, demand));
                    }
                    Write::Put(_) | Write::Delete { .. } | Write::LeaseGrant | Write::Other => {}
                }
            }
            for (id, sum) in sums {
                let larger = larger.entry(id).or_default();
                *larger = larger.or(sum);
            }
        }
        larger
    }

    /// Compares what a request needs with the exact use, and reserves all of it or nothing.
    fn reserve_exactly(
        &mut self,
        wanted: &[Reservation],
        request: &Request<'_>,
    ) -> Result<(), Box<Exceeded>> {
        for &Reservation { account, demand, .. } in wanted {
            self.accounts[account].measure(request.store);
            if self.accounts[account].lacks(&demand, request.now).is_none() {
                continue;
            }
            if self.released_at.replace(request.now) != Some(request.now) {
                self.release_ended(request.is_in_flight);
            }
            if let Some(resource) = self.accounts[account].lacks(&demand, request.now) {
                return Err(self.accounts[account].refuse(resource, &demand));
            }
        }
        for reservation in wanted {
            self.accounts[reservation.account].reserve(&reservation.demand);
        }
        self.reservations.extend(wanted);
        self.admitted = wanted.len();
        Ok(())
    }

    fn admit_grant(&mut self, request: &Request<'_>) -> Result<(), Box<Exceeded>> {
        let Some(rule) = self.rules.get(&user_target(request.user)) else { return Ok(()) };
        let Some(max) = rule.max(Resource::Leases).filter(|_| !request.user.is_empty()) else {
            return Ok(());
        };
        let used =
            self.leases.count(request.user) + self.leases.in_flight(request.user, request.is_in_flight);
        if used >= max {
            return Err(rule.refuse(Resource::Leases, used, 1));
        }
        self.is_limited_grant = true;
        Ok(())
    }

    /// Checks whether `user`, who has `count()` watches at this member, may create another.
    ///
    /// # Errors
    /// The limit that it would exceed.
    pub fn admit_watch(&self, user: &str, count: impl FnOnce() -> u64) -> Result<(), Box<Exceeded>> {
        let Some(rule) = self.rules.get(&user_target(user)) else { return Ok(()) };
        let Some(max) = rule.max(Resource::Watches) else { return Ok(()) };
        let used = count();
        if used < max { Ok(()) } else { Err(rule.refuse(Resource::Watches, used, 1)) }
    }

    /// The request of `user` that was just admitted is proposed. Its reservations last until that proposal has ended.
    #[inline]
    pub fn proposed(&mut self, proposal: u64, user: &str) {
        let end = self.reservations.len();
        for position in end - self.admitted..end {
            self.reservations[position].proposal = proposal;
        }
        if self.is_limited_grant {
            self.leases.proposed(user, proposal);
        }
    }

    /// The request that was just admitted is not proposed after all.
    pub fn withdraw(&mut self) {
        let first = self.reservations.len() - std::mem::take(&mut self.admitted);
        for reservation in self.reservations.drain(first..) {
            self.accounts[reservation.account].release(&reservation.demand);
        }
    }

    /// Must be called for each applied entry, with its changes.
    #[inline]
    pub fn applied(&mut self, proposal: u64, changes: &[Change], store: &Store, now: Moment) {
        let is_counted = !self.reservations.is_empty() && self.end_reservations(proposal, changes, now);
        if changes.len() > CHANGES_MAX {
            self.load(store);
        } else if !is_counted {
            for change in changes {
                let key = change.key();
                if !self.accounts.is_empty() {
                    self.count(key, change, now);
                }
                if key.starts_with(RULES_PREFIX) {
                    self.rule_changed(change);
                }
            }
        }
        if self.is_mid_entry {
            self.is_mid_entry = false;
            self.accounts.forget_use();
        }
    }

    /// Must be called when only a part of an entry was applied.
    pub fn applied_part(&mut self) {
        self.is_mid_entry = true;
    }

    fn count(&mut self, key: &[u8], change: &Change, now: Moment) {
        let written_at = (!self.is_catching_up).then_some(now);
        self.accounts.each_of(key, |_, account| account.add(change, written_at));
    }

    /// Returns whether that has also counted the changes. They are then not those of a limit, which reserve nothing.
    fn end_reservations(&mut self, proposal: u64, changes: &[Change], now: Moment) -> bool {
        let mut is_counted = false;
        // Proposals are nearly always applied in their order. `release_ended` finds the others.
        while let Some(reservation) = self.reservations.pop_front_if(|first| first.proposal == proposal) {
            let account = &mut self.accounts[reservation.account];
            account.release(&reservation.demand);
            if let [change] = changes
                && reservation.is_sole_put
                && change.kind == ChangeKind::Put
            {
                account.add(change, Some(now));
                is_counted = true;
            }
        }
        is_counted
    }

    /// Whether [`Quotas::lease_granted`] and [`Quotas::lease_revoked`] must be called.
    pub fn counts_leases(&self, auth: &Auth) -> bool {
        auth.is_enabled() || !self.leases.is_empty()
    }

    /// A grant of `user` was applied.
    pub fn lease_granted(&mut self, id: LeaseId, user: &str) {
        self.leases.granted(id, user);
    }

    /// The leases whose users are known.
    pub fn lease_owners(&self) -> impl ExactSizeIterator<Item = (LeaseId, &str)> {
        self.leases.owners()
    }

    /// A lease was revoked, or has expired.
    pub fn lease_revoked(&mut self, id: LeaseId) {
        self.leases.revoked(id);
    }

    /// Forgets the leases that ended in entries that this member has skipped.
    pub fn retain_leases(&mut self, exists: impl Fn(LeaseId) -> bool) {
        self.leases.retain(exists);
    }

    /// Frees memory. Must be called about twice a second.
    pub fn tidy(&mut self, is_in_flight: &dyn Fn(u64) -> bool) {
        self.release_ended(is_in_flight);
        self.leases.release_ended(is_in_flight);
        self.accounts.close_idle_children();
    }

    fn release_ended(&mut self, is_in_flight: &dyn Fn(u64) -> bool) {
        self.reservations.retain(|reservation| {
            let remains = is_in_flight(reservation.proposal);
            if !remains {
                self.accounts[reservation.account].release(&reservation.demand);
            }
            remains
        });
    }
}

fn user_target(user: &str) -> Target {
    Target { scope: Scope::User, name: Name(user.into()) }
}
