use super::{
    route::{Position, Source},
    *,
};
use crate::decide::catalogue::{Catalogue, Horizon, tests::catalogue};

const LIMIT: &str = "mainstay/quota/prefix/a";

/// `KEY=LEASE` is a put, with `*` if it creates the key; `-KEY` is a deletion.
fn change(sub: i64, word: &str) -> Change<'_> {
    let Some((key, lease)) = word.split_once('=') else {
        return Change {
            sub,
            is_deletion: true,
            pair: KeyValue { key: &word.as_bytes()[1..], ..KeyValue::default() },
        };
    };
    let pair = KeyValue {
        key: key.as_bytes(),
        lease: lease.trim_end_matches('*').parse().unwrap(),
        create_revision: if lease.ends_with('*') { 9 } else { 2 },
        value: word.as_bytes(),
        ..KeyValue::default()
    };
    Change { sub, is_deletion: false, pair }
}

/// What is left out and decided, if the keys of `moment` are followed by revisions, which semicolons separate. `?` is a
/// row that is missing. `full KEYS` and `leases IDS` are the contents of a full backup.
fn outcome(moment: &str, later: &str) -> String {
    let pairs: Vec<KeyValue<'_>> = moment.split_whitespace().map(|word| change(0, word).pair).collect();
    let existed = |key: &[u8]| pairs.iter().any(|pair| pair.key == key);
    let mut follower = Follower::new(&existed, pairs.iter().copied().filter(|pair| pair.lease != 0));
    for step in later.split(';') {
        let words: Vec<&str> = step.split_whitespace().collect();
        match words.split_first() {
            Some((&"full", keys)) => {
                follower.state(&Vec::from_iter(keys.iter().map(|word| change(0, word).pair)));
            }
            Some((&"leases", ids)) => follower.leases(|id| ids.contains(&id.to_string().as_str())),
            _ => {
                let rows = (0..).zip(&words).filter(|(_, word)| **word != "?");
                follower.revision(&Vec::from_iter(rows.map(|(sub, word)| change(sub, word))));
            }
        }
    }
    let text = String::from_utf8_lossy;
    let left_out = follower.left_out().map(|(key, fate)| format!("{} {fate:?}", text(key)));
    let decided = follower.decisions().map(|(key, value)| match value {
        Some(value) => text(value).into_owned(),
        None => format!("-{}", text(key)),
    });
    left_out.chain(decided).collect::<Vec<_>>().join(", ")
}

#[test]
fn a_claim_is_left_out_if_it_ended_or_changed_hands() {
    for (later, expected) in [
        ("", ""),
        ("k=1; data=0", ""),
        ("k=2", "k ChangedHands"),
        ("k=0", "k ChangedHands"),
        ("k=2; k=1", "k ChangedHands"),
        ("-k", "k Ended"),
        ("-k; k=1*", "k Ended"),
        ("-k data=0", "k Ended"),
        // The lease expires with a key that it got later, and with one that had no lease at the moment.
        ("new=1*; -k -new", "k Ended"),
        ("data=1; -data -k", "k Ended"),
        ("-data; data=1*; -data -k", "k Ended"),
        // Mistakes.
        ("-data -k", ""),
        ("new=0*; -k -new", ""),
        ("new=5*; new=0*; -k -new", ""),
        ("-data -k; k=1*; k=1*", ""),
        ("-data -k; k=1*; -k", "k Ended"),
        ("-data -k; k=2*", "k ChangedHands"),
        ("-data -k; full; leases 1", ""),
        ("-data -k; leases 2", "k Ended"),
        ("k=2; -data -k", "k ChangedHands"),
        // Revisions are missing.
        ("-k -unknown", "k Ended"),
        ("k=1*", "k Ended"),
        ("full k=1; leases 1", ""),
        ("full k=2*", "k ChangedHands"),
        ("full; leases 1", "k Ended"),
    ] {
        assert_eq!(outcome("data=0 k=1", later), expected, "{later}");
    }
}

#[test]
fn a_lock_changes_hands_under_another_key() {
    let moment = "data=0 lock/a=10";
    assert_eq!(outcome(moment, "lock/b=11*"), "", "it only waits");
    assert_eq!(outcome(moment, "-data -lock/a; lock/b=11*"), "lock/a ChangedHands");
    assert_eq!(outcome(moment, "-data -lock/a; other/b=11*; lock/note=11*"), "");
    assert_eq!(outcome(moment, "-data -lock/a; lock/a=10*; lock/b=11*"), "");
}

