//! Demonstrates the past of a Kubernetes cluster: a member with a backup, an API server, and a namespace that is deleted
//! and brought back. Each step is a command that the user could have typed.

use std::{
    io::{BufRead, BufReader, ErrorKind},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use backup::{Archive, Target, Time};
use usertext::escape::{shell_path, shell_word};

use super::{DEMO_PROCESS, Scratch, free_addresses, say};
use crate::signals::StopSignal;

/// The name that stands for this binary in commands.
const SELF: &str = "mainstay";
/// Maximum time until the backup has caught up.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(60);
const BACKUP_PAUSE: Duration = Duration::from_millis(100);

/// Runs the commands, and then serves until the time is over or a signal arrives.
pub(super) fn run(time: Option<Duration>) -> Result<()> {
    let stop = StopSignal::catch()?;
    let scratch = Scratch::new()?;
    let addresses = free_addresses(2)?;
    let program = std::env::current_exe().context("the path of this program is unknown")?;
    let mut demo = Demo {
        dir: &scratch.0,
        program,
        store: format!("http://{}", addresses[0]),
        servers: Vec::new(),
        stop: &stop,
    };
    let shown = demo.start(&addresses[1]).and_then(|()| demo.show());
    if stop.came().is_none() {
        shown?;
        let begun = Instant::now();
        stop.wait(|| time.is_some_and(|time| begun.elapsed() >= time));
    }
    drop(demo);
    Ok(say("stopped")?)
}

struct Demo<'a> {
    /// The working directory of all commands.
    dir: &'a Path,
    program: PathBuf,
    /// The URL of the member.
    store: String,
    servers: Vec<Child>,
    stop: &'a StopSignal,
}

