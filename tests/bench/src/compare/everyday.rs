//! The load of a control plane on three members with mutual TLS, made by `tests/interop/suite/cmd/everyday`.

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::works::{Bench, Figure, figure};
use crate::threads;

/// The duration of the measurement, as a multiple of the minimum duration of a saturating load.
const LENGTH: u32 = 5;
const MIB: f64 = (1 << 20) as f64;

/// Measures a load of `rate` updates per second; with 0, the clients only watch.
pub(super) fn run(bench: &Bench<'_>, rate: u32) -> Result<Vec<Figure>> {
    measure(bench, rate, &["-for", &format!("{}ms", (bench.plan.at_least * LENGTH).as_millis())])
}

/// Measures the first ten seconds of such a load.
pub(super) fn run_cold(bench: &Bench<'_>, rate: u32) -> Result<Vec<Figure>> {
    measure(bench, rate, &["-for", "10s", "-warm-up", "0s"])
}

fn measure(bench: &Bench<'_>, rate: u32, times: &[&str]) -> Result<Vec<Figure>> {
    let program = bench.plan.clients.as_ref().context("name the program of the clients with --clients")?;
    let (_, certificates) = bench.authority.context("the everyday load needs --tls 1")?;
    ensure!(bench.plan.members == 3, "the everyday load needs --members 3");
    let cluster = bench.start()?;
    let mut clients = Command::new(program)
        .args(["-endpoints", &cluster.addresses.join(","), "-rate", &rate.to_string(), "-certs"])
        .arg(certificates)
        .args(times)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("starting {}", program.display()))?;
    let mut lines = BufReader::new(clients.stdout.take().context("no output")?).lines();
    let own = [clients.id()];
    let mut next = || {
        let line = lines.next().context("the clients have failed")??;
        anyhow::Ok((line, Instant::now(), threads::total(&cluster.pids())?, threads::total(&own)?))
    };
    let (_, begun, before, own_before) = next()?;
    let (report, ended, after, own_after) = next()?;
    let resident = cluster.resident_bytes()?;
    clients.wait()?;
    cluster.stop()?;
    let report: Value = serde_json::from_str(&report)?;
    let number = |kind: &str, name: &str| report[kind][name].as_f64().context("the report lacks a figure");
    let percent = |nanos: u64| 100.0 * nanos as f64 / (ended - begun).as_nanos() as f64;
    let mut figures = vec![figure("CPU of all members, %", percent(after.nanos - before.nanos))];
    if rate > 0 {
        let switches = (after.switches - before.switches) as f64 / number("updates", "count")?;
        figures.push(figure("context switches per update", switches));
        for (kind, one) in [("updates", "update"), ("gets", "get")] {
            for quantile in ["p50", "p99"] {
                figures.push(figure(format!("{one} {quantile}, ms"), number(kind, quantile)?));
            }
        }
        figures.push(figure("resident, MiB", resident as f64 / MIB));
        figures.push(figure("generator's processor, %", percent(own_after.nanos - own_before.nanos)));
    }
    Ok(figures)
}
