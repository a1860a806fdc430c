//! Clusters of member processes, on reserved loopback ports.

use std::path::PathBuf;

use proto::etcdserverpb::{MemberAddRequest, StatusRequest};
use tempfile::TempDir;
use tokio::net::TcpSocket;

use crate::{
    client::Client,
    server::{Exit, Server, poll},
};

/// Short election timeouts, but long enough for a busy machine.
const TIMING: [&str; 2] = ["--heartbeat-interval=50", "--election-timeout=500"];

/// The members of a cluster. Dropping it kills them all.
pub struct Cluster {
    /// Members by position. Killed members keep their position.
    pub members: Vec<Server>,
    /// The flags of each member.
    flags: Vec<Vec<String>>,
    dir: TempDir,
    /// The `NAME=URL` pairs of all members.
    entries: Vec<String>,
    /// A free URL for each initial member, which replaces [`OWN_URL`] in its flags.
    own: Vec<String>,
    extra: Vec<String>,
    environment: Vec<(&'static str, String)>,
    /// The sockets that reserve the ports.
    held: Vec<TcpSocket>,
}

/// A placeholder in the flags of a cluster: a URL with a free port, different for each member.
pub const OWN_URL: &str = "{own}";

impl Cluster {
    /// Starts a new cluster and waits until all members are healthy.
    ///
    /// # Panics
    /// Panics if that fails.
    pub fn start(size: usize, extra: &[&str]) -> Cluster {
        Cluster::start_with(size, extra, &[])
    }

    /// Like [`Cluster::start`], with environment variables.
    ///
    /// # Panics
    /// Panics if that fails.
    pub fn start_with(size: usize, extra: &[&str], environment: &[(&'static str, String)]) -> Cluster {
        let (held, mut urls): (Vec<_>, Vec<_>) = (0..2 * size).map(|_| hold()).unzip();
        let own = urls.split_off(size);
        let mut cluster = Cluster {
            members: Vec::new(),
            flags: Vec::new(),
            dir: TempDir::new().expect("a directory"),
            entries: urls.iter().enumerate().map(|(n, url)| format!("m{n}={url}")).collect(),
            own,
            extra: extra.iter().map(|flag| (*flag).to_owned()).collect(),
            environment: environment.to_vec(),
            held,
        };
        for url in urls {
            cluster.add_process(&url, "new");
        }
        for member in &mut cluster.members {
            assert_eq!(member.wait_ready(), None, "a member ended: {}", member.log());
        }
        cluster
    }

    fn add_process(&mut self, peer: &str, state: &str) {
        let flags = self.flags_of(self.members.len(), peer, state);
        self.members.push(self.launch(self.members.len(), &flags));
        self.flags.push(flags);
    }

    /// The flags of the member at a position, without its data directory.
    pub fn flags_of(&self, n: usize, peer: &str, state: &str) -> Vec<String> {
        let mut flags = vec![
            format!("--name=m{n}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster={}", self.entries.join(",")),
            format!("--initial-cluster-state={state}"),
            "--socket-reuse-port".to_owned(),
        ];
        flags.extend(TIMING.iter().map(|flag| (*flag).to_owned()));
        let own = self.own.get(n).map_or("", String::as_str);
        flags.extend(self.extra.iter().map(|flag| flag.replace(OWN_URL, own)));
        flags
    }

    /// The value of `--initial-cluster`, in parts.
    pub fn entries(&self) -> &[String] {
        &self.entries
    }

    fn launch(&self, n: usize, flags: &[String]) -> Server {
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let environment: Vec<_> =
            self.environment.iter().map(|(name, value)| (*name, value.as_str())).collect();
        Server::launch(TempDir::new().expect("a directory"), self.data(n), &flags, &environment)
    }

    fn data(&self, n: usize) -> PathBuf {
        self.dir.path().join(format!("m{n}"))
    }

    /// Adds a learner through the first member and starts it. Returns its id.
    ///
    /// # Panics
    /// Panics if it cannot be added.
    pub fn join_learner(&mut self) -> u64 {
        let (socket, peer) = hold();
        self.held.push(socket);
        let request = MemberAddRequest { peer_ur_ls: vec![peer.clone()], is_learner: true };
        let client = self.members[0].client();
        // Refused until all members have been connected for a while.
        let added = poll(|| client.call(request.clone()).ok()).expect("a healthy cluster accepts a learner");
        self.entries.push(format!("m{}={peer}", self.members.len()));
        self.add_process(&peer, "existing");
        added.member.expect("the reply names it").id
    }

    /// Restarts the stopped member at a position, without waiting for it.
    pub fn launch_again(&mut self, n: usize) {
        self.members[n] = self.launch(n, &self.flags[n]);
    }

    /// Restarts the stopped member at a position.
    ///
    /// # Panics
    /// Panics if it does not become healthy.
    pub fn restart(&mut self, n: usize) {
        self.launch_again(n);
        assert_eq!(self.members[n].wait_ready(), None, "the member ended: {}", self.members[n].log());
    }

    /// Restarts the stopped member at a position. Returns how it exited.
    ///
    /// # Panics
    /// Panics if it starts successfully.
    pub fn restart_refused(&mut self, n: usize) -> Exit {
        self.launch_again(n);
        let code = self.members[n].wait_ready().expect("the member does not start");
        Exit { code, stdout: String::new(), stderr: self.members[n].log() }
    }

    /// Connects to the member at a position, which may not be healthy yet.
    ///
    /// # Panics
    /// Panics if it has no listener.
    pub fn client_of(&mut self, n: usize) -> Client {
        let found = poll(|| self.members[n].find_listeners().then_some(()));
        assert!(found.is_some(), "the member has no listener: {}", self.members[n].log());
        self.members[n].client()
    }

    /// The id of the member at a position.
    pub fn id(&self, n: usize) -> u64 {
        status(&self.members[n].client()).0
    }

    /// The position of the leader, when all of `members` know it.
    ///
    /// # Panics
    /// Panics if that takes too long.
    pub fn leader_among(&self, members: &[usize]) -> usize {
        let clients: Vec<Client> = members.iter().map(|n| self.members[*n].client()).collect();
        let found = poll(|| {
            let known: Vec<_> = clients.iter().map(status).collect();
            let leader = known[0].1;
            let agreed = known.iter().all(|(_, other)| *other == leader);
            let at = known.iter().position(|(id, _)| *id == leader);
            at.filter(|_| agreed).map(|at| members[at])
        });
        found.expect("no leader is known to all members")
    }

    /// The position of the leader, and the positions of the other members. All members must be running.
    pub fn leader(&self) -> (usize, Vec<usize>) {
        let all: Vec<usize> = (0..self.members.len()).collect();
        let leader = self.leader_among(&all);
        (leader, all.into_iter().filter(|n| *n != leader).collect())
    }
}

/// The id of a member, and the id of the leader as that member sees it.
fn status(client: &Client) -> (u64, u64) {
    let status = client.ok(StatusRequest {});
    (status.header.expect("replies have headers").member_id, status.leader)
}

/// Reserves a port with [`starter::ports::reserve`], and returns its URL.
///
/// # Panics
/// Panics if no port is free.
pub fn hold() -> (TcpSocket, String) {
    let (socket, address) = starter::ports::reserve().expect("a free port");
    (socket, format!("http://{address}"))
}
