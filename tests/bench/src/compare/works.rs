//! The benchmarks. Each runs on a new cluster and returns figures.

use std::{cell::Cell, fs, path::Path, time::Instant};

use anyhow::{Context, Result};

use super::{Plan, compactions, everyday, quiet};
use crate::{
    authority::Authority,
    disk,
    fanout::{Crowd, Watched},
    load::{self, Kind, Load, Outcome, millis},
    maintenance,
    process::{Cluster, Setup},
    requests::{PREFIX_KEY, key},
};

/// A benchmark.
pub(crate) struct Work {
    pub(crate) name: &'static str,
    /// Description for the table.
    pub(crate) what: &'static str,
    pub(crate) needs: Needs,
    pub(crate) run: fn(&Bench<'_>) -> Result<Vec<Figure>>,
}

/// The option without which a benchmark is skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    Nothing,
    Keys,
    /// It runs only if `--only` names it.
    Name,
    /// These benchmarks also run on the [floor](crate::floor).
    Clients,
}

/// A measured number.
#[derive(Clone, Debug)]
pub(crate) struct Figure {
    /// Describes the number and its unit.
    pub(crate) name: String,
    pub(crate) value: f64,
}

/// The environment of a benchmark.
pub(crate) struct Bench<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) command: &'a str,
    pub(crate) dir: &'a Path,
    pub(crate) authority: Option<(&'a Authority, &'a Path)>,
    pub(crate) core: Option<usize>,
    /// The maximum number of puts per second that etcd has reached.
    pub(crate) etcd_rate: Option<f64>,
}

/// The benchmark that measures etcd's maximum rate of puts.
pub(crate) const SATURATION: &str = "put";
/// Percentages of that rate at which latencies are measured.
pub(crate) const LEVELS: [u32; 5] = [10, 25, 50, 75, 90];

/// All benchmarks, in the order in which they run.
pub(crate) const WORKS: &[Work] = &[
    Work { name: SATURATION, what: "put, 256 B", needs: Needs::Nothing, run: |bench| puts(bench, 256, 1) },
    Work { name: "put-4k", what: "put, 4 KiB", needs: Needs::Nothing, run: |bench| puts(bench, 4096, 4) },
    Work { name: "latency", what: "put, 256 B, at a fixed rate", needs: Needs::Nothing, run: latencies },
    Work { name: "steady", what: "put, 256 B, at half of etcd's rate", needs: Needs::Nothing, run: steady },
    Work {
        name: "get",
        what: "linearizable get",
        needs: Needs::Nothing,
        run: |bench| gets(bench, Kind::Get),
    },
    Work {
        name: "serializable",
        what: "serializable get",
        needs: Needs::Nothing,
        run: |bench| gets(bench, Kind::SerializableGet),
    },
    Work { name: "update", what: "update as kube-apiserver does it", needs: Needs::Nothing, run: updates },
    Work { name: "list", what: "list of 10,000 × 1 KiB", needs: Needs::Nothing, run: lists },
    Work {
        name: "kubernetes",
        what: "mixed load of a control plane",
        needs: Needs::Nothing,
        run: kubernetes,
    },
    Work { name: "watch-100", what: "100 watchers of one key", needs: Needs::Nothing, run: watch },
    Work { name: "leases", what: "leases", needs: Needs::Nothing, run: leases },
    Work {
        name: "compactions",
        what: "puts during repeated compactions",
        needs: Needs::Nothing,
        run: compactions::run,
    },
    Work { name: "stalls", what: "puts beside maintenance", needs: Needs::Keys, run: stalls },
    Work {
        name: "everyday-0",
        what: "idle, three watchers",
        needs: Needs::Clients,
        run: |bench| everyday::run(bench, 0),
    },
    Work {
        name: "everyday-50",
        what: "50 updates a second",
        needs: Needs::Clients,
        run: |bench| everyday::run(bench, 50),
    },
    Work {
        name: "everyday-300",
        what: "300 updates a second",
        needs: Needs::Clients,
        run: |bench| everyday::run(bench, 300),
    },
    Work {
        name: "cold-50",
        what: "50 updates a second, without a warm-up",
        needs: Needs::Clients,
        run: |bench| everyday::run_cold(bench, 50),
    },
    Work {
        name: "cold-300",
        what: "300 updates a second, without a warm-up",
        needs: Needs::Clients,
        run: |bench| everyday::run_cold(bench, 300),
    },
    Work { name: "quiet", what: "two puts a second", needs: Needs::Name, run: quiet::run },
];

