//! The load of a Kubernetes cluster of any size, first without faults, then through a restart, a replacement and a full list.
//!
//! One thread plays the API servers (`api_server`), which write `objects`. Another measures the disk. This one injects the
//! `faults`, and names each minute after what happened in it.

mod api_server;
mod faults;
mod objects;
mod verdict;

use std::{
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use self::{
    faults::FAULTS,
    verdict::{CALM, Minute, PROBE_PAUSE},
};
use crate::{
    authority::Authority,
    disk, load,
    process::{self, Cluster, Setup},
    scale,
};

/// The options.
pub(crate) struct Plan {
    pub(crate) nodes: u64,
    /// The share of a real cluster's pods and events that is stored. The rates stay, unless it is 0: then only nodes write.
    pub(crate) stored_percent: u64,
    /// The minutes without faults.
    pub(crate) minutes: u64,
    pub(crate) compaction_secs: u64,
    /// Three have mutual TLS, and share all CPUs with the load. One has neither TLS nor faults, and a CPU of its own.
    pub(crate) members: usize,
    /// Whether the members write a continuous backup, which etcd cannot.
    pub(crate) has_backup: bool,
    pub(crate) has_faults: bool,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan {
            nodes: 100_000,
            stored_percent: 100,
            minutes: 10,
            compaction_secs: 300,
            members: 3,
            has_backup: true,
            has_faults: true,
        }
    }
}

const MINUTE: Duration = Duration::from_secs(60);

/// What the threads of a run share.
#[derive(Default)]
struct Run {
    /// When the measured load began.
    begun: OnceLock<Instant>,
    minutes: Mutex<Vec<Minute>>,
    /// A bit for each member that was stopped on purpose, and does not serve yet.
    stopped: AtomicUsize,
    is_over: AtomicBool,
}

impl Run {
    fn elapsed(&self) -> Duration {
        self.begun.get().map_or(Duration::ZERO, Instant::elapsed)
    }

    /// Records something in the minute that contains the time `at`.
    fn record<T>(&self, at: Duration, change: impl FnOnce(&mut Minute) -> T) -> T {
        let number = (at.as_secs() / MINUTE.as_secs()) as usize;
        let mut minutes = self.minutes.lock().unwrap_or_else(PoisonError::into_inner);
        if minutes.len() <= number {
            minutes.resize_with(number + 1, Minute::default);
        }
        change(&mut minutes[number])
    }

    fn is_stopped(&self, member: usize) -> bool {
        self.stopped.load(Relaxed) >> member & 1 == 1
    }

    /// Returns false if the load has ended before that.
    fn wait_until(&self, is_done: impl Fn() -> bool) -> bool {
        while !is_done() && !self.is_over.load(Relaxed) {
            thread::sleep(Duration::from_millis(50));
        }
        !self.is_over.load(Relaxed)
    }
}

/// Runs the load, and prints the figures of each minute as JSON.
///
/// # Errors
/// Fails if there is too little disk space, if the members fall behind the load or lose an event, or if a target is missed.
pub(crate) fn run(server: &str, plan: &Plan) -> Result<()> {
    ensure!(plan.nodes > 0 && plan.compaction_secs > 0, "--nodes and --compaction-secs must be above 0");
    let scratch = tempfile::tempdir()?;
    let dir = scratch.path();
    let is_lone = plan.members == 1;
    let has_faults = plan.has_faults && !is_lone;
    let copies = plan.members as u64 + u64::from(has_faults) + 2 * u64::from(plan.has_backup);
    scale::check_room(dir, copies * objects::database_bytes(plan))?;
    let authority = Authority::create(dir)?;
    let backup = format!("--backup-to={}", dir.join("backup").display());
    let mut flags = vec!["--quota-backend-bytes=-1"];
    flags.extend([&backup, "--backup-keep=last=1"].into_iter().filter(|_| plan.has_backup));
    let mut cluster = Cluster::set_up(&Setup {
        authority: (!is_lone).then_some((&authority, dir)),
        core: is_lone.then_some(0),
        flags: &flags,
        ..Setup::new(server, dir, plan.members)
    })?;
    if is_lone {
        process::pin(1)?;
    }
    let (run, targets) = (Arc::new(Run::default()), cluster.targets.clone());
    let (loaded, faults) = thread::scope(|scope| {
        let load = scope.spawn(|| {
            let loaded = load::blocking(api_server::drive(plan, targets, run.clone()));
            run.is_over.store(true, Relaxed);
            loaded
        });
        let probe = scope.spawn(|| {
            run.wait_until(|| run.begun.get().is_some());
            disk::probe(dir, PROBE_PAUSE, |_, took| {
                run.record(run.elapsed(), |minute| minute.add_sync(took));
                !run.is_over.load(Relaxed)
            })
        });
        let faults = conduct(&mut cluster, &run, plan.minutes, has_faults);
        run.is_over.store(true, Relaxed);
        let [loaded, probed] = [load, probe].map(|thread| thread.join().expect("it does not panic"));
        (loaded.and(probed), faults)
    });
    let mut minutes = std::mem::take(&mut *run.minutes.lock().unwrap_or_else(PoisonError::into_inner));
    if let Err(error) = loaded {
        minutes.iter().for_each(|minute| eprintln!("{}", minute.json()));
        return Err(error);
    }
    // The last has only begun.
    minutes.retain(|minute| !minute.label.is_empty());
    let figures = json!({
        "nodes": plan.nodes,
        "writes_per_second": objects::rate(plan).round(),
        "database_gb": (cluster.metric(0, "etcd_mvcc_db_total_size_in_bytes")? / 1e8).round() / 10.0,
        "faults": faults?,
        "copy_seconds": has_faults.then(|| faults::copy_seconds(&cluster)).transpose()?,
    });
    verdict::print(figures, &minutes)
}

/// Lets the calm minutes pass, and then begins each fault with a new minute. Returns what the faults have measured.
fn conduct(cluster: &mut Cluster, run: &Run, calm_minutes: u64, has_faults: bool) -> Result<Value> {
    let mut figures = json!({});
    let mut closed = 0;
    run.wait_until(|| run.begun.get().is_some());
    cluster.reset_peak()?;
    let mut close_minutes = |cluster: &Cluster, label: &'static str| {
        let end = closed.max((run.elapsed().as_secs() / MINUTE.as_secs()) as u32) + 1;
        if !run.wait_until(|| run.elapsed() >= MINUTE * end) {
            return anyhow::Ok(false);
        }
        let resident_mib = cluster.resident_peak()? >> 20;
        cluster.reset_peak()?;
        for number in std::mem::replace(&mut closed, end)..end {
            run.record(MINUTE * number, |minute| {
                (minute.label, minute.resident_mib) = (label, resident_mib);
                eprintln!("minute {}: {}", number + 1, minute.json());
            });
        }
        Ok(true)
    };
    for _ in 0..calm_minutes {
        if !close_minutes(cluster, CALM)? {
            return Ok(figures);
        }
    }
    for (label, inject) in FAULTS.into_iter().filter(|_| has_faults) {
        figures[label] = inject(cluster, run)?;
        if !close_minutes(cluster, label)? {
            break;
        }
    }
    Ok(figures)
}
