//! Adds up writes by the limits that apply to them, as a member will (docs/quota.md). Limits of users count leases and
//! watches, so they do not apply to writes.

use std::collections::{BTreeMap, BTreeSet};

use advice::{advice, mainstay};
use keyspace::Own;
use quota::{Amount, Limit, Name, Resource, RuleStatus, Scope, Target, child_of};
use units::format_size;

use super::{BATCH_KEYS, Shortage, with_spare};

/// A member counts a put in flight with up to this many more bytes than it will store.
const IN_FLIGHT_EXTRA_BYTES: u64 = 48;
/// Updates may exceed a limit by this part of it.
const MARGIN_PART: u64 = 4;

/// The limits of prefixes, and what is written below each.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    own: BTreeMap<Vec<u8>, Limited<Need>>,
    /// With the needs of the children.
    each: BTreeMap<Vec<u8>, Limited<BTreeMap<Vec<u8>, Need>>>,
    /// The lengths of all these prefixes.
    lengths: BTreeSet<usize>,
}

#[derive(Debug)]
struct Limited<T> {
    target: Target,
    /// `None` if it is stored, and no member has reported it.
    status: Option<RuleStatus>,
    written: T,
}

#[derive(Clone, Copy, Debug, Default)]
struct Need {
    bytes: u64,
    puts: u64,
    new_keys: u64,
}

/// A limited prefix or child, with what is written there.
pub(super) struct Account<'a> {
    status: &'a RuleStatus,
    /// `None` for a prefix with a limit of its own.
    pub(super) child: Option<Child<'a>>,
    need: Need,
}

pub(super) struct Child<'a> {
    pub(super) name: &'a [u8],
    /// Otherwise it is a single key.
    pub(super) is_prefix: bool,
}

impl Accounts {
    pub(super) fn add(&mut self, status: RuleStatus) {
        self.insert(status.target.clone(), Some(status));
    }

    /// Adds a stored limit, unless it was reported.
    pub(super) fn add_unreported(&mut self, target: Target) {
        self.insert(target, None);
    }

    fn insert(&mut self, target: Target, status: Option<RuleStatus>) {
        let name = target.name.0.clone();
        self.lengths.insert(name.len());
        match target.scope {
            Scope::Prefix => {
                self.own.entry(name).or_insert(Limited { target, status, written: Need::default() });
            }
            Scope::Each => {
                self.each.entry(name).or_insert(Limited { target, status, written: BTreeMap::new() });
            }
            Scope::User => {}
        }
    }

    pub(super) fn put(&mut self, key: &[u8], bytes: u64, is_new: bool) {
        // Only root may write Mainstay's own keys, and is not refused there.
        let is_limited = Own::of(key).is_none();
        self.count(key, Need { bytes, puts: is_limited.into(), new_keys: (is_new && is_limited).into() });
    }

    pub(super) fn delete(&mut self, key: &[u8], bytes: u64) {
        self.count(key, Need { bytes, ..Need::default() });
    }

    fn count(&mut self, key: &[u8], more: Need) {
        let add = |need: &mut Need| {
            need.bytes += more.bytes;
            need.puts += more.puts;
            need.new_keys += more.new_keys;
        };
        for &len in self.lengths.range(..=key.len()) {
            if let Some(limited) = self.own.get_mut(&key[..len]) {
                add(&mut limited.written);
            }
            let Some(limited) = self.each.get_mut(&key[..len]) else { continue };
            let child = child_of(key, len);
            // A child with a limit of its own has only that one.
            if child.is_none_or(|child| !self.own.contains_key(child)) {
                add(limited.written.entry(child.unwrap_or(key).to_vec()).or_default());
            }
        }
    }

    /// The limits that apply to a put, and whose use is not known.
    pub(super) fn unreported(&self) -> impl Iterator<Item = &Target> {
        let own = self.own.values().filter(|own| own.status.is_none() && own.written.puts > 0);
        let each = self.each.values().filter(|each| each.status.is_none() && !each.written.is_empty());
        own.map(|own| &own.target).chain(each.map(|each| &each.target))
    }

    /// The accounts with a put.
    pub(super) fn written(&self) -> Vec<Account<'_>> {
        let mut accounts = Vec::new();
        for limited in self.own.values() {
            let Some(status) = &limited.status else { continue };
            accounts.push(Account { status, child: None, need: limited.written });
        }
        for (parent, limited) in &self.each {
            let Some(status) = &limited.status else { continue };
            for (name, need) in &limited.written {
                let child = Child { name, is_prefix: child_of(name, parent.len()).is_some() };
                accounts.push(Account { status, child: Some(child), need: *need });
            }
        }
        accounts.retain(|account| account.need.puts > 0);
        accounts
    }
}

