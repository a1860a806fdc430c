//! What a lone write costs the disk.

use std::{
    fs,
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};

use super::works::{Bench, Figure, figure};
use crate::load::{self, Kind, Load};

const RATE: u64 = 2;
const SECS: u64 = 30;
/// A member commits the writes of its start within this time.
const SETTLING: Duration = Duration::from_secs(6);

/// Counts the syncs of a member with `strace`, and the bytes that reach its disk.
pub(super) fn run(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let cluster = bench.start_with(bench.dir, 1, &[])?;
    let puts = Load { value_bytes: 500, keys: 50, connections: 1, in_flight: 1, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { requests: 200, ..puts })?;
    // Its output must not count as written by the member.
    let trace = tempfile::NamedTempFile::new_in("/dev/shm")?;
    thread::sleep(SETTLING);
    let mut strace = Command::new("strace")
        .args(["-qf", "-e", "trace=fsync,fdatasync", "-p", &cluster.pid().to_string(), "-o"])
        .arg(trace.path())
        .stdin(Stdio::null())
        .spawn()
        .context("starting strace")?;
    rustix::fs::sync();
    thread::sleep(Duration::from_secs(1));
    let before = cluster.written_bytes()?;
    let writes = RATE * SECS;
    load::run(&cluster.targets, &Load { rate: Some(RATE as f64), requests: writes, ..puts })?;
    let bytes = cluster.written_bytes()? - before;
    rustix::process::kill_process(rustix::process::Pid::from_child(&strace), rustix::process::Signal::INT)?;
    strace.wait()?;
    cluster.stop()?;
    let syncs = fs::read_to_string(trace.path())?.matches("sync(").count();
    ensure!(
        syncs as u64 >= writes,
        "strace has seen {syncs} syncs for {writes} writes: it needs the right to trace"
    );
    Ok(vec![
        figure("syncs per write", syncs as f64 / writes as f64),
        figure("KiB per write", bytes as f64 / 1024.0 / writes as f64),
    ])
}
