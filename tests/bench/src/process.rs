//! Starts, measures and stops the processes of a cluster.

use std::{
    env, fs,
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::{fs::MetadataExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Signal, set_parent_process_death_signal};

use crate::{authority::Authority, client::Target};

/// The command that makes this program become a member.
pub(crate) const MEMBER: &str = "member";
/// Maximum time until all members are healthy. Startup with ten million keys is slow.
const START_MAX: Duration = Duration::from_secs(600);
/// Contained in the health page of a healthy member.
const HEALTHY: &str = "\"health\":\"true\"";
/// The index of the number of written sectors in a disk's statistics, and the size of a sector, which is the
/// same for all disks.
const SECTORS_WRITTEN: usize = 6;
const SECTOR_BYTES: u64 = 512;
/// Clock ticks per second in `/proc`.
const TICKS_PER_SEC: f64 = 100.0;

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

/// The ports of a member.
struct Ports {
    client: u16,
    peer: u16,
    metrics: u16,
}

impl Cluster {
    /// Starts `command` once per member, with directories in `dir`, and waits until all members are healthy.
    pub(crate) fn start(command: &str, dir: &Path, members: usize) -> Result<Cluster> {
        Cluster::set_up(&Setup::new(command, dir, members))
    }

    /// Like [`Cluster::start`], with more options.
    pub(crate) fn set_up(setup: &Setup<'_>) -> Result<Cluster> {
        let free = free_ports(3 * setup.members)?;
        let (free, _) = free.as_chunks();
        let ports: Vec<Ports> =
            free.iter().map(|&[client, peer, metrics]| Ports { client, peer, metrics }).collect();
        let scheme = if setup.authority.is_some() { "https" } else { "http" };
        let entry = |(n, ports): (usize, &Ports)| format!("m{n}={scheme}://127.0.0.1:{}", ports.peer);
        let initial: Vec<String> = ports.iter().enumerate().map(entry).collect();
        let begun = Instant::now();
        let mut members = Vec::new();
        for (n, ports) in ports.iter().enumerate() {
            members.push(Member::start(setup, &format!("m{n}"), ports, &initial.join(","))?);
        }
        let addresses: Vec<String> =
            ports.iter().map(|ports| format!("127.0.0.1:{}", ports.client)).collect();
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
        (0..self.members.len()).try_for_each(|number| self.start_one(number))?;
        self.wait_healthy(begun)
    }

    fn wait_healthy(&mut self, begun: Instant) -> Result<()> {
        self.members.iter_mut().try_for_each(|member| member.wait_healthy(begun + START_MAX))?;
        self.start_secs = begun.elapsed().as_secs_f64();
        Ok(())
    }

    /// Stops one member and waits until it has exited.
    pub(crate) fn stop_one(&mut self, number: usize) -> Result<()> {
        self.members[number].ask_to_stop()?;
        self.members[number].child.wait()?;
        Ok(())
    }

    /// Starts a stopped member again, without waiting.
    pub(crate) fn start_one(&mut self, number: usize) -> Result<()> {
        let member = &mut self.members[number];
        member.child = spawn(&member.words)?;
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
        self.members[0].child.id()
    }

    /// The processes of all members.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.child.id()).collect()
    }

    /// CPU time of all members so far, user and system, in seconds.
    pub(crate) fn cpu_secs(&self) -> Result<f64> {
        self.members.iter().map(Member::cpu_secs).sum()
    }

    /// Resident memory of all members, in bytes.
    pub(crate) fn resident_bytes(&self) -> Result<u64> {
        self.members.iter().map(Member::resident_bytes).sum()
    }

    /// The part of the resident memory that does not belong to files.
    pub(crate) fn anonymous_bytes(&self) -> Result<u64> {
        self.members.iter().map(|member| member.status_bytes("RssAnon:")).sum()
    }

    /// Number of bytes that the disk of the members' directories has written so far, for all processes; 0
    /// without a disk.
    ///
    /// `/proc/PID/io` would be wrong: if one byte of a large folio changes, the kernel counts the whole
    /// folio.
    pub(crate) fn written_bytes(&self) -> Result<u64> {
        let device = fs::metadata(&self.dir)?.dev();
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        let Ok(text) = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")) else {
            return Ok(0);
        };
        let sectors = text.split_whitespace().nth(SECTORS_WRITTEN).context("the disk has no statistics")?;
        Ok(sectors.parse::<u64>()? * SECTOR_BYTES)
    }

    /// Maximum resident memory since [`Cluster::reset_peak`]: the sum of the members' peaks.
    pub(crate) fn resident_peak(&self) -> Result<u64> {
        self.members.iter().map(Member::resident_peak).sum()
    }

    /// Resets the peak.
    pub(crate) fn reset_peak(&self) -> Result<()> {
        self.members.iter().try_for_each(|member| {
            let path = format!("/proc/{}/clear_refs", member.child.id());
            fs::write(&path, "5").with_context(|| format!("writing {path}"))
        })
    }

    /// Stops all members and waits until they have exited.
    pub(crate) fn stop(mut self) -> Result<()> {
        self.end()
    }

    fn end(&mut self) -> Result<()> {
        self.members.iter().try_for_each(Member::ask_to_stop)?;
        for member in &mut self.members {
            member.child.wait()?;
        }
        Ok(())
    }
}