impl Bench<'_> {
    pub(super) fn start(&self) -> Result<Cluster> {
        self.start_members(self.plan.members)
    }

    pub(super) fn start_members(&self, members: usize) -> Result<Cluster> {
        let Bench { command, dir, authority, core, .. } = *self;
        fs::create_dir_all(dir)?;
        Cluster::set_up(&Setup { command, dir, members, authority, core, flags: &[] })
    }

    fn etcd_rate(&self) -> Result<f64> {
        self.etcd_rate.context("fixed rates are parts of etcd's, so add the benchmark `put`")
    }

    pub(super) fn requests(&self, share: u64) -> u64 {
        (self.plan.requests / share).max(1)
    }

    /// `load`, extended to run long enough for a stable measurement.
    fn lasting(&self, share: u64, load: Load) -> Load {
        Load { requests: self.requests(share), at_least: self.plan.at_least, ..load }
    }
}

pub(super) fn figure(name: impl Into<String>, value: f64) -> Figure {
    Figure { name: name.into(), value }
}

/// Adds the figures of a load: rate, latencies, and the CPU time of the servers and of the load generator.
fn measure(cluster: &Cluster, load: Load, one: &str, figures: &mut Vec<Figure>) -> Result<Outcome> {
    let before = cluster.cpu_secs()?;
    let outcome = load::run(&cluster.targets, &load)?;
    let cpu = cluster.cpu_secs()? - before;
    let each = 1e6 / outcome.requests as f64;
    figures.push(figure(format!("{one}s/s"), outcome.rate()));
    figures.push(figure(format!("{one} p50, ms"), millis(outcome.p50)));
    figures.push(figure(format!("{one} p99, ms"), millis(outcome.p99)));
    figures.push(figure(format!("CPU per {one}, µs"), cpu * each));
    figures.push(figure(format!("generator's CPU per {one}, µs"), outcome.own_cpu * each));
    figures
        .push(figure(format!("generator's processor, {one}s, %"), 100.0 * outcome.own_cpu / outcome.seconds));
    Ok(outcome)
}

fn puts(bench: &Bench<'_>, value_bytes: usize, share: u64) -> Result<Vec<Figure>> {
    let cluster = bench.start()?;
    let load = Load { value_bytes, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &Load { requests: bench.requests(share * 10), ..load })?;
    let mut figures = Vec::new();
    let before = cluster.written_bytes()?;
    let outcome = measure(&cluster, bench.lasting(share, load), "put", &mut figures)?;
    let written = cluster.written_bytes()? - before;
    figures.push(figure("bytes to disk per put", written as f64 / outcome.requests as f64));
    cluster.stop()?;
    Ok(figures)
}

fn latencies(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let max = bench.etcd_rate()?;
    let cluster = bench.start()?;
    load::run(&cluster.targets, &Load { requests: bench.requests(10), ..Load::new(Kind::Put) })?;
    let mut figures = Vec::new();
    for level in LEVELS {
        let rate = max * f64::from(level) / 100.0;
        let load = Load { rate: Some(rate), requests: bench.requests(5), ..Load::new(Kind::Put) };
        // etcd sometimes refuses requests at a rate that it has reached before.
        let outcome = load::blocking(load::drive_while(&cluster.targets, load, &|| false))?;
        for (name, time) in [("p50", outcome.p50), ("p99", outcome.p99), ("p99.9", outcome.p999)] {
            figures.push(figure(format!("put {name} at {level} % of etcd's rate, ms"), millis(time)));
        }
    }
    cluster.stop()?;
    Ok(figures)
}

