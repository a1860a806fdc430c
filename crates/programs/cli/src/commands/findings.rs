//! Asks members for their findings, for `status`, `doctor` and `fleet`.

use client::Settings;
use doctor::{Finding, Kind, Seen};
use routes::Route;

use super::reports;
use crate::output::shown;

/// What the members have found, with their names in place of their ids, the worst first. etcd and earlier releases find
/// nothing. The advice keeps the ids: unlike names, they are unique and safe in a shell.
pub(super) async fn ask(settings: &Settings, seen: &[Seen]) -> Vec<Finding> {
    let lists = reports::ask::<Vec<Finding>>(settings, seen, Route::Findings).await;
    let mut found: Vec<Finding> = Vec::new();
    for (_, list) in lists {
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
    Finding {
        what: finding.what.split(' ').map(label).collect::<Vec<_>>().join(" "),
        at: finding.at.iter().map(|id| label(id)).collect(),
        why: shown(finding.why.as_bytes()),
        next: shown(finding.next.as_bytes()),
        ..finding
    }
}
