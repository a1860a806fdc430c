//! Evaluates the state of a cluster.

use std::{
    io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use backup::{Coverage, Summary, Verdict};
use client::Endpoint;
use doctor::{Finding, Kind, Quorum, Seen, Weight, states};
use proto::etcdserverpb as pb;
use serde_json::{Value, json};

use super::{Report, Target, backups::Found, certificate::SOON_DAYS, file::Cluster, look::Look};
use crate::{
    commands::{cert::DAY, findings},
    output::{count, size},
};

/// Releases of etcd that can corrupt data when they crash.
const UNSAFE: [&str; 3] = ["3.5.0", "3.5.1", "3.5.2"];

/// The health of a cluster. The worst value is the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    /// Nothing to do.
    Green,
    /// It works, but needs attention.
    Amber,
    /// It does not work, or may lose data.
    Red,
}

impl Health {
    pub(super) fn name(self) -> &'static str {
        match self {
            Health::Green => "green",
            Health::Amber => "amber",
            Health::Red => "red",
        }
    }
}

/// A problem of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trouble {
    pub(super) kind: Kind,
    pub(super) health: Health,
    pub(super) what: String,
    /// The error of a backup, which may name its location. The page has no login, and leaves it out.
    pub(super) error: Option<String>,
    /// How long it has existed, if known.
    pub(super) since: Option<String>,
    /// What to do.
    pub(super) next: String,
}

impl Trouble {
    fn red(kind: Kind, what: impl Into<String>, next: impl Into<String>) -> Trouble {
        Trouble { kind, health: Health::Red, what: what.into(), error: None, since: None, next: next.into() }
    }

    fn amber(kind: Kind, what: impl Into<String>, next: impl Into<String>) -> Trouble {
        Trouble { health: Health::Amber, ..Trouble::red(kind, what, next) }
    }

    fn of(finding: &Finding) -> Trouble {
        let health = if finding.weight == Weight::Fail { Health::Red } else { Health::Amber };
        Trouble { health, ..Trouble::red(finding.kind, finding.title(), &finding.next) }
    }

    /// The problem with its error.
    pub(super) fn text(&self) -> String {
        self.error.as_ref().map_or(self.what.clone(), |error| format!("{}: {error}", self.what))
    }

    pub(super) fn json(&self) -> Value {
        json!({ "id": self.kind, "health": self.health.name(), "what": self.text(), "since": self.since, "do": self.next })
    }
}

/// Evaluates the answers of a cluster.
pub(super) fn report(cluster: &Cluster, look: &Look, now: SystemTime) -> Report {
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64;
    let mut troubles = Vec::new();
    let state = match &look.members {
        Err(why) => {
            let next = if why.contains("certificate has expired") || why.contains("CertificateExpired") {
                "renew its certificates, for example with `mainstay cert renew`"
            } else {
                "start its members, or check its endpoints and certificates in the file of clusters"
            };
            troubles.push(Trouble::red(Kind::NoQuorum, format!("no member answers: {why}"), next));
            "state unknown".to_owned()
        }
        Ok(seen) => {
            quorum(seen, &mut troubles);
            members(seen, &mut troubles);
            space(seen, &look.alarms, &mut troubles);
            summary(seen)
        }
    };
    certificates(&look.certificates, now, &mut troubles);
    let backup = backup(look, &mut troubles);
    if let Some(Found::Snapshots(newest)) = &look.backup {
        snapshots(cluster, newest, now, &mut troubles);
    }
    let own: Vec<Kind> = troubles.iter().map(|trouble| trouble.kind).collect();
    let others = findings::beyond(&own, look.findings.clone());
    troubles.extend(others.iter().filter(|finding| finding.alerts()).map(Trouble::of));
    troubles.sort_by_key(|trouble| std::cmp::Reverse(trouble.health));
    let releases = look.releases.distinct();
    Report { name: cluster.name.clone(), state, releases, troubles, targets: targets(cluster, look), backup }
}

fn summary(seen: &[Seen]) -> String {
    let largest = states(seen).map(|(_, status)| status.db_size).max();
    format!("{}, db {}", count(seen.len() as i64, "member"), size(largest.unwrap_or(0)))
}

fn quorum(seen: &[Seen], troubles: &mut Vec<Trouble>) {
    let quorum = Quorum::of(seen);
    if quorum.is_lost() {
        troubles.push(Trouble::red(Kind::NoQuorum, quorum.problem(), quorum.remedy()));
        return;
    }
    let down: Vec<String> =
        seen.iter().filter(|one| one.status.is_err() && !one.learner).map(Seen::label).collect();
    if down.is_empty() {
        return;
    }
    let what = match quorum.spare() {
        0 => "the loss of one more member stops the cluster".to_owned(),
        spare => format!("the cluster can lose {}", count(spare as i64, "more member")),
    };
    let (noun, verb) = if down.len() == 1 { ("member", "does") } else { ("members", "do") };
    troubles.push(Trouble::amber(Kind::MemberDown,
        format!("{noun} {} {verb} not answer: {what}", down.join(", ")),
        "check its machine and its network, read its log, and start it again. If its machine is lost, run `mainstay member remove NAME` and join a new member",
    ));
}

