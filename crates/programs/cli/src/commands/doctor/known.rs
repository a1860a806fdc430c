//! The doctor's checks for members whose status is already known. The `--ui` page of a member uses them.

use proto::etcdserverpb as pb;
use serde_json::{Value, json};

use super::{
    agreement,
    finding::{Finding, Weight, merged},
    from_metrics, members,
    metrics::Metrics,
    space,
};
use crate::commands::{encryption::members::Member, status::Seen};

/// A member and its status.
#[derive(Clone, Debug)]
pub struct Known {
    /// Its id, which findings use as its name.
    pub id: u64,
    /// Whether it is a learner.
    pub learner: bool,
    /// Its status, or why it does not answer.
    pub status: Result<pb::StatusResponse, String>,
    /// What it reports about its encryption.
    pub encryption: keysource::Report,
}

/// The findings, worst first, as objects with `weight`, `what`, `at`, `why` and `next`. `page` contains the metrics of the
/// member `own`.
pub fn findings(
    known: Vec<Known>,
    alarms: &[pb::AlarmMember],
    own: u64,
    page: &str,
    backup: Option<&backup::Summary>,
) -> Value {
    let encrypted = |one: &Known| Member {
        name: format!("{:x}", one.id),
        report: one.status.as_ref().map(|_| one.encryption.clone()).map_err(Clone::clone),
        ..Member::default()
    };
    let keys: Vec<Member> = known.iter().map(encrypted).collect();
    let seen: Vec<Seen> = known
        .into_iter()
        .map(|Known { id, learner, status, .. }| {
            // Addresses are not checked, because the client may be on the same machine.
            Seen { id, name: String::new(), learner, endpoint: format!("{id:x}"), status }
        })
        .collect();
    let mut found = Vec::new();
    agreement(&seen, &mut found);
    members(&seen, &mut found);
    space(&seen, alarms, &mut found);
    from_metrics(&format!("{own:x}"), &Metrics::read(page), &mut found);
    found.extend(backup.and_then(super::of_backup));
    super::encryption::check(&keys, &mut found);
    document(found)
}

/// Converts findings to JSON.
pub(super) fn document(found: Vec<Finding>) -> Value {
    let mut found = merged(found);
    found.sort_by_key(|finding| std::cmp::Reverse(finding.weight));
    let weight = |weight| match weight {
        Weight::Note => "note",
        Weight::Warn => "warn",
        Weight::Fail => "fail",
    };
    let all = found.iter().map(|finding| {
        json!({
            "weight": weight(finding.weight),
            "what": finding.what,
            "at": finding.at,
            "why": finding.why,
            "next": finding.next,
        })
    });
    all.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_are_down_come_first_and_are_named_by_their_ids() {
        let known =
            |id, status| Known { id, learner: false, status, encryption: keysource::Report::default() };
        let well = pb::StatusResponse { leader: 1, db_size: 90, db_size_quota: 100, ..Default::default() };
        let all = vec![known(1, Ok(well.clone())), known(2, Ok(well)), known(0xab, Err("it refuses".into()))];
        let found = findings(all, &[], 1, "", None);
        assert_eq!(found[0]["weight"], "fail");
        assert_eq!(found[0]["what"], "member ab does not answer: it refuses");
        assert_eq!(found[1]["at"], json!(["1", "2"]));
    }
}
