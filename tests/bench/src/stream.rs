//! Streams a list of a million rows during writes, as Kubernetes does before it watches, and compares the
//! cost with the same list without writes.

use std::cell::Cell;

use anyhow::{Result, ensure};

use crate::{
    load::{self, Kind, Load, drive, drive_while},
    process::Cluster,
    scale::settle,
};

/// The options.
pub(crate) struct Plan {
    pub(crate) keys: u64,
    pub(crate) value_bytes: usize,
    /// Puts per second during the list.
    pub(crate) rate: u64,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan { keys: 1_000_000, value_bytes: 1024, rate: 1_000 }
    }
}

/// Maximum ratio of the CPU times of the list with and without writes.
const DEARER_MAX: f64 = 1.2;
/// Maximum memory of the member above its idle memory, in bytes.
const BYTES_MAX: u64 = 64 << 20;
/// Number of lists without writes; the median counts.
const RUNS: usize = 3;
const WRITING_SECS: u64 = 10;

/// Runs the test and prints the figures.
///
/// # Errors
/// Fails if the list uses too much CPU time or memory.
pub(crate) fn run(server: &str, plan: &Plan) -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let mut cluster = Cluster::start(server, scratch.path(), 1)?;
    let puts = Load { value_bytes: plan.value_bytes, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { keys: 0, requests: plan.keys, ..puts })?;
    // Memory that was needed for writing must not count.
    cluster.restart()?;
    settle(&cluster)?;
    let list = Load { connections: 1, in_flight: 1, requests: 1, ..Load::new(Kind::StreamedList) };
    let mut lists = (0..RUNS).map(|_| cost(&cluster, &list)).collect::<Result<Vec<f64>>>()?;
    lists.sort_by(f64::total_cmp);
    let at_rest = lists[RUNS / 2];
    let rate = Some(plan.rate as f64);
    let writes = Load { connections: 10, keys: plan.keys, rate, ..puts };
    let requests = plan.rate * WRITING_SECS;
    let write = cost(&cluster, &Load { requests, ..writes })? / requests as f64;
    settle(&cluster)?;

    let idle = cluster.resident_bytes()?;
    cluster.reset_peak()?;
    let before = cluster.cpu_secs()?;
    let lists = Cell::new(true);
    let (listed, written) = load::blocking(async {
        let listing = async {
            let listed = drive(&cluster.targets, list).await;
            lists.set(false);
            listed
        };
        let writes = Load { requests: 0, ..writes };
        let busy = || lists.get();
        let (listed, written) = tokio::join!(listing, drive_while(&cluster.targets, writes, &busy));
        Ok((listed?, written?))
    })?;
    let all = cluster.cpu_secs()? - before;
    let beside = all - written.requests as f64 * write;
    let above = cluster.resident_peak()?.saturating_sub(idle);
    println!(
        "{} rows of {} B in {:.1} s beside {} puts ({:.0}/s): {all:.2} s of CPU, {beside:.2} s without the puts, {at_rest:.2} s at rest ({:.2} times); {} MiB at rest, at most {} MiB above it",
        plan.keys,
        plan.value_bytes,
        listed.seconds,
        written.requests,
        written.rate(),
        beside / at_rest,
        idle >> 20,
        above >> 20
    );
    cluster.stop()?;
    ensure!(beside <= at_rest * DEARER_MAX, "the list costs too much during writes");
    ensure!(above <= BYTES_MAX, "too much memory");
    Ok(())
}

/// CPU time of the member for a load, in seconds.
fn cost(cluster: &Cluster, load: &Load) -> Result<f64> {
    let before = cluster.cpu_secs()?;
    load::run(&cluster.targets, load)?;
    Ok(cluster.cpu_secs()? - before)
}