#[test]
fn a_waiter_can_take_a_vacated_lock_and_a_later_lock_is_named() {
    let pair = |key: &'static str, lease, create_revision| KeyValue {
        key: key.as_bytes(),
        lease,
        create_revision,
        ..KeyValue::default()
    };
    let [holder, waiter, other] = [pair("lock/a", 10, 2), pair("lock/b", 11, 3), pair("other/b", 11, 9)];
    let put = |pair| [Change { sub: 0, is_deletion: false, pair }];
    let mistake = [pair("data", 0, 1), holder, waiter].map(|pair| Change { sub: 0, is_deletion: true, pair });
    for (again, left_out, spared) in [(waiter, 1, 0), (holder, 0, 1)] {
        let mut follower = Follower::new(&|_| true, [holder, waiter]);
        follower.revision(&mistake);
        follower.revision(&put(KeyValue { create_revision: 8, ..again }));
        assert_eq!((follower.left_out().count(), follower.spared().count()), (left_out, spared));
        assert!(follower.unaware().is_empty());
        follower.revision(&put(other));
        assert_eq!(Vec::from_iter(follower.unaware()), [11]);
        follower.revision(&[Change { sub: 0, is_deletion: true, pair: other }]);
        assert!(follower.unaware().is_empty());
    }
}

#[test]
fn own_locks_never_come_back() {
    let moment = "mainstay/backup/0a/1=1 mainstay/backup/owner/x=0 mainstay/restart/hold=2";
    assert_eq!(outcome(moment, ""), "mainstay/backup/0a/1 OwnLock, mainstay/restart/hold OwnLock");
}

#[test]
fn the_latest_deliberate_decision_holds() {
    for (later, expected) in [
        ("L=0*", "L=0*"),
        ("-L", "-L"),
        ("-L -mainstay/removed/m", "-L, -mainstay/removed/m"),
        ("-L; L=0*", "L=0*"),
        ("-data -L", ""),
        ("-k -L", ""),
        ("-L -unknown", ""),
        ("? -L", ""),
        ("mainstay/removed/m=0*; -data -L -mainstay/removed/m", "mainstay/removed/m=0*"),
        ("mainstay/removed/m=7*", ""),
        ("mainstay/revoked/a=0*; -mainstay/revoked/a", "mainstay/revoked/a=0*"),
        ("full k=1 mainstay/removed/m=0*", "mainstay/removed/m=0*"),
    ] {
        let found = outcome(&format!("data=0 k=1 {LIMIT}=0"), &later.replace('L', LIMIT));
        assert_eq!(found, expected.replace('L', LIMIT), "{later}");
    }
}

/// The steps after revision 12 of the first lineage.
fn steps(found: &Catalogue, horizon: Option<Horizon>) -> String {
    let lineage = found.lineages[0].lineage;
    let horizon = horizon.unwrap_or_else(|| route::horizon(found, lineage));
    let steps = route::steps(found, Position { lineage, revision: 12, is_after_gap: false }, horizon);
    let words = steps.iter().map(|step| {
        let kind = if matches!(step.source, Source::Full(_)) { "full " } else { "" };
        format!("{kind}{}-{}{}", step.after, step.to.revision, if step.to.is_after_gap { "?" } else { "" })
    });
    words.collect::<Vec<_>>().join(", ")
}

#[test]
fn full_backups_are_only_read_where_changes_are_missing() {
    let fulls = [(1, 10, 1), (1, 30, 2)];
    let whole = catalogue(&fulls, &[(1, 11, 20), (1, 11, 15), (1, 21, 20), (1, 21, 40)]);
    assert_eq!(steps(&whole, None), "12-15, 15-20, 20-30, 30-40");
    let mut gap = catalogue(&fulls, &[(1, 11, 20), (1, 25, 40), (1, 45, 50)]);
    assert_eq!(steps(&gap, None), "12-20, full 20-30, 30-40, 40-50?");
    gap.lineages[0].fulls[1].seal.compacted = 28;
    assert_eq!(steps(&gap, None), "12-20, 20-30?, full 30-30, 30-40, 40-50?");
}

#[test]
fn nothing_beyond_the_horizon_is_read() {
    let before = catalogue(&[(1, 10, 1)], &[(1, 11, 20)]);
    let horizon = route::horizon(&before, before.lineages[0].lineage);
    let mut grown = catalogue(&[(1, 10, 1), (1, 20, 2), (2, 90, 3)], &[(1, 11, 40), (2, 91, 95)]);
    grown.lineages.iter_mut().for_each(|history| history.origin = Some(crate::decide::stamp::Origin(1)));
    assert_eq!(steps(&grown, Some(horizon)), "12-20");
    assert_eq!(steps(&grown, None), "12-20, 20-40, full 40-90, 90-95");
    let moment = Position { lineage: before.lineages[0].lineage, revision: 12, is_after_gap: false };
    assert_eq!(route::newest_full(&grown, moment, horizon), None);
    grown.lineages[1].origin = Some(crate::decide::stamp::Origin(2));
    assert_eq!(steps(&grown, None), "12-20, 20-40", "the location was given to another cluster");
}
