//! What a lone write costs the disk.

use std::{
    collections::{BTreeMap, BTreeSet},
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
const PAGE_BYTES: u64 = 4 << 10;
/// Prints each successful call on one line, with the path of its file, and without data.
const TRACING: [&str; 3] = ["-qfzys0", "-e", "trace=fsync,fdatasync,write,pwrite64,pwritev"];

/// Counts the syncs and pages of a member with `strace`, and the bytes that reach its disk. The latter include the
/// file system's own writes.
pub(super) fn run(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let cluster = bench.start_members(1)?;
    let puts = Load { value_bytes: 500, keys: 50, connections: 1, in_flight: 1, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { requests: 200, ..puts })?;
    // Its output must not count as written by the member.
    let trace = tempfile::NamedTempFile::new_in("/dev/shm")?;
    thread::sleep(SETTLING);
    let mut strace = Command::new("strace")
        .args(TRACING)
        .args(["-p", &cluster.pid().to_string(), "-o"])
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
    let calls = fs::read_to_string(trace.path())?;
    let syncs = calls.matches("sync(").count();
    ensure!(
        syncs as u64 >= writes,
        "strace has seen {syncs} syncs for {writes} writes: it needs the right to trace"
    );
    Ok(vec![
        figure("syncs per write", syncs as f64 / writes as f64),
        figure("KiB of pages per write", (pages(&calls) * PAGE_BYTES) as f64 / 1024.0 / writes as f64),
        figure("KiB per write", bytes as f64 / 1024.0 / writes as f64),
    ])
}

/// What has been written to a file.
#[derive(Default)]
struct Written {
    /// Where a call without an offset writes.
    position: u64,
    unsynced_pages: BTreeSet<u64>,
}

/// The pages that a trace shows to be written to the data directory. A page counts once for each sync of its file.
fn pages(calls: &str) -> u64 {
    let mut files: BTreeMap<&str, Written> = BTreeMap::new();
    let mut synced = 0;
    for (call, path, arguments, bytes) in calls.lines().filter_map(parse) {
        let file = files.entry(path).or_default();
        let offset = match call {
            "write" => file.position,
            _ => arguments.rsplit(' ').next().and_then(|last| last.parse().ok()).unwrap_or_default(),
        };
        if call.ends_with("sync") {
            synced += std::mem::take(&mut file.unsynced_pages).len();
        } else {
            file.position = offset + bytes;
            file.unsynced_pages.extend(offset / PAGE_BYTES..file.position.div_ceil(PAGE_BYTES));
        }
    }
    (synced + files.values().map(|file| file.unsynced_pages.len()).sum::<usize>()) as u64
}

/// The call, the path, the other arguments and the result of a line, if its file is in the data directory.
fn parse(line: &str) -> Option<(&str, &str, &str, u64)> {
    let (head, rest) = line.split_once('(')?;
    let (path, rest) = rest.split_once('<')?.1.split_once('>')?;
    let (arguments, result) = rest.rsplit_once(')')?;
    let result = result.trim_start_matches([' ', '=']).parse().ok()?;
    path.contains("/member/").then_some((head.rsplit(' ').next()?, path, arguments, result))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_counts_once_for_each_sync() {
        let calls = r#"7  write(9</d/member/wal/0.wal>, ""..., 600) = 600
7  write(9</d/member/wal/0.wal>, ""..., 600) = 600
7  fdatasync(9</d/member/wal/0.wal>)     = 0
7  write(4<socket:[1]>, ""..., 9000) = 9000
7  write(9</d/member/wal/0.wal>, ""..., 3000) = 3000
8  pwritev(5</d/member/snap/db>, [...], 2, 8192) = 8192
8  pwrite64(5</d/member/snap/db>, ""..., 4096, 12288) = 4096"#;
        assert_eq!(pages(calls), 1 + 2 + 2);
    }
}
