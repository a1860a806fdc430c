//! Three demonstrations. One runs a put, a get and a watch against a single member that has a loopback port and an empty
//! directory. Another runs a whole cluster, and the third shows the past of a Kubernetes cluster.

mod certificates;
mod cluster;
mod kubernetes;
mod tour;

use std::{
    fmt::Display,
    io::{self, Write},
    net::TcpListener,
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use cli::flag;
use client::{Client, Settings, Watches};
use cmdline::{Flags, typed};
use mainstay_server::program::{Running, Stop, new_dir};
use proto::{
    etcdserverpb::{PutRequest, RangeRequest, ResponseHeader, WatchCreateRequest},
    mvccpb::event::EventType,
};
use tokio::runtime;

/// The variable that passes the demonstration's process id to its members.
const DEMO_PROCESS: &str = "MAINSTAY_DEMO_PROCESS";

/// Makes a demonstration's member exit with the demonstration, even if the demonstration is killed. Other servers are
/// not affected. Only Linux supports this.
///
/// # Errors
/// Fails if the demonstration has ended already.
pub(crate) fn end_with_demo() -> Result<()> {
    if let Ok(demo) = std::env::var(DEMO_PROCESS) {
        ensure!(os::process::end_with_parent()?.to_string() == demo, "the demonstration has ended");
    }
    Ok(())
}

/// Runs the demonstration with the flags of `mainstay demo`.
///
/// # Errors
/// Fails if a flag is invalid, if a member does not start, or if a response is wrong.
pub fn run(flags: &Flags) -> Result<ExitCode> {
    let time = |name: typed::Period| {
        Some(flags.get(name)).filter(|nanos| *nanos > 0).map(|nanos| Duration::from_nanos(nanos as u64))
    };
    let members = usize::try_from(flags.get(flag::NODES)).ok().filter(|count| (1..=7).contains(count));
    let mut plan = cluster::Plan {
        has_tls: true,
        members: members.context("--nodes must be between 1 and 7")?,
        load: u64::try_from(flags.get(flag::LOAD)).context("--load must be 0 or more")?,
        kill_every: time(flag::KILL_LEADER_EVERY),
        time: time(flag::FOR),
    };
    if flags.get(flag::KUBERNETES) {
        ensure!(cfg!(feature = "kubernetes"), usertext::needs_feature("--kubernetes", "kubernetes"));
        let is_plain = plan.members == 1 && plan.load == 0 && plan.kill_every.is_none();
        ensure!(is_plain, "--kubernetes cannot be used with --nodes, --load or --kill-leader-every");
        kubernetes::run(plan.time)?;
        return Ok(ExitCode::SUCCESS);
    }
    if plan.members == 1 && plan.load == 0 && plan.kill_every.is_none() && plan.time.is_none() {
        if !flags.get(flag::STAY) {
            return one();
        }
        plan.has_tls = false;
    }
    cluster::run(&plan)?;
    Ok(ExitCode::SUCCESS)
}

/// Writes a line to standard output.
///
/// # Errors
/// Fails if the write fails.
fn say(line: impl Display) -> io::Result<()> {
    writeln!(io::stdout(), "{line}")
}

/// Demonstrates a single member.
fn one() -> Result<ExitCode> {
    let dir = Scratch::new()?;
    let addresses = free_addresses(2)?;
    let client = &addresses[0];
    let peer = &addresses[1];
    let client_url = format!("http://{client}");
    let node = node::Config {
        initial_cluster: format!("demo=http://{peer}"),
        advertise_peer_urls: vec![format!("http://{peer}")],
        advertise_client_urls: vec![client_url.clone()],
        ..node::Config::new("demo", &dir.0)
    };
    let running = Running::alone(node, true, &Stop::default())?;
    let running = running.context("the member was stopped during startup")?;
    say(format_args!("a member serves {client_url} from {}", dir.0.display()))?;
    // Dropping the runtime closes its connections. Otherwise the member would wait for them when it stops.
    runtime::Builder::new_current_thread().enable_all().build()?.block_on(show(client))?;
    tour::other_demos()?;
    running.stop()?;
    say(format_args!("stopped"))?;
    Ok(ExitCode::SUCCESS)
}

/// Demonstrates a put, a get, and a watch that receives both old and new events.
async fn show(address: &str) -> Result<()> {
    let client =
        Client::open(&Settings { endpoints: vec![address.to_owned()], ..Settings::default() }).await?;
    let put = |value: &'static str| PutRequest {
        key: "greeting".into(),
        value: value.into(),
        ..Default::default()
    };
    let reply = client.put(put("hello")).await?;
    say(format_args!("put    greeting = hello      at revision {}", revision(reply.header.as_ref())))?;

    let reply = client.range(RangeRequest { key: "greeting".into(), ..Default::default() }).await?;
    let kv = reply.kvs.first().context("the key that was put is missing")?;
    ensure!(kv.value == "hello", "the value is wrong");
    say(format_args!(
        "get    greeting = {}      at revision {}",
        text(&kv.value),
        revision(reply.header.as_ref())
    ))?;

    let mut watches = Watches::new(&client, true);
    let start_revision = kv.mod_revision;
    watches.add(WatchCreateRequest { key: "greeting".into(), start_revision, ..Default::default() }).await;
    client.put(put("hello, world")).await?;
    let mut seen = 0;
    while seen < 2 {
        for event in watches.next().await?.reply.events {
            let what = if event.r#type() == EventType::Put { "put" } else { "delete" };
            let kv = event.kv.context("an event has no key")?;
            say(format_args!(
                "watch  {} = {}      {what} at revision {}",
                text(&kv.key),
                text(&kv.value),
                kv.mod_revision
            ))?;
            seen += 1;
        }
    }
    Ok(())
}

fn revision(header: Option<&ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Distinct addresses that are currently unused.
fn free_addresses(count: usize) -> io::Result<Vec<String>> {
    // All ports stay in use until the last one is known. Otherwise the system could return one of them again.
    let held: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<_>>()?;
    held.iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect()
}

/// A directory that is deleted after the demonstration.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Result<Scratch> {
        Ok(Scratch(new_dir(&std::env::temp_dir(), "demo")?))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Files that remain in the temporary directory do no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