impl<'a> Account<'a> {
    pub(super) fn target(&self) -> &'a Target {
        &self.status.target
    }

    /// The bytes and the keys in the member's report.
    pub(super) fn reported_use(&self) -> (u64, u64) {
        let used = |resource| {
            self.status.gauges.iter().find(|gauge| gauge.resource == resource).map_or(0, |gauge| gauge.used)
        };
        (used(Resource::Bytes), used(Resource::Keys))
    }

    /// What is missing, if these bytes and keys are in use. A percentage is also of `quota`, if that gives less.
    pub(super) fn shortage(&self, (bytes, keys): (u64, u64), quota: Option<u64>) -> Option<Shortage> {
        let limit: Limit = self.status.limit.parse().ok()?;
        let max = |resource| {
            let reported = self.status.gauges.iter().find(|gauge| gauge.resource == resource)?.max;
            Some(limit.0.get(&resource)?.resolve(quota).map_or(reported, |max| max.min(reported)))
        };
        let Need { bytes: more, puts, new_keys } = self.need;
        let more = more + puts.min(BATCH_KEYS) * IN_FLIGHT_EXTRA_BYTES;
        let margin = |max: u64| if new_keys == 0 { max / MARGIN_PART } else { 0 };
        let mut lacks = Vec::new();
        let mut amounts = BTreeMap::new();
        if let Some(max) = max(Resource::Bytes).filter(|max| bytes + more > max.saturating_add(margin(*max)))
        {
            let [used, needed, max] = [bytes, more, max].map(format_size);
            lacks.push(format!(
                "has {used} with its history, and needs {needed} more, but its limit is {max}"
            ));
            amounts.insert(Resource::Bytes, with_spare(bytes + more));
        }
        if let Some(max) = max(Resource::Keys).filter(|max| new_keys > 0 && keys + new_keys > *max) {
            let used = Resource::Keys.format(keys);
            lacks.push(format!("has {used}, and needs {new_keys} more, but its limit is {max}"));
            amounts.insert(Resource::Keys, (keys + new_keys + (keys + new_keys) / 10).to_string());
        }
        if lacks.is_empty() {
            return None;
        }
        let mut target = self.target().clone();
        // The limit for each child stays as it is. The child's own limit replaces all of it, so it gets all amounts.
        if let Some(child) = self.child.as_ref().filter(|child| child.is_prefix) {
            target = Target { scope: Scope::Prefix, name: Name(child.name.to_vec()) };
            for (resource, amount) in &limit.0 {
                amounts.entry(*resource).or_insert_with(|| argument(*resource, *amount));
            }
        }
        let name = self.child.as_ref().map_or_else(|| target.name.clone(), |child| Name(child.name.to_vec()));
        let flags: String =
            amounts.iter().map(|(resource, amount)| format!("--{} {amount} ", resource.name())).collect();
        Some(Shortage {
            what: format!("{name} {}", lacks.join("; it ")),
            cure: advice!("as root: {}", mainstay!("quota set {flags}{}", target.arguments())),
        })
    }
}

fn argument(resource: Resource, amount: Amount) -> String {
    if resource == Resource::WriteRate { format!("{amount}/s") } else { amount.to_string() }
}

#[cfg(test)]
mod tests {
    use quota::Gauge;

    use super::*;

    /// The cures for 10 puts of 1,000 bytes, each limit having 6,000 bytes and 6 keys in use.
    fn cures(limits: &[(Scope, &str, &str)], key: &str, is_new: bool) -> String {
        let mut accounts = Accounts::default();
        for &(scope, name, limit) in limits {
            let gauge = |(resource, amount): (Resource, Amount)| Gauge {
                resource,
                used: if resource == Resource::Keys { 6 } else { 6000 },
                max: amount.resolve(Some(1_000_000)).unwrap(),
                child: None,
            };
            let gauges = limit.parse::<Limit>().unwrap().0.into_iter().map(gauge).collect();
            let target = Target { scope, name: Name(name.into()) };
            accounts.add(RuleStatus { target, limit: limit.to_owned(), gauges, refusals: 0 });
        }
        (0..10).for_each(|_| accounts.put(key.as_bytes(), 1000, is_new));
        let written = accounts.written();
        let shortages = written.iter().filter_map(|one| one.shortage(one.reported_use(), Some(100_000)));
        let cures =
            shortages.map(|shortage| shortage.cure.encode().replace("as root: mainstay quota set ", ""));
        cures.collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn each_limit_above_a_key_is_raised_by_what_is_missing() {
        use Scope::{Each, Prefix, User};
        let tenants = (Each, "/", "bytes=16000 keys=100 write-rate=500");
        for (limits, key, is_new, expected) in [
            (&[(Prefix, "a/", "bytes=17000 keys=16")][..], "a/k", true, ""),
            (&[(Prefix, "a/", "bytes=16000 keys=16")], "a/k", true, "--bytes 19kB a/"),
            (&[(Prefix, "a/", "bytes=17000 keys=15")], "a/k", true, "--keys 17 a/"),
            (&[(Prefix, "a/", "bytes=1 keys=1")], "b/k", true, ""),
            // Updates have a margin, and need no keys.
            (&[(Prefix, "a/", "bytes=14000 keys=1")], "a/k", false, ""),
            (&[(Prefix, "a/", "bytes=13000 keys=1")], "a/k", false, "--bytes 19kB a/"),
            // Of the smallest quota.
            (&[(Prefix, "a/", "bytes=10%")], "a/k", true, "--bytes 19kB a/"),
            (&[(Prefix, "", "keys=7"), (Prefix, "a/", "keys=7")], "a/k", true, "--keys 17 '' | --keys 17 a/"),
            (&[tenants], "/blue/k", true, "--bytes 19kB --keys 100 --write-rate 500/s /blue/"),
            (&[tenants, (Prefix, "/blue/", "bytes=17000")], "/blue/k", true, ""),
            (&[tenants], "/k", true, "--bytes 19kB --each /"),
            (&[(Prefix, "", "keys=1")], "mainstay/quota/prefix/", true, ""),
            (&[(User, "a", "leases=1")], "a/k", true, ""),
        ] {
            assert_eq!(cures(limits, key, is_new), expected, "{limits:?} {key}");
        }
    }

    #[test]
    fn a_limit_without_a_report_is_named_if_it_applies() {
        let target = |name: &str| Target { scope: Scope::Prefix, name: Name(name.into()) };
        let mut accounts = Accounts::default();
        ["a/", "b/", "c/"].into_iter().for_each(|name| accounts.add_unreported(target(name)));
        accounts.put(b"a/k", 1, true);
        accounts.delete(b"b/k", 1);
        assert_eq!(accounts.unreported().collect::<Vec<_>>(), [&target("a/")]);
        assert!(accounts.written().is_empty());
    }
}
