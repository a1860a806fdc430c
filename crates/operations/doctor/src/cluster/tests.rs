//! Which state of a cluster gives which findings and cures.

use super::*;
use crate::{
    Alarm, AlarmKind, DataHash, Id, Report, Step, of_hashes, ranked,
    seen::samples::{members, report},
};

/// Each finding as `id(members): cure`, without those that only advise.
fn brief(found: Vec<Finding>) -> String {
    let step = |step: &Step| format!(" {:?} {} {}", step.action, step.member, step.args.join(" "));
    let line = |finding: &Finding| {
        let cure: String = finding.cure.iter().map(step).collect();
        let line = format!("{}({}):{cure}", finding.kind.id(), finding.at.join(" "));
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let found = ranked(found);
    let shown = found.iter().filter(|finding| finding.alerts() || finding.kind == Kind::Unchecked);
    shown.map(line).collect::<Vec<_>>().join("; ")
}

/// The members, each changed by a function that gets its number.
fn changed(shape: &str, change: impl Fn(u64, &mut Report)) -> Vec<Seen> {
    let mut seen = members(shape);
    for one in seen.iter_mut().filter(|one| one.status.is_ok()) {
        change(one.id, report(one));
    }
    seen
}

#[test]
fn who_runs_and_who_follows() {
    for (shape, expected) in [
        ("u", ""),
        ("uuu", ""),
        ("uee", ""),
        ("uuuN", ""),
        ("uud", "member-down(): Restart m3"),
        ("ued", "member-down(): Restart m3"),
        ("uuuD", "member-down(): Restart m4"),
        ("uuc", "no-leader(m3): FixNetwork m3"),
        ("uuo", "leader-disputed(m3): FixNetwork m3"),
        ("uus", "disk-stalled(m3): FixDisk m3"),
        ("uu?", "unchecked(m3):"),
        ("???", "unchecked(m1 m2 m3):"),
        ("uun", "member-down(): Run mainstay member remove m3 --yes"),
        ("cn", "no-quorum(): Restart m2; member-down(): Restart m2"),
        ("cdd", "no-quorum(): Restart m2 Restart m3; member-down(): Restart m2; member-down(): Restart m3"),
        ("ccw", "no-quorum(): FixNetwork m1 FixNetwork m2 FixNetwork m3"),
    ] {
        assert_eq!(brief(of_cluster(&members(shape))), expected, "{shape}");
    }
}

#[test]
fn no_cure_removes_a_member_of_another_founding() {
    let other = Finding { kind: Kind::OtherFounding, ..Finding::unchecked(String::new(), String::new(), "") };
    let found = of_cluster(&changed("uun", |_, report| report.findings = vec![other.clone()]));
    let down = found.iter().find(|finding| finding.kind == Kind::MemberDown).unwrap();
    assert!(down.cure.is_empty() && !down.next.encode().contains("member remove"), "{down:?}");
}

#[test]
fn a_member_without_a_leader_speaks_only_of_itself() {
    for (shape, expected) in [
        ("udu", "member-down(): Restart m2"),
        ("ududd", "member-down(): Restart m2; member-down(): Restart m4; member-down(): Restart m5"),
        ("ddc", "no-leader(m3):"),
        ("eec", "no-leader(m3):"),
        ("duc", "no-leader(m3): FixNetwork m3"),
        ("dccdd", "no-leader(m3):"),
        ("dcc", "no-quorum(): FixNetwork m1 FixNetwork m2 FixNetwork m3"),
    ] {
        assert_eq!(brief(as_seen_by(3, &members(shape))), expected, "{shape}");
    }
}

#[test]
fn the_advice_for_a_member_that_is_down_depends_on_the_quorum() {
    for (shape, why, may_remove) in [
        ("uuuud", "the cluster tolerates fewer failures while it is down", true),
        ("uud", "one more failure stops the cluster", true),
        ("cdd", "a quorum needs more than half of the voting members", false),
    ] {
        let found = of_cluster(&members(shape)).into_iter().find(|one| one.kind == Kind::MemberDown).unwrap();
        assert_eq!((found.why.as_str(), found.next.encode().contains("member remove")), (why, may_remove));
    }
}

#[test]
fn commands_name_a_member_by_its_id_unless_its_name_is_safe() {
    for (name, argument) in [("db-3.x", "db-3.x"), ("", "3"), ("m1", "3"), ("a;b", "3"), ("--yes", "3")] {
        let mut seen = members("uud");
        seen[2].name = name.into();
        assert_eq!(seen[2].argument(&seen), argument);
    }
}

#[test]
fn what_only_advises() {
    let kinds = |seen: &[Seen]| of_cluster(seen).iter().map(|finding| finding.kind).collect::<Vec<_>>();
    assert_eq!(kinds(&members("uuuU")), []);
    assert_eq!(kinds(&members("uuuu")), [Kind::Voters]);
    assert_eq!(kinds(&changed("uuu", |id, one| one.version = id.to_string())), [Kind::MixedVersions]);
    let mut seen = members("uuu");
    seen.iter_mut().for_each(|one| one.endpoint = "http://127.0.0.1:2379".into());
    assert_eq!(kinds(&seen), []);
    seen[0].endpoint = "http://db1:2379".into();
    assert_eq!(kinds(&seen), [Kind::LocalAddress; 2]);
}

#[test]
fn members_that_differ() {
    type Change = fn(u64, &mut Report);
    fn third(id: u64, usual: &str, own: &str) -> Option<String> {
        Some(if id == 3 { own } else { usual }.to_owned())
    }
    let rows: [(Change, &str); 12] = [
        (|id, one| one.quota_bytes = i64::from(id != 3), "settings-differ(m3):"),
        (
            |id, one| (one.committed, one.applied) = (9000, 9000 - id * 2000),
            "member-behind(): FixDisk m3 FixNetwork m3",
        ),
        (
            |id, one| (one.release, one.up_seconds) = (third(id, "1.2.0", "2.0.0").unwrap(), 90_000),
            "mixed-releases():",
        ),
        (|id, one| (one.release, one.up_seconds) = (third(id, "1.0.0", ETCD).unwrap(), 90_000), ""),
        (|id, one| one.settings.max_txn_ops = (id != 3).then_some(128), ""),
        (
            |id, one| one.settings.max_txn_ops = Some(id.min(2)),
            "settings-differ(m1): Restart m1 --max-txn-ops=2",
        ),
        (
            |id, one| one.settings.max_request_bytes = Some(id.min(2)),
            "settings-differ(m1): Restart m1 --max-request-bytes=2",
        ),
        (
            |id, one| one.quota_bytes = 200 - i64::from(id == 2),
            "settings-differ(m2): Restart m2 --quota-backend-bytes=200",
        ),
        (
            |id, one| one.settings.backup_to = third(id, "a", "b"),
            "settings-differ(m3): CopySetting m3 --backup-to m1",
        ),
        (|id, one| one.settings.backup_keep = Some(id.to_string()), "settings-differ(m1 m2):"),
        (
            |id, one| one.settings.backup_encrypt_to = third(id, "a", "b"),
            "settings-differ(m3): CopySetting m3 --backup-encrypt-to m1",
        ),
        (
            |id, one| one.settings.backup_encrypt_to = third(id, "", "b"),
            "settings-differ(m1 m2): CopySetting m1 --backup-encrypt-to m3 CopySetting m2 --backup-encrypt-to m3",
        ),
    ];
    for (change, expected) in rows {
        assert_eq!(brief(of_cluster(&changed("uuu", change))), expected);
    }
}

#[test]
fn a_database_is_compacted_only_if_that_can_help() {
    let compact = "database-filling(m1): Run mainstay compact --yes";
    let raise = "database-filling(m1): Restart m1 --quota-backend-bytes=200";
    for (bytes, in_use, history, expected) in [
        (80, 80, None, ""),
        (95, 95, None, compact),
        (95, 95, Some(50), compact),
        (95, 30, Some(0), compact),
        (95, 95, Some(0), raise),
        (95, 95, Some(12), raise),
    ] {
        let fill = |_, one: &mut Report| {
            (one.db_bytes, one.db_bytes_in_use, one.history_bytes, one.quota_bytes) =
                (bytes, in_use, history, 100);
        };
        assert_eq!(brief(of_cluster(&changed("u", fill))), expected);
    }
}

#[test]
fn an_alarm_that_only_a_member_without_a_leader_knows_is_over() {
    let full = Alarm { member: Id(1), kind: AlarmKind::NoSpace };
    let known_by =
        |from| brief(of_cluster(&changed("uuc", |id, one| one.alarms.extend((id >= from).then_some(full)))));
    assert!(known_by(1).contains("database-full(m1)") && !known_by(3).contains("database-full"));
}

#[test]
fn the_only_copy_of_some_data_is_never_replaced() {
    let replace = "corrupt(m3): Replace m3 --replace-lost-member";
    let equal = [(0, 1); 3];
    let third = [(0, 1), (0, 1), (0, 2)];
    for (shape, hashes, revision_of_third, has_alarm, expected) in [
        ("uuu", &equal[..], 10, false, ""),
        ("uuu", &[(0, 1), (0, 1), (5, 2)], 10, false, ""),
        ("uuu", &third, 10, false, replace),
        ("uuu", &third, 9, true, replace),
        ("uuu", &third, 500, false, "corrupt(m3):"),
        ("uuudd", &third, 10, false, "corrupt(m3):"),
        ("uuu", &[(0, 1), (0, 2), (0, 3)], 10, false, "corrupt():"),
        ("uuu", &[(5, 1), (0, 1), (0, 2)], 10, false, "corrupt():"),
        ("uuu", &equal, 10, true, "corrupt(): Run mainstay etcdctl alarm disarm"),
        ("uuu", &equal, 11, true, "corrupt():"),
        ("uud", &equal[..2], 10, true, "corrupt():"),
        ("u", &equal[..1], 10, true, "corrupt():"),
    ] {
        let seen = changed(shape, |id, one| {
            one.alarms.extend(has_alarm.then_some(Alarm { member: Id(1), kind: AlarmKind::Corrupt }));
            one.revision = if id == 3 { revision_of_third } else { 10 };
        });
        let hashes: Vec<_> = (1..)
            .zip(hashes)
            .map(|(member, &(compacted, hash))| DataHash { member, compacted, hash })
            .collect();
        assert_eq!(brief(Vec::from_iter(of_hashes(9, &hashes, &seen))), expected, "{shape} {hashes:?}");
        assert!(!brief(of_cluster(&seen)).contains("Replace"));
    }
}

#[test]
fn a_member_of_etcd_gets_none_of_our_flags() {
    let hashes = [1, 2, 3].map(|member| DataHash { member, compacted: 0, hash: u32::from(member == 3) });
    for (release, depth, is_ours) in
        [("1.1.0", Depth::Whole, true), (ETCD, Depth::Pages, false), ("", Depth::Status, false)]
    {
        let seen = changed("uuu", |_, one| (one.release, one.depth) = (release.into(), depth));
        let found = crate::document(Vec::from_iter(of_hashes(9, &hashes, &seen))).to_string();
        assert_eq!(
            (found.contains("--replace-lost-member"), found.contains("member remove m3")),
            (is_ours, !is_ours),
            "{found}"
        );
    }
}

#[test]
fn a_lost_member_is_told_whom_to_join() {
    let mut seen = members("duuU");
    seen.iter_mut().for_each(|one| one.endpoint = format!("https://{}:2379", one.name));
    let next = of_cluster(&seen).remove(0).next.encode();
    assert!(next.contains("`--join https://m2:2379,https://m3:2379`"), "{next}");
}

#[test]
fn the_colour_is_that_of_the_worst_finding_that_alerts() {
    use crate::Health::{self, Amber, Green, Red};
    for (shape, health) in [("u", Green), ("uuuN", Green), ("uu?", Amber), ("uud", Red), ("uuud?", Red)] {
        assert_eq!(Health::of(&of_cluster(&members(shape))), health, "{shape}");
    }
}
