//! Queries a cluster, and the backup that the list of clusters names.

use std::time::SystemTime;

use advice::{advice, mainstay};
use backup::{Coverage, Summary, Verdict};
use client::Endpoint;
use doctor::{Depth, Finding, Kind, Seen, Weight, states};
use routes::Route;
use survey::{Releases, Survey};

use super::{Problem, Report, Target, backups::Found, file::Cluster};
use crate::{
    fail::Failed,
    output::{count, size},
};

pub(super) async fn look(cluster: &Cluster) -> Report {
    let survey = Survey::take(&cluster.settings, &cluster.http_endpoints).await.unwrap_or_else(refused);
    let found = match &cluster.backup {
        Some(backups) => Some(backups.look().await),
        None => None,
    };
    report(cluster, &survey, found.as_ref())
}

fn refused(error: client::Error) -> Survey {
    let finding = Finding {
        kind: Kind::NoQuorum,
        weight: Weight::Fail,
        what: format!("no member answers: {}", Failed::from(error).what),
        at: Vec::new(),
        why: "nothing is known about the cluster".into(),
        next: "check its endpoints, certificates and user in the file of clusters, and whether the certificates have expired".into(),
        cure: Vec::new(),
    };
    Survey { found: vec![finding], ..Survey::default() }
}

fn report(cluster: &Cluster, survey: &Survey, found: Option<&Found>) -> Report {
    let seen = &survey.seen;
    let reports = || states(seen).map(|(_, report)| report);
    let (own, error) = match found {
        Some(Found::Backup(found)) => match found.cluster().zip(reports().next()) {
            Some((stored, report)) if stored.0 != report.cluster.0 => {
                (Some(Coverage::foreign(String::new(), found.checked).summary()), None)
            }
            _ => (Some(found.summary()), found.error.as_ref().map(ToString::to_string)),
        },
        _ => (None, None),
    };
    let backup = doctor::backup_of(seen).into_iter().chain(own).max_by_key(|summary| summary.verdict);
    // The details are printed below the problems.
    let of_backup = backup
        .iter()
        .filter_map(|backup| doctor::of_backup(&Summary { details: Vec::new(), ..backup.clone() }));
    let others = survey.problems().filter(|finding| finding.kind != Kind::Backup || backup.is_none());
    let mut problems: Vec<Problem> = of_backup
        .map(|finding| Problem { error: error.clone(), ..Problem::of(finding, cluster) })
        .chain(found.and_then(|found| of_snapshots(cluster, found)))
        .chain(others.map(|finding| Problem::of(finding.clone(), cluster)))
        .collect();
    problems.sort_by_key(|problem| {
        std::cmp::Reverse((problem.finding.weight, problem.finding.kind == Kind::NoQuorum))
    });
    let is_etcd = reports().all(|report| report.depth < Depth::Whole);
    let largest = size(reports().map(|report| report.db_bytes).max().unwrap_or(0));
    Report {
        name: cluster.name.clone(),
        state: if survey.is_blind() {
            "state unknown".to_owned()
        } else {
            format!("{}, db {largest}", count(seen.len() as i64, "member"))
        },
        releases: Releases::of_reports(seen).distinct(),
        problems,
        targets: targets(cluster, seen),
        web_ui: web_ui(cluster, seen),
        backup,
        term: reports().map(|report| report.term).max().filter(|_| is_etcd),
    }
}

/// A directory without a Mainstay backup gets its verdict from the time of its newest snapshot file.
fn of_snapshots(cluster: &Cluster, found: &Found) -> Option<Problem> {
    let Found::Snapshots(newest) = found else { return None };
    let (verdict, what, since) = match newest {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            (Verdict::Unknown, format!("its backups cannot be read: {error}"), None)
        }
        Ok(None) | Err(_) => (Verdict::Empty, "there is no backup".to_owned(), None),
        Ok(Some(at)) => {
            let age =
                SystemTime::now().duration_since(*at).ok().filter(|age| *age > cluster.backup_age_max)?;
            let hours = (age.as_secs() / 3600) as i64;
            let age = if hours < 48 { count(hours, "hour") } else { count(hours / 24, "day") };
            (Verdict::Late, "the newest backup is too old".to_owned(), Some(format!("for {age}")))
        }
    };
    let next = advice!(
        "check `backup` in the file of clusters, and the program that writes there; `{}` shows how to keep a backup of every change",
        mainstay!("backup --help")
    );
    let finding = doctor::of_backup(&Summary::brief(verdict, None, None, backup::clock()))?;
    Some(Problem { since, ..Problem::of(Finding { what, next, ..finding }, cluster) })
}

fn web_ui(cluster: &Cluster, seen: &[Seen]) -> Option<String> {
    let (member, _) =
        states(seen).filter(|(_, report)| report.has_ui).max_by_key(|(_, report)| report.has_leader())?;
    let address =
        cluster.http_endpoints.split(',').find(|address| !address.is_empty()).unwrap_or(&member.endpoint);
    let Endpoint { authority, secure, .. } = Endpoint::parse(address, cluster.settings.secure).ok()?;
    Some(format!("{}://{authority}{}", if secure { "https" } else { "http" }, Route::UiFiles.path()))
}

/// The targets for Prometheus: the members' client URLs, or the endpoints from the file if the URLs are unknown.
fn targets(cluster: &Cluster, seen: &[Seen]) -> Vec<Target> {
    let members = seen.iter().map(|one| one.endpoint.clone());
    let mut addresses: Vec<String> = members.filter(|endpoint| !endpoint.is_empty()).collect();
    if addresses.is_empty() {
        addresses.clone_from(&cluster.settings.endpoints);
    }
    let endpoints =
        addresses.iter().filter_map(|address| Endpoint::parse(address, cluster.settings.secure).ok());
    endpoints.map(|Endpoint { authority, secure, .. }| Target { authority, secure }).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

    use std::time::Duration;

    use doctor::{Health, samples::members};

    use super::*;

    fn health(seen: Vec<Seen>, found: Option<&Found>) -> Health {
        let cluster = Cluster {
            name: "a".into(),
            settings: client::Settings::default(),
            address: advice::Cluster::default(),
            http_endpoints: String::new(),
            backup: None,
            backup_age_max: Duration::from_secs(3600),
        };
        report(&cluster, &Survey { found: doctor::of_cluster(&seen), seen, ..Survey::default() }, found)
            .health()
    }

    #[test]
    fn a_cluster_is_red_whenever_its_backup_loses_writes() {
        for verdict in Verdict::ALL {
            let mut seen = members("u");
            let summary = Summary::brief(verdict, None, None, backup::Time(0));
            let mut answer = serde_json::json!(summary);
            (answer["writes"], answer["member"]) = (true.into(), "m1".into());
            seen[0].status.as_mut().unwrap().backup = Some(serde_json::from_value(answer).unwrap());
            let health = health(seen, None);
            assert_eq!(
                (health == Health::Red, health == Health::Green),
                (verdict.loses_writes(), verdict == Verdict::Current)
            );
        }
    }

    #[test]
    fn snapshot_files_must_be_recent() {
        let aged = |hours| Some(SystemTime::now() - Duration::from_hours(hours));
        for (newest, expected) in [(aged(0), Health::Green), (aged(2), Health::Red), (None, Health::Red)] {
            assert_eq!(health(members("uuu"), Some(&Found::Snapshots(Ok(newest)))), expected);
        }
    }
}
