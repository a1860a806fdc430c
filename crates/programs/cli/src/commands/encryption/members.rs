//! Asks members about their encryption, for `encryption`, `status` and `doctor`.

use std::time::Duration;

use backup::Time;
use client::{Reason, Settings, get_page};
use doctor::{Depth, Seen, explain};
use keysource::{KeyReport, Report};
use tokio::task::JoinSet;

use crate::{fail::Failed, output::shown};

/// A member with its report, or the reason why there is none.
#[derive(Clone, Debug)]
pub(in crate::commands) struct Member {
    /// Escaped, so that it is safe to print on a terminal.
    pub(in crate::commands) name: String,
    pub(in crate::commands) id: String,
    pub(in crate::commands) endpoint: String,
    pub(in crate::commands) report: Result<Report, String>,
}

impl Member {
    /// A member that has not been asked yet.
    pub(in crate::commands) fn of(seen: &Seen) -> Member {
        Member {
            name: seen.label(),
            id: format!("{:x}", seen.id),
            endpoint: seen.endpoint.clone(),
            report: seen.status.as_ref().map(|_| Report::default()).map_err(ToString::to_string),
        }
    }

    pub(in crate::commands) fn key(&self) -> Option<&KeyReport> {
        self.report.as_ref().ok()?.key.as_ref()
    }
}

/// The members, as far as their reports tell.
pub(in crate::commands) fn of_reports(seen: &[Seen]) -> Vec<Member> {
    let member = |one: &Seen| {
        let known = one.report().filter(|report| report.depth > Depth::Status);
        Member {
            report: known.map(|report| report.encryption.clone().unwrap_or_default()).ok_or_else(String::new),
            ..Member::of(one)
        }
    };
    seen.iter().map(member).collect()
}

/// Fetches a new report from each member, except those for which an error is already recorded.
pub(super) async fn ask(settings: &Settings, mut members: Vec<Member>, timeout: Duration) -> Vec<Member> {
    let settings = Settings { dial_timeout: timeout, request_timeout: Some(timeout), ..settings.clone() };
    let mut asked = JoinSet::new();
    for (at, member) in members.iter().enumerate().filter(|(_, member)| member.report.is_ok()) {
        let settings = settings.clone();
        let address = member.endpoint.clone();
        asked.spawn(async move { (at, report(&settings, &address).await) });
    }
    for (at, report) in asked.join_all().await {
        members[at].report = report;
    }
    members
}

async fn report(settings: &Settings, address: &str) -> Result<Report, String> {
    match get_page(address, settings, Report::PATH).await.map_err(Failed::from) {
        Ok(text) => {
            serde_json::from_str(&text).map_err(|error| format!("its response is not valid: {error}"))
        }
        // etcd and earlier Mainstay releases have neither the page nor encryption.
        Err(failed) if failed.reason == Some(Reason::PageNotFound) => Ok(Report::default()),
        Err(Failed { what, .. }) => {
            Err(format!("{what}; --http-endpoints names the addresses of --listen-client-http-urls"))
        }
    }
}

pub(super) fn since(key: &KeyReport) -> String {
    Time(key.since.saturating_mul(1000)).to_string()
}

/// A line for each member; empty if none is known to be encrypted.
pub(in crate::commands) fn lines(members: &[Member]) -> String {
    if members.iter().all(|member| member.key().is_none()) {
        return String::new();
    }
    let line = |member: &Member| {
        let state = match (&member.report, member.key()) {
            (Err(_), _) => "unknown".to_owned(),
            (Ok(_), None) => "off".to_owned(),
            (Ok(_), Some(key)) => {
                let mut state = format!("key {}, since {}", shown(key.key_id.as_bytes()), since(key));
                state.extend(key.rotation_percent.map(|percent| format!(", rotating ({percent} %)")));
                state.extend(key.problem.map(|problem| format!("; {}", explain(problem).0)));
                state
            }
        };
        format!("encryption of {}: {state}\n", member.name)
    };
    members.iter().map(line).collect()
}