/// CPU time when both servers get the same puts in the same time.
fn steady(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let rate = Some(bench.etcd_rate()? / 2.0);
    let cluster = bench.start()?;
    load::run(&cluster.targets, &Load { requests: bench.requests(10), ..Load::new(Kind::Put) })?;
    let mut figures = Vec::new();
    measure(
        &cluster,
        Load { rate, requests: bench.requests(10), ..Load::new(Kind::Put) },
        "put",
        &mut figures,
    )?;
    cluster.stop()?;
    // The rate is an input here, not a result.
    figures.remove(0);
    Ok(figures)
}

fn gets(bench: &Bench<'_>, kind: Kind) -> Result<Vec<Figure>> {
    let cluster = bench.start()?;
    load::run(&cluster.targets, &Load { requests: 100_000, keys: 0, ..Load::new(Kind::Put) })?;
    let mut figures = Vec::new();
    measure(&cluster, bench.lasting(1, Load::new(kind)), "get", &mut figures)?;
    cluster.stop()?;
    Ok(figures)
}

fn updates(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let cluster = bench.start()?;
    let load = Load { value_bytes: 1024, ..Load::new(Kind::Update) };
    load::run(&cluster.targets, &Load { requests: bench.requests(10), ..load })?;
    let mut figures = Vec::new();
    measure(&cluster, bench.lasting(2, load), "update", &mut figures)?;
    cluster.stop()?;
    Ok(figures)
}

fn lists(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    let cluster = bench.start()?;
    let fill = Load { requests: 10_000, value_bytes: 1024, keys: 0, ..Load::new(Kind::Put) };
    load::run(&cluster.targets, &fill)?;
    let mut figures = Vec::new();
    for (kind, one) in
        [(Kind::List, "list"), (Kind::PagedList, "paged list"), (Kind::StreamedList, "streamed list")]
    {
        let load = bench.lasting(250, Load { connections: 4, in_flight: 1, ..Load::new(kind) });
        measure(&cluster, load, one, &mut figures)?;
    }
    cluster.stop()?;
    Ok(figures)
}

fn kubernetes(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    const PREFIXES: usize = 100;
    let cluster = bench.start()?;
    load::run(
        &cluster.targets,
        &Load { requests: 100_000, value_bytes: 1024, keys: 0, ..Load::new(Kind::Put) },
    )?;
    // A thousand clients make updates, and each prefix contains the keys of ten of them.
    let prefix = |n: usize| Watched {
        key: format!("{PREFIX_KEY}namespace/object-{n:09}"),
        range_end: format!("{PREFIX_KEY}namespace/object-{n:09}:"),
        prev_kv: false,
    };
    let watched: Vec<Watched> = (0..PREFIXES).map(prefix).collect();
    let load = bench.lasting(2, Load { value_bytes: 1024, ..Load::new(Kind::Kubernetes) });
    let before = cluster.cpu_secs()?;
    let outcome = load::blocking(async {
        let _crowd = Crowd::open(&cluster.targets, 10, &watched).await?;
        load::drive(&cluster.targets, load).await
    })?;
    let each = 1e6 / outcome.requests as f64;
    let cpu = cluster.cpu_secs()? - before;
    cluster.stop()?;
    Ok(vec![
        figure("requests/s", outcome.rate()),
        figure("request p50, ms", millis(outcome.p50)),
        figure("request p99, ms", millis(outcome.p99)),
        figure("CPU per request, µs", cpu * each),
        figure("generator's CPU per request, µs", outcome.own_cpu * each),
        figure("generator's processor, requests, %", 100.0 * outcome.own_cpu / outcome.seconds),
    ])
}

