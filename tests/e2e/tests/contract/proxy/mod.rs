//! `etcd gateway` and `etcd grpc-proxy` as processes in front of a server. `tests/interop/suite/proxy`
//! compares them with etcd's proxies, using etcd's own client.

pub(crate) mod failures;
pub(crate) mod gateway;
pub(crate) mod grpc;

use std::{
    fs,
    net::SocketAddr,
    process::{Child, Command, Stdio},
};

use e2e::{
    binary,
    client::Client,
    server::{Exit, poll, run_command},
};
use tempfile::TempDir;

/// A running proxy. Dropping it kills the process, and prints its log if the test has failed.
pub(crate) struct Proxy {
    child: Child,
    dir: TempDir,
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
        let log = fs::File::create(dir.path().join("log")).unwrap();
        let child = command(kind, &[&["--listen-addr=127.0.0.1:0"], flags].concat())
            .current_dir(dir.path())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut proxy = Proxy { child, dir, address: SocketAddr::from(([127, 0, 0, 1], 0)) };
        let address = poll(|| {
            assert_eq!(proxy.child.try_wait().unwrap(), None, "the proxy ended:\n{}", proxy.log());
            let log = proxy.log();
            let mut lines =
                log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            lines.find(|line| line["msg"] == ready)?["address"].as_str()?.parse().ok()
        });
        proxy.address = address.expect("the proxy is ready in time");
        proxy
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(self.address)
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }

    /// Waits until the log contains `text`.
    pub(crate) fn logs(&self, text: &str) -> bool {
        poll(|| self.log().contains(text).then_some(())).is_some()
    }

    /// Sends SIGTERM. Returns the signal that terminated the process.
    pub(crate) fn stop(&mut self) -> Option<i32> {
        use std::os::unix::process::ExitStatusExt;
        let sent = Command::new("kill").arg("-TERM").arg(self.child.id().to_string()).status();
        assert!(sent.is_ok_and(|status| status.success()));
        poll(|| self.child.try_wait().unwrap()).expect("the process ends").signal()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // Both calls fail if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("log of the proxy:\n{}", self.log());
        }
    }
}
