//! Compares all limits with their use, in bounded steps.

use std::ops::Bound;

use mvcc::Store;
use serde::{Deserialize, Serialize};
use types::{KeyRange, Moment};

use crate::{
    account::Rule,
    children::{Child, Children, Readable, SEEK_LOOKS, STEP_LOOKS},
    enforce::Quotas,
    keys::prefix_range,
    name::Name,
    rule::{RULES_PREFIX, Resource, Scope, Target},
};

/// The work of reporting one limit, in visited entries of the key index.
const RULE_LOOKS: usize = 4;

/// The limits that a member enforces, and their use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Ordered by target.
    pub rules: Vec<RuleStatus>,
    /// Keys that should hold limits, but are not enforced.
    pub ignored: Vec<Ignored>,
}

/// The limits of one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleStatus {
    /// What is limited.
    pub target: Target,
    /// The stored text of its [`Limit`](crate::Limit).
    pub limit: String,
    /// One for each limited resource.
    pub gauges: Vec<Gauge>,
    /// Requests that this member has refused since it started, or since the limit was changed.
    pub refusals: u64,
}

/// The use and the limit of a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gauge {
    /// The resource.
    pub resource: Resource,
    /// Its use; of the fullest child if each child is limited.
    pub used: u64,
    /// Its limit.
    pub max: u64,
    /// That child.
    pub child: Option<Name>,
}

/// A key below [`RULES_PREFIX`] that is not enforced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ignored {
    /// The key.
    pub key: Name,
    /// Why not.
    pub reason: String,
}

/// What a step reads, and for whom.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    /// The keys.
    pub store: &'a Store,
    /// The number of a user's watches at this member.
    pub watches: &'a dyn Fn(&str) -> u64,
    /// The time.
    pub now: Moment,
    /// The caller, who sees the limits of this user and of the keys in `readable`.
    pub user: &'a str,
    /// See `user`.
    pub readable: Readable<'a>,
}

/// Computes a [`Report`] in steps. Limits and keys may change between them.
#[derive(Debug, Default)]
pub struct Survey {
    report: Report,
    /// The last target that was begun.
    last: Option<Target>,
    /// The walk for the last rule of the report, if that limits each child and is not finished.
    children: Option<Children>,
    is_done: bool,
}

impl Survey {
    /// Does about a millisecond of work.
    pub fn step(&mut self, quotas: &mut Quotas, sources: &Sources<'_>) {
        let mut looks = STEP_LOOKS;
        while looks > 0 && !self.is_done {
            if let Some((children, status)) = self.children.as_mut().zip(self.report.rules.last_mut()) {
                let mut add = |child| add_child(status, &child, quotas, sources.now);
                if children.step(sources.store, sources.readable, &mut looks, &mut add) {
                    self.children = None;
                }
                continue;
            }
            let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            match quotas.rules.range((after, Bound::Unbounded)).next().map(|(_, rule)| rule.clone()) {
                Some(rule) => {
                    looks = looks.saturating_sub(RULE_LOOKS);
                    self.last = Some(rule.target.clone());
                    if is_visible(&rule.target, sources) {
                        self.begin(&rule, quotas, sources, &mut looks);
                    }
                }
                None => self.end(quotas, sources.readable),
            }
        }
    }

    /// Whether the report is complete.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The report so far.
    pub fn finish(self) -> Report {
        self.report
    }

    fn begin(&mut self, rule: &Rule, quotas: &mut Quotas, sources: &Sources<'_>, looks: &mut usize) {
        let Target { scope, name: Name(name) } = &rule.target;
        let account = quotas.accounts.of_prefix(name).filter(|_| *scope == Scope::Prefix);
        let mut account = account.map(|id| &mut quotas.accounts[id]);
        if account.as_mut().is_some_and(|account| account.measure(sources.store)) {
            *looks = looks.saturating_sub(2 * SEEK_LOOKS);
        }
        let gauge = |resource: &Resource| {
            let used = match (resource, &mut account) {
                (Resource::Bytes, Some(account)) => account.bytes,
                (Resource::Keys, Some(account)) => account.keys,
                (Resource::WriteRate, Some(account)) => account.write_rate(sources.now),
                (Resource::Bytes | Resource::Keys | Resource::WriteRate, None) => 0,
                (Resource::Leases, _) => quotas.leases.count(&String::from_utf8_lossy(name)),
                (Resource::Watches, _) => (sources.watches)(&String::from_utf8_lossy(name)),
            };
            Some(Gauge { resource: *resource, used, max: rule.max(*resource)?, child: None })
        };
        let gauges = rule.limit.0.keys().filter_map(gauge).collect();
        let target = rule.target.clone();
        let limit = rule.limit.to_string();
        self.report.rules.push(RuleStatus { target, limit, gauges, refusals: rule.refusals() });
        self.children = (*scope == Scope::Each).then(|| Children::new(name, i64::MAX));
    }

    fn end(&mut self, quotas: &Quotas, readable: Readable<'_>) {
        if readable.covers(&prefix_range(RULES_PREFIX)) {
            let ignored = |(key, reason): (&Vec<u8>, &String)| Ignored {
                key: Name(key.clone()),
                reason: reason.clone(),
            };
            self.report.ignored = quotas.ignored.iter().map(ignored).collect();
        }
        self.is_done = true;
    }
}

fn is_visible(target: &Target, sources: &Sources<'_>) -> bool {
    let name = &target.name.0;
    match (sources.readable, target.scope) {
        (Readable::All, _) => true,
        (readable, Scope::Prefix) => readable.covers(&prefix_range(name)),
        (readable, Scope::Each) => readable.first_in(&prefix_range(name)).is_some(),
        (readable, Scope::User) => name == sources.user.as_bytes() || readable.covers(&KeyRange::all()),
    }
}

/// Raises the gauges of a limit for each child to the use of `child`.
fn add_child(status: &mut RuleStatus, child: &Child, quotas: &mut Quotas, now: Moment) {
    if child.is_prefix && quotas.accounts.of_prefix(&child.name.0).is_some() {
        return;
    }
    for gauge in &mut status.gauges {
        let used = match gauge.resource {
            Resource::Bytes => child.usage.bytes(),
            Resource::Keys => child.usage.keys,
            Resource::WriteRate => {
                let account = quotas.accounts.of_child(&status.target.name.0, &child.name.0);
                account.map_or(0, |id| quotas.accounts[id].write_rate(now))
            }
            Resource::Leases | Resource::Watches => 0,
        };
        if used > gauge.used {
            gauge.used = used;
            gauge.child = Some(child.name.clone());
        }
    }
}