/// A process.
struct Member {
    child: Child,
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
            format!("--listen-client-urls={scheme}://127.0.0.1:{client}"),
            format!("--advertise-client-urls={scheme}://127.0.0.1:{client}"),
            format!("--listen-peer-urls={scheme}://127.0.0.1:{peer}"),
            format!("--initial-advertise-peer-urls={scheme}://127.0.0.1:{peer}"),
            format!("--listen-metrics-urls=http://127.0.0.1:{metrics}"),
            format!("--initial-cluster={initial}"),
        ]);
        words.extend(setup.authority.map(|(_, dir)| Authority::flags(dir)).unwrap_or_default());
        words.extend(["--quota-backend-bytes=8589934592", "--log-level=error"].map(str::to_owned));
        words.extend(setup.flags.iter().map(|flag| (*flag).to_owned()));
        Ok(Member { child: spawn(&words)?, words, pages: format!("127.0.0.1:{metrics}") })
    }

    fn wait_healthy(&mut self, deadline: Instant) -> Result<()> {
        let is_healthy = |address| page(address, "/health").is_ok_and(|text| text.contains(HEALTHY));
        while !is_healthy(&self.pages) {
            if let Some(status) = self.child.try_wait()? {
                bail!("{} ended: {status}", self.words.join(" "));
            }
            if Instant::now() > deadline {
                bail!("{} did not become healthy", self.words.join(" "));
            }
            thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    fn ask_to_stop(&self) -> Result<()> {
        // The server may run as the child of a program that does not forward signals, such as `unshare`.
        let pid = self.child.id().to_string();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
        Command::new("kill").args(["-TERM", children.split_whitespace().next().unwrap_or(&pid)]).status()?;
        Ok(())
    }

    fn cpu_secs(&self) -> Result<f64> {
        cpu_secs(self.child.id())
    }

    fn resident_bytes(&self) -> Result<u64> {
        self.status_bytes("VmRSS:")
    }

    fn resident_peak(&self) -> Result<u64> {
        self.status_bytes("VmHWM:")
    }

    fn status_bytes(&self, name: &str) -> Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let line =
            text.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name}"))?;
        let kib: u64 = line.trim().trim_end_matches(" kB").trim().parse()?;
        Ok(kib * 1024)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Both calls fail if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// CPU time of a process with its threads so far, user and system, in seconds.
pub(crate) fn cpu_secs(pid: u32) -> Result<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, rest) = text.rsplit_once(") ").context("no command name in stat")?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let ticks: f64 = fields[11].parse::<f64>()? + fields[12].parse::<f64>()?;
    Ok(ticks / TICKS_PER_SEC)
}

/// Pins this process to one CPU.
pub(crate) fn pin(core: usize) -> Result<()> {
    let pid = std::process::id().to_string();
    let done = Command::new("taskset").args(["-acp", &core.to_string(), &pid]).stdout(Stdio::null()).status();
    let done = done.context("running taskset from util-linux, which separates server and load generator")?;
    ensure!(done.success(), "taskset: {done}");
    Ok(())
}

/// Starts a program without output. It is killed when this process exits, for whatever reason; see [`become_member`].
pub(crate) fn spawn(words: &[String]) -> Result<Child> {
    let mut command = Command::new(env::current_exe()?);
    command.arg(MEMBER).args(words).spawn().with_context(|| format!("starting {}", words.join(" ")))
}

/// Replaces this process with another program, which is killed when its parent process exits. Returns only on an error.
pub(crate) fn become_member(words: &[&str]) -> Result<()> {
    let (binary, arguments) = words.split_first().context("an empty command")?;
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let mut command = Command::new(binary);
    let error = command.args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).exec();
    Err(error).with_context(|| format!("starting {binary}"))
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

/// Distinct free ports. All are bound before the first is released, because the OS could otherwise return the
/// same port twice.
pub(crate) fn free_ports(count: usize) -> Result<Vec<u16>> {
    let taken = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    taken.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}
