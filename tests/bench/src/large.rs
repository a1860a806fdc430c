//! Measures how long puts wait while a large database is compacted, copied, backed up and restored, and how long
//! each of these and a restart take.

use std::{
    fs::{self, File},
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use crate::{
    disk,
    load::{self, Kind, Load, millis},
    maintenance,
    process::{self, Cluster, Setup},
    scale,
};

const VALUE_BYTES: usize = 8 << 10;
/// With its key, a value takes three pages of the database.
const STORED_BYTES: u64 = 12 << 10;
/// Puts per second beside each job.
const RATE: u64 = 500;
const CALM_SECS: u64 = 10;
/// The pause between two syncs that measure the disk beside a job.
const PROBE_PAUSE: Duration = Duration::from_millis(10);

/// Fills a database to this size, and prints a row for each job.
///
/// # Errors
/// Fails if there is too little disk space, or if a request or a command fails.
pub(crate) fn run(server: &str, bytes: u64) -> Result<()> {
    let scratch = tempfile::tempdir()?;
    // The database, its backup, and the restored one before and after its rewrite.
    scale::check_room(scratch.path(), bytes * 4)?;
    let setup = Setup { flags: &["--quota-backend-bytes=-1"], ..Setup::new(server, scratch.path(), 1) };
    let mut cluster = Cluster::set_up(&setup)?;
    let keys = bytes / STORED_BYTES;
    // A tenth of the rows is history.
    for requests in [keys / 10 * 9, keys / 10] {
        let fill = Load { requests, value_bytes: VALUE_BYTES, keys: 0, in_flight: 2, ..Load::new(Kind::Put) };
        load::run(&cluster.targets, &fill)?;
    }
    scale::settle(&cluster)?;
    let db = scratch.path().join("m0/member/snap/db").metadata()?;
    println!(
        "db: {:.1} GB; worst sync of the idle disk: {:.1} ms",
        db.len() as f64 / 1e9,
        millis(disk::worst_sync(scratch.path())?)
    );
    println!(
        "| beside | seconds | p99 of a put, ms | longest, ms | longest sync of another file, ms |\n|---|---|---|---|---|"
    );
    let program = server.split(' ').next().context("no program")?;
    beside(&cluster, scratch.path(), "nothing", || Ok(()))?;
    let target = &cluster.targets[0];
    beside(&cluster, scratch.path(), "a compaction", || load::blocking(maintenance::compact(target)))?;
    let (dir, endpoint) = (scratch.path().display(), &cluster.addresses[0]);
    let copy = scratch.path().join("copy");
    beside(&cluster, scratch.path(), "a plain copy of the file, with a sync", || {
        fs::copy(format!("{dir}/m0/member/snap/db"), &copy)?;
        Ok(File::open(&copy)?.sync_all()?)
    })?;
    fs::remove_file(&copy)?;
    // Freeing its space must not count towards the next job.
    File::open(scratch.path())?.sync_all()?;
    for (name, words) in [
        ("a full backup", format!("backup now --endpoints {endpoint} --to {dir}/backup")),
        ("a restore", format!("restore --from {dir}/backup --data-dir {dir}/restored")),
    ] {
        beside(&cluster, scratch.path(), name, || process::run(program, &words))?;
    }
    cluster.restart()?;
    println!("a restart: {:.1} s", cluster.start_secs);
    cluster.stop()
}

/// Sends puts until a job has ended, and prints their latencies, and that of the disk below `dir` in the same time.
fn beside(cluster: &Cluster, dir: &Path, name: &str, job: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let puts =
        Load { rate: Some(RATE as f64), requests: RATE * CALM_SECS, connections: 10, ..Load::new(Kind::Put) };
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let probing = scope.spawn(|| {
            let mut worst = Duration::ZERO;
            disk::probe(dir, PROBE_PAUSE, |_, took| {
                worst = worst.max(took);
                !has_ended.load(Ordering::Relaxed)
            })?;
            anyhow::Ok(worst)
        });
        let running = scope.spawn(|| {
            let begun = Instant::now();
            job().map(|()| begun.elapsed().as_secs_f64())
        });
        let outcome = load::blocking(load::drive_while(&cluster.targets, puts, &|| !running.is_finished()));
        has_ended.store(true, Ordering::Relaxed);
        let outcome = outcome?;
        let seconds = running.join().ok().context("the job has panicked")??;
        let disk = millis(probing.join().ok().context("the probe has panicked")??);
        println!(
            "| {name} | {seconds:.1} | {:.1} | {:.1} | {disk:.1} |",
            millis(outcome.p99),
            millis(outcome.worst)
        );
        Ok(())
    })
}
