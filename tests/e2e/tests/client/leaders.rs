//! Writes during the loss of a leader.

use std::time::Duration;

use client::{Client, Settings};
use e2e::cluster::Cluster;

use crate::client::{put, run, settings};

/// The other members forward writes to the dead leader until they notice its death. Such a write is not
/// answered, and its result is unknown.
#[test]
fn a_write_to_a_dead_leader_reaches_the_next_one() {
    let cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let addresses =
        [leader, others[0], others[1]].map(|member| cluster.members[member].address().to_string());
    let endpoints: Vec<&str> = addresses.iter().map(String::as_str).collect();
    run(async {
        // One client connects before the leader dies, like a running program. The other connects just after,
        // like a command that is run at the wrong moment.
        let connected = Client::open(&settings(&endpoints)).await.unwrap();
        connected.put(put("a", "1")).await.unwrap();
        cluster.members[leader].signal("KILL");
        while tokio::net::TcpStream::connect(endpoints[0]).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let command = Client::open(&Settings { wait: false, ..settings(&endpoints) }).await.unwrap();
        for client in [&command, &connected] {
            let written = client.put(put("a", "2")).await.unwrap();
            assert!(written.header.is_some());
        }
    });
}
