//! `etcd gateway` and `etcd grpc-proxy` as processes in front of a server. `tests/interop/suite/proxy`
//! compares them with etcd's proxies, using etcd's own client.

pub(crate) mod failures;
pub(crate) mod gateway;
pub(crate) mod grpc;

use std::{
    net::SocketAddr,
    os::unix::process::ExitStatusExt,
    process::{Command, Stdio},
};

use e2e::{
    TIMEOUT, binary,
    client::Client,
    server::{Exit, run_command},
};
use starter::Process;
use tempfile::TempDir;

/// A running proxy. Dropping it kills the process, and prints its log if the test has failed.
pub(crate) struct Proxy {
    process: Process,
    _dir: TempDir,
    /// The address for clients.
    pub(crate) address: SocketAddr,
}

/// The command, without the variables that a server would read as flags.
fn command(kind: &str, flags: &[&str]) -> Command {
    let mut command = Command::new(binary::mainstay());
    command.args([kind, "start"]).args(flags).env_remove("NOTIFY_SOCKET").stdin(Stdio::null());
    command
}

/// Runs a proxy until it exits on its own.
fn ends(kind: &str, flags: &[&str]) -> Exit {
    run_command(&mut command(kind, flags))
}

impl Proxy {
    /// Starts a proxy of this kind on a port that the system chooses, and waits until its log contains
    /// `ready`.
    fn start(kind: &str, ready: &str, flags: &[&str]) -> Proxy {
        let dir = TempDir::new().unwrap();
        let mut command = command(kind, &[&["--listen-addr=127.0.0.1:0"], flags].concat());
        let mut process = Process::start(command.current_dir(dir.path())).unwrap();
        let address = process.wait_ready(TIMEOUT, |process| {
            let log = process.log();
            let mut lines =
                log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            lines.find(|line| line["msg"] == ready)?["address"].as_str()?.parse().ok()
        });
        Proxy { address: address.expect("the proxy is ready"), process, _dir: dir }
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(self.address)
    }

    pub(crate) fn log(&self) -> String {
        self.process.log()
    }

    /// Waits until the log contains `text`.
    pub(crate) fn logs(&self, text: &str) -> bool {
        self.process.logs(TIMEOUT, text)
    }

    /// Sends SIGTERM. Returns the signal that terminated the process.
    pub(crate) fn stop(&mut self) -> Option<i32> {
        assert_eq!(self.process.status(), None, "the proxy has ended by itself");
        self.process.stop(TIMEOUT).expect("the process ends").signal()
    }
}
