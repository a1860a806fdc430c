//! Keeps the limits equal to the keys that hold them.

use std::{collections::BTreeSet, sync::Arc};

use mvcc::{Change, ChangeKind, KeyValue, Keys, Store};

use super::Quotas;
use crate::{
    account::Rule,
    keys::prefix_range,
    rule::{Limit, RULES_PREFIX, Scope, Target},
};

impl Quotas {
    /// Reads all limits, and forgets all use. For a store whose changes were not reported.
    #[cold]
    pub fn load(&mut self, store: &Store) {
        let listing = store.first_rows(&prefix_range(RULES_PREFIX), 0, 0, Keys::Include);
        let rows = listing.expect("the newest revision is always readable").rows;
        let present: BTreeSet<&[u8]> = rows.iter().map(|row| &row.key[..]).collect();
        let known = self.rules.keys().map(Target::key).chain(self.ignored.keys().cloned());
        let gone: Vec<Vec<u8>> = known.filter(|key| !present.contains(&key[..])).collect();
        gone.iter().for_each(|key| self.remove_rule(key));
        for row in &rows {
            match store.fetch(row) {
                Ok(bytes) => self.set_rule(&row.key, &bytes),
                Err(error) => self.ignore(&row.key, format!("it cannot be read from the disk: {error}")),
            }
        }
        self.accounts.forget_use();
    }

    #[cold]
    pub(super) fn rule_changed(&mut self, change: &Change) {
        match change.kind {
            ChangeKind::Put => self.set_rule(change.key(), &change.row),
            ChangeKind::Delete => self.remove_rule(change.key()),
        }
    }

    fn set_rule(&mut self, key: &[u8], row: &[u8]) {
        let fields = KeyValue::decode(row).ok_or_else(|| "its row is damaged".to_owned());
        let (target, limit) = match fields.and_then(|fields| Limit::of_pair(key, fields.value)) {
            Ok(read) => read,
            Err(reason) => return self.ignore(key, reason),
        };
        if self.rules.get(&target).is_some_and(|rule| rule.limit == limit) {
            return;
        }
        self.remove_rule(key);
        let rule = Arc::new(Rule::new(target.clone(), limit, self.quota_bytes));
        if rule.limit.0.keys().any(|resource| rule.max(*resource).is_none()) {
            let reason = "its bytes are a percentage, but --quota-backend-bytes is negative";
            self.ignored.insert(key.to_vec(), reason.to_owned());
        }
        if target.scope != Scope::User {
            self.accounts.add(&rule);
            self.accounts_changed();
        }
        self.rules.insert(target, rule);
    }

    fn ignore(&mut self, key: &[u8], reason: String) {
        self.remove_rule(key);
        self.ignored.insert(key.to_vec(), reason);
    }

    fn remove_rule(&mut self, key: &[u8]) {
        self.ignored.remove(key);
        if let Some(rule) = Target::of_key(key).and_then(|target| self.rules.remove(&target))
            && rule.target.scope != Scope::User
        {
            self.accounts.remove(&rule.target);
            self.accounts_changed();
        }
    }

    /// The writes in flight may belong to other accounts now.
    fn accounts_changed(&mut self) {
        self.reservations.retain_mut(|reservation| {
            reservation.is_sole_put = false;
            self.accounts.is_open(reservation.account)
        });
    }
}
