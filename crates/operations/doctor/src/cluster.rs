//! The one list of findings, which members and commands both compute from the members' reports.

#[cfg(test)]
mod tests;

use std::time::Duration;

use backup::Verdict;

use crate::{
    Cause, Depth, ETCD, Finding, Kind, Layout, Quorum, Seen, backup_of,
    divergence::of_corruption_alarms,
    members::of_members,
    of_backup, of_encryption,
    releases::{Started, of_releases},
    settings::of_settings,
    space::of_space,
    stability::of_elections,
    states,
};

/// All that the reports of these members show.
pub fn of_cluster(seen: &[Seen]) -> Vec<Finding> {
    let mut found = of_members(seen);
    found.extend(of_corruption_alarms(seen));
    found.extend(of_space(seen));
    found.extend(of_elections(seen));
    for (one, report) in states(seen) {
        found.extend(report.findings.iter().map(|finding| finding.clone().located(one.label())));
    }
    let backup = backup_of(seen);
    found.extend(backup.as_ref().and_then(of_backup));
    found.extend(of_settings(seen, backup.is_some_and(|backup| backup.verdict == Verdict::Current)));
    found.extend(Layout { seen }.findings());
    let known = || states(seen).filter(|(_, report)| report.depth > Depth::Status);
    let keys = known().map(|(one, report)| (one.label(), report.encryption.clone().unwrap_or_default()));
    of_encryption(&keys.collect::<Vec<_>>(), &mut found);
    let started = known().filter(|(_, report)| report.release != ETCD).map(|(one, report)| Started {
        id: one.label(),
        release: &report.release,
        uptime: Duration::from_secs(report.up_seconds),
    });
    found.extend(of_releases(&started.collect::<Vec<_>>()));
    defer_to_foundings(&mut found);
    found
}

/// A member of another founding looks absent or damaged, and the cures for that would give up its data.
fn defer_to_foundings(found: &mut [Finding]) {
    if !found.iter().any(|finding| finding.kind == Kind::OtherFounding) {
        return;
    }
    for finding in found {
        if matches!(
            finding.kind,
            Kind::MemberDown | Kind::NoQuorum | Kind::NoLeader | Kind::LeaderDisputed | Kind::Corrupt
        ) {
            finding.next =
                "remove and replace no member: first decide which founding of the cluster to keep".into();
            finding.cure.clear();
        }
    }
}

/// What the member `witness` may say. Without a leader it cannot tell whether the others are down or it is cut off, so it
/// speaks only of itself. Any member reports a lost quorum only if the members that it reaches prove that.
pub fn as_seen_by(witness: u64, seen: &[Seen]) -> Vec<Finding> {
    let mut doubted = seen.to_vec();
    for one in doubted.iter_mut().filter(|one| one.report().is_none()) {
        one.status = Err(Cause::Unreachable.because(""));
    }
    let Some((own, _)) = states(seen).find(|(one, report)| one.id == witness && !report.has_leader()) else {
        let mut found = of_cluster(seen);
        found.retain(|finding| finding.kind != Kind::NoQuorum || Quorum::of(&doubted).is_lost());
        return found;
    };
    let mut found = of_cluster(&doubted);
    found.retain(|finding| finding.kind == Kind::NoQuorum || finding.at == [own.label()]);
    found
}
