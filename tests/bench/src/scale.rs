//! Measures the memory of one member with ten million keys, the effect of that many keys on put latency, and its restart.

use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

use crate::{
    disk,
    load::{self, Kind, Load, Outcome, millis},
    process::{Cluster, Setup},
};

/// The options.
pub(crate) struct Plan {
    pub(crate) keys: u64,
    pub(crate) value_bytes: usize,
    /// Puts per second while latency is measured.
    pub(crate) rate: u64,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan { keys: 10_000_000, value_bytes: 2048, rate: 2_000 }
    }
}

/// Number of keys for the first measurement of latency.
const FEW: u64 = 100_000;
/// Maximum memory of a member at any time, in bytes.
const RESIDENT_MAX: u64 = 4 << 30;
/// Maximum ratio of the latencies with all keys and with few.
const SLOWER_MAX: f64 = 2.0;
/// Disk space per byte of values: for the file, its copy, and the log.
const DISK_SHARE: u64 = 3;
/// Number of runs per latency; the median counts.
const RUNS: usize = 3;
const RUN_SECS: u64 = 5;
/// What kubeadm sets besides names, addresses and certificates.
const KUBEADM_FLAGS: [&str; 3] = [
    "--feature-gates=InitialCorruptCheck=true",
    "--snapshot-count=10000",
    "--watch-progress-notify-interval=5s",
];

/// Runs the test and prints the figures.
///
/// # Errors
/// Fails if there is too little disk space, or if the server uses too much memory or gets slow.
pub(crate) fn run(server: &str, plan: &Plan) -> Result<()> {
    ensure!(plan.keys > FEW, "more than {FEW} keys are needed to compare");
    let scratch = tempfile::tempdir()?;
    check_room(scratch.path(), DISK_SHARE * bytes(plan))?;
    let quota = format!("--quota-backend-bytes={}", DISK_SHARE * bytes(plan) + (8 << 30));
    let setup = Setup { flags: &[&quota], ..Setup::new(server, scratch.path(), 1) };
    let mut cluster = Cluster::set_up(&setup)?;
    let load = Load { value_bytes: plan.value_bytes, keys: 0, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { requests: FEW, ..load })?;
    let few = latency(&cluster, plan, FEW)?;
    println!(
        "{FEW} keys: put p99 {:.2} ms at {}/s, worst {:.2} ms; worst sync of the disk alone {:.2} ms",
        millis(few.p99),
        plan.rate,
        millis(few.worst),
        millis(disk::worst_sync(scratch.path())?)
    );
    let filled = load::run(&cluster.targets, &Load { requests: plan.keys, ..load })?;
    println!("{} keys of {} B: {:.0} keys/s", plan.keys, plan.value_bytes, filled.rate());
    let many = latency(&cluster, plan, plan.keys)?;
    let slower = many.p99.as_secs_f64() / few.p99.as_secs_f64();
    let held = cluster.resident_bytes()?;
    let mut peak = cluster.resident_peak()?;
    println!(
        "put p99 {:.2} ms at {}/s, {slower:.2} times as much, worst {:.2} ms; worst sync of the disk alone {:.2} ms",
        millis(many.p99),
        plan.rate,
        millis(many.worst),
        millis(disk::worst_sync(scratch.path())?)
    );
    println!("resident: {} MiB, at most {} MiB", held >> 20, peak >> 20);
    let db = scratch.path().join("m0/member/snap/db");
    println!("db: {:.2} GiB", db.metadata().context("looking at the db")?.len() as f64 / f64::from(1 << 30));
    for (name, flags) in [("default", &[][..]), ("kubeadm's", &KUBEADM_FLAGS[..])] {
        // The kill follows writes at once, so that the start has some to catch up with.
        load::run(&cluster.targets, &Load { requests: FEW / 4, keys: plan.keys, ..load })?;
        cluster.kill_member(0);
        evict(scratch.path())?;
        let begun = Instant::now();
        cluster.start_member(0, flags)?;
        peak = peak.max(cluster.resident_peak()?);
        println!(
            "restart after a kill, cold page cache, {name} flags: {:.2} s, {:.2} s of CPU, {} MiB read, {} MiB resident",
            begun.elapsed().as_secs_f64(),
            cluster.cpu_secs()?,
            starter::usage::read_bytes(cluster.pid())? >> 20,
            cluster.resident_bytes()? >> 20
        );
    }
    cluster.stop()?;
    ensure!(
        peak <= RESIDENT_MAX,
        "{} MiB were resident, but only {} are allowed",
        peak >> 20,
        RESIDENT_MAX >> 20
    );
    ensure!(
        slower <= SLOWER_MAX,
        "a put took {slower:.2} times as long, but only {SLOWER_MAX} times is allowed"
    );
    Ok(())
}

/// Removes all files below `path` from the page cache.
fn evict(path: &Path) -> Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| evict(&entry?.path()));
    }
    let file = fs::File::open(path)?;
    // Only clean pages are removed.
    file.sync_all()?;
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
    Ok(())
}

/// Size of all values, in bytes.
fn bytes(plan: &Plan) -> u64 {
    plan.keys * plan.value_bytes as u64
}

/// Fails unless `needed` bytes are free.
pub(crate) fn check_room(dir: &Path, needed: u64) -> Result<()> {
    let found = rustix::fs::statvfs(dir)?;
    let free = found.f_bavail * found.f_frsize;
    ensure!(
        free >= needed,
        "{} has {} GiB free, but {} GiB are needed: set TMPDIR to a larger disk",
        dir.display(),
        free >> 30,
        needed >> 30
    );
    Ok(())
}

/// Measures the latencies of a steady load on `keys` keys. Returns the run with the median p99.
fn latency(cluster: &Cluster, plan: &Plan, keys: u64) -> Result<Outcome> {
    settle(cluster)?;
    let load = Load {
        rate: Some(plan.rate as f64),
        requests: plan.rate * RUN_SECS,
        value_bytes: plan.value_bytes,
        connections: 10,
        keys,
        ..Load::new(Kind::Put)
    };
    let mut runs = (0..RUNS).map(|_| load::run(&cluster.targets, &load)).collect::<Result<Vec<Outcome>>>()?;
    runs.sort_by_key(|run| run.p99);
    Ok(runs[RUNS / 2])
}

/// Waits until the server has finished the remaining work of earlier requests.
pub(crate) fn settle(cluster: &Cluster) -> Result<()> {
    const BUSY_SECS: f64 = 0.05;
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(60) {
        let before = cluster.cpu_secs()?;
        thread::sleep(Duration::from_secs(1));
        if cluster.cpu_secs()? - before < BUSY_SECS {
            break;
        }
    }
    Ok(())
}
