//! Adds what only the members can see: each other's peer ports, and how long a problem has lasted.

use advice::{advice, mainstay};
use client::{Endpoint, Settings, fetch};
use doctor::{Action, Finding, Kind, Quorum, Seen, states};
use routes::Route;
use tokio::task::JoinSet;

use crate::{pages, roll};

/// The lists of the members that follow the leader. One that is cut off takes the others for down.
pub(crate) async fn ask(settings: &Settings, seen: &[Seen]) -> Vec<Vec<Finding>> {
    if seen.iter().all(Seen::is_unknown) {
        return pages::of_endpoints(settings, Route::Findings).await;
    }
    let leader = Quorum::of(seen).leader;
    let led = states(seen).filter(|(one, report)| Some(report.leader.0) == leader && one.runs_mainstay());
    let led: Vec<Seen> = led.map(|(one, _)| one.clone()).collect();
    let lists = pages::available(settings, &led, Route::Findings).await;
    lists.into_iter().map(|(_, list)| list).collect()
}

/// Adds the kinds that are not yet `found`. Members describe the same problem with figures of different moments.
pub(crate) fn add(found: &mut Vec<Finding>, lists: Vec<Vec<Finding>>, seen: &[Seen]) {
    let has_doubts = found.iter().any(Finding::is_doubt);
    for list in lists {
        let known: Vec<Kind> = found.iter().map(|finding| finding.kind).collect();
        let is_news = |finding: &Finding| match finding.kind {
            kind if known.iter().any(|known| known.covers(kind)) => false,
            Kind::NoQuorum => false,
            Kind::MemberDown => !known.contains(&Kind::NoLeader) && !known.contains(&Kind::NotServing),
            Kind::NoLeader | Kind::LeaderDisputed | Kind::Backup => has_doubts,
            _ => true,
        };
        found.extend(list.into_iter().filter(is_news).map(|finding| as_link(finding, seen)));
    }
}

/// A member that answers here, but not to another member, runs: a restart would only take it away.
fn as_link(mut finding: Finding, seen: &[Seen]) -> Finding {
    if finding.kind == Kind::MemberDown && seen.iter().all(|one| one.status.is_ok()) {
        finding.why = "it runs, but another member cannot reach it, so they may be no quorum together".into();
        finding.next = advice!(
            "check the connections between the peer URLs, and that `{}` has the right ones",
            mainstay!("member list")
        );
        finding.cure.iter_mut().for_each(|step| step.action = Action::FixNetwork);
    }
    finding
}

/// What the member at this address waits for, and its other findings about itself; empty unless it has started and does not
/// serve yet. Until then it speaks only HTTP.
pub(crate) async fn waiting_at(address: &str, settings: &Settings) -> Vec<Finding> {
    let page =
        async { fetch(&Endpoint::parse(address, settings.secure)?, settings, Route::Findings.path()).await };
    let mut list: Vec<Finding> = serde_json::from_str(&page.await.unwrap_or_default()).unwrap_or_default();
    let own = list.first().filter(|first| first.kind == Kind::NotServing).map(|first| first.at.clone());
    list.retain(|finding| Some(&finding.at) == own.as_ref() && finding.kind != Kind::NoLeader);
    list
}

/// Why no endpoint answers calls, according to those that have started and do not serve yet.
pub(crate) async fn of_waiting(settings: &Settings) -> Vec<Finding> {
    let ask = |only: Settings| async move { waiting_at(&only.endpoints.concat(), &only).await };
    let asked: JoinSet<_> = roll::brief(settings).each().map(ask).collect();
    let mut found = asked.join_all().await.concat();
    // Another failure is the likely cause of the wait.
    found.sort_by_cached_key(|finding| (finding.kind == Kind::NotServing, finding.at.clone()));
    doctor::ranked(found.into_iter().map(|finding| named(finding, &[])).collect())
}

/// The texts come from a server, and may contain control characters.
pub(crate) fn named(finding: Finding, seen: &[Seen]) -> Finding {
    let safe = |text: &str| usertext::escape::controls(text.replace('\n', " "));
    let label = |word: &str| {
        seen.iter()
            .find(|one| one.id != 0 && format!("{:x}", one.id) == word)
            .map_or_else(|| safe(word), Seen::label)
    };
    Finding { why: safe(&finding.why), ..finding }.named(label)
}
