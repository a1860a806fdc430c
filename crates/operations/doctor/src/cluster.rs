//! Findings from the status of the members, the alarms and the backup.

use backup::{Summary, Verdict};
use cmdline::text::{shown, size};
use proto::etcdserverpb as pb;

use crate::{Finding, Kind, Quorum, Seen, Weight, states};

/// A member that is this many entries behind serves old data and cannot become the leader soon.
const BEHIND: u64 = 5000;

/// Checks the quorum, each member, and the space in their databases.
pub fn of_cluster(seen: &[Seen], alarms: &[pb::AlarmMember]) -> Vec<Finding> {
    let mut found = Vec::new();
    agreement(seen, &mut found);
    members(seen, &mut found);
    space(seen, alarms, &mut found);
    found
}

/// The finding for a member that is far behind the others.
pub fn of_lag(one: &Seen, all: &[Seen]) -> Option<Finding> {
    let newest = states(all).map(|(_, status)| status.raft_index).max()?;
    let behind = newest.saturating_sub(one.status.as_ref().ok()?.raft_applied_index);
    (behind > BEHIND).then(|| Finding {
        kind: Kind::MemberBehind,
        weight: Weight::Warn,
        what: format!("{} is {behind} entries behind", one.title()),
        at: Vec::new(),
        why: "its serializable reads return old data, and it cannot become the leader".into(),
        next: "check its disk (`mainstay bench disk` in its data directory) and its network".into(),
    })
}

/// The finding for a backup that is not current.
pub fn of_backup(backup: &Summary) -> Option<Finding> {
    let (weight, why) = match backup.verdict {
        Verdict::Current => return None,
        verdict if verdict.loses_writes() => {
            (Weight::Fail, "if the cluster were lost now, writes would be lost with it")
        }
        _ => (Weight::Warn, "a restore may fail when it is needed"),
    };
    let what = [&backup.headline].into_iter().chain(&backup.details).map(|text| shown(text.as_bytes()));
    let what = what.collect::<Vec<_>>().join("; ");
    let next = shown(backup.next.as_bytes());
    Some(Finding { kind: Kind::Backup, weight, what, at: Vec::new(), why: why.into(), next })
}

fn members(seen: &[Seen], found: &mut Vec<Finding>) {
    let voters = seen.iter().filter(|one| !one.learner).count();
    match voters {
        1 => found.push(Finding { kind: Kind::Voters,
            weight: Weight::Warn,
            what: "there is one voting member".into(),
            at: Vec::new(),
            why: "when it fails, the cluster stops, and its disk is the only copy".into(),
            next: "`mainstay server --join ADDRESS --data-dir DIRECTORY` on other machines, until there are three".into(),
        }),
        even if even % 2 == 0 => found.push(Finding { kind: Kind::Voters,
            weight: Weight::Warn,
            what: format!("there are {even} voting members, an even number"),
            at: Vec::new(),
            why: "the cluster tolerates no more failures than it would with one member fewer".into(),
            next: "add or remove a member".into(),
        }),
        _ => {}
    }
    let quorum = Quorum::of(seen);
    for one in seen {
        let Err(reason) = &one.status else { continue };
        if one.endpoint.is_empty() {
            let (weight, why) = if one.learner {
                (Weight::Note, "it does not count towards the quorum until it is promoted")
            } else {
                (Weight::Fail, "it counts as a member that is down")
            };
            found.push(Finding { kind: Kind::MemberDown,
                weight,
                what: format!("{} has not been started yet", one.title()),
                at: Vec::new(),
                why: why.into(),
                next: format!(
                    "start it with the command that `mainstay member add` printed, or run: mainstay member remove {:x}",
                    one.id
                ),
            });
            continue;
        }
        let why = match quorum.spare() {
            _ if one.learner => "it is a learner, so the quorum does not depend on it",
            _ if quorum.is_lost() => "a quorum needs more than half of the voting members",
            0 => "one more failure stops the cluster",
            _ => "the cluster tolerates fewer failures while it is down",
        };
        let mut next = "check its machine and its network, read its log, and start it again".to_owned();
        // Members can only be removed and replaced by a quorum.
        if !quorum.is_lost() {
            next.push_str(&format!(
                ". If its data directory is lost, start it with `--replace-lost-member`. If its machine is lost, run \
                 `mainstay member remove {:x}` and join a new member",
                one.id
            ));
        }
        let what = format!("{} does not answer: {reason}", one.title());
        found.push(Finding {
            kind: Kind::MemberDown,
            weight: Weight::Fail,
            what,
            at: Vec::new(),
            why: why.into(),
            next,
        });
    }
    let is_local = |one: &&Seen| {
        let host = one.endpoint.split("://").last().unwrap_or_default();
        ["127.", "localhost", "[::1]", "0.0.0.0", "[::]"].iter().any(|local| host.starts_with(local))
    };
    // Local addresses are correct if the whole cluster is on one machine.
    let elsewhere = seen.iter().any(|one| !one.endpoint.is_empty() && !is_local(&one));
    for one in seen.iter().filter(is_local).filter(|_| elsewhere) {
        found.push(Finding {
            kind: Kind::LocalAddress,
            weight: Weight::Warn,
            what: format!("the member advertises {} to clients", one.endpoint),
            at: vec![one.label()],
            why: "other machines cannot reach the member at that address".into(),
            next: "set `--advertise-client-urls` to an address that clients can reach".into(),
        });
    }
}

