//! A cluster for tests, in the test's own process.

use std::{
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use mainstay_client::{Client, Settings};

use crate::{
    Config, Error, Member,
    embed::{port::Port, temporary::new_dir},
};

/// Maximum number of members.
const MEMBERS_MAX: usize = 9;
/// How long an election may take, even on a busy machine.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between checks for a leader.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);

/// Members on free loopback ports, with their data in a temporary directory. Dropping the cluster kills them and
/// deletes the data.
///
/// Members are numbered from 0, and keep their addresses while they are down. They do not sync their files, which would
/// only matter after a power loss. Methods that take a number panic if there is no such member.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut cluster = mainstay_server::TestCluster::start(3)?;
/// cluster.client().await?.put("key", "value").await?;
///
/// let leader = cluster.leader()?;
/// cluster.kill(leader)?;
/// assert_ne!(cluster.leader()?, leader);
/// cluster.restart(leader)?;
/// assert!(cluster.client_of(leader).await?.get("key").await?.is_some());
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TestCluster {
    seats: Vec<Seat>,
    dir: PathBuf,
}

/// A member, running or not.
#[derive(Debug)]
struct Seat {
    config: Config,
    member: Option<Member>,
    /// The client port and the peer port.
    ports: [Port; 2],
}

impl TestCluster {
    /// Starts this many members, and returns when all serve clients.
    ///
    /// # Errors
    /// See [`Error`]. There can be 1 to 9 members.
    pub fn start(members: usize) -> Result<TestCluster, Error> {
        TestCluster::start_with(members, |_, config| config)
    }

    /// Like [`TestCluster::start`]. `adjust` gets the number and the configuration of each member, and may add flags or
    /// a log.
    ///
    /// # Errors
    /// Like [`TestCluster::start`].
    pub fn start_with(
        members: usize,
        mut adjust: impl FnMut(usize, Config) -> Config,
    ) -> Result<TestCluster, Error> {
        if !(1..=MEMBERS_MAX).contains(&members) {
            return Err(Error::Config(format!("a cluster has 1 to {MEMBERS_MAX} members, not {members}")));
        }
        let ports = (0..members).map(|_| Ok([Port::new()?, Port::new()?]));
        let ports: Vec<[Port; 2]> = ports.collect::<std::io::Result<_>>().map_err(Error::failed)?;
        let initial: Vec<String> =
            ports.iter().enumerate().map(|(number, [_, peer])| format!("m{number}={}", peer.url)).collect();
        let dir = new_dir(&std::env::temp_dir(), "test").map_err(Error::failed)?;
        let mut cluster = TestCluster { seats: Vec::new(), dir };
        for (number, ports) in ports.into_iter().enumerate() {
            let config = Config::new(cluster.dir.join(format!("m{number}")))
                .at(&ports[0].url, &ports[1].url)
                .flag("name", format_args!("m{number}"))
                .flag("initial-cluster", initial.join(","))
                .flag("unsafe-no-fsync", true);
            let config = adjust(number, config);
            let mut first = config.clone();
            first.embedded.campaigns_first = number == 0;
            cluster.seats.push(Seat { config, member: Some(Member::launch(first)?), ports });
        }
        cluster.wait_ready()?;
        Ok(cluster)
    }

    /// The client URLs of all members, in their order.
    pub fn endpoints(&self) -> Vec<String> {
        self.seats.iter().map(|seat| seat.ports[0].url.clone()).collect()
    }

    /// Connects a new client that knows all members.
    ///
    /// # Errors
    /// Like [`Client::connect`].
    pub async fn client(&self) -> Result<Client, mainstay_client::Error> {
        Client::connect(Settings::new(self.endpoints())).await
    }

    /// Connects a new client that knows only this member.
    ///
    /// # Errors
    /// Like [`Client::connect`].
    pub async fn client_of(&self, number: usize) -> Result<Client, mainstay_client::Error> {
        Client::connect(Settings::new([&self.seats[number].ports[0].url])).await
    }

    /// Waits until all members that are neither down nor paused agree on a leader among them, and returns its number.
    ///
    /// # Errors
    /// Fails at once if those members are not a majority, and after a minute if they do not agree.
    pub fn leader(&self) -> Result<usize, Error> {
        let until = Instant::now() + ELECTION_TIMEOUT;
        while self.has_majority() && Instant::now() < until {
            let views: Option<Vec<_>> =
                self.active().map(|(number, member)| Some((number, member.view()?))).collect();
            let views = views.unwrap_or_default();
            let is_followed = |id| views.iter().all(|(_, (_, leader))| *leader == Some(id));
            if let Some((number, _)) = views.iter().find(|(_, (id, _))| is_followed(*id)) {
                return Ok(*number);
            }
            thread::sleep(LOOK_INTERVAL);
        }
        Err(Error::Failed(if self.has_majority() {
            format!("there is no leader after {ELECTION_TIMEOUT:?}")
        } else {
            "there can be no leader, because no majority is running: restart or resume members".into()
        }))
    }

    /// Kills a member as SIGKILL would: its connections close, and it neither hands over its leadership nor writes its
    /// database. Does nothing if it is down.
    ///
    /// # Errors
    /// Returns the reason if the member had failed before.
    pub fn kill(&mut self, number: usize) -> Result<(), Error> {
        self.seats[number].member.take().map_or(Ok(()), Member::kill)
    }

    /// Stops a member as SIGTERM would; see [`Member::stop`]. Does nothing if it is down.
    ///
    /// # Errors
    /// Like [`Member::stop`].
    pub fn stop(&mut self, number: usize) -> Result<(), Error> {
        self.seats[number].member.take().map_or(Ok(()), Member::stop)
    }

    /// Freezes a member as SIGSTOP would: its connections stay open, and it answers nothing. Does nothing unless it
    /// serves clients.
    pub fn pause(&mut self, number: usize) {
        self.seats[number].member.iter_mut().for_each(|member| member.set_paused(true));
    }

    /// Lets a paused member continue.
    pub fn resume(&mut self, number: usize) {
        self.seats[number].member.iter_mut().for_each(|member| member.set_paused(false));
    }

    /// Restarts a member on its data, killing it first if it is running. Returns when it serves clients, or at once if
    /// no majority is running.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn restart(&mut self, number: usize) -> Result<(), Error> {
        self.kill(number)?;
        let seat = &mut self.seats[number];
        seat.member = Some(Member::launch(seat.config.clone())?);
        if self.has_majority() { self.wait_ready() } else { Ok(()) }
    }

    /// The members that are neither down nor paused.
    fn active(&self) -> impl Iterator<Item = (usize, &Member)> {
        let members = self.seats.iter().enumerate();
        let members = members.filter_map(|(number, seat)| Some((number, seat.member.as_ref()?)));
        members.filter(|(_, member)| !member.is_paused())
    }

    fn has_majority(&self) -> bool {
        self.active().filter(|(_, member)| member.is_running()).count() > self.seats.len() / 2
    }

    fn wait_ready(&self) -> Result<(), Error> {
        self.active().try_for_each(|(_, member)| member.wait_ready())
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        for number in 0..self.seats.len() {
            // A test that needs to see a member's error stops the member explicitly.
            let _ = self.kill(number);
        }
        // A leftover temporary directory is harmless.
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::MemberRemoveRequest;

    use super::*;

    #[tokio::test]
    async fn a_follower_does_not_lead_and_a_removed_member_does_not_run() {
        let cluster =
            TestCluster::start_with(3, |_, config| config.flag("strict-reconfig-check", false)).unwrap();
        let leader = cluster.leader().unwrap();
        let endpoints = vec![cluster.endpoints().remove(leader)];
        let client =
            client::Client::open(&client::Settings { endpoints, ..Default::default() }).await.unwrap();
        let follower = cluster.seats[(leader + 1) % 3].member.as_ref().unwrap();
        assert!(follower.is_running() && !follower.is_leader());
        client.member_remove(MemberRemoveRequest { id: follower.view().unwrap().0.0 }).await.unwrap();
        let until = Instant::now() + ELECTION_TIMEOUT;
        while follower.is_running() {
            assert!(Instant::now() < until, "it still runs");
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }
}
