//! The benchmark of repeated compactions.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::Result;

use super::works::{Bench, Figure, figure};
use crate::{
    load::{self, Kind, Load, millis},
    maintenance,
};

const PUTS_PER_SEC: f64 = 1_000.0;
const COMPACT_EVERY: Duration = Duration::from_secs(2);
const COMPACTIONS: u32 = 5;

/// Measures a steady load of puts while the history is compacted every few seconds.
pub(super) fn run(bench: &Bench<'_>) -> Result<Vec<Figure>> {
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