impl Demo<'_> {
    fn start(&mut self, peer: &str) -> Result<()> {
        // Asked first, so that nothing is started in vain.
        match self.command(&["kubectl", "version", "--client"]).stdout(Stdio::null()).status() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                bail!("this demonstration needs kubectl in PATH")
            }
            status => status.context("kubectl cannot be run")?,
        };
        let store = self.store.clone();
        let peer = format!("http://{peer}");
        let mut member = self.command(&[SELF, "server", "--data-dir=store", "--log-level=error"]);
        member.args(["--listen-client-urls", &store, "--advertise-client-urls", &store]);
        member.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        member
            .arg(format!("--initial-cluster=default={peer}"))
            .arg("--backup-to")
            .arg(self.dir.join("backup"));
        self.servers.push(
            member.process_group(0).stdout(Stdio::null()).spawn().context("the member cannot be started")?,
        );
        say(format_args!("a member serves {store}, and keeps a backup in {}/backup", self.dir.display()))?;
        self.serve(&[
            SELF,
            "apiserver",
            "--etcd-servers",
            &store,
            "--secure-port=0",
            "--cert-dir=keys",
            "--write-kubeconfig=now",
        ])
    }

    fn show(&mut self) -> Result<()> {
        // Changes before the first full backup would have no times.
        self.wait_for_backup(Time(0))?;
        self.type_in("kubectl create namespace shop")?;
        self.type_in("kubectl -n shop create deployment web --image=nginx --replicas=2")?;
        self.type_in("kubectl -n shop expose deployment web --port=80")?;
        self.type_in("kubectl -n shop create secret generic login --from-literal=password=hunter2")?;
        self.type_in("kubectl -n shop scale deployment web --replicas=5")?;
        // The backup notes the revision once a second.
        let before = Time(backup::clock().0 + 1500).rounded_up();
        while backup::clock() <= before {
            self.pause()?;
        }
        self.type_in("kubectl delete namespace shop")?;
        self.wait_for_backup(backup::clock())?;
        self.type_in("mainstay history /registry/deployments/shop/web --from backup")?;
        self.serve(&[
            SELF,
            "apiserver",
            "--from",
            "backup",
            "--at",
            &before.to_string(),
            "--write-kubeconfig=past",
        ])?;
        self.type_in("kubectl --kubeconfig past -n shop get deployments,services,secrets")?;
        self.type_in("mainstay undo --from backup --namespace shop --assume-readable identity --yes")?;
        self.type_in("kubectl -n shop get deployments,services,secrets")?;
        let dir = shell_path(self.dir);
        let store = &self.store;
        Ok(say(format_args!(
            "\nIt keeps running until you press Ctrl-C. There are no nodes, so no pods run. In another shell, try:\n\n  \
             cd {dir} && export KUBECONFIG=$PWD/now MAINSTAY_ENDPOINTS={store}\n  \
             kubectl -n shop delete deployment web\n  \
             mainstay undo --namespace shop --resource deployments/web\n  \
             mainstay history --prefix /registry/secrets/shop/ --from backup\n  \
             mainstay get /registry/deployments/shop/web --decode --from backup --at {before}\n  \
             kubectl --kubeconfig past get all --all-namespaces\n"
        ))?)
    }

    /// A command that uses none of the user's own clusters and credentials.
    fn command(&self, words: &[&str]) -> Command {
        let mut command =
            Command::new(if words[0] == SELF { self.program.as_path() } else { Path::new(words[0]) });
        command.args(&words[1..]).current_dir(self.dir).stdin(Stdio::null()).env_clear();
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", self.dir).env("TMPDIR", self.dir).env("KUBECONFIG", self.dir.join("now"));
        command.env("MAINSTAY_ENDPOINTS", &self.store).env(DEMO_PROCESS, std::process::id().to_string());
        command
    }

    /// Shows a command, and runs it.
    fn type_in(&self, line: &str) -> Result<()> {
        ensure!(self.stop.came().is_none(), "interrupted");
        say(format_args!("\n$ {line}"))?;
        let status = self.command(&line.split(' ').collect::<Vec<_>>()).status()?;
        ensure!(status.success(), "`{line}` has failed: {status}");
        Ok(())
    }

    /// Shows the command of an API server, starts it, and waits for its first line.
    fn serve(&mut self, words: &[&str]) -> Result<()> {
        say(format_args!("\n$ {} &", words.iter().map(shell_word).collect::<Vec<_>>().join(" ")))?;
        let path = self.dir.join(format!("server-{}.log", self.servers.len()));
        let mut command = self.command(words);
        // Signals from the terminal are for this process, which then stops its servers.
        command.process_group(0).stdout(Stdio::piped()).stderr(std::fs::File::create(&path)?);
        let mut server = command.spawn().context("the API server cannot be started")?;
        let mut line = String::new();
        // The pipe stays open, because the server may print more.
        let read = server.stdout.as_mut().map(|output| BufReader::new(output).read_line(&mut line));
        self.servers.push(server);
        read.transpose()?;
        ensure!(!line.is_empty(), "the API server has not started: {}", std::fs::read_to_string(&path)?);
        Ok(say(line.trim_end())?)
    }

    /// Waits until the backup has everything up to a time.
    fn wait_for_backup(&self, time: Time) -> Result<()> {
        let target = Target::open(&self.dir.join("backup").to_string_lossy())?;
        let begun = Instant::now();
        while !Archive::read(&target)
            .and_then(|archive| archive.find(backup::clock()))
            .is_ok_and(|found| found.time >= time)
        {
            ensure!(begun.elapsed() < BACKUP_TIMEOUT, "the backup has not caught up in time");
            self.pause()?;
        }
        Ok(())
    }

    fn pause(&self) -> Result<()> {
        std::thread::sleep(BACKUP_PAUSE);
        ensure!(self.stop.came().is_none(), "interrupted");
        Ok(())
    }
}

impl Drop for Demo<'_> {
    fn drop(&mut self) {
        for server in self.servers.iter_mut().rev() {
            // Both calls fail if the process has already exited.
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}
