//! Runs the same loads on two clusters in turn, and compares the results in one table.

mod compactions;
mod everyday;
mod plot;
mod quiet;
mod report;
mod works;

use std::{fs, path::PathBuf, time::Duration};

use anyhow::{Context, Result, bail};

use self::{
    report::{Report, Side},
    works::{Bench, Needs, WORKS, Work},
};
use crate::{authority::Authority, floor, process};

/// The options of a comparison.
pub(crate) struct Plan {
    mainstay: String,
    etcd: String,
    /// Number of requests in each load that saturates a server. The sizes of other loads depend on it.
    pub(crate) requests: u64,
    /// Minimum duration of the saturating loads. Otherwise the faster server would finish before its log
    /// needs a new file, and one brief slowdown of the machine would dominate its result.
    pub(crate) at_least: Duration,
    pub(crate) rounds: usize,
    /// Members per cluster. Requests go to all of them.
    pub(crate) members: usize,
    /// Number of keys of 512 bytes for measuring stalls; 0 skips that.
    pub(crate) keys: u64,
    /// Whether clients and members authenticate with certificates.
    pub(crate) tls: bool,
    /// Whether all members share one CPU, while the load generator uses another.
    pub(crate) pinned: bool,
    /// Names of the benchmarks to run; empty for all.
    pub(crate) only: Vec<String>,
    /// The binary built from `tests/interop/suite/cmd/everyday`.
    pub(crate) clients: Option<PathBuf>,
    /// The directory for `bench.json` and plots.
    pub(crate) out: Option<PathBuf>,
}

/// The CPU of the members, and the CPU of the load generator.
pub(crate) const CORES: (usize, usize) = (0, 1);

impl Plan {
    pub(crate) fn new(mainstay: &str, etcd: &str) -> Plan {
        Plan {
            mainstay: mainstay.into(),
            etcd: etcd.into(),
            requests: 100_000,
            at_least: Duration::from_secs(4),
            rounds: 3,
            members: 1,
            keys: 0,
            tls: false,
            pinned: true,
            only: Vec::new(),
            clients: None,
            out: None,
        }
    }

    fn works(&self) -> Result<Vec<&'static Work>> {
        if let Some(unknown) = self.only.iter().find(|name| WORKS.iter().all(|work| work.name != **name)) {
            let names: Vec<&str> = WORKS.iter().map(|work| work.name).collect();
            bail!("there is no benchmark {unknown}; use one of {}", names.join(", "));
        }
        let wanted = |work: &&Work| {
            let named = self.only.iter().any(|name| name == work.name);
            let is_possible = match work.needs {
                Needs::Nothing => true,
                Needs::Keys => self.keys > 0,
                Needs::Name => !self.only.is_empty(),
                Needs::Clients => self.clients.is_some(),
            };
            named || self.only.is_empty() && is_possible
        };
        Ok(WORKS.iter().filter(wanted).collect())
    }
}

/// Runs all benchmarks and prints the table.
pub(crate) fn run(plan: &Plan) -> Result<()> {
    let works = plan.works()?;
    let scratch = tempfile::tempdir()?;
    let certificates = scratch.path().join("certificates");
    fs::create_dir(&certificates)?;
    let authority = if plan.tls { Some(Authority::create(&certificates)?) } else { None };
    if plan.pinned {
        process::pin(CORES.1)?;
    }
    let floor = format!("{} {}", std::env::current_exe()?.display(), floor::COMMAND);
    let mut report = Report::new(plan);
    // The maximum rate of etcd. Rate-limited loads are derived from it, so they are the same for both servers.
    let mut etcd_rate = None;
    for round in 0..plan.rounds {
        for work in &works {
            // etcd is measured first, so that its rate is known. After that, the two servers take turns going first.
            let sides =
                if round % 2 == 0 { [Side::Etcd, Side::Mainstay] } else { [Side::Mainstay, Side::Etcd] };
            for side in sides.into_iter().chain((work.needs == Needs::Clients).then_some(Side::Floor)) {
                eprintln!("round {} of {}: {} of {}", round + 1, plan.rounds, work.name, side.name());
                let dir = scratch.path().join("run");
                let command = match side {
                    Side::Mainstay => &plan.mainstay,
                    Side::Etcd => &plan.etcd,
                    Side::Floor => &floor,
                };
                let core = plan.pinned.then_some(CORES.0);
                let authority = authority.as_ref().map(|authority| (authority, certificates.as_path()));
                let bench = Bench { plan, command, dir: &dir, authority, core, etcd_rate };
                let figures =
                    (work.run)(&bench).with_context(|| format!("{} of {}", work.name, side.name()))?;
                if side == Side::Etcd && work.name == works::SATURATION {
                    etcd_rate = figures.first().map(|figure| figure.value);
                }
                report.add(work, side, figures);
                fs::remove_dir_all(&dir)?;
            }
        }
    }
    println!("{}", report.table());
    if let Some(out) = &plan.out {
        fs::create_dir_all(out)?;
        fs::write(out.join("bench.json"), report.json())?;
        if let Some(plot) = report.plot() {
            fs::write(out.join("latency.svg"), plot)?;
        }
    }
    Ok(())
}
