//! `health`: whether each endpoint serves.

use advice::{Advice, advice, mainstay};
use client::{Client, Reason, Settings};
use proto::etcdserverpb as pb;
use routes::Route;
use serde_json::json;
use tokio::task::JoinSet;

use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    output,
    table::{Row, Tone},
};

/// Checks that each endpoint serves linearizable reads, and that no alarm or full disk stops its writes.
pub(crate) async fn run(context: Context) -> Done {
    let settings = context.settings()?;
    let mut asked = JoinSet::new();
    for (index, only) in settings.each().enumerate() {
        asked.spawn(async move {
            let begun = std::time::Instant::now();
            let read = async {
                // The key need not exist. A refusal because of missing permissions is also an answer.
                let request = pb::RangeRequest { key: "health".into(), ..Default::default() };
                Client::open(&only).await?.range(request).await
            };
            let problem = match read.await {
                Err(error) if error.reason() != Some(Reason::PermissionDenied) => {
                    Some(survey::describe(&error).into())
                }
                _ => match alarms(&only).await {
                    None => full_disk(&only).await,
                    alarms => alarms,
                },
            };
            (index, only.endpoints.concat(), problem, begun.elapsed())
        });
    }
    let mut all = asked.join_all().await;
    all.sort_by_key(|(index, ..)| *index);
    let serving = all.iter().filter(|(_, _, problem, _)| problem.is_none());
    for index in
        unlisted(serving.map(|(index, endpoint, ..)| (*index, settings.only(endpoint))).collect()).await
    {
        all[index].2 = Some("another endpoint has the same cluster id, but does not list this member".into());
    }
    let healthy = all.iter().all(|(_, _, problem, _)| problem.is_none());
    let rows = all.into_iter().map(|(_, endpoint, error, took)| {
        let error = error.map(|error| context.suggest(error));
        let ms = took.as_secs_f64() * 1e3;
        let tone = if error.is_none() { Tone::Good } else { Tone::Bad };
        let row = Row::new(
            [
                ("endpoint", json!(endpoint)),
                ("healthy", json!(error.is_none())),
                ("milliseconds", json!((ms * 10.0).round() / 10.0)),
                ("error", json!(error)),
            ],
            vec![
                endpoint,
                if error.is_none() { "healthy" } else { "unhealthy" }.to_owned(),
                format!("{ms:.1} ms"),
                error.unwrap_or_default(),
            ],
        );
        Row { tone: Some((1, tone)), ..row }
    });
    output::rows(context.format, &["ENDPOINT", "STATE", "TOOK", "WHY"], rows.collect())?;
    if healthy { Ok(()) } else { Err(Failed::quietly(UNHEALTHY)) }
}

/// The numbers of the endpoints that serve beside a cluster which has their id, but other members.
async fn unlisted(serving: Vec<(usize, Settings)>) -> Vec<usize> {
    let mut lists = Vec::new();
    for (index, only) in serving.iter().filter(|_| serving.len() > 1) {
        let asked = async {
            Client::open(only).await?.member_list(pb::MemberListRequest { linearizable: true }).await
        };
        if let Ok(pb::MemberListResponse { header: Some(header), members }) = asked.await {
            lists.push((*index, header, members));
        }
    }
    let is_unlisted = |own: &pb::ResponseHeader| {
        let mut same = lists.iter().filter(|(_, other, _)| other.cluster_id == own.cluster_id);
        same.any(|(_, _, members)| members.iter().all(|member| member.id != own.member_id))
    };
    lists.iter().filter(|(_, own, _)| is_unlisted(own)).map(|(index, ..)| *index).collect()
}

/// The active alarms, which stop writes or all requests.
async fn alarms(settings: &Settings) -> Option<Advice> {
    let asked = async { Client::open(settings).await?.alarm(pb::AlarmRequest::default()).await };
    let raised = match asked.await {
        Ok(reply) => reply.alarms,
        Err(error) if error.reason() == Some(Reason::PermissionDenied) => return None,
        Err(error) => return Some(advice!("the alarms cannot be read: {}", survey::describe(&error))),
    };
    let mut names: Vec<_> = raised.iter().map(|alarm| alarm.alarm().as_str_name()).collect();
    names.sort_unstable();
    names.dedup();
    (!names.is_empty())
        .then(|| advice!("alarm {}: `{}` says what to do", names.join(", "), mainstay!("doctor")))
}

/// A member refuses writes on a full disk without raising an alarm. etcd has no report.
async fn full_disk(settings: &Settings) -> Option<Advice> {
    let page = client::get_page(&settings.endpoints.concat(), settings, Route::Report.path()).await.ok()?;
    let report: doctor::Report = serde_json::from_str(&page).ok()?;
    let finding = report.findings.iter().find(|finding| finding.kind == doctor::Kind::DiskFull)?;
    Some(output::shown(finding.what.as_bytes()).into())
}
