//! Starts, measures and stops the processes of a cluster.

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use rustix::process::{Pid, kill_process};
use starter::{
    Process, Signal,
    usage::{self, Memory},
};

use crate::{authority::Authority, client::Target};

/// Maximum duration of a start or a stop. Both are slow with ten million keys.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Contained in the health page of a healthy member.
const HEALTHY: &str = "\"health\":\"true\"";
/// The index of the number of written sectors in a disk's statistics, and the size of a sector, which is the
/// same for all disks.
const SECTORS_WRITTEN: usize = 6;
const SECTOR_BYTES: u64 = 512;

/// The options for starting a cluster.
#[derive(Clone, Copy)]
pub(crate) struct Setup<'a> {
    /// The binary and its first arguments, separated by spaces.
    pub(crate) command: &'a str,
    /// The parent of the members' directories.
    pub(crate) dir: &'a Path,
    pub(crate) members: usize,
    /// The certificate authority and the directory of its files; without it, TLS is not used.
    pub(crate) authority: Option<(&'a Authority, &'a Path)>,
    /// The CPU that all members share.
    pub(crate) core: Option<usize>,
    /// Additional flags, which override the default flags.
    pub(crate) flags: &'a [&'a str],
}

impl<'a> Setup<'a> {
    /// Without TLS, and on all CPUs.
    pub(crate) fn new(command: &'a str, dir: &'a Path, members: usize) -> Setup<'a> {
        Setup { command, dir, members, authority: None, core: None, flags: &[] }
    }
}

/// The running members of a cluster. Dropping this kills them.
pub(crate) struct Cluster {
    members: Vec<Member>,
    /// Client addresses, one per member.
    pub(crate) addresses: Vec<String>,
    /// The same addresses with the client's TLS settings.
    pub(crate) targets: Vec<Target>,
    /// The parent of the members' directories.
    dir: PathBuf,
    /// Time from the last start until all members were healthy.
    pub(crate) start_secs: f64,
}

/// The addresses of a member.
struct Ports {
    client: SocketAddr,
    peer: SocketAddr,
    metrics: SocketAddr,
}

impl Cluster {
    /// Starts `command` once per member, with directories in `dir`, and waits until all members are healthy.
    pub(crate) fn start(command: &str, dir: &Path, members: usize) -> Result<Cluster> {
        Cluster::set_up(&Setup::new(command, dir, members))
    }

    /// Like [`Cluster::start`], with more options.
    pub(crate) fn set_up(setup: &Setup<'_>) -> Result<Cluster> {
        let free = starter::ports::free(3 * setup.members)?;
        let (free, _) = free.as_chunks();
        let ports: Vec<Ports> =
            free.iter().map(|&[client, peer, metrics]| Ports { client, peer, metrics }).collect();
        let scheme = if setup.authority.is_some() { "https" } else { "http" };
        let entry = |(n, ports): (usize, &Ports)| format!("m{n}={scheme}://{}", ports.peer);
        let initial: Vec<String> = ports.iter().enumerate().map(entry).collect();
        let begun = Instant::now();
        let mut members = Vec::new();
        for (n, ports) in ports.iter().enumerate() {
            members.push(Member::start(setup, &format!("m{n}"), ports, &initial.join(","))?);
        }
        let addresses: Vec<String> = ports.iter().map(|ports| ports.client.to_string()).collect();
        let tls = setup.authority.map(|(authority, _)| Arc::clone(&authority.client));
        let target = |address: &String| Target { address: address.clone(), tls: tls.clone() };
        let targets = addresses.iter().map(target).collect();
        let mut cluster = Cluster { members, addresses, targets, dir: setup.dir.to_owned(), start_secs: 0.0 };
        cluster.wait_healthy(begun)?;
        Ok(cluster)
    }

    /// Stops all members and starts them again with the same directories and ports.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.end()?;
        let begun = Instant::now();
        for member in &mut self.members {
            member.process = spawn(&member.words)?;
        }
        self.wait_healthy(begun)
    }

    /// Kills one member, and waits until it has exited.
    pub(crate) fn kill_member(&mut self, number: usize) {
        self.members[number].process.kill();
    }

    /// Starts a killed member with more flags, and waits until it is healthy.
    pub(crate) fn start_member(&mut self, number: usize, flags: &[&str]) -> Result<()> {
        let member = &mut self.members[number];
        member.words.extend(flags.iter().map(|flag| (*flag).to_owned()));
        member.process = spawn(&member.words)?;
        member.wait_healthy()
    }

    pub(crate) fn data_dir(&self, number: usize) -> PathBuf {
        self.dir.join(format!("m{number}"))
    }

    fn wait_healthy(&mut self, begun: Instant) -> Result<()> {
        self.members.iter_mut().try_for_each(Member::wait_healthy)?;
        self.start_secs = begun.elapsed().as_secs_f64();
        Ok(())
    }

    /// The value of a member's metric, summed over all labels; 0 if it does not exist.
    pub(crate) fn metric(&self, number: usize, name: &str) -> Result<f64> {
        let page = page(&self.members[number].pages, "/metrics")?;
        let values = page.lines().filter_map(|line| {
            let rest = line.strip_prefix(name).filter(|rest| rest.starts_with(['{', ' ']))?;
            rest.rsplit(' ').next()
        });
        let number = |value: &str| value.trim().parse::<f64>().with_context(|| format!("{name} is {value}"));
        values.map(number).try_fold(0.0, |sum, value| Ok(sum + value?))
    }

    /// The process of the first member.
    pub(crate) fn pid(&self) -> u32 {
        self.members[0].process.pid()
    }

    /// The processes of all members.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.process.pid()).collect()
    }

    /// CPU time of all members so far, user and system, in seconds.
    pub(crate) fn cpu_secs(&self) -> Result<f64> {
        self.members.iter().map(|member| cpu_secs(member.process.pid())).sum()
    }

    /// Resident memory of all members, in bytes.
    pub(crate) fn resident_bytes(&self) -> Result<u64> {
        self.memory(Memory::Resident)
    }

    /// Number of bytes that the disk of the members' directories has written so far, for all processes; 0
    /// without a disk.
    ///
    /// `/proc/PID/io` would be wrong: if one byte of a large folio changes, the kernel counts the whole
    /// folio.
    pub(crate) fn written_bytes(&self) -> Result<u64> {
        let device = fs::metadata(&self.dir)?.dev();
        let major = rustix::fs::major(device);
        let minor = rustix::fs::minor(device);
        let Ok(text) = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")) else {
            return Ok(0);
        };
        let sectors = text.split_whitespace().nth(SECTORS_WRITTEN).context("the disk has no statistics")?;
        Ok(sectors.parse::<u64>()? * SECTOR_BYTES)
    }

    /// Maximum resident memory since [`Cluster::reset_peak`]: the sum of the members' peaks.
    pub(crate) fn resident_peak(&self) -> Result<u64> {
        self.memory(Memory::Peak)
    }

    fn memory(&self, kind: Memory) -> Result<u64> {
        self.members.iter().map(|member| Ok(usage::memory(member.process.pid(), kind)?)).sum()
    }

    /// Resets the peak.
    pub(crate) fn reset_peak(&self) -> Result<()> {
        self.pids().into_iter().try_for_each(usage::reset_peak).context("resetting the peak of memory")
    }

    /// Stops all members and waits until they have exited.
    pub(crate) fn stop(mut self) -> Result<()> {
        self.end()
    }

    fn end(&mut self) -> Result<()> {
        self.members.iter().try_for_each(Member::ask_to_stop)?;
        self.members.iter_mut().try_for_each(Member::wait)
    }
}