fn members(seen: &[Seen], troubles: &mut Vec<Trouble>) {
    for (one, status) in states(seen) {
        troubles.extend(
            doctor::of_lag(one, seen).map(|lag| Trouble::amber(Kind::MemberBehind, lag.what, lag.next)),
        );
        if UNSAFE.contains(&status.version.as_str()) {
            troubles.push(Trouble::red(
                Kind::UnsafeRelease,
                format!("{} runs {}, which can corrupt data when it crashes", one.title(), status.version),
                "upgrade it to the newest release of 3.5, one member after the other",
            ));
        }
    }
}

fn space(seen: &[Seen], alarms: &[pb::AlarmMember], troubles: &mut Vec<Trouble>) {
    if alarms.iter().any(|alarm| alarm.alarm() == pb::AlarmType::Corrupt) {
        troubles.push(Trouble::red(
            Kind::Corrupt,
            "the members have different data",
            "run `mainstay doctor` with the endpoints of this cluster",
        ));
    }
    if alarms.iter().any(|alarm| alarm.alarm() == pb::AlarmType::Nospace) {
        troubles.push(Trouble::red(
            Kind::DatabaseFull,
            "the database is full: writes are refused",
            "run `mainstay compact` with the endpoints of this cluster",
        ));
        return;
    }
    for (one, status) in states(seen) {
        let quota = status.db_size_quota;
        if quota > 0 && status.db_size > quota / 10 * 8 {
            troubles.push(Trouble::amber(
                Kind::DatabaseFilling,
                format!(
                    "the database of {} uses {} of its quota of {}",
                    one.label(),
                    size(status.db_size),
                    size(quota)
                ),
                "run `mainstay compact`, or raise `--quota-backend-bytes`",
            ));
            return;
        }
    }
}

fn certificates(all: &[(String, i64)], now: i64, troubles: &mut Vec<Trouble>) {
    for (member, end) in all {
        let days = (end - now).div_euclid(DAY);
        let next = "renew the certificate in its `--cert-file`; the member reads it without a restart";
        if days < 0 {
            troubles.push(
                Trouble::red(
                    Kind::MemberCertificate,
                    format!("the certificate of {member} has expired"),
                    next,
                )
                .since(*end, now),
            );
        } else if days < SOON_DAYS {
            let what = format!("the certificate of {member} expires in {}", count(days, "day"));
            troubles.push(Trouble::amber(Kind::MemberCertificate, what, next));
        }
    }
}

/// Whether its backup can be restored: the worse of this command's own result and the members' report.
fn backup(look: &Look, troubles: &mut Vec<Trouble>) -> Option<Summary> {
    let mut headers =
        look.members.iter().flatten().filter_map(|one| one.status.as_ref().ok()?.header.as_ref());
    let id = headers.next().map(|header| header.cluster_id);
    let (found, error) = match &look.backup {
        Some(Found::Backup(found)) if found.cluster().zip(id).is_some_and(|(stored, id)| stored.0 != id) => {
            (Some(Coverage::foreign(String::new(), found.checked).summary()), None)
        }
        Some(Found::Backup(found)) => (Some(found.summary()), found.error.as_ref()),
        _ => (None, None),
    };
    let worst = look.kept.clone().into_iter().chain(found).max_by_key(|summary| summary.verdict)?;
    let error = error.map(ToString::to_string);
    match worst.verdict {
        Verdict::Current => {}
        Verdict::Misplaced
        | Verdict::Unconfirmed
        | Verdict::Forked
        | Verdict::Incomplete
        | Verdict::Empty
        | Verdict::Foreign => {
            troubles.push(Trouble { error, ..Trouble::red(Kind::Backup, &worst.headline, &worst.next) });
        }
        Verdict::DrillFailed | Verdict::Unreadable | Verdict::Damaged | Verdict::Late | Verdict::Unknown => {
            troubles.push(Trouble { error, ..Trouble::amber(Kind::Backup, &worst.headline, &worst.next) });
        }
    }
    Some(worst)
}

/// Evaluates a directory without a Mainstay backup, by the time of its newest snapshot file.
fn snapshots(
    cluster: &Cluster,
    newest: &io::Result<Option<SystemTime>>,
    now: i64,
    troubles: &mut Vec<Trouble>,
) {
    const NEXT: &str = "check `backup` in the file of clusters, and the program that writes there; \
                        `mainstay backup --help` shows how to keep a backup of every change";
    match newest {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            troubles.push(Trouble::amber(Kind::Backup, format!("its backups cannot be read: {error}"), NEXT));
        }
        Ok(None) | Err(_) => troubles.push(Trouble::red(Kind::Backup, "there is no backup", NEXT)),
        Ok(Some(at)) => {
            let at = at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64;
            let age = Duration::from_secs(u64::try_from(now - at).unwrap_or(0));
            if age > cluster.backup_age_max {
                troubles
                    .push(Trouble::amber(Kind::Backup, "the newest backup is too old", NEXT).since(at, now));
            }
        }
    }
}

