//! Runs the simulator for every change: equal seeds must give equal events, and some known seeds must pass.

use std::{collections::BTreeSet, time::Duration};

use sim::{Encryption, Options, Report, run, run_with};

/// The number of seeds that run twice. `cargo xtask sim --twice 200` tests more.
const SEEDS_TWICE: u64 = 6;

fn passed(seed: u64, duration: Duration) -> Report {
    run(seed, duration).unwrap_or_else(|failure| panic!("{failure}"))
}

#[test]
fn a_seed_determines_the_whole_run() {
    let duration = Duration::from_secs(30);
    let mut traces = BTreeSet::new();
    for seed in 0..SEEDS_TWICE {
        let first = passed(seed, duration);
        let second = passed(seed, duration);
        assert_eq!(first, second, "seed {seed} does not replay");
        assert!(first.events > 1000, "seed {seed} is dull: {first:?}");
        traces.insert(first.trace);
    }
    assert_eq!(traces.len() as u64, SEEDS_TWICE, "different seeds are different runs");
}

/// The seeds are fixed. New seeds are left to `cargo xtask sim`, because their failures are rarely caused by the
/// current change.
#[test]
fn these_seeds_find_no_fault() {
    let reports: Vec<Report> = (1..=8).map(|seed| passed(seed, Duration::from_secs(60))).collect();
    let sum = |what: fn(&Report) -> u64| reports.iter().map(what).sum::<u64>();
    assert!(sum(|report| report.checked) > 100, "{reports:?}");
    println!("{} answers checked, {} events", sum(|report| report.checked), sum(|report| report.events));
}

/// With all features enabled, every kind of call is answered, and members crash and restart.
#[test]
fn a_steady_cluster_does_everything() {
    let options = Options { think: 100_000_000, fault_gap: 3_000_000_000, ..Options::steady() };
    let report = run_with(7, options, Duration::from_secs(120), false).unwrap_or_else(|f| panic!("{f}"));
    for what in [
        "put",
        "delete",
        "txn",
        "range",
        "serializable range",
        "compact",
        "lease grant",
        "lease keepalive",
        "hash",
        "watch opened",
        "watch event",
        "cache listed",
        "cache read",
        "latest state",
        "crash",
        "started from a checkpoint",
        "lease expired",
        "term with a leader",
    ] {
        assert!(report.counters.get(what).copied().unwrap_or(0) > 0, "no {what}: {:?}", report.counters);
    }
}

/// The best member flaps, and one is far away. At the end, the simulator requires that the best member leads.
#[test]
fn the_leadership_settles_at_the_best_member() {
    for priorities in [[0; 7], [0, 2, 1, 0, 0, 0, 0]] {
        let sites = sim::Sites { priorities, remoteness: [30_000_000, 0, 0, 0, 0, 0, 0], flaps: true };
        let options = Options {
            sites: Some(sites),
            faults: vec![sim::FaultKind::Kill],
            fault_gap: 10_000_000_000,
            ..Options::steady()
        };
        let report = run_with(3, options, Duration::from_secs(120), false).unwrap_or_else(|f| panic!("{f}"));
        for what in ["flap of the best member", "hand-over to a better member", "leadership settled"] {
            assert!(report.counters.contains_key(what), "no {what}: {:?}", report.counters);
        }
    }
}

/// A member that is behind or disconnected does not know what others have acknowledged. If a cache relies on
/// such a member for the latest state, the checkers must notice.
#[test]
fn a_cache_that_reads_from_one_member_is_detected() {
    let found = (0..20).find_map(|seed| {
        let options = Options { asks_one_member: true, ..Options::steady() };
        run_with(seed, options, Duration::from_secs(120), false).err()
    });
    let found = found.expect("an old state passes for the latest").to_string();
    assert!(found.contains("and the latest state is that of"), "{found}");
}

/// A backup must continue while its watch breaks, its target fails and its process is killed. Restored states are
/// compared with the model, and with the backup's own report of what can be restored.
#[test]
fn backups_restore_what_there_was() {
    let mut restored = 0;
    for seed in 100..102 {
        let options = Options { backup: true, ..Options::of(seed) };
        let report =
            run_with(seed, options, Duration::from_secs(60), false).unwrap_or_else(|f| panic!("{f}"));
        restored += report.counters.get("backup restored").copied().unwrap_or(0);
    }
    assert!(restored >= 3, "only {restored} states were restored");
}

/// Limits are set and changed while members crash, compact, apply entries in parts and receive databases.
#[test]
fn limits_and_space_follow_the_keys() {
    let options = Options {
        quotas: true,
        small_steps: true,
        think: 200_000_000,
        fault_gap: 3_000_000_000,
        snapshot_count: 20,
        catchup_entries: 5,
        ..Options::steady()
    };
    let report = run_with(3, options, Duration::from_secs(60), false).unwrap_or_else(|f| panic!("{f}"));
    for what in ["limits compared", "refused by a limit", "compact", "crash", "database received"] {
        assert!(report.counters.contains_key(what), "no {what}: {:?}", report.counters);
    }
}

/// Encrypted and unencrypted members in one cluster: the checkers find markers only on the unencrypted disks.
#[test]
fn members_rotate_keys_and_are_converted() {
    let wanted =
        ["rotation finished", "directory converted", "database received", "marker found on a clear disk"];
    let mut missing = BTreeSet::from(wanted);
    for seed in 0..10 {
        let options = Options {
            encryption: Encryption::Mixed,
            faults: vec![sim::FaultKind::Kill, sim::FaultKind::Stop],
            fault_gap: 3_000_000_000,
            snapshot_count: 20,
            catchup_entries: 5,
            ..Options::steady()
        };
        let report =
            run_with(seed, options, Duration::from_secs(60), false).unwrap_or_else(|f| panic!("{f}"));
        missing.retain(|what| !report.counters.contains_key(what));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never happened: {missing:?}");
}

#[test]
fn a_repeated_nonce_is_detected() {
    let options = Options { encryption: Encryption::WithoutRandomness, ..Options::steady() };
    let found =
        run_with(1, options, Duration::from_secs(20), false).expect_err("it goes unnoticed").to_string();
    assert!(found.contains("a nonce was used twice"), "{found}");
}

#[test]
fn the_last_checks_wait_for_a_member_that_is_still_stopping() {
    let report = passed(1_798_891_674_004_401, Duration::from_secs(6));
    assert!(report.counters.contains_key("rotation finished"));
}

#[test]
fn a_stop_of_a_member_that_is_down_does_not_apply_to_its_next_start() {
    passed(1_798_894_397_000_635, Duration::from_secs(6));
}

#[test]
fn the_cluster_serves_in_each_lasting_trouble() {
    let shown = [
        "write that had to be served",
        "trial with a member that catches up",
        "trial without a quorum",
        "trial of an upgrade",
        "slow list finished",
        "slow list ended",
    ];
    for (trial, what) in sim::Trial::ALL.into_iter().zip(shown) {
        let options = Options { trial, faults: Vec::new(), ..Options::steady() };
        let report = run_with(1, options, Duration::from_secs(3), false).unwrap_or_else(|f| panic!("{f}"));
        assert!(report.counters.contains_key(what), "no {what}: {:?}", report.counters);
    }
}