/// A process.
struct Member {
    process: Process,
    /// The command line.
    words: Vec<String>,
    /// The address of its HTTP pages: `host:port`.
    pages: String,
}

impl Member {
    fn start(setup: &Setup<'_>, name: &str, ports: &Ports, initial: &str) -> Result<Member> {
        let scheme = if setup.authority.is_some() { "https" } else { "http" };
        let pinned = setup.core.map(|core| format!("taskset -c {core} {}", setup.command));
        let mut words: Vec<String> =
            pinned.as_deref().unwrap_or(setup.command).split_whitespace().map(str::to_owned).collect();
        let Ports { client, peer, metrics } = ports;
        words.extend([
            format!("--name={name}"),
            format!("--data-dir={}", setup.dir.join(name).display()),
            format!("--listen-client-urls={scheme}://{client}"),
            format!("--advertise-client-urls={scheme}://{client}"),
            format!("--listen-peer-urls={scheme}://{peer}"),
            format!("--initial-advertise-peer-urls={scheme}://{peer}"),
            format!("--listen-metrics-urls=http://{metrics}"),
            format!("--initial-cluster={initial}"),
        ]);
        words.extend(setup.authority.map(|(_, dir)| Authority::flags(dir)).unwrap_or_default());
        words.extend(["--quota-backend-bytes=8589934592", "--log-level=error"].map(str::to_owned));
        words.extend(setup.flags.iter().map(|flag| (*flag).to_owned()));
        Ok(Member { process: spawn(&words)?, words, pages: metrics.to_string() })
    }

    fn wait_healthy(&mut self) -> Result<()> {
        let ready = self
            .process
            .wait_ready(TIMEOUT, |_| page(&self.pages, "/health").ok().filter(|text| text.contains(HEALTHY)));
        ready
            .map_err(|why| anyhow!("a member did not become healthy: {why:?}\n{}", self.process.report()))?;
        Ok(())
    }

    fn ask_to_stop(&self) -> Result<()> {
        // The server may run as the child of a program that does not forward signals, such as `unshare`.
        let pid = self.process.pid();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
        match children.split_whitespace().find_map(|child| Pid::from_raw(child.parse().ok()?)) {
            Some(child) => kill_process(child, Signal::TERM)?,
            None => self.process.signal(Signal::TERM)?,
        }
        Ok(())
    }

    fn wait(&mut self) -> Result<()> {
        ensure!(self.process.wait(TIMEOUT).is_some(), "a member did not stop\n{}", self.process.report());
        Ok(())
    }
}

/// CPU time of a process with its threads so far, user and system, in seconds.
pub(crate) fn cpu_secs(pid: u32) -> Result<f64> {
    Ok(usage::cpu_time(pid)?.as_secs_f64())
}

/// Pins this process to one CPU.
pub(crate) fn pin(core: usize) -> Result<()> {
    let pid = std::process::id().to_string();
    let done = Command::new("taskset").args(["-acp", &core.to_string(), &pid]).stdout(Stdio::null()).status();
    let done = done.context("running taskset from util-linux, which separates server and load generator")?;
    ensure!(done.success(), "taskset: {done}");
    Ok(())
}

/// Runs a program to its end. `words` are its arguments, separated by spaces.
pub(crate) fn run(program: &str, words: &str) -> Result<()> {
    let output = Command::new(program).args(words.split(' ')).stdout(Stdio::null()).output()?;
    ensure!(output.status.success(), "{program} {words}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn spawn(words: &[String]) -> Result<Process> {
    let (binary, arguments) = words.split_first().context("an empty command")?;
    Process::start(Command::new(binary).args(arguments)).with_context(|| format!("starting {binary}"))
}

/// The response to a plain HTTP request, including its headers.
fn page(address: &str, path: &str) -> Result<String> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    write!(socket, "GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    Ok(answer)
}
