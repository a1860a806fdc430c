//! Findings about the limits of prefixes and users, and about who fills the database.

use std::collections::BTreeMap;

use advice::{advice, mainstay};
use quota::{Gauge, Holders, Report, Resource, Scope, Target};

use crate::{Finding, Kind, Weight};

/// Maximum number of limits with a finding of their own.
const LISTED_MAX: usize = 10;

/// Finds limits that are used to 80 % at one of these members, or are not enforced.
pub fn of_quotas(reports: &[Report]) -> Vec<Finding> {
    let mut fullest: BTreeMap<(&Target, Resource), &Gauge> = BTreeMap::new();
    for rule in reports.iter().flat_map(|report| &report.rules) {
        for gauge in rule.gauges.iter().filter(|gauge| gauge.used > 0 && percent(gauge) >= 80) {
            let known = fullest.entry((&rule.target, gauge.resource)).or_insert(gauge);
            if percent(gauge) > percent(known) {
                *known = gauge;
            }
        }
    }
    let mut fullest: Vec<_> = fullest.into_iter().collect();
    fullest.sort_by_key(|(_, gauge)| std::cmp::Reverse(percent(gauge)));
    let mut found: Vec<Finding> =
        fullest.iter().take(LISTED_MAX).map(|((target, _), gauge)| of_gauge(target, gauge)).collect();
    if fullest.len() > LISTED_MAX {
        found.push(Finding {
            kind: Kind::LimitNear,
            weight: Weight::Warn,
            what: format!("{} more limits are used to 80 % or more", fullest.len() - LISTED_MAX),
            at: Vec::new(),
            why: "requests are refused at a limit".into(),
            next: advice!("run `{}`", mainstay!("quota list")),
            cure: Vec::new(),
        });
    }
    found.extend(reports.iter().flat_map(|report| &report.ignored).map(|ignored| Finding {
        kind: Kind::LimitUnenforced,
        weight: Weight::Warn,
        what: format!("the limit in the key {} is not enforced: {}", ignored.key, ignored.reason),
        at: Vec::new(),
        why: "what it should limit can fill the database".into(),
        next: advice!("run `{}`, and set the limit again", mainstay!("del {}", ignored.key.argument())),
        cure: Vec::new(),
    }));
    found
}

fn percent(gauge: &Gauge) -> u128 {
    u128::from(gauge.used) * 100 / u128::from(gauge.max.max(1))
}

fn of_gauge(target: &Target, gauge: &Gauge) -> Finding {
    let resource = gauge.resource;
    let holder = match (&gauge.child, target.scope) {
        (Some(child), _) => child.to_string(),
        (None, Scope::Each) => format!("a child of {}", target.name),
        (None, Scope::Prefix | Scope::User) => target.to_string(),
    };
    let raise = target.raise_command(resource);
    let (why, next) = match resource {
        Resource::Bytes | Resource::Keys => {
            let prefix = gauge.child.as_ref().unwrap_or(&target.name).argument();
            (
                "at its limit it gets no new keys",
                advice!("see what it holds with `{}`, or run `{}`", mainstay!("du {prefix}"), raise),
            )
        }
        Resource::WriteRate => (
            "faster writes are refused",
            advice!("find the writer with `{}`, or run `{}`", mainstay!("top"), raise),
        ),
        Resource::Leases | Resource::Watches => (
            "at the limit it gets no more of them",
            advice!("check whether its program leaks them, or run `{}`", raise),
        ),
    };
    let what = format!(
        "{holder} uses {} of its limit of {}",
        resource.format(gauge.used),
        resource.format(gauge.max)
    );
    Finding {
        kind: Kind::LimitNear,
        weight: Weight::Warn,
        what,
        at: Vec::new(),
        why: why.into(),
        next,
        cure: Vec::new(),
    }
}

/// The finding for a member that knows nothing of limits, in a cluster that has some.
pub fn of_unenforced_quotas(member: String) -> Finding {
    Finding { kind: Kind::LimitUnenforced,
        weight: Weight::Warn,
        what: "the member does not enforce the limits of prefixes and users".into(),
        at: vec![member],
        why: "it runs etcd or an earlier release; its clients can exceed the limits, and change them without being root".into(),
        next: "upgrade the member, or keep clients away from it".into(),
        cure: Vec::new(),
    }
}

/// Like [`of_quotas`] for readers without any rights: it names no prefix and no user.
pub fn of_quotas_in_public(report: &Report) -> Vec<Finding> {
    let fullest = report.rules.iter().flat_map(|rule| &rule.gauges).map(percent).max();
    let near = fullest.filter(|percent| *percent >= 80).map(|percent| Finding {
        kind: Kind::LimitNear,
        weight: Weight::Warn,
        what: format!("a prefix or a user is at {percent} % of its limit"),
        at: Vec::new(),
        why: "requests are refused at a limit".into(),
        next: advice!("run `{}` as root, which names it", mainstay!("quota list")),
        cure: Vec::new(),
    });
    near.into_iter().chain((!report.ignored.is_empty()).then(of_unreadable_quotas)).collect()
}

fn of_unreadable_quotas() -> Finding {
    Finding {
        kind: Kind::LimitUnenforced,
        weight: Weight::Warn,
        what: "a limit cannot be read, and is not enforced".into(),
        at: Vec::new(),
        why: "what it should limit can fill the database".into(),
        next: advice!("run `{}` as root, which names its key", mainstay!("doctor")),
        cure: Vec::new(),
    }
}

/// Names the keys that fill a database; `None` if there are none.
pub fn of_holders(holders: &Holders) -> Option<Finding> {
    let largest = &holders.largest()?.name;
    let prefix = Target { scope: Scope::Prefix, name: largest.clone() };
    Some(Finding {
        kind: Kind::SpaceHolders,
        weight: Weight::Warn,
        what: format!("the most space is held by {holders}"),
        at: Vec::new(),
        why: "without a limit, one writer can stop the writes of all".into(),
        next: advice!(
            "look closer with `{}`, and limit it with `{}`",
            mainstay!("du {}", largest.argument()),
            prefix.raise_command(Resource::Bytes)
        ),
        cure: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use quota::{Name, RuleStatus};

    use super::*;

    fn report(used: u64) -> Report {
        let gauge = Gauge { resource: Resource::Keys, used, max: 100, child: Some(Name(b"/t/a b/".into())) };
        let target = Target { scope: Scope::Each, name: Name(b"/t/".into()) };
        let rules = vec![RuleStatus { target, limit: String::new(), gauges: vec![gauge], refusals: 0 }];
        Report { rules, ignored: Vec::new() }
    }

    #[test]
    fn the_public_finding_names_no_tenant() {
        assert!(of_quotas_in_public(&report(79)).is_empty());
        let found = crate::document(of_quotas_in_public(&report(80))).to_string();
        assert!(found.contains("80 %") && !found.contains("/t/"), "{found}");
    }

    #[test]
    fn a_limit_is_found_from_80_percent_at_the_fullest_member() {
        assert!(of_quotas(&[report(79)]).is_empty());
        let found = of_quotas(&[report(80), report(90), report(10)]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].what, r#""/t/a b/" uses 90 keys of its limit of 100 keys"#);
        assert!(
            found[0].next.encode().contains("du '/t/a b/'`, or run `mainstay quota set --keys N --each /t/`"),
            "{found:?}"
        );
    }
}
