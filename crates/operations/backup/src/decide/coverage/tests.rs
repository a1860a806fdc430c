use super::*;
use crate::decide::{
    catalogue::{
        FORMAT, State,
        tests::{catalogue, lineage},
    },
    names::Name,
    time::DAY,
    users::UsersVersion,
};

const NOW: Time = Time(9 * DAY);

/// A backup whose writer has just recorded `revision`. `fulls` and `deltas` are as for [`catalogue`].
fn running(fulls: &[(u32, i64, u64)], deltas: &[(u32, i64, i64)], revision: i64) -> Catalogue {
    let mut found = catalogue(fulls, deltas);
    if let Some(newest) = found.lineages.last_mut() {
        newest.state = Some(State { format: FORMAT, time: NOW, revision, since: None, ..State::default() });
    }
    found
}

fn judge_with(catalogue: &Catalogue, change: impl FnOnce(&mut CoverageInputs<'_>)) -> Coverage {
    let contents = BTreeMap::new();
    let mut given = CoverageInputs {
        contents: &contents,
        unread: 0,
        expected: None,
        now: NOW,
        lag_max: 30_000,
        full_age_max: 30_000,
    };
    change(&mut given);
    Coverage::of(catalogue, &given)
}

fn judge(catalogue: &Catalogue) -> Coverage {
    judge_with(catalogue, |_| {})
}

fn lost(coverage: &Coverage) -> Vec<Option<(i64, i64)>> {
    coverage.gaps.iter().filter(|gap| gap.is_lost).map(|gap| gap.revisions).collect()
}

#[test]
fn only_a_whole_and_recent_backup_is_current() {
    let whole = running(&[(1, 10, 1)], &[(1, 8, 12), (1, 13, 20)], 20);
    let found = judge(&whole);
    assert_eq!((found.verdict, found.until()), (Verdict::Current, Some(NOW)));
    assert_eq!(
        found.summary().details[0],
        "restorable from 1970-01-02T00:00:00Z until 1970-01-10T00:00:00Z: revisions 10 to 20"
    );
    for now in [Time(NOW.0 + 30_001), Time(NOW.0 - 30_001)] {
        let late = judge_with(&whole, |given| given.now = now);
        assert!(late.verdict == Verdict::Late && late.is_intact(), "{late:?}");
    }
    for nothing in [Catalogue::default(), running(&[], &[(1, 11, 20)], 20)] {
        let found = judge(&nothing);
        assert!(found.verdict == Verdict::Empty && !found.is_intact(), "{found:?}");
    }
}

#[test]
fn missing_changes_after_the_newest_full_backup_end_it_there() {
    for deltas in [&[(1, 11, 12), (1, 16, 20)][..], &[(1, 11, 12)]] {
        let found = judge(&running(&[(1, 10, 1)], deltas, 20));
        assert_eq!((found.verdict, lost(&found)), (Verdict::Incomplete, vec![Some((13, 20))]));
        assert_ne!(found.until(), Some(NOW), "the time of revision 20 is not that of revision 12");
    }
    let begun = judge(&running(&[(1, 10, 1)], &[(2, 22, 30)], 30));
    assert_eq!((begun.verdict, lost(&begun)), (Verdict::Incomplete, vec![None]));
}

#[test]
fn older_gaps_are_a_loss_unless_they_were_pruned() {
    let fulls = [(1, 10, 1), (1, 30, 2)];
    let hole = judge(&running(&fulls, &[(1, 11, 12), (1, 16, 20), (1, 21, 40)], 40));
    assert_eq!((hole.verdict, lost(&hole)), (Verdict::Damaged, vec![Some((13, 29))]));

    // Only the seal of the second full backup shows that there were changes before it.
    let mut found = running(&fulls, &[(1, 31, 40)], 40);
    assert_eq!((judge(&found).verdict, judge(&found).gaps.len()), (Verdict::Current, 1));
    let mut recorded = found.clone();
    recorded.lineages[0].state =
        Some(State { format: FORMAT, time: NOW, revision: 40, since: Some(29), ..State::default() });
    assert_eq!(lost(&judge(&recorded)), [Some((11, 29))], "or the writer's progress");
    found.lineages[0].claimed_by_fulls.push((10, 28));
    assert_eq!(lost(&judge(&found)), [Some((11, 29))]);
    let oldest = found.lineages[0].fulls.remove(0);
    assert_eq!(lost(&judge(&found)), [Some((10, 29))]);
    found.lineages[0].fulls.insert(0, oldest);
    found.lineages[0].kept_from = 30;
    assert_eq!(judge(&found).verdict, Verdict::Current);
    found.lineages[0].kept_from = 99;
    found.lineages[0].deltas.clear();
    assert_eq!(judge(&found).verdict, Verdict::Incomplete, "the newest changes are never pruned");
}

#[test]
fn a_gap_is_only_called_not_kept_if_retention_has_made_it() {
    let mut found = running(&[(1, 10, 1), (1, 30, 2)], &[(1, 11, 12), (1, 31, 40)], 40);
    let lines = |found: &Catalogue| {
        let brief = |line: &String| {
            let (head, revisions) = line.rsplit_once(": ")?;
            Some(format!("{}: {revisions}", head.split(" from ").next()?))
        };
        Vec::from_iter(judge(found).summary().details.iter().filter_map(brief))
    };
    let [newest, earlier] = ["restorable: revisions 30 to 40", "also restorable: revisions 10 to 12"];
    assert_eq!(lines(&found), [newest, earlier, "not covered: revisions 13 to 29"]);
    found.lineages[0].kept_from = 30;
    assert_eq!(lines(&found)[2], "not covered: revisions 13 to 29", "a loss was accepted");
    found.lineages[0].expired_before = 30;
    assert_eq!(lines(&found)[2], "not kept: revisions 13 to 29");

    let mut two = running(&[(1, 10, 1), (2, 30, 2)], &[(1, 11, 12)], 30);
    assert_eq!(lines(&two)[2], "not covered: the time between two lineages");
    two.lineages[0].expired_before = 13;
    assert_eq!(lines(&two)[2], "not kept: the time between two lineages");
}

#[test]
fn a_writer_finds_what_it_has_stored_or_repairs_it() {
    let found = running(&[(1, 10, 1)], &[(1, 11, 20)], 20);
    let expecting = |number, revision, full| {
        let expected = Expected { lineage: lineage(number), revision, full: (full, Time(DAY)), users: None };
        let found = judge_with(&found, |given| given.expected = Some(expected));
        (found.verdict, found.repair.is_some())
    };
    assert_eq!(expecting(1, 20, 10), (Verdict::Current, false));
    assert_eq!(expecting(1, 21, 10), (Verdict::Incomplete, true), "the target went back in time");
    assert_eq!(expecting(1, 20, 15), (Verdict::Current, true), "its newest full backup is gone");
    assert_eq!(expecting(2, 20, 10), (Verdict::Incomplete, true));
    assert_eq!(expecting(0, 20, 10), (Verdict::Current, true), "another process writes");
}

#[test]
fn damage_failed_drills_and_missing_users_are_not_good() {
    let whole = running(&[(1, 10, 1)], &[(1, 11, 20)], 20);
    let mut damaged = whole.clone();
    damaged.damaged.insert(Name::Owner, "it is empty".to_owned());
    assert_eq!(judge(&damaged).verdict, Verdict::Damaged);

    let mut drilled = whole.clone();
    let drill = Drill {
        format: FORMAT,
        time: NOW,
        revision: 20,
        took: 1,
        equal: Some(true),
        compared: Some(12),
        failed: None,
    };
    drilled.lineages[0].drill = Some(drill.clone());
    let summary = judge(&drilled).summary();
    assert!(
        summary.verdict == Verdict::Current && summary.details[1].contains("up to revision 12"),
        "{summary:?}"
    );
    drilled.lineages[0].drill = Some(Drill { failed: Some("/secret/path".to_owned()), ..drill });
    let summary = judge(&drilled).summary();
    assert!(
        summary.verdict == Verdict::DrillFailed && !format!("{summary:?}").contains("secret"),
        "{summary:?}"
    );

    for (revision, copied, verdict) in [
        (1, None, Verdict::Current),
        (2, None, Verdict::Late),
        (2, Some(2), Verdict::Current),
        (3, Some(2), Verdict::Late),
    ] {
        let users_copied = copied.map(|revision| UsersVersion { revision, is_enabled: false });
        let users = Some((Time(DAY), UsersVersion { revision, is_enabled: false }));
        let contents = BTreeMap::from([(
            whole.lineages[0].deltas[0],
            Contents { users, users_copied, ..Contents::default() },
        )]);
        let given = CoverageInputs {
            contents: &contents,
            unread: 0,
            expected: None,
            now: NOW,
            lag_max: 1,
            full_age_max: 1,
        };
        assert_eq!(Coverage::of(&whole, &given).verdict, verdict);
    }
}

#[test]
fn a_lost_delta_with_only_users_is_a_loss() {
    let version = UsersVersion { revision: 2, is_enabled: false };
    let without = running(&[(1, 10, 1)], &[(1, 11, 20)], 20);
    let neighbour = without.lineages[0].deltas[0];
    let own = DeltaName { first: 21, time: NOW, ..neighbour };
    for has_copy in [true, false] {
        let delta = UsersDelta { version: version.number(), has_copy, first: 21, last: 20, time: NOW };
        let stored = Some(delta);
        let look = |catalogue: &Catalogue, holder, users| {
            let change = Contents {
                users: Some((NOW, version)),
                users_copied: has_copy.then_some(version),
                ..Contents::default()
            };
            let contents = &BTreeMap::from([(holder, change)]);
            let expected = Some(Expected { lineage: lineage(1), revision: 20, full: (10, Time(DAY)), users });
            let given =
                CoverageInputs { contents, unread: 0, expected, now: NOW, lag_max: 1, full_age_max: 1 };
            let found = Coverage::of(catalogue, &given);
            (found.verdict, found.is_intact(), found.repair.is_some())
        };
        let well = (Verdict::Current, true, false);
        assert_eq!(look(&without, own, stored), (Verdict::Incomplete, false, true), "only the writer knows");
        let mut noted = without.clone();
        noted.lineages[0].state.as_mut().unwrap().users_delta = stored;
        assert_eq!(look(&noted, own, None), (Verdict::Incomplete, false, false));

        assert_eq!(users::holders(&noted.lineages[0], delta), Some(vec![neighbour]));
        assert_eq!(look(&noted, neighbour, stored), well, "it was merged");
        let mut whole = noted.clone();
        whole.lineages[0].deltas.push(own);
        assert_eq!(users::holders(&whole.lineages[0], delta), Some(vec![own]));
        assert_eq!(look(&whole, own, stored), well);
        noted.lineages[0].fulls[0].seal.auth_revision = 2;
        assert_eq!(look(&noted, own, stored), well, "a full backup has them");
    }
}

#[test]
fn the_loss_of_an_earlier_change_of_users_is_damage() {
    let version = UsersVersion { revision: 2, is_enabled: true };
    let is_intact = |catalogue: &Catalogue, is_recorded: bool| {
        let mut contents: BTreeMap<DeltaName, Contents> =
            catalogue.lineages[0].deltas.iter().map(|delta| (*delta, Contents::default())).collect();
        contents
            .first_entry()
            .unwrap()
            .get_mut()
            .users_references
            .recorded
            .extend(is_recorded.then_some(version));
        contents.last_entry().unwrap().get_mut().users_references.named.insert(version);
        let contents = &contents;
        let given =
            CoverageInputs { contents, unread: 0, expected: None, now: NOW, lag_max: 1, full_age_max: 1 };
        Coverage::of(catalogue, &given).is_intact()
    };
    let mut backup = running(&[(1, 10, 1)], &[(1, 11, 15), (1, 16, 20)], 20);
    assert!(is_intact(&backup, true) && !is_intact(&backup, false));

    let mut thinned = backup.clone();
    let first = thinned.lineages[0].deltas.remove(0);
    thinned.lineages[0].thinned.push(DeltaName { is_thinned: true, ..first });
    assert!(is_intact(&thinned, false), "the hourly state has the change");
    let mut followed = running(&[(1, 10, 1), (1, 20, 2), (2, 30, 3)], &[(1, 11, 15), (1, 16, 20)], 30);
    followed.lineages[0].fulls[1].seal.auth_revision = 3;
    assert!(is_intact(&followed, true) && !is_intact(&followed, false), "earlier points still lack it");
    let mut pruning = crate::Pruning::default();
    followed.accept_lost_users(&followed.lineages[0].deltas[1..], &mut pruning);
    followed.lineages[0].kept_from = pruning.kept_from[&lineage(1)];
    assert!(is_intact(&followed, false), "the loss was accepted");
    backup.lineages[0].fulls[0].seal.auth_revision = 3;
    assert!(is_intact(&backup, false), "the full backup has it");
}

#[test]
fn verdicts_have_one_name_and_unknown_ones_are_not_good() {
    for verdict in Verdict::ALL {
        assert_eq!(serde_json::json!(verdict), verdict.name());
    }
    assert_eq!(serde_json::from_str::<Verdict>("\"splendid\"").unwrap(), Verdict::Unknown);
}
