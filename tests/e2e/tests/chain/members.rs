//! The member processes.

use std::{path::PathBuf, process::Command, sync::Arc};

use e2e::{
    binary,
    server::{Server, poll},
};
use proto::etcdserverpb::StatusRequest;
use tempfile::TempDir;

use crate::chain::network::{MEMBERS, Network};

/// The revision bump of a restored cluster. The cluster writes fewer revisions than this between a snapshot
/// and the restore.
const BUMP: &str = "1000000";

pub(crate) struct Members {
    pub(crate) network: Arc<Network>,
    servers: Vec<Server>,
    dir: TempDir,
    /// Number of restores. Each uses new data directories.
    life: usize,
}

impl Members {
    pub(crate) fn start(network: Arc<Network>) -> Members {
        let mut members = Members { network, servers: Vec::new(), dir: TempDir::new().unwrap(), life: 0 };
        members.start_all();
        members
    }

    fn start_all(&mut self) {
        for n in 0..MEMBERS {
            let server = self.launch(n);
            self.servers.push(server);
        }
        (0..MEMBERS).for_each(|n| self.wait(n));
    }

    fn data(&self, n: usize) -> PathBuf {
        self.dir.path().join(format!("{}-m{n}", self.life))
    }

    fn cluster(&self) -> String {
        let entries = self.network.peer_urls.iter().enumerate();
        entries.map(|(n, url)| format!("m{n}={url}")).collect::<Vec<_>>().join(",")
    }

    fn launch(&self, n: usize) -> Server {
        let flags = [
            format!("--name=m{n}"),
            format!("--initial-advertise-peer-urls={}", self.network.peer_urls[n]),
            format!("--initial-cluster={}", self.cluster()),
            "--heartbeat-interval=50".to_owned(),
            "--election-timeout=500".to_owned(),
        ];
        let mut server = Server::launch_founder(&self.data(n), &flags.each_ref().map(String::as_str));
        let peers = poll(|| server.read_listeners().peer);
        self.network.state().peers[n] =
            Some(peers.unwrap_or_else(|| panic!("the member does not listen: {}", server.log())));
        server
    }

    fn wait(&mut self, n: usize) {
        let server = &mut self.servers[n];
        assert_eq!(server.wait_ready(), None, "the member ended: {}", server.log());
        let status = server.client().ok(StatusRequest {});
        let id = status.header.expect("replies have headers").member_id;
        let mut state = self.network.state();
        state.clients[n] = Some(server.address());
        state.ids.insert(format!("{id:x}"), n);
    }

    pub(crate) fn kill(&mut self, n: usize) {
        let mut state = self.network.state();
        (state.peers[n], state.clients[n]) = (None, None);
        drop(state);
        self.servers[n].kill();
    }

    pub(crate) fn start_again(&mut self, n: usize) {
        self.servers[n] = self.launch(n);
        self.wait(n);
    }

    pub(crate) fn signal(&self, n: usize, name: &str) {
        self.servers[n].signal(name);
    }

    /// Restores the cluster from a snapshot of its current state.
    pub(crate) fn restore(&mut self) {
        let file = self.dir.path().join(format!("{}.snapshot", self.life));
        let endpoint = format!("--endpoints={}", self.servers[0].address());
        run(Command::new(binary::mainstay()).args(["etcdctl", &endpoint, "snapshot", "save"]).arg(&file));
        (0..MEMBERS).for_each(|n| self.kill(n));
        self.servers.clear();
        self.life += 1;
        for n in 0..MEMBERS {
            run(Command::new(binary::mainstay())
                .args(["etcdutl", "snapshot", "restore", "--mark-compacted", "--bump-revision", BUMP])
                .arg(format!("--name=m{n}"))
                .arg(format!("--initial-advertise-peer-urls={}", self.network.peer_urls[n]))
                .arg(format!("--initial-cluster={}", self.cluster()))
                .arg(format!("--data-dir={}", self.data(n).display()))
                .arg(&file));
        }
        self.start_all();
    }
}

fn run(command: &mut Command) {
    let ran = command.output().unwrap();
    assert!(ran.status.success(), "{command:?}: {}", String::from_utf8_lossy(&ran.stderr));
}
