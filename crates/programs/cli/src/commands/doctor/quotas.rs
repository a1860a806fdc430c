//! Checks the limits of prefixes and users, and finds who fills the database.

use client::{Client, Settings};
use doctor::{Finding, Kind, Seen, Weight};
use proto::etcdserverpb as pb;
use quota::{Breakdown, Holders, Usage};

use crate::commands::{quota::rule_keys, space_pages};

/// Checks each member that answers.
pub(super) async fn look(
    client: &Client,
    seen: &[Seen],
    alarms: &[pb::AlarmMember],
    found: &mut Vec<Finding>,
) {
    let settings = space_pages::logged_in(client);
    let mut reports = Vec::new();
    let mut lax = Vec::new();
    let mut silent = Vec::new();
    let mut reporter = None;
    for member in space_pages::quotas_of(seen, &settings).await {
        match member.report {
            Ok(Some(report)) => {
                reports.push(report);
                reporter.get_or_insert(member.endpoint);
            }
            Ok(None) => lax.push(member.label),
            Err(failed) => silent.push(Finding {
                kind: Kind::Unchecked,
                weight: Weight::Note,
                what: format!("the limits of prefixes and users were not checked: {}", failed.what),
                at: vec![member.label],
                why: "a limit may be nearly used up, or not be enforced".into(),
                next: "run `mainstay quota list`".into(),
            }),
        }
    }
    let has_limits = reports.iter().any(|report| !report.rules.is_empty()) || {
        let count = pb::RangeRequest { count_only: true, serializable: true, ..rule_keys() };
        client.range(count).await.is_ok_and(|reply| reply.count > 0)
    };
    if has_limits {
        found.extend(lax.into_iter().map(doctor::of_unenforced_quotas).chain(silent));
    }
    found.extend(doctor::of_quotas(&reports));
    if let Some(endpoint) = reporter.filter(|_| doctor::is_filling(seen, alarms)) {
        found.extend(holders(&endpoint, &settings).await.as_ref().and_then(doctor::of_holders));
        let all = space_pages::at::<Breakdown>(&endpoint, &settings, &space_pages::usage_path(b"", 1)).await;
        if all.ok().flatten().is_some_and(|all| !all.is_partial && is_mostly_live(&all.total, seen)) {
            for finding in
                found.iter_mut().filter(|one| matches!(one.kind, Kind::DatabaseFull | Kind::DatabaseFilling))
            {
                "the keys themselves fill it, not their history: delete keys, or raise `--quota-backend-bytes`; then run `mainstay compact`"
                    .clone_into(&mut finding.next);
            }
        }
    }
}

/// Whether history and free pages together are less than a tenth of each database, so that a compaction cannot help.
fn is_mostly_live(all: &Usage, seen: &[Seen]) -> bool {
    doctor::states(seen).all(|(_, status)| {
        let free = status.db_size.saturating_sub(status.db_size_in_use).unsigned_abs();
        all.history_bytes + free < status.db_size.unsigned_abs() / 10
    })
}

/// `None` if the member does not say, or if the user may not read every key: an innocent prefix might be named then.
async fn holders(endpoint: &str, settings: &Settings) -> Option<Holders> {
    let mut holders = Holders::default();
    while let Some(prefix) = holders.wanted() {
        let page =
            space_pages::at(endpoint, settings, &space_pages::usage_path(&prefix.0, Holders::MAX)).await;
        holders.add(page.ok()?.filter(|breakdown: &Breakdown| !breakdown.is_partial)?);
    }
    Some(holders)
}
