//! etcd and etcdctl as processes.

use std::{
    fs,
    io::Write,
    net::SocketAddr,
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

use starter::Process;
use tempfile::TempDir;

/// Timeout for each step of these tests.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const TOKEN: &str = "peer-test";

/// Waits until the condition `what` holds.
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let held = starter::poll_every(Duration::from_millis(50), TIMEOUT, || holds().then_some(()));
    assert!(held.is_some(), "never: {what}");
}

/// The addresses and directories of the members.
pub(crate) struct Plan {
    folder: PathBuf,
    pub(crate) version: &'static str,
    clients: [SocketAddr; 2],
    peers: [SocketAddr; 2],
    ours: Option<SocketAddr>,
    dir: TempDir,
}

impl Plan {
    pub(crate) fn new(folder: PathBuf, version: &'static str) -> Plan {
        let [a, b, c, d] = starter::ports::free(4).unwrap().try_into().unwrap();
        Plan {
            folder,
            version,
            clients: [a, b],
            peers: [c, d],
            ours: None,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn with_ours(mut self, address: SocketAddr) -> Plan {
        self.ours = Some(address);
        self
    }

    pub(crate) fn initial_cluster(&self) -> String {
        let [a, c] = self.peers;
        format!("a=http://{a},b=http://{},c=http://{c}", self.ours.unwrap())
    }

    pub(crate) fn dir(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn binary(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}-{}", self.version))
    }

    fn ctl(&self) -> PathBuf {
        // Any version of etcdctl works with any version of etcd.
        self.folder.join("etcdctl-3.7")
    }
}

/// A running etcd; killed when it is dropped.
pub(crate) struct Etcd {
    process: Process,
    ctl: PathBuf,
    client: String,
    dir: PathBuf,
}

impl Etcd {
    pub(crate) fn start(plan: &Plan, name: &str, state: &str) -> Etcd {
        let n = usize::from(name == "c");
        let client = format!("http://{}", plan.clients[n]);
        let peer = format!("http://{}", plan.peers[n]);
        let dir = plan.dir(name);
        let catch_up = if plan.version == "3.5" {
            "--experimental-snapshot-catchup-entries"
        } else {
            "--snapshot-catchup-entries"
        };
        let mut command = Command::new(plan.binary("etcd"));
        command
            .args(["--name", name, "--initial-cluster-state", state, "--initial-cluster-token", TOKEN])
            .args(["--data-dir".as_ref(), dir.as_os_str()])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &plan.initial_cluster()])
            .args(["--snapshot-count", "10", catch_up, "5"]);
        Etcd { process: Process::start(&mut command).expect("etcd starts"), ctl: plan.ctl(), client, dir }
    }

    fn ctl(&self, args: &[&str], input: &str) -> Option<String> {
        let mut child = Command::new(&self.ctl)
            .args(["--endpoints", &self.client, "--command-timeout", "3s"])
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("etcdctl starts");
        // The process may exit before it has read everything.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    pub(crate) fn put(&self, key: &str, value: &str) {
        until(&format!("{key} is put"), || self.ctl(&["put", key, value], "").is_some());
    }

    /// Puts a value that is too long for a command-line argument.
    pub(crate) fn put_large(&self, key: &str, value: &str) {
        until(&format!("{key} is put"), || self.ctl(&["put", key], value).is_some());
    }

    /// A linearizable read, for which the member asks the leader for a read index.
    pub(crate) fn get(&self, key: &str) -> Option<String> {
        let text = self.ctl(&["get", key, "--print-value-only"], "")?;
        let value = text.trim_end_matches('\n');
        (!value.is_empty()).then(|| value.to_owned())
    }

    pub(crate) fn stop(&mut self) {
        self.process.kill();
    }

    pub(crate) fn wipe(&self) {
        fs::remove_dir_all(&self.dir).unwrap();
    }
}