fn agreement(seen: &[Seen], found: &mut Vec<Finding>) {
    let quorum = Quorum::of(seen);
    let mut leaders: Vec<u64> = states(seen).map(|(_, status)| status.leader).collect();
    leaders.sort_unstable();
    leaders.dedup();
    if quorum.is_lost() {
        found.push(Finding {
            kind: Kind::NoQuorum,
            weight: Weight::Fail,
            what: quorum.problem(),
            at: Vec::new(),
            why: "nothing can be written, and only stale reads are answered".into(),
            next: quorum.remedy().into(),
        });
    } else if leaders.len() > 1 {
        found.push(Finding {
            kind: Kind::LeaderDisputed,
            weight: Weight::Fail,
            what: "members do not agree on the leader".into(),
            at: Vec::new(),
            why: "an election is in progress, or some members cannot reach the others".into(),
            next: "run `mainstay status` again; then check the connections between the peer URLs".into(),
        });
    }
    found.extend(states(seen).filter_map(|(one, _)| of_lag(one, seen)));
    let mut versions: Vec<&str> = states(seen).map(|(_, status)| status.version.as_str()).collect();
    versions.sort_unstable();
    versions.dedup();
    if versions.len() > 1 {
        found.push(Finding {
            kind: Kind::MixedVersions,
            weight: Weight::Warn,
            what: format!("members run different versions: {}", versions.join(" and ")),
            at: Vec::new(),
            why: "a cluster should do so only during an upgrade".into(),
            next: "finish the upgrade, or roll it back".into(),
        });
    }
}

/// Whether the database has reached 80 % of its quota. Only servers since 3.6 report their quota.
pub(crate) fn is_nearly_full(status: &pb::StatusResponse) -> bool {
    status.db_size_quota > 0 && status.db_size > status.db_size_quota / 10 * 8
}

/// Whether a database of `bytes` leaves a tenth of its quota, and room for the largest request. With less, the alarm
/// NOSPACE would be raised again immediately.
pub fn has_room(bytes: u64, quota: u64, request_bytes_max: u64) -> bool {
    quota.saturating_sub(bytes) > (quota / 10).max(request_bytes_max.min(quota / 2))
}

