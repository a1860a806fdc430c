//! All accounts, and which of them a key belongs to.

use std::{
    ops::{Index, IndexMut},
    sync::Arc,
};

use bytes::Bytes;
use types::KeyRange;

use crate::{
    account::{Account, Rule},
    keys::{child_of, prefix_range},
    prefix_map::{PrefixHasher, PrefixMap},
    rule::{Scope, Target},
};

/// Number of accounts of children above which the idle ones are closed. They are opened again when needed.
const CHILD_ACCOUNTS_MAX: usize = 20_000;

/// Identifies an open account. It may be used again once the account is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AccountId(usize);

/// See the module.
#[derive(Debug)]
pub(crate) struct Accounts {
    prefixes: PrefixMap<Limited>,
    /// The lengths of these prefixes, ascending. A key needs at most one search for each.
    lengths: Vec<Length>,
    slots: Vec<Option<Account>>,
    free: Vec<AccountId>,
    child_accounts: usize,
}

/// The limits at a prefix; at least one.
#[derive(Debug, Default)]
struct Limited {
    own: Option<AccountId>,
    each: Option<Box<Each>>,
}

#[derive(Debug)]
struct Each {
    rule: Arc<Rule>,
    /// The children that were written lately, except those with a limit of their own.
    children: PrefixMap<AccountId>,
}

/// Describes the limited prefixes of one length and last byte.
#[derive(Clone, Copy, Debug)]
struct Length {
    len: usize,
    last: Option<u8>,
    prefixes: usize,
}

impl Accounts {
    pub(crate) fn new(seed: u64) -> Accounts {
        let prefixes = PrefixMap::with_hasher(PrefixHasher(seed));
        Accounts { prefixes, lengths: Vec::new(), slots: Vec::new(), free: Vec::new(), child_accounts: 0 }
    }

    /// Whether no prefix is limited.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// Calls `each` for the accounts that `key` belongs to.
    #[inline]
    pub(crate) fn each_of(&mut self, key: &[u8], mut each: impl FnMut(AccountId, &mut Account)) {
        for position in 0..self.lengths.len() {
            let Length { len, last, .. } = self.lengths[position];
            let Some(prefix) = key.get(..len) else { return };
            if prefix.last() != last.as_ref() {
                continue;
            }
            let Some(limited) = self.prefixes.get(prefix) else { continue };
            let own = limited.own;
            let child = match &limited.each {
                None => None,
                Some(all) => {
                    let known = all.children.get(child_of(key, len).unwrap_or(key)).copied();
                    known.or_else(|| self.open_child(key, len))
                }
            };
            if let Some(id) = own {
                each(id, &mut self[id]);
            }
            if let Some(id) = child {
                each(id, &mut self[id]);
            }
        }
    }

    /// The account of a prefix with a limit of its own.
    pub(crate) fn of_prefix(&self, prefix: &[u8]) -> Option<AccountId> {
        self.prefixes.get(prefix)?.own
    }

    /// The account of a child, if it is open.
    pub(crate) fn of_child(&self, prefix: &[u8], child: &[u8]) -> Option<AccountId> {
        self.prefixes.get(prefix)?.each.as_ref()?.children.get(child).copied()
    }

    pub(crate) fn is_open(&self, id: AccountId) -> bool {
        self.slots[id.0].is_some()
    }

    /// Adds a limit for a prefix or its children, which must not have one. This may close other accounts, but never
    /// reuses their ids in the same call.
    pub(crate) fn add(&mut self, rule: &Arc<Rule>) {
        let prefix = &rule.target.name.0[..];
        if !self.prefixes.contains_key(prefix) {
            self.count_length(prefix, 1);
        }
        if rule.target.scope == Scope::Each {
            let each =
                Each { rule: Arc::clone(rule), children: PrefixMap::with_hasher(*self.prefixes.hasher()) };
            self.prefixes.entry(prefix.into()).or_default().each = Some(Box::new(each));
            return;
        }
        let id = self.open(Account::new(Arc::clone(rule), prefix_range(prefix)));
        self.prefixes.entry(prefix.into()).or_default().own = Some(id);
        // Its own limit replaces the limit that the prefix had as a child.
        let parents = self.lengths.iter().filter(|length| child_of(prefix, length.len) == Some(prefix));
        let replaced: Vec<AccountId> =
            parents.filter_map(|length| self.of_child(&prefix[..length.len], prefix)).collect();
        replaced.into_iter().for_each(|id| self.close(id));
    }

