//! Finds endpoints that belong to different clusters, which no member can notice.

use std::{collections::BTreeMap, time::Duration};

use client::{Client, Endpoint, Settings};
use cmdline::text::shown;
use doctor::{Finding, Kind, Seen, Weight, states};
use proto::etcdserverpb as pb;
use tokio::task::JoinSet;

/// Timeout for an endpoint that the cluster does not list.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Compares the clusters of the members that have answered, and of the other endpoints.
pub(crate) async fn look(settings: &Settings, seen: &[Seen]) -> Option<Finding> {
    let authority = |address: &str| Endpoint::parse(address, settings.secure).ok().map(|it| it.authority);
    let is_unlisted = |only: &Settings| {
        settings.endpoints.len() > 1
            && seen.iter().all(|one| {
                one.is_unknown() || authority(&one.endpoint) != authority(&only.endpoints.concat())
            })
    };
    let brief = Settings { dial_timeout: TIMEOUT, request_timeout: Some(TIMEOUT), ..settings.clone() };
    let mut asked = JoinSet::new();
    for only in brief.each().filter(is_unlisted) {
        let listed: Vec<u64> = seen.iter().map(|one| one.id).filter(|id| *id != 0).collect();
        asked.spawn(async move {
            let status = Client::open(&only).await.ok()?.status(pb::StatusRequest {}).await.ok()?;
            let header = status.header?;
            // A cluster that was created again has the old id, but members and a leader that this one does not list.
            let is_own =
                listed.is_empty() || listed.contains(&header.member_id) || listed.contains(&status.leader);
            Some(((header.cluster_id, if is_own { 0 } else { status.leader }), only.endpoints.concat()))
        });
    }
    let mut answers: Vec<((u64, u64), String)> = asked.join_all().await.into_iter().flatten().collect();
    let listed = states(seen).map(|(one, report)| ((report.cluster.0, 0), one.endpoint.clone()));
    answers.extend(listed);
    answers.sort();
    let mut clusters: BTreeMap<(u64, u64), Vec<String>> = BTreeMap::new();
    for (cluster, endpoint) in answers {
        clusters.entry(cluster).or_default().push(shown(endpoint.as_bytes()));
    }
    let groups: Vec<String> = clusters
        .iter()
        .map(|((cluster, leader), endpoints)| {
            let other = if *leader == 0 { "" } else { "another " };
            format!("{} to {other}{cluster:x}", endpoints.join(", "))
        })
        .collect();
    (groups.len() > 1).then(|| Finding {
        kind: Kind::SeparateClusters,
        weight: Weight::Fail,
        what: format!("the endpoints belong to {} different clusters: {}", groups.len(), groups.join("; ")),
        at: Vec::new(),
        why: "a client with these endpoints sees different data from call to call".into(),
        next: "compare their keys first: the smaller cluster may have the only copy of the old data. Keep the right one. Stop each other member, move its data directory away, and add it to the right cluster; Mainstay does that with `--join ADDRESS`".into(),
        cure: Vec::new(),
    })
}
