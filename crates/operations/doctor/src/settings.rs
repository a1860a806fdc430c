//! Compares the settings that must be equal on all members.

use std::collections::BTreeMap;

use advice::advice;

use crate::{Action, Depth, Finding, Kind, Report, Seen, Step, Weight, states};

/// A flag beside its variable stops the start, and one beside a file has no effect.
pub(crate) const ELSEWHERE: &str = " (where a variable or `--config-file` has the settings, change it there)";

/// The members by their values; `None` if all that tell have the same.
fn groups<T: Ord>(seen: &[Seen], value: impl Fn(&Report) -> Option<T>) -> Option<BTreeMap<T, Vec<String>>> {
    let mut groups: BTreeMap<T, Vec<String>> = BTreeMap::new();
    for (one, report) in states(seen) {
        if let Some(value) = value(report) {
            groups.entry(value).or_default().push(one.label());
        }
    }
    (groups.len() > 1).then_some(groups)
}

/// The cure takes the highest value, because clients or data may already need it.
fn of_limit(seen: &[Seen], flag: &str, why: &str, value: fn(&Report) -> Option<u64>) -> Option<Finding> {
    let mut groups = groups(seen, value)?;
    let (highest, models) = groups.pop_last()?;
    let lower: Vec<String> = groups.keys().map(u64::to_string).collect();
    let at: Vec<String> = groups.into_values().flatten().collect();
    let setting = format!("{flag}={highest}");
    Some(Finding {
        kind: Kind::SettingsDiffer,
        weight: Weight::Warn,
        what: format!("{flag} is {highest} on {} but {} on others", models.join(" and "), lower.join(" or ")),
        why: why.into(),
        next: advice!("restart one of these members after the other with `{setting}`{ELSEWHERE}"),
        cure: at.iter().map(|member| Step::at(Action::Restart, member.clone()).with(&setting)).collect(),
        at,
    })
}

/// The cure takes the value of most members, unless that is empty: it never switches a protection off.
fn of_digest(
    seen: &[Seen],
    flag: &str,
    weight: Weight,
    why: &str,
    value: fn(&Report) -> Option<String>,
) -> Option<Finding> {
    let mut groups = Vec::from_iter(groups(seen, value)?);
    let rank = |(digest, members): &(String, Vec<String>)| (!digest.is_empty(), members.len());
    groups.sort_by_key(rank);
    let common = groups.pop()?;
    let is_clear = groups.iter().all(|group| rank(group) < rank(&common));
    let at: Vec<String> = groups.into_iter().flat_map(|(_, members)| members).collect();
    let copy = |member: &String| Step::at(Action::CopySetting, member.clone()).with(flag).with(&common.1[0]);
    Some(Finding {
        kind: Kind::SettingsDiffer,
        weight,
        what: format!("{flag} differs from that of {}", common.1.join(" and ")),
        why: why.into(),
        next: advice!("give all members the same `{flag}`, and restart those that you change"),
        cure: at.iter().filter(|_| is_clear).map(copy).collect(),
        at,
    })
}

/// Whether to give up a quota, or to impose one, is a person's decision.
fn of_missing_quota(seen: &[Seen], why: &str) -> Option<Finding> {
    let at = groups(seen, |report| (report.depth > Depth::Status).then_some(report.quota_bytes > 0))?
        .remove(&false)?;
    let what = "--quota-backend-bytes is switched off on only some members".into();
    let next = "give all members the same `--quota-backend-bytes`".into();
    Some(Finding {
        kind: Kind::SettingsDiffer,
        weight: Weight::Warn,
        what,
        at,
        why: why.into(),
        next,
        cure: Vec::new(),
    })
}

/// `is_confirmed` is whether all members find the same current backup, as they do if they mount it at different paths.
pub(crate) fn of_settings(seen: &[Seen], is_confirmed: bool) -> impl Iterator<Item = Finding> {
    const REQUESTS: &str = "the same request works at one member, and fails at another";
    const QUOTA: &str = "the smallest quota stops the writes of the whole cluster";
    const LOCATION: &str = "unless both name one place, the backup moves whenever another member writes it";
    const KEYS: &str = "no single key may open all that is needed for a restore";
    const RETENTION: &str = "the member that keeps the least deletes what the others would keep";
    let of_location = if is_confirmed { Weight::Note } else { Weight::Warn };
    [
        of_limit(seen, "--max-request-bytes", REQUESTS, |report| report.settings.max_request_bytes),
        of_limit(seen, "--max-txn-ops", REQUESTS, |report| report.settings.max_txn_ops),
        of_limit(seen, "--quota-backend-bytes", QUOTA, |report| {
            u64::try_from(report.quota_bytes).ok().filter(|quota| *quota > 0)
        }),
        of_missing_quota(seen, QUOTA),
        of_digest(seen, "--backup-to", of_location, LOCATION, |report| report.settings.backup_to.clone()),
        of_digest(seen, "--backup-encrypt-to", Weight::Fail, KEYS, |report| {
            report.settings.backup_encrypt_to.clone()
        }),
        of_digest(seen, "--backup-keep", Weight::Warn, RETENTION, |report| {
            report.settings.backup_keep.clone()
        }),
    ]
    .into_iter()
    .flatten()
}
