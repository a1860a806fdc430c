//! Compares puts with Redis `SET` commands under `appendfsync always`, a common point of reference.

use std::{
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::{
    compare::{CORES, Spread},
    load::{self, Kind, Load},
    process::{self, Cluster, Setup},
};

const PAIRS: usize = 9;
/// The required ratio.
const BAR: f64 = 0.9;
const START_MAX: Duration = Duration::from_secs(10);

/// Measures both servers in turn, on the same CPU and disk, and prints the figures as JSON.
pub(crate) fn run(server: &str, requests: u64) -> Result<()> {
    process::pin(CORES.1)?;
    let load = Load { requests, ..Load::new(Kind::Put) };
    let mut pairs = Vec::new();
    for _ in 0..PAIRS {
        let scratch = tempfile::tempdir()?;
        let sets = Redis::start(scratch.path())?.sets_per_second(&load)?;
        let cluster =
            Cluster::set_up(&Setup { core: Some(CORES.0), ..Setup::new(server, scratch.path(), 1) })?;
        let puts = load::run(&cluster.targets, &load)?.rate();
        cluster.stop()?;
        pairs.push([puts, sets, puts / sets]);
    }
    let [puts, sets, ratios] =
        [0, 1, 2].map(|column| Spread::of(pairs.iter().map(|pair| pair[column]).collect()));
    let (is_reached, what) =
        (ratios.median >= BAR, format!("redis-benchmark -c 100 -P 10 -d 256, {PAIRS} pairs"));
    let [puts, sets, ratio] = [puts, sets, ratios].map(|spread| spread.json());
    let figures = json!({ "what": what, "puts/s": puts, "SETs/s": sets, "ratio": ratio, "bar": BAR, "reached": is_reached });
    println!("{figures}");
    Ok(())
}

/// A running server. Dropping this kills it.
struct Redis {
    child: Child,
    port: u16,
}

impl Redis {
    fn start(dir: &Path) -> Result<Redis> {
        let found = Command::new("redis-server").arg("--version").output();
        found.context("redis-server is needed: install the package of that name")?;
        let port = process::free_ports(1)?[0];
        let command = format!(
            "taskset -c {} redis-server --bind 127.0.0.1 --port {port} --appendonly yes --appendfsync always --save",
            CORES.0
        );
        let mut words: Vec<String> = command.split(' ').map(str::to_owned).collect();
        words.extend([String::new(), "--dir".into(), dir.display().to_string()]);
        let redis = Redis { child: process::spawn(&words)?, port };
        let begun = Instant::now();
        while !redis.answers().unwrap_or(false) {
            ensure!(begun.elapsed() < START_MAX, "{command} does not answer");
            thread::sleep(Duration::from_millis(5));
        }
        Ok(redis)
    }

    fn answers(&self) -> std::io::Result<bool> {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port))?;
        socket.set_read_timeout(Some(START_MAX))?;
        socket.write_all(b"PING\r\n")?;
        let mut answer = [0; 5];
        socket.read_exact(&mut answer)?;
        Ok(&answer == b"+PONG")
    }

    /// Runs the same load with Redis's own load generator.
    fn sets_per_second(self, load: &Load) -> Result<f64> {
        let Load { connections, in_flight, value_bytes, keys, requests, .. } = load;
        let options = format!(
            "-h 127.0.0.1 -p {} -c {connections} -P {in_flight} -d {value_bytes} -r {keys} -n {requests} -t set --csv",
            self.port
        );
        let output = Command::new("redis-benchmark").args(options.split(' ')).output();
        let text = String::from_utf8(output.context("running redis-benchmark")?.stdout)?;
        let rate = text.lines().find_map(|line| line.strip_prefix("\"SET\",\"")?.split('"').next());
        Ok(rate.with_context(|| format!("redis-benchmark printed no rate: {text:?}"))?.parse()?)
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // Both calls fail if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
