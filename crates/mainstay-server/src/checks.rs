//! Lets the web page show the doctor's findings.

use proto::etcdserverpb::{ResponseHeader, StatusResponse};
use types::MemberId;
use ui::Seen;

/// The findings of `mainstay doctor` for these members, which are named by their ids.
pub(crate) fn findings(
    seen: &[Seen],
    summary: &node::Summary,
    learners: &[MemberId],
    backup: Option<&backup::Summary>,
) -> serde_json::Value {
    let id = |text: &str| u64::from_str_radix(text, 16).unwrap_or_default();
    let known = seen.iter().filter_map(|one| {
        let status = match (&one.facts, &one.error) {
            (Some(facts), _) => Ok(StatusResponse {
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
            }),
            (None, Some(error)) => Err(error.clone()),
            // The member answers, but nothing else is known about it yet.
            (None, None) => return None,
        };
        let id = id(&one.id);
        // Taken from the membership list, because a learner that is down cannot report its role.
        let learner = learners.contains(&MemberId(id));
        // Addresses are not checked, because the client may be on the same machine.
        Some(doctor::Seen { id, name: String::new(), learner, endpoint: format!("{id:x}"), status })
    });
    let reports = seen.iter().filter_map(|one| {
        let report = one.facts.as_ref()?.encryption.clone().and_then(|it| serde_json::from_value(it).ok());
        Some((format!("{:x}", id(&one.id)), report.unwrap_or_default()))
    });
    let mut found = doctor::of_cluster(&known.collect::<Vec<_>>(), &summary.alarms());
    let metrics = doctor::Metrics::read(&telemetry::page());
    doctor::from_metrics(&format!("{:x}", summary.member_id.0), &metrics, &mut found);
    found.extend(backup.and_then(doctor::of_backup));
    found.extend(crate::placement::findings(seen, learners));
    doctor::of_encryption(&reports.collect::<Vec<_>>(), &mut found);
    found.extend(quota_findings(seen, &summary.quotas()));
    doctor::document(found)
}

/// Everybody may read these findings, so they name only what the metrics name: no children, and no other keys.
fn quota_findings(seen: &[Seen], report: &quota::Report) -> Vec<doctor::Finding> {
    let mut public = quota::Report { rules: report.rules.clone(), ignored: Vec::new() };
    public.rules.iter_mut().flat_map(|rule| &mut rule.gauges).for_each(|gauge| gauge.child = None);
    let mut found = doctor::of_quotas(&[public]);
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

    #[test]
    fn a_learner_that_is_down_is_no_voter() {
        let down = |id: &str| Seen { id: id.into(), facts: None, error: Some("it refuses".into()) };
        let has_even_voters = |learners| {
            findings(&[down("a"), down("b")], &node::Summary::default(), learners, None)
                .to_string()
                .contains("2 voting members, an even")
        };
        assert!(has_even_voters(&[]));
        assert!(!has_even_voters(&[MemberId(0xb)]));
    }
}
