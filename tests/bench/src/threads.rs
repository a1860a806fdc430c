//! CPU time of each thread of a member, for each kind of request.

use std::{collections::BTreeMap, fs};

use anyhow::{Result, bail};
use serde_json::json;

use crate::{
    compare::CORES,
    fanout::{Crowd, Watched},
    load::{self, Kind, Load},
    process::{self, Cluster, Setup},
    requests::key,
};

/// Threads that use less CPU time per request than this, in µs, are not listed.
const LISTED_MIN: f64 = 0.05;

/// Measures `server` on one CPU, and prints the microseconds of each thread for each kind of request, as JSON.
pub(crate) fn run(server: &str, requests: u64) -> Result<()> {
    let scratch = tempfile::tempdir()?;
    process::pin(CORES.1)?;
    let cluster = Cluster::set_up(&Setup { core: Some(CORES.0), ..Setup::new(server, scratch.path(), 1) })?;
    let of = |kind| Load { requests, ..Load::new(kind) };
    load::run(&cluster.targets, &of(Kind::Put))?;
    let kinds = [
        ("get", of(Kind::Get), 0),
        ("put", of(Kind::Put), 0),
        ("put of 4 KiB", Load { value_bytes: 4096, requests: requests / 4, ..of(Kind::Put) }, 0),
        ("update", Load { value_bytes: 1024, ..of(Kind::Update) }, 0),
        ("lease", of(Kind::Grant), 0),
        ("put with 100 watchers", Load { keys: 1, connections: 10, ..of(Kind::Put) }, 100),
    ];
    let mut table = Vec::new();
    for (name, load, watchers) in kinds {
        let watched: Vec<_> = (0..watchers).map(|_| Watched::key(key(0))).collect();
        let before = by_name(cluster.pid())?;
        load::blocking(async {
            let crowd = Crowd::open(&cluster.targets, watchers.min(10) as usize, &watched).await?;
            load::drive(&cluster.targets, load).await?;
            crowd.arrived.wait_for(load.requests * watchers).await;
            Ok(())
        })?;
        let micros = by_name(cluster.pid())?.into_iter().map(|(thread, used)| {
            let spent = used.nanos.saturating_sub(before.get(&thread).map_or(0, |used| used.nanos));
            (thread, (spent as f64 / 10.0 / load.requests as f64).round() / 100.0)
        });
        let micros: BTreeMap<_, _> = micros.filter(|(_, micros)| *micros >= LISTED_MIN).collect();
        table.push(json!({ "request": name, "microseconds": micros }));
    }
    println!("{}", json!(table));
    cluster.stop()
}

/// The CPU usage of threads so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Used {
    /// CPU time.
    pub(crate) nanos: u64,
    /// Number of times the threads were scheduled on a CPU.
    pub(crate) switches: u64,
}

impl Used {
    fn add(&mut self, other: Used) {
        self.nanos += other.nanos;
        self.switches += other.switches;
    }
}

/// The total CPU usage of all threads of these processes.
pub(crate) fn total(pids: &[u32]) -> Result<Used> {
    let mut total = Used::default();
    for pid in pids {
        by_name(*pid)?.into_values().for_each(|used| total.add(used));
    }
    Ok(total)
}

/// The CPU usage of a process's threads, keyed by thread name.
fn by_name(pid: u32) -> Result<BTreeMap<String, Used>> {
    let mut threads = BTreeMap::<String, Used>::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let path = thread?.path();
        let file = |name: &str| fs::read_to_string(path.join(name));
        // A thread may have exited since it was listed.
        let (Ok(name), Ok(times)) = (file("comm"), file("schedstat")) else { continue };
        let numbers: Vec<u64> = times.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        let [nanos, _, switches] = numbers[..] else { bail!("{} has no statistics", path.display()) };
        threads.entry(name.trim_end().to_owned()).or_default().add(Used { nanos, switches });
    }
    Ok(threads)
}
