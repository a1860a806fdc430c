//! Demonstrates a cluster: member processes with their own certificates, optionally with a load, and with a
//! leader that is killed regularly.

use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use client::{Client, Interrupt, Settings, Tls};
use proto::etcdserverpb::{PutRequest, StatusRequest};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use super::{DEMO_PROCESS, Scratch, certificates::Certificates, free_addresses, say, tour};

/// The options.
pub(super) struct Plan {
    pub(super) members: usize,
    /// Whether clients need a certificate.
    pub(super) has_tls: bool,
    /// Puts per second; 0 for none.
    pub(super) load: u64,
    /// Interval at which the leader is killed; `None` for never.
    pub(super) kill_every: Option<Duration>,
    /// The duration; `None` to run until a signal arrives.
    pub(super) time: Option<Duration>,
}

/// Maximum time until the members have elected a leader.
const START_TIME: Duration = Duration::from_secs(60);
/// Time until a killed member is restarted.
const DEATH: Duration = Duration::from_secs(2);
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// Maximum number of unanswered puts.
const IN_FLIGHT: usize = 1024;

/// Runs until the time is over or a signal arrives.
pub(super) fn run(plan: &Plan) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(show(plan))
}

async fn show(plan: &Plan) -> Result<()> {
    let mut interrupt = Interrupt::new()?;
    // The members are in other process groups, and would continue when the terminal is closed.
    let hangup = io::stdout().is_terminal().then(|| signal(SignalKind::hangup())).transpose()?;
    let scratch = Scratch::new()?;
    let certificates = Certificates::make(&scratch.0)?;
    let mut cluster = Cluster::start(&scratch.0, plan, &certificates)?;
    let settings = if plan.has_tls {
        settings(&cluster, &certificates)
    } else {
        Settings { endpoints: cluster.urls(), ..Settings::default() }
    };
    let client = Client::open(&settings).await?;
    wait_for_leader(&client).await?;
    if plan.has_tls {
        let serve = if plan.members == 1 { "member serves" } else { "members serve" };
        say(format_args!("{} {serve} {}", plan.members, cluster.urls().join(" ")))?;
        say(format_args!("see them at {}", cluster.pages().join(" ")))?;
    } else {
        say(format_args!("a member serves {} from {}", cluster.urls().concat(), scratch.0.display()))?;
        super::show(&cluster.urls().concat()).await?;
        say(format_args!("see it at {}", cluster.pages().concat()))?;
    }
    tour::begin(&client, &scratch.0).await?;

    let (receiver, mut puts) = mpsc::channel(1024);
    let writer = Client::open(&Settings { request_timeout: Some(TRY_TIME), ..settings.clone() }).await?;
    let load = (plan.load > 0).then(|| tokio::spawn(put_all_the_time(writer, plan.load, receiver)));
    let mut reports = interval(REPORT_EVERY);
    let mut kills = interval(plan.kill_every.unwrap_or(Duration::MAX / 4));
    reports.set_missed_tick_behavior(MissedTickBehavior::Skip);
    kills.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick of both timers is immediate.
    reports.tick().await;
    kills.tick().await;
    let begun = Instant::now();
    let over = async {
        match plan.time {
            Some(time) => sleep(time).await,
            None => std::future::pending().await,
        }
    };
    let closed = async {
        match hangup {
            Some(mut hangup) => _ = hangup.recv().await,
            None => std::future::pending().await,
        }
    };
    tokio::pin!(over, closed);
    let mut tally = Tally::default();
    loop {
        tokio::select! {
            () = &mut over => break,
            () = interrupt.wait() => break,
            () = &mut closed => break,
            Some(put) = puts.recv() => tally.add(put),
            _ = reports.tick() => {
                let leader = leader(&settings, &cluster).await;
                let name = leader.map_or("no member".to_owned(), name);
                if plan.load > 0 || plan.kill_every.is_some() {
                    say(format_args!("{:>4} s  {name} leads  {tally}", begun.elapsed().as_secs()))?;
                }
            }
            _ = kills.tick() => {
                if let Some(at) = leader(&settings, &cluster).await {
                    say(format_args!("{:>4} s  killing the leader, {}", begun.elapsed().as_secs(), name(at)))?;
                    cluster.kill(at);
                }
            }
        }
        cluster.revive()?;
    }
    if let Some(load) = load {
        load.abort();
    }
    let tally =
        if plan.has_tls { format!(" after {} s: {tally}", begun.elapsed().as_secs()) } else { String::new() };
    say(format_args!("stopped{tally}"))?;
    Ok(())
}