fn space(seen: &[Seen], alarms: &[pb::AlarmMember], found: &mut Vec<Finding>) {
    for alarm in alarms {
        let (kind, why, next) = match alarm.alarm() {
            pb::AlarmType::Nospace => (
                Kind::DatabaseFull,
                "the database has reached its quota; writes are refused while the alarm lasts",
                "run `mainstay compact`; it removes old revisions, frees their space and clears the alarm. If the keys themselves fill the \
                 database, delete some first, or raise `--quota-backend-bytes`"
                    .to_owned(),
            ),
            _ => (
                Kind::Corrupt,
                "this member has different data than the others; requests are refused while the alarm lasts",
                "stop it, move its data directory away, and start it with `--replace-lost-member`".to_owned(),
            ),
        };
        let name = seen.iter().find(|one| one.id == alarm.member_id);
        found.push(Finding {
            kind,
            weight: Weight::Fail,
            what: format!("alarm {}", alarm.alarm().as_str_name()),
            at: vec![name.map_or_else(|| format!("{:x}", alarm.member_id), Seen::label)],
            why: why.into(),
            next,
        });
    }
    for (one, status) in states(seen) {
        let quota = status.db_size_quota;
        if is_nearly_full(status) {
            found.push(Finding {
                kind: Kind::DatabaseFilling,
                weight: Weight::Warn,
                what: format!("the database uses {} of its quota of {}", size(status.db_size), size(quota)),
                at: vec![one.label()],
                why: "when it reaches its quota, writes are refused".into(),
                next: "run `mainstay compact`, or raise `--quota-backend-bytes`".into(),
            });
        }
        let unused = status.db_size - status.db_size_in_use;
        if unused > status.db_size / 2 && unused > 256 << 20 {
            found.push(Finding {
                kind: Kind::FreeSpace,
                weight: Weight::Note,
                what: format!("the database has {} of free space", size(unused)),
                at: vec![one.label()],
                why: "new keys use this space; only defragmentation returns it to the disk".into(),
                next: "run `mainstay compact` if the disk needs the space".into(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Metrics, from_metrics, ranked};

    fn seen(id: u64, status: pb::StatusResponse) -> Seen {
        Seen {
            id,
            name: format!("m{id}"),
            learner: false,
            endpoint: format!("http://10.0.0.{id}:2379"),
            status: Ok(status),
        }
    }

    #[test]
    fn only_faults_are_reported() {
        let well = |id| {
            seen(
                id,
                pb::StatusResponse {
                    leader: 1,
                    raft_index: 10,
                    raft_applied_index: 10,
                    ..Default::default()
                },
            )
        };
        let found = of_cluster(&[well(1), well(2), well(3)], &[]);
        assert!(found.is_empty(), "{found:?}");

        let full = pb::StatusResponse {
            leader: 2,
            db_size: 90,
            db_size_quota: 100,
            raft_index: 9000,
            ..Default::default()
        };
        let alarm = pb::AlarmMember { member_id: 1, alarm: pb::AlarmType::Corrupt.into() };
        let found = of_cluster(&[well(1), seen(2, full)], &[alarm]);
        let whats: Vec<_> = found.iter().map(|finding| finding.what.as_str()).collect();
        for part in [
            "even number",
            "agree on the leader",
            "entries behind",
            "alarm CORRUPT",
            "90 B of its quota of 100 B",
        ] {
            assert!(whats.iter().any(|what| what.contains(part)), "{part} is not in {whats:?}");
        }
    }

    #[test]
    fn members_that_are_down_come_first_and_are_named_by_their_ids() {
        let well = pb::StatusResponse { leader: 1, db_size: 90, db_size_quota: 100, ..Default::default() };
        let mut all = [1, 2, 0xab].map(|id| Seen { name: String::new(), ..seen(id, well.clone()) });
        all[2].status = Err("it refuses".into());
        let found = crate::document(of_cluster(&all, &[]));
        assert_eq!(found[0]["weight"], "fail");
        assert_eq!(found[0]["what"], "member ab does not answer: it refuses");
        assert_eq!(found[1]["at"], serde_json::json!(["1", "2"]));
    }

    #[test]
    fn slow_disks_need_many_samples_and_equal_findings_are_merged() {
        let page = |count: u32| {
            let name = "etcd_disk_wal_fsync_duration_seconds";
            Metrics::read(&format!(
                "{name}_bucket{{le=\"0.032\"}} 0\n{name}_bucket{{le=\"+Inf\"}} {count}\n{name}_count {count}\n"
            ))
        };
        let mut found = Vec::new();
        from_metrics("a", &page(20), &mut found);
        assert!(found.is_empty(), "{found:?}");
        from_metrics("a", &page(2000), &mut found);
        from_metrics("b", &page(2000), &mut found);
        let titles: Vec<_> = ranked(found).iter().map(Finding::title).collect();
        assert_eq!(titles, ["the p99 latency of log syncs is 32 ms or more (a, b)"]);
    }

    #[test]
    fn the_advice_for_a_member_that_is_down_depends_on_the_quorum() {
        let advice = |voters: u64, down: u64| {
            let mut all: Vec<Seen> = (1..=voters)
                .map(|id| seen(id, pb::StatusResponse { leader: 1, ..Default::default() }))
                .collect();
            all.iter_mut().rev().take(down as usize).for_each(|one| one.status = Err("gone".into()));
            let mut found = Vec::new();
            members(&all, &mut found);
            (found[0].why.clone(), found[0].next.contains("member remove"))
        };
        assert_eq!(advice(5, 1), ("the cluster tolerates fewer failures while it is down".into(), true));
        assert_eq!(advice(3, 1), ("one more failure stops the cluster".into(), true));
        assert_eq!(advice(3, 2), ("a quorum needs more than half of the voting members".into(), false));
    }

    #[test]
    fn a_member_that_was_never_started_is_told_by_its_id() {
        let new = Seen {
            name: String::new(),
            endpoint: String::new(),
            learner: true,
            status: Err("not started".into()),
            ..seen(0xab, pb::StatusResponse::default())
        };
        let mut found = Vec::new();
        members(&[new], &mut found);
        let found = found.iter().find(|finding| finding.weight == Weight::Note).unwrap();
        assert_eq!(found.what, "member ab has not been started yet");
        assert!(found.next.ends_with("mainstay member remove ab"), "{found:?}");
    }

    #[test]
    fn a_lost_quorum_comes_first_and_one_machine_is_no_fault() {
        let local = |id: u64| {
            let mut one = seen(id, pb::StatusResponse { leader: 1, ..Default::default() });
            one.endpoint = format!("http://127.0.0.1:{id}");
            one
        };
        let mut found = Vec::new();
        members(&[local(1), local(2), local(3)], &mut found);
        assert!(found.is_empty(), "{found:?}");
        let mut all = [local(1), local(2), local(3)];
        all[0].status = Ok(pb::StatusResponse::default());
        all[1].status = Err("connection refused".into());
        all[2].status = Err("connection refused".into());
        agreement(&all, &mut found);
        assert!(found[0].what.contains("there is no quorum: 1 of 3"), "{found:?}");
    }
}
