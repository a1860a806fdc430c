//! Asks members for their findings, for `status`, `doctor` and `fleet`.

use client::Settings;
use doctor::{Finding, Kind, Seen};
use routes::Route;

use super::reports;
use crate::output::shown;

/// What the members have found, with their names in place of their ids, the worst first. etcd and earlier releases find
/// nothing.
pub(super) async fn ask(settings: &Settings, seen: &[Seen]) -> Vec<Finding> {
    let silent = seen.iter().filter(|one| one.status.is_err()).map(|one| (one.id, one.endpoint.clone()));
    let (mut lists, of_silent) = tokio::join!(
        reports::ask::<Vec<Finding>>(settings, seen, Route::Findings),
        reports::ask_at::<Vec<Finding>>(settings, silent, Route::Findings)
    );
    // A member that waits for its quorum takes all others for down.
    let reasons = of_silent.into_iter().flat_map(|(_, list)| list).filter(|one| one.kind == Kind::NotServing);
    lists.insert(0, (0, reasons.collect()));
    merged(lists.into_iter().map(|(_, list)| list), seen)
}

/// Why no endpoint answers calls, according to those that have started and do not serve yet.
pub(super) async fn of_waiting(settings: &Settings) -> Vec<Finding> {
    let mut lists = reports::ask_endpoints::<Vec<Finding>>(settings, Route::Findings).await;
    lists.retain(|list| list.first().is_some_and(|finding| finding.kind == Kind::NotServing));
    merged(lists.into_iter(), &[])
}

fn merged(lists: impl Iterator<Item = Vec<Finding>>, seen: &[Seen]) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for list in lists {
        // Members describe the same problem with figures of different moments.
        let known = kinds(&found);
        found.extend(list.into_iter().filter(|finding| !known.contains(&finding.kind)));
    }
    doctor::ranked(found.into_iter().map(|finding| named(finding, seen)).collect())
}

/// The kinds of these findings.
pub(super) fn kinds(found: &[Finding]) -> Vec<Kind> {
    found.iter().map(|finding| finding.kind).collect()
}

/// Leaves out what a command has found by itself.
pub(super) fn beyond(own: &[Kind], mut found: Vec<Finding>) -> Vec<Finding> {
    found.retain(|finding| !own.iter().any(|kind| kind.covers(finding.kind)));
    found
}

/// The texts come from a server, and may contain control characters.
fn named(finding: Finding, seen: &[Seen]) -> Finding {
    let label = |word: &str| {
        let member = seen.iter().find(|one| format!("{:x}", one.id) == word);
        member.map_or_else(|| shown(word.as_bytes()), Seen::label)
    };
    Finding { why: shown(finding.why.as_bytes()), next: shown(finding.next.as_bytes()), ..finding }
        .named(label)
}
