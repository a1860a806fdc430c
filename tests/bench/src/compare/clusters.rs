//! Benchmarks for a member that catches up after a restart, and for repeated compactions.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

use super::works::{Bench, Figure, figure};
use crate::{
    load::{self, Kind, Load, millis},
    maintenance,
    process::Cluster,
};

/// Ways for a member to receive missed entries: a description, the flags that select it, and whether the
/// member needs a snapshot. The running members must never need one, because etcd then keeps its log for half
/// a minute.
const WAYS: [(&str, &[&str], bool); 2] = [
    ("the log", &["--snapshot-count=10000000", "--snapshot-catchup-entries=10000000"], false),
    ("a snapshot", &["--snapshot-count=1000", "--snapshot-catchup-entries=5000"], true),
];
const MEMBERS: usize = 3;
/// More entries than the log keeps.
const MISSED_MIN: u64 = 20_000;
const CATCH_UP_MAX: Duration = Duration::from_secs(120);

/// Measures how long a member needs, from its start, to apply what was written while it was stopped.
pub(super) fn catch_up(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (number, (way, flags, by_snapshot)) in WAYS.into_iter().enumerate() {
        let mut cluster = bench.start_with(&bench.dir.join(number.to_string()), MEMBERS, flags)?;
        let puts = |requests| Load { requests, ..Load::new(Kind::Put) };
        load::run(&cluster.targets, &puts(1_000))?;
        let away = follower(&cluster)?;
        cluster.stop_one(away)?;
        let mut others = cluster.targets.clone();
        let target = others.remove(away);
        let missed = load::run(&others, &puts(bench.requests(1).max(MISSED_MIN)))?.requests;
        let goal = load::blocking(maintenance::status(&others[0]))?.raft_applied_index;
        let begun = Instant::now();
        cluster.start_one(away)?;
        load::blocking(async {
            // At first the member refuses connections.
            while !maintenance::status(&target).await.is_ok_and(|status| status.raft_applied_index >= goal) {
                ensure!(begun.elapsed() < CATCH_UP_MAX, "the member is still behind after {CATCH_UP_MAX:?}");
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Ok(())
        })?;
        let seconds = begun.elapsed().as_secs_f64();
        let received = cluster.metric(away, "etcd_snap_db_save_total_duration_seconds_count")?;
        ensure!((received > 0.0) == by_snapshot, "{received} snapshots received, but {way} was expected");
        figures.push(figure(format!("{missed} missed puts by {way}, s"), seconds));
        cluster.stop()?;
    }
    Ok(figures)
}

/// A member that is not the leader.
fn follower(cluster: &Cluster) -> Result<usize> {
    for (number, target) in cluster.targets.iter().enumerate() {
        let status = load::blocking(maintenance::status(target))?;
        if status.header.is_some_and(|header| header.member_id != status.leader) {
            return Ok(number);
        }
    }
    None.context("no follower")
}

const PUTS_PER_SEC: f64 = 1_000.0;
const COMPACT_EVERY: Duration = Duration::from_secs(2);
const COMPACTIONS: u32 = 5;

/// Measures a steady load of puts while the history is compacted every few seconds.
pub(super) fn compactions(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let cluster = bench.start()?;
    let keys = bench.requests(1);
    let fill = Load { requests: keys, value_bytes: 512, keys: 0, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &fill)?;
    let busy = Cell::new(true);
    let trickle = Load { rate: Some(PUTS_PER_SEC), requests: 0, connections: 10, keys, ..fill };
    let (outcome, slowest) = load::blocking(async {
        let job = async {
            let mut slowest = Duration::ZERO;
            let mut next = Instant::now();
            for _ in 0..COMPACTIONS {
                next += COMPACT_EVERY;
                tokio::time::sleep_until(next.into()).await;
                maintenance::compact(&cluster.targets[0]).await?;
                slowest = slowest.max(next.elapsed());
            }
            busy.set(false);
            anyhow::Ok(slowest)
        };
        let busy = || busy.get();
        tokio::try_join!(load::drive_while(&cluster.targets, trickle, &busy), job)
    })?;
    cluster.stop()?;
    let every = format!("a compaction every {} s", COMPACT_EVERY.as_secs());
    Ok(vec![
        figure(format!("put p99 beside {every}, ms"), millis(outcome.p99)),
        figure(format!("worst put beside {every}, ms"), millis(outcome.worst)),
        figure("slowest compaction, ms", millis(slowest)),
    ])
}