/// All watchers watch the same key.
fn watch(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    const CONNECTIONS: usize = 10;
    const WATCHERS: u64 = 100;
    let watched: Vec<Watched> = (0..WATCHERS).map(|_| Watched::key(key(0))).collect();
    let cluster = bench.start()?;
    let (requests, at_least) = (bench.requests(10).max(100), bench.plan.at_least);
    let load = Load { requests, at_least, keys: 1, connections: 10, ..Load::new(Kind::Put) };
    let (outcome, cpu, seconds) = load::blocking(async {
        let crowd = Crowd::open(&cluster.targets, CONNECTIONS, &watched).await?;
        let before = cluster.cpu_secs()?;
        let begun = Instant::now();
        let outcome = load::drive(&cluster.targets, load).await?;
        crowd.arrived.wait_for(outcome.requests * WATCHERS).await;
        anyhow::Ok((outcome, cluster.cpu_secs()? - before, begun.elapsed().as_secs_f64()))
    })?;
    cluster.stop()?;
    let events = outcome.requests * WATCHERS;
    Ok(vec![
        figure("watched puts/s", outcome.rate()),
        figure("events/s", events as f64 / seconds),
        figure("CPU per event, µs", cpu * 1e6 / events as f64),
        figure("generator's processor, watched puts, %", 100.0 * outcome.own_cpu / outcome.seconds),
    ])
}

fn leases(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    const IN_FLIGHT: usize = 1_000;
    let cluster = bench.start()?;
    let mut figures = Vec::new();
    let load = Load { requests: bench.requests(1), ..Load::new(Kind::Grant) };
    measure(&cluster, load, "grant", &mut figures)?;
    let before = cluster.cpu_secs()?;
    let begun = Instant::now();
    let leases = load::blocking(maintenance::renew_all(&cluster.targets[0], IN_FLIGHT))?;
    figures.push(figure("renewals/s", leases as f64 / begun.elapsed().as_secs_f64()));
    figures.push(figure("CPU per renewal, µs", (cluster.cpu_secs()? - before) * 1e6 / leases as f64));
    cluster.stop()?;
    Ok(figures)
}

/// Measures the slowest put and the p99 of a small steady load during maintenance.
fn stalls(bench: &Bench<'_>) -> Result<Vec<Figure>> {
    const RATE: f64 = 500.0;
    const CALM_SECS: f64 = 3.0;
    let cluster = bench.start()?;
    // Every key is written twice, so that there is a history to compact.
    for _ in 0..2 {
        let fill = Load { requests: bench.plan.keys, value_bytes: 512, keys: 0, ..Load::new(Kind::Put) };
        load::run(&cluster.targets, &fill)?;
    }
    let target = &cluster.targets[0];
    let mut figures =
        vec![figure("worst sync of the disk, nobody else at work, ms", millis(disk::worst_sync(bench.dir)?))];
    for what in ["nothing", "a snapshot", "a compaction", "a defragmentation"] {
        let busy = Cell::new(true);
        let (outcome, seconds) = load::blocking(async {
            let job = async {
                let begun = Instant::now();
                match what {
                    "a snapshot" => maintenance::snapshot(target, |_| Ok(())).await?,
                    "a compaction" => maintenance::compact(target).await?,
                    "a defragmentation" => maintenance::defragment(target).await?,
                    _ => {}
                }
                busy.set(false);
                anyhow::Ok(begun.elapsed().as_secs_f64())
            };
            let trickle = Load {
                rate: Some(RATE),
                requests: (RATE * CALM_SECS) as u64,
                connections: 10,
                ..Load::new(Kind::Put)
            };
            // The load lasts at least as long as the maintenance.
            let beside = async {
                let busy = || busy.get();
                load::drive_while(&cluster.targets, trickle, &busy).await
            };
            tokio::try_join!(beside, job)
        })?;
        figures.push(figure(format!("put p99 beside {what}, ms"), millis(outcome.p99)));
        figures.push(figure(format!("worst put beside {what}, ms"), millis(outcome.worst)));
        if what != "nothing" {
            figures.push(figure(format!("{what} takes, s"), seconds));
        }
    }
    cluster.stop()?;
    Ok(figures)
}