impl Trouble {
    fn since(self, at: i64, now: i64) -> Trouble {
        let hours = (now - at) / 3600;
        let text = if hours < 48 {
            format!("for {}", count(hours, "hour"))
        } else {
            format!("for {}", count(hours / 24, "day"))
        };
        Trouble { since: Some(text), ..self }
    }
}

/// The targets for Prometheus: the members' client URLs, or the endpoints from the file if the URLs are unknown.
fn targets(cluster: &Cluster, look: &Look) -> Vec<Target> {
    let members = look.members.iter().flatten().map(|one| one.endpoint.clone());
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
    use super::*;

    fn seen(id: u64) -> Seen {
        let status = pb::StatusResponse {
            leader: 1,
            version: "3.6.1".into(),
            raft_index: 9000,
            raft_applied_index: 9000,
            ..Default::default()
        };
        Seen {
            id,
            name: format!("m{id}"),
            learner: false,
            endpoint: format!("http://db{id}:2379"),
            status: Ok(status),
        }
    }

    /// Evaluates the cluster at a time 100 days after the start of 1970.
    fn judged(change: impl FnOnce(&mut Look, &mut Vec<Seen>)) -> Vec<(Health, String)> {
        let cluster = Cluster {
            name: "a".into(),
            settings: client::Settings::default(),
            backup: None,
            backup_age_max: Duration::from_secs(3600),
        };
        let mut members = vec![seen(1), seen(2), seen(3)];
        let mut look = Look {
            members: Err(String::new()),
            alarms: vec![],
            certificates: vec![],
            backup: None,
            kept: None,
            findings: Vec::new(),
            releases: Default::default(),
        };
        change(&mut look, &mut members);
        look.members = Ok(members);
        let now = UNIX_EPOCH + Duration::from_secs(100 * DAY as u64);
        let report = report(&cluster, &look, now);
        report.troubles.into_iter().map(|trouble| (trouble.health, trouble.what)).collect()
    }

    fn only(found: Vec<(Health, String)>, health: Health, part: &str) {
        assert!(found.len() == 1 && found[0].0 == health && found[0].1.contains(part), "{found:?}");
    }

    #[test]
    fn each_fault_is_reported_alone() {
        use Health::{Amber, Red};
        assert!(judged(|_, _| {}).is_empty());
        only(
            judged(|_, all| all[2].status = Err("gone".into())),
            Amber,
            "m3 does not answer: the loss of one more",
        );
        let status = |all: &mut Vec<Seen>, change: fn(&mut pb::StatusResponse)| {
            change(all[1].status.as_mut().unwrap());
        };
        only(
            judged(|_, all| status(all, |status| status.raft_applied_index = 5)),
            Amber,
            "8995 entries behind",
        );
        only(
            judged(|_, all| status(all, |status| status.version = "3.5.1".into())),
            Red,
            "member m2 runs 3.5.1",
        );
        let full = pb::AlarmMember { member_id: 1, alarm: pb::AlarmType::Nospace.into() };
        only(judged(|look, _| look.alarms.push(full)), Red, "full");
        only(judged(|look, _| look.certificates.push(("m1".into(), 107 * DAY))), Amber, "expires in 7 days");
        only(judged(|look, _| look.certificates.push(("m1".into(), 99 * DAY))), Red, "has expired");
        let old = UNIX_EPOCH + Duration::from_secs(99 * DAY as u64);
        only(judged(|look, _| look.backup = Some(Found::Snapshots(Ok(Some(old))))), Amber, "too old");
        only(judged(|look, _| look.backup = Some(Found::Snapshots(Ok(None)))), Red, "no backup");
        let kept = |verdict| {
            judged(|look, _| look.kept = Some(Summary::brief(verdict, None, None, backup::Time(0))))
        };
        assert!(
            Verdict::ALL.into_iter().all(|verdict| kept(verdict).is_empty() == (verdict == Verdict::Current))
        );
        only(kept(Verdict::Empty), Red, "nothing can be restored");
        let lost = judged(|_, all| all.iter_mut().skip(1).for_each(|one| one.status = Err("gone".into())));
        only(lost, Red, "no quorum: 1 of 3");
    }

    #[test]
    fn what_members_find_counts_if_it_alerts() {
        let found = |kind: Kind| {
            let what = kind.id().to_owned();
            let finding = Finding {
                kind,
                weight: Weight::Fail,
                what,
                at: vec![],
                why: String::new(),
                next: String::new(),
            };
            judged(|look, _| look.findings.push(finding))
        };
        only(found(Kind::EncryptionKey), Health::Red, "encryption-key");
        assert!(found(Kind::Voters).is_empty());
    }

    #[test]
    fn one_member_is_a_cluster_too() {
        assert!(judged(|_, all| all.truncate(1)).is_empty());
    }
}
