//! Asks members about zones and round trips, for `status` and `doctor`.

use std::time::Duration;

use client::{Endpoint, Settings, fetch};
use doctor::{Layout, PlacementReport, Quorum, Seen, Zone, states};
use routes::Route;
use serde_json::{Map, Value, json};
use tokio::{task::JoinSet, time::timeout};

use super::backup::span;
use crate::output::shown;

/// Timeout for a member's page. It is short because `status` must also work while members are down.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The reports of the members that serve one; etcd does not.
pub(super) async fn ask(settings: &Settings, seen: &[Seen]) -> Vec<PlacementReport> {
    let mut asked = JoinSet::new();
    for (one, _) in states(seen) {
        let settings = settings.clone();
        let address = one.endpoint.clone();
        asked.spawn(async move {
            let endpoint = Endpoint::parse(&address, settings.secure).ok()?;
            let page =
                timeout(TIMEOUT, fetch(&endpoint, &settings, Route::Placement.path())).await.ok()?.ok()?;
            serde_json::from_str(&page).ok()
        });
    }
    asked.join_all().await.into_iter().flatten().collect()
}

/// The lines below the table of `status`; empty without zones and without a hold.
pub(super) fn text(layout: Layout<'_>) -> String {
    let line = |zone: &Zone<'_>| {
        let members: Vec<String> = zone.members.iter().map(|one| one.label()).collect();
        let verdict = if zone.may_be_lost { "may be lost" } else { "must not be lost" };
        format!("zone {} ({}) {verdict}\n", shown(zone.name.as_bytes()), members.join(", "))
    };
    let mut lines: String = layout.zones().iter().map(line).collect();
    let leader_id = Quorum::of(layout.seen).leader;
    if let Some(leader) = layout.seen.iter().find(|one| Some(one.id) == leader_id)
        && let Some(report) = layout.report_of(leader).filter(|report| report.leadership_held_seconds > 0)
    {
        let left = span(Duration::from_secs(report.leadership_held_seconds));
        lines.push_str(&format!(
            "{} keeps the leadership for another {left}, as an operator asked\n",
            leader.label()
        ));
    }
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

/// The additional fields of a member in the JSON of `status`.
pub(super) fn fields(layout: Layout<'_>, member: &Seen) -> Map<String, Value> {
    let mut fields = Map::new();
    let Some(placement) = layout.placement_of(member) else { return fields };
    fields.insert("zone".into(), json!(placement.zone));
    fields.insert("leader_priority".into(), json!(placement.leader_priority));
    fields.insert("quorum_round_trip_ms".into(), json!(placement.quorum_round_trip_ms));
    if let Some(zone) = layout.zones().iter().find(|zone| zone.name == placement.zone) {
        fields.insert("zone_may_be_lost".into(), json!(zone.may_be_lost));
    }
    if let Some(report) = layout.report_of(member) {
        fields.insert("leadership_held_seconds".into(), json!(report.leadership_held_seconds));
    }
    fields
}
