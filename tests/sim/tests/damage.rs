//! Flips bits and zeroes or swaps sectors in the log, database and side files. Covers stopped and running members, in
//! clusters of 1, 3 and 5. All checkers are active: there must be no wrong answer, and no acknowledged data may be
//! lost. In clusters, damage is repaired automatically if the side file still lists the lost records.
//! `MAINSTAY_EXHAUSTIVE=1` runs a hundred times as many cases.

use std::{env, ops::RangeInclusive, time::Duration};

use sim::{Encryption, FaultKind, Options, run_with};

const KINDS: [FaultKind; 3] = [FaultKind::BitRot, FaultKind::ZeroedSector, FaultKind::SwappedSectors];

/// The outcomes for clusters of one size.
#[derive(Debug, Default)]
struct Row {
    hurt: u64,
    repaired: u64,
    impossible: u64,
    waited: u64,
    refused: u64,
    checked: u64,
}

fn row(members: usize, kind: FaultKind, seeds: RangeInclusive<u64>) -> Row {
    let mut row = Row::default();
    for seed in seeds {
        let options = Options {
            members,
            // Members are restarted, so that damage in unused parts is found.
            faults: vec![kind, kind, FaultKind::Kill, FaultKind::Stop],
            fault_gap: 4_000_000_000,
            think: 200_000_000,
            snapshot_count: if seed % 2 == 0 { 50 } else { 10_000 },
            catchup_entries: 50,
            // Even with one seed, each cluster size and each kind of damage runs with encryption at least once.
            encryption: match (seed as usize + members / 2 + kind as usize) % 2 {
                0 => Encryption::On,
                _ => Encryption::Off,
            },
            ..Options::steady()
        };
        let report =
            run_with(seed, options, Duration::from_secs(300), false).unwrap_or_else(|f| panic!("{f}"));
        let count = |what: &str| report.counters.get(what).copied().unwrap_or(0);
        row.hurt += count("member hurt");
        row.repaired += count("log repaired from others") + count("database repaired from others");
        row.impossible += count("repair was not possible");
        row.waited += count("repair waits for others");
        row.refused += count("hurt member refused to start");
        row.checked += report.checked;
    }
    row
}

/// Runs all kinds of damage on clusters of one size.
fn check(members: usize) {
    let seeds = if env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 100 } else { 1 };
    let mut hurt = 0;
    let mut repaired = 0;
    for kind in KINDS {
        let row = row(members, kind, 1..=seeds);
        println!("{members} members, {kind:?}: {row:?}");
        hurt += row.hurt;
        repaired += row.repaired;
    }
    assert!(hurt >= 3 * seeds, "members were hurt {hurt} times");
    if members > 1 {
        // Damage often hits bytes that are never read again, so a single seed may need no repair.
        let repairs = |seed| KINDS.iter().any(|kind| row(members, *kind, seed..=seed).repaired > 0);
        assert!(repaired > 0 || (seeds + 1..seeds + 5).any(repairs), "nothing was repaired");
    }
}

#[test]
fn a_single_member_gives_no_wrong_answer() {
    check(1);
}

#[test]
fn three_members_give_no_wrong_answer_and_heal() {
    check(3);
}

#[test]
fn five_members_give_no_wrong_answer_and_heal() {
    check(5);
}
