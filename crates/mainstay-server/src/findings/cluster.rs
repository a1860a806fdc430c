//! Computes the findings of a cluster from the figures of its members.

use std::time::Duration;

use doctor::{FIRST_RELEASE, Finding, Kind, Started, Weight};
use proto::etcdserverpb::{ResponseHeader, StatusResponse};
use types::MemberId;
use ui::{Facts, Seen};

/// The findings about these members, which are named by their ids.
pub(super) fn findings(seen: &[Seen], summary: &node::Summary, learners: &[MemberId]) -> Vec<Finding> {
    let member = |one: &Seen| {
        let status = match (&one.facts, &one.error) {
            (Some(facts), _) => Ok(status(facts)),
            (None, Some(error)) => Err(error.clone()),
            // etcd answers without figures. It counts for the quorum, and is taken to agree with this member.
            (None, None) => Ok(StatusResponse {
                version: summary.release.text().to_owned(),
                leader: summary.leader().unwrap_or_default().0,
                raft_applied_index: u64::MAX,
                ..StatusResponse::default()
            }),
        };
        let id = id(&one.id);
        // Taken from the membership list, because a learner that is down cannot report its role.
        let learner = learners.contains(&MemberId(id));
        // Addresses are not checked, because the client may be on the same machine.
        doctor::Seen { id, name: String::new(), learner, endpoint: format!("{id:x}"), status }
    };
    let all_facts = || seen.iter().filter_map(|one| one.facts.as_ref());
    let encryption = |facts: &Facts| {
        let report = facts.encryption.clone().and_then(|report| serde_json::from_value(report).ok());
        (facts.id.clone(), report.unwrap_or_default())
    };
    let mut found = doctor::of_cluster(&seen.iter().map(member).collect::<Vec<_>>(), &summary.alarms());
    found.extend(all_facts().filter(|facts| facts.disk_stalled).map(|facts| Finding {
        kind: Kind::DiskStalled,
        weight: Weight::Fail,
        what: "the disk is stalled".into(),
        at: vec![facts.id.clone()],
        why: "writes wait unless a quorum has disks that work".into(),
        next: "check the disk of the data directory, and what else uses it".into(),
    }));
    let reported = all_facts().flat_map(|facts| &facts.findings);
    found.extend(reported.filter_map(|finding| serde_json::from_value::<Finding>(finding.clone()).ok()));
    found.extend(backup_answer(seen).as_ref().and_then(doctor::of_backup));
    found.extend(crate::placement::findings(seen, learners));
    doctor::of_encryption(&all_facts().map(encryption).collect::<Vec<_>>(), &mut found);
    found.extend(doctor::of_releases(&all_facts().map(started).collect::<Vec<_>>()));
    found.extend(quota_findings(seen, &summary.quotas()));
    found
}

fn id(text: &str) -> u64 {
    u64::from_str_radix(text, 16).unwrap_or_default()
}

fn started(facts: &Facts) -> Started<'_> {
    let release = if facts.release.is_empty() { FIRST_RELEASE } else { &facts.release };
    Started { id: &facts.id, release, uptime: Duration::from_secs(facts.up_seconds) }
}

fn status(facts: &Facts) -> StatusResponse {
    StatusResponse {
        header: Some(ResponseHeader { revision: facts.revision, ..ResponseHeader::default() }),
        version: facts.version.clone(),
        db_size: facts.db_bytes,
        db_size_in_use: facts.db_bytes_in_use,
        db_size_quota: facts.quota_bytes,
        leader: id(&facts.leader),
        raft_index: facts.committed,
        raft_applied_index: facts.applied,
        raft_term: facts.term,
        is_learner: facts.learner,
        ..StatusResponse::default()
    }
}

/// Whether the backup of the cluster can be restored, according to its members.
pub(crate) fn backup_answer(seen: &[Seen]) -> Option<backup::Summary> {
    let mut summary = backup::MemberAnswer::of_cluster(seen.iter().filter_map(|one| {
        let answer: backup::MemberAnswer =
            serde_json::from_value(one.facts.as_ref()?.backup.clone()?).ok()?;
        Some(answer.or_named(&one.id))
    }))?;
    summary.details.extend(summary.witnesses());
    Some(summary)
}

/// Everybody may read these findings, so they name only what the metrics name: no children, and no other keys.
fn quota_findings(seen: &[Seen], report: &quota::Report) -> Vec<Finding> {
    let mut public = quota::Report { rules: report.rules.clone(), ignored: Vec::new() };
    public.rules.iter_mut().flat_map(|rule| &mut rule.gauges).for_each(|gauge| gauge.child = None);
    let mut found = doctor::of_quotas(&[public]);
    found.extend((!report.ignored.is_empty()).then(doctor::of_unreadable_quotas));
    let is_lax =
        |one: &&Seen| one.error.is_none() && !one.facts.as_ref().is_some_and(|facts| facts.enforces_quotas);
    if !report.rules.is_empty() {
        found.extend(seen.iter().filter(is_lax).map(|one| doctor::of_unenforced_quotas(one.id.clone())));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(seen: &[Seen], learners: &[MemberId]) -> Vec<Kind> {
        findings(seen, &node::Summary::default(), learners).iter().map(|finding| finding.kind).collect()
    }

    fn down(id: &str) -> Seen {
        Seen { id: id.into(), facts: None, error: Some("it refuses".into()) }
    }

    #[test]
    fn a_learner_that_is_down_is_no_voter() {
        let all = ["a", "b", "c", "d"].map(down);
        assert!(kinds(&all, &[]).contains(&Kind::Voters));
        assert!(!kinds(&all, &[MemberId(0xb)]).contains(&Kind::Voters));
    }

    #[test]
    fn a_member_without_a_release_runs_the_first() {
        let member = |id: &str, release: &str| {
            let facts =
                Facts { id: id.into(), release: release.into(), up_seconds: 90_000, ..Facts::default() };
            Seen { id: id.into(), facts: Some(facts), error: None }
        };
        assert!(kinds(&[member("a", "1.0.0"), member("b", "")], &[]).contains(&Kind::MixedReleases));
        assert!(!kinds(&[member("a", "1.0.0"), member("b", "1.0.0")], &[]).contains(&Kind::MixedReleases));
    }

    #[test]
    fn a_member_that_runs_etcd_counts_for_the_quorum() {
        let facts = Some(Facts { id: "a".into(), leader: "a".into(), ..Facts::default() });
        let own = Seen { id: "a".into(), facts, error: None };
        let etcd = Seen { id: "b".into(), facts: None, error: None };
        assert!(!kinds(&[own.clone(), etcd, down("c")], &[]).contains(&Kind::NoQuorum));
        assert!(kinds(&[own, down("b"), down("c")], &[]).contains(&Kind::NoQuorum));
    }
}