    /// Removes a limit that was added, and closes its accounts.
    pub(crate) fn remove(&mut self, target: &Target) {
        let prefix = &target.name.0[..];
        if target.scope == Scope::Each {
            self.close_all(|account| account.rule.target == *target);
        } else if let Some(id) = self.of_prefix(prefix) {
            self.close(id);
        }
        let Some(limited) = self.prefixes.get_mut(prefix) else { return };
        if target.scope == Scope::Each {
            limited.each = None;
        } else {
            limited.own = None;
        }
        if limited.own.is_none() && limited.each.is_none() {
            self.prefixes.remove(prefix);
            self.count_length(prefix, -1);
        }
    }

    /// Bounds the memory for children.
    pub(crate) fn close_idle_children(&mut self) {
        if self.child_accounts > CHILD_ACCOUNTS_MAX {
            self.close_all(|account| account.is_child() && !account.has_reservations());
        }
    }

    /// Makes all accounts measure their use again.
    pub(crate) fn forget_use(&mut self) {
        self.slots.iter_mut().flatten().for_each(Account::forget_use);
    }

    fn count_length(&mut self, prefix: &[u8], more: isize) {
        let len = prefix.len();
        let last = prefix.last().copied();
        match self.lengths.binary_search_by_key(&(len, last), |length| (length.len, length.last)) {
            Err(position) => self.lengths.insert(position, Length { len, last, prefixes: 1 }),
            Ok(position) => {
                let length = &mut self.lengths[position];
                length.prefixes = length.prefixes.saturating_add_signed(more);
                if length.prefixes == 0 {
                    self.lengths.remove(position);
                }
            }
        }
    }

    /// Opens the account for the child that `key` belongs to, unless that child has a limit of its own.
    #[cold]
    fn open_child(&mut self, key: &[u8], prefix_len: usize) -> Option<AccountId> {
        let range = match child_of(key, prefix_len) {
            Some(child) if self.of_prefix(child).is_some() => return None,
            Some(child) => prefix_range(child),
            None => KeyRange::single(Bytes::copy_from_slice(key)),
        };
        let name = Box::from(&range.key[..]);
        let rule = Arc::clone(&self.prefixes.get(&key[..prefix_len])?.each.as_ref()?.rule);
        let id = self.open(Account::new(rule, range));
        self.prefixes.get_mut(&key[..prefix_len])?.each.as_mut()?.children.insert(name, id);
        self.child_accounts += 1;
        Some(id)
    }

    fn open(&mut self, account: Account) -> AccountId {
        let id = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            AccountId(self.slots.len() - 1)
        });
        self.slots[id.0] = Some(account);
        id
    }

    fn close(&mut self, id: AccountId) {
        let Some(account) = self.slots[id.0].take() else { return };
        self.free.push(id);
        if account.is_child()
            && let Some(each) =
                self.prefixes.get_mut(&account.rule.target.name.0[..]).and_then(|it| it.each.as_mut())
        {
            each.children.remove(&account.range.key[..]);
            self.child_accounts -= 1;
        }
    }

    fn close_all(&mut self, is_closed: impl Fn(&Account) -> bool) {
        for slot in 0..self.slots.len() {
            if self.slots[slot].as_ref().is_some_and(&is_closed) {
                self.close(AccountId(slot));
            }
        }
    }
}

const CLOSED: &str = "reservations are dropped when their account is closed";

impl Index<AccountId> for Accounts {
    type Output = Account;

    #[inline]
    fn index(&self, id: AccountId) -> &Account {
        self.slots[id.0].as_ref().expect(CLOSED)
    }
}

impl IndexMut<AccountId> for Accounts {
    #[inline]
    fn index_mut(&mut self, id: AccountId) -> &mut Account {
        self.slots[id.0].as_mut().expect(CLOSED)
    }
}