/// The name of the member at an index.
fn name(at: usize) -> String {
    format!("m{}", at + 1)
}

fn settings(cluster: &Cluster, certificates: &Certificates) -> Settings {
    Settings {
        endpoints: cluster.urls(),
        secure: true,
        tls: Tls {
            ca: Some(certificates.authority.clone()),
            cert: Some(certificates.certificate.clone()),
            key: Some(certificates.key.clone()),
            ..Tls::default()
        },
        ..Settings::default()
    }
}

async fn wait_for_leader(client: &Client) -> Result<()> {
    let waiting = async {
        loop {
            let put = PutRequest { key: "demo".into(), value: "ready".into(), ..Default::default() };
            if client.put(put).await.is_ok() {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(START_TIME, waiting).await.context("the members have not elected a leader in time")
}

/// The leader's position in the member list, if any member knows the leader.
async fn leader(settings: &Settings, cluster: &Cluster) -> Option<usize> {
    for (at, url) in cluster.urls().iter().enumerate() {
        let brief = Settings { request_timeout: Some(Duration::from_millis(300)), ..settings.only(url) };
        let asked = async { Client::open(&brief).await?.status(StatusRequest {}).await };
        if let Ok(status) = asked.await
            && status.header.is_some_and(|header| header.member_id == status.leader)
        {
            return Some(at);
        }
    }
    None
}

/// Timeout for a put, including retries.
const PUT_TIME: Duration = Duration::from_secs(10);
/// Timeout for a single attempt, because a put to a dying leader is never answered.
const TRY_TIME: Duration = Duration::from_secs(1);
/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The result of a put.
struct Put {
    /// The duration; `None` if it has failed.
    took: Option<Duration>,
    /// Whether the put was retried because a member or the leader was lost.
    again: bool,
}

async fn put_all_the_time(client: Client, rate: u64, receiver: mpsc::Sender<Put>) {
    let mut ticks = interval(Duration::from_secs_f64(1.0 / rate as f64));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let permits = std::sync::Arc::new(tokio::sync::Semaphore::new(IN_FLIGHT));
    for number in 0_u64.. {
        // Puts that were missed during a long pause, such as a laptop's sleep, are not made up for.
        if ticks.tick().await.elapsed() > REPORT_EVERY {
            ticks.reset();
        }
        let Ok(permit) = std::sync::Arc::clone(&permits).acquire_owned().await else { return };
        let client = client.clone();
        let receiver = receiver.clone();
        tokio::spawn(async move {
            let key = format!("demo/{:04}", number % 1000);
            let put = PutRequest { key: key.into(), value: number.to_string().into(), ..Default::default() };
            // The channel is closed when the demonstration ends.
            let _ = receiver.send(put_until_done(&client, put).await).await;
            drop(permit);
        });
    }
}

/// Retries the put when a leader was lost. Writing the same value twice does no harm here.
async fn put_until_done(client: &Client, put: PutRequest) -> Put {
    let begun = Instant::now();
    let mut again = false;
    while begun.elapsed() < PUT_TIME {
        if client.put(put.clone()).await.is_ok() {
            return Put { took: Some(begun.elapsed()), again };
        }
        again = true;
        sleep(RETRY_PAUSE).await;
    }
    Put { took: None, again }
}

/// The results of all puts.
#[derive(Default)]
struct Tally {
    done: u64,
    /// Number of puts that were retried.
    again: u64,
    failed: u64,
    slowest: Duration,
}

impl Tally {
    fn add(&mut self, put: Put) {
        match put.took {
            Some(took) => {
                self.done += 1;
                self.again += u64::from(put.again);
                self.slowest = self.slowest.max(took);
            }
            None => self.failed += 1,
        }
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let slowest = self.slowest.as_secs_f64() * 1e3;
        write!(f, "{} puts", self.done)?;
        if self.again > 0 {
            write!(f, " ({} tried again after a member was lost)", self.again)?;
        }
        write!(f, ", {} failed, slowest {slowest:.0} ms", self.failed)
    }
}

/// The members, each a child process that runs this binary.
struct Cluster {
    program: PathBuf,
    members: Vec<Member>,
}

struct Member {
    flags: Vec<String>,
    url: String,
    /// The URL of the web page.
    page: String,
    child: Child,
    /// When the member was killed; `None` once it has been restarted.
    died: Option<Instant>,
}

impl Cluster {
    fn start(dir: &Path, plan: &Plan, certificates: &Certificates) -> Result<Cluster> {
        let count = plan.members;
        let program = std::env::current_exe().context("the path of this program is unknown")?;
        let free = free_addresses(3 * count)?;
        let (clients, others) = free.split_at(count);
        // The web page gets its own plain HTTP listeners, because browsers do not have the certificate. Like all other
        // listeners, they are on the loopback interface.
        let (peers, pages) = others.split_at(count);
        let initial: Vec<_> =
            peers.iter().enumerate().map(|(at, peer)| format!("{}=https://{peer}", name(at))).collect();
        let mut cluster = Cluster { program, members: Vec::new() };
        for (at, ((client, peer), page)) in clients.iter().zip(peers).zip(pages).enumerate() {
            let url = if plan.has_tls { format!("https://{client}") } else { format!("http://{page}") };
            let listens = if plan.has_tls { format!("{url},http://{page}") } else { url.clone() };
            let peer = format!("https://{peer}");
            let mut flags = vec![
                format!("--name={}", name(at)),
                format!("--data-dir={}", dir.join(name(at)).display()),
                format!("--backup-to={}", dir.join("backup").display()),
                format!("--listen-client-urls={listens}"),
                "--ui".into(),
                format!("--advertise-client-urls={url}"),
                format!("--listen-peer-urls={peer}"),
                format!("--initial-advertise-peer-urls={peer}"),
                format!("--initial-cluster={}", initial.join(",")),
                "--log-level=error".into(),
            ];
            flags.extend(certificates.flags());
            let child = spawn(&cluster.program, &flags)?;
            cluster.members.push(Member {
                flags,
                url,
                page: format!("http://{page}/ui/"),
                child,
                died: None,
            });
        }
        Ok(cluster)
    }

    fn urls(&self) -> Vec<String> {
        self.members.iter().map(|member| member.url.clone()).collect()
    }

    fn pages(&self) -> Vec<String> {
        self.members.iter().map(|member| member.page.clone()).collect()
    }

    fn kill(&mut self, at: usize) {
        let member = &mut self.members[at];
        // Both calls fail if the process has already exited.
        let _ = member.child.kill();
        let _ = member.child.wait();
        member.died = Some(Instant::now());
    }

    /// Restarts members that were down for long enough.
    ///
    /// # Errors
    /// Fails if a member has exited by itself.
    fn revive(&mut self) -> Result<()> {
        for (at, member) in self.members.iter_mut().enumerate() {
            match member.died {
                Some(died) if died.elapsed() >= DEATH => {
                    member.child = spawn(&self.program, &member.flags)?;
                    member.died = None;
                }
                Some(_) => {}
                None => {
                    if let Some(status) = member.child.try_wait()? {
                        bail!("{} exited unexpectedly: {status}", name(at));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Must be called on a thread that lives as long as the demonstration: Linux kills the member when the thread exits.
fn spawn(program: &Path, flags: &[String]) -> Result<Child> {
    let mut command = Command::new(program);
    command.arg("server").args(flags).stdin(Stdio::null()).stdout(Stdio::null());
    // They are meant for the user's own member, and could name its data or its backup.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"ETCD_")) {
        command.env_remove(name);
    }
    command.env(DEMO_PROCESS, std::process::id().to_string());
    // Signals from the terminal are for this process, which then stops its members.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command.spawn().context("a member cannot be started")
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.child.kill();
            let _ = member.child.wait();
        }
    }
}
