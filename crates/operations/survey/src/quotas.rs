//! Checks the limits of prefixes and users, and finds who fills the database.

use advice::{advice, mainstay};
use client::{Client, Settings};
use doctor::{Finding, Kind, Seen, Weight, states};
use proto::etcdserverpb as pb;
use quota::{Breakdown, Holders, RULES_PREFIX, Report};
use routes::Route;

use crate::{
    pages::{self, Answer},
    roll::logged_in,
};

/// The keys that hold the limits.
pub fn rule_keys() -> pb::RangeRequest {
    let range_end = client::prefix_end(RULES_PREFIX).into();
    pb::RangeRequest { key: RULES_PREFIX.into(), range_end, ..Default::default() }
}

/// Checks each member that has a leader, with the rights of the user.
pub(crate) async fn look(client: &Client, seen: &[Seen]) -> Vec<Finding> {
    let settings = logged_in(client);
    let mut reports = Vec::new();
    let mut lax = Vec::new();
    let mut silent = Vec::new();
    let led: Vec<Seen> =
        states(seen).filter(|(_, report)| report.has_leader()).map(|(one, _)| one.clone()).collect();
    for (one, answer) in led.iter().zip(pages::of_each::<Report>(&led, &settings, Route::Quotas).await) {
        match answer {
            Answer::Given(Some(report)) => reports.push(report),
            Answer::Given(None) => lax.push(one.label()),
            Answer::Down(why) | Answer::Unknown(why) => silent.push(Finding {
                kind: Kind::Unchecked,
                weight: Weight::Note,
                what: format!("the limits of prefixes and users were not checked: {why}"),
                at: vec![one.label()],
                why: "a limit may be nearly used up, or not be enforced".into(),
                next: advice!("run `{}`", mainstay!("quota list")),
                cure: Vec::new(),
            }),
        }
    }
    let has_limits = reports.iter().any(|report| !report.rules.is_empty()) || {
        let count = pb::RangeRequest { count_only: true, serializable: true, ..rule_keys() };
        client.range(count).await.is_ok_and(|reply| reply.count > 0)
    };
    let mut found = doctor::of_quotas(&reports);
    if has_limits {
        found.extend(lax.into_iter().map(doctor::of_unenforced_quotas).chain(silent));
    }
    found
}

/// A member that can say what fills the database, if one is filling.
fn counter(seen: &[Seen]) -> Option<usize> {
    let counts = |one: &Seen| {
        !one.learner
            && one.report().is_some_and(|report| report.has_leader() && report.release != doctor::ETCD)
    };
    seen.iter().position(counts).filter(|_| doctor::is_filling(seen))
}

/// Asks how much of a filling database is history, on which the cure depends.
pub(crate) async fn note_history(settings: &Settings, seen: &mut [Seen]) {
    let Some(one) = counter(seen).map(|index| &mut seen[index]) else { return };
    let all = pages::at::<Breakdown>(&one.endpoint, settings, &pages::usage_path(b"", 1)).await;
    if let (Ok(Some(all)), Ok(report)) = (all, &mut one.status) {
        report.history_bytes = (!all.is_partial).then_some(all.total.history_bytes);
    }
}

/// Names the prefixes that fill a database.
pub(crate) async fn of_holders(settings: &Settings, seen: &[Seen]) -> Option<Finding> {
    doctor::of_holders(&holders(&seen[counter(seen)?].endpoint, settings).await?)
}

/// `None` if the member does not say, or if the user may not read every key: an innocent prefix might be named then.
async fn holders(endpoint: &str, settings: &Settings) -> Option<Holders> {
    let mut holders = Holders::default();
    while let Some(prefix) = holders.wanted() {
        let page = pages::at(endpoint, settings, &pages::usage_path(&prefix.0, Holders::MAX)).await;
        holders.add(page.ok()?.filter(|breakdown: &Breakdown| !breakdown.is_partial)?);
    }
    Some(holders)
}
