//! Measures how the cost of one operation depends on the number of keys, watchers and members.
//!
//! Each row of a table is measured on a new cluster. The cost is the total CPU time of all members, because CPU time is
//! least affected by other processes on the machine. The conclusions about each column are computed from its figures.

mod recovery;
mod small_records;
mod table;

use std::path::Path;

use anyhow::Result;

use self::table::Table;
use crate::{
    compare::CORES,
    fanout::{Crowd, Watched},
    load::{self, Kind, Load},
    process::{self, Cluster, Setup},
    requests::key,
};

/// The options.
pub(crate) struct Plan {
    /// Maximum number of keys. Each row has ten times as many as the one before.
    pub(crate) keys: u64,
    pub(crate) watchers: u64,
    /// Number of requests of each load.
    pub(crate) requests: u64,
    /// Number of keys of 1 kB that are backed up and restored.
    pub(crate) stored: u64,
    /// etcd's own, for comparison.
    pub(crate) etcdutl: Option<String>,
    pub(crate) only_recovery: bool,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan {
            keys: 1_000_000,
            watchers: 10_000,
            requests: 50_000,
            stored: 500_000,
            etcdutl: None,
            only_recovery: false,
        }
    }
}

const KEYS_MIN: u64 = 10_000;
const MEMBERS: [usize; 3] = [1, 3, 5];
/// Number of connections for all watch streams.
const CONNECTIONS: usize = 10;

/// Measures each server and prints its tables.
pub(crate) fn run(servers: &[&str], plan: &Plan) -> Result<()> {
    process::pin(CORES.1)?;
    for server in servers {
        println!("## {server}\n");
        if !plan.only_recovery {
            println!("{}\n{}\n{}", keys(server, plan)?, watchers(server, plan)?, members(server, plan)?);
        }
        if let Some(program) = server.strip_suffix(" server") {
            recovery::run(program, plan)?;
        }
    }
    Ok(())
}

fn start(server: &str, dir: &Path, members: usize) -> Result<Cluster> {
    Cluster::set_up(&Setup { core: Some(CORES.0), ..Setup::new(server, dir, members) })
}

/// CPU time of all members per request of a load, in microseconds.
fn cost(cluster: &Cluster, load: Load) -> Result<f64> {
    let before = cluster.cpu_secs()?;
    let outcome = load::run(&cluster.targets, &load)?;
    Ok((cluster.cpu_secs()? - before) * 1e6 / outcome.requests as f64)
}

/// Numbers that grow by a factor of ten.
fn tens(from: u64, to: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(Some(from), |n| n.checked_mul(10)).take_while(move |n| *n <= to)
}

fn keys(server: &str, plan: &Plan) -> Result<Table> {
    let columns =
        ["CPU per new key, µs", "CPU per put, µs", "CPU per get, µs", "memory per key, B", "restart, s"];
    let mut table = Table::new("keys of 512 B", &columns);
    for keys in tens(KEYS_MIN, plan.keys) {
        eprintln!("{server}: {keys} keys");
        let scratch = tempfile::tempdir()?;
        let mut cluster = start(server, scratch.path(), 1)?;
        let load = Load { value_bytes: 512, keys, requests: plan.requests, ..Load::new(Kind::Put) };
        // Connections and buffers must not count towards the memory of keys.
        load::run(&cluster.targets, &Load { requests: 1_000, keys: 1, ..load })?;
        let idle = cluster.resident_bytes()?;
        let fill = cost(&cluster, Load { requests: keys, keys: 0, ..load })?;
        let held = cluster.resident_bytes()?.saturating_sub(idle);
        let put = cost(&cluster, load)?;
        let get = cost(&cluster, Load { kind: Kind::Get, ..load })?;
        cluster.restart()?;
        table.row(keys, vec![fill, put, get, held as f64 / keys as f64, cluster.start_secs]);
        cluster.stop()?;
    }
    Ok(table)
}

fn watchers(server: &str, plan: &Plan) -> Result<Table> {
    let columns = [
        "CPU per event, all of one key, µs",
        "CPU per put, each of a key of its own, µs",
        "memory per watcher, B",
    ];
    let mut table = Table::new("watchers", &columns);
    for watchers in tens(1, plan.watchers) {
        eprintln!("{server}: {watchers} watchers");
        let puts = (4 * plan.requests / watchers).clamp(100, plan.requests);
        let (event, held) = watched(server, watchers, 1, puts)?;
        let (own, _) = watched(server, watchers, watchers, plan.requests)?;
        table.row(watchers, vec![event / watchers as f64, own, held]);
    }
    Ok(table)
}

/// Measures `watchers` watchers spread over `keys` keys. Returns the CPU time per put with its events, in
/// microseconds, and the memory per watcher, in bytes.
fn watched(server: &str, watchers: u64, keys: u64, puts: u64) -> Result<(f64, f64)> {
    let scratch = tempfile::tempdir()?;
    let cluster = start(server, scratch.path(), 1)?;
    let load = Load { keys, requests: puts, connections: CONNECTIONS, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { requests: 1_000, ..load })?;
    let watched: Vec<Watched> = (0..watchers).map(|n| Watched::key(key(n % keys))).collect();
    let idle = cluster.resident_bytes()?;
    let (cpu, held) = load::blocking(async {
        let crowd = Crowd::open(&cluster.targets, CONNECTIONS, &watched).await?;
        let held = cluster.resident_bytes()?.saturating_sub(idle);
        let before = cluster.cpu_secs()?;
        load::drive(&cluster.targets, load).await?;
        crowd.arrived.wait_for(puts * watchers / keys).await;
        anyhow::Ok((cluster.cpu_secs()? - before, held))
    })?;
    cluster.stop()?;
    Ok((cpu * 1e6 / puts as f64, held as f64 / watchers as f64))
}

fn members(server: &str, plan: &Plan) -> Result<Table> {
    let columns = ["CPU per put, µs", "CPU per put and member, µs", "CPU per get, µs", "restart, s"];
    let mut table = Table::new("members", &columns);
    for members in MEMBERS {
        eprintln!("{server}: {members} members");
        let scratch = tempfile::tempdir()?;
        let mut cluster = start(server, scratch.path(), members)?;
        let load = Load { requests: plan.requests, keys: KEYS_MIN, ..Load::new(Kind::Put) };
        load::run(&cluster.targets, &Load { requests: KEYS_MIN, keys: 0, ..load })?;
        let put = cost(&cluster, load)?;
        let get = cost(&cluster, Load { kind: Kind::Get, ..load })?;
        cluster.restart()?;
        table.row(members as u64, vec![put, put / members as f64, get, cluster.start_secs]);
        cluster.stop()?;
    }
    Ok(table)
}
