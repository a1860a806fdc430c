//! Tests of the published crates with servers: Mainstay, and etcd 3.5, 3.6 and 3.7 (`library/etcd.rs`).
//!
//! ```sh
//! LIBRARY_MEMBERS=3 cargo test -p e2e --test main library::  # long run: the same with a follower in a cluster of three
//! ```

mod cache;
mod calls;
mod controllers;
mod etcd;
mod lists;
mod outages;
mod panics;
mod proxies;
mod recipes;
mod restores;
mod services;
mod sessions;
mod tls;
mod watches;

use e2e::{TIMEOUT, cluster::Cluster, server::Server};
use mainstay_client::{Client, Settings};
use mainstay_server::{Config, TestCluster};

/// A client whose timeouts are long enough for a slow machine.
async fn connect(endpoints: &str) -> Client {
    Client::connect(Settings::new([endpoints]).timeout(TIMEOUT)).await.unwrap()
}

/// Whether each test has a cluster of its own instead of a single server.
fn has_clusters() -> bool {
    match std::env::var("LIBRARY_MEMBERS").as_deref() {
        Err(_) | Ok("1") => false,
        Ok("3") => true,
        Ok(other) => panic!("LIBRARY_MEMBERS is 1 or 3, not {other}"),
    }
}

/// Runs a test with a server.
fn with_server<F: Future<Output = ()>>(flags: &[&str], test: impl FnOnce(String) -> F) {
    if e2e::binary::is_etcd() {
        return with_process(flags, test);
    }
    let with_flags = |_, config: Config| {
        flags.iter().fold(config, |config, flag| {
            let (name, value) = flag.split_once('=').expect("a flag has its value after =");
            config.flag(name, value)
        })
    };
    let members = if has_clusters() { 3 } else { 1 };
    let cluster = TestCluster::start_with(members, with_flags).unwrap();
    let follower = (cluster.leader().unwrap() + 1) % members;
    run(test(cluster.endpoints()[follower].trim_start_matches("http://").to_owned()));
}

/// Like [`with_server`], with processes of the binary under test. A `TestCluster` is always Mainstay.
fn with_process<F: Future<Output = ()>>(flags: &[&str], test: impl FnOnce(String) -> F) {
    if has_clusters() {
        let cluster = Cluster::start(3, flags);
        let follower = cluster.leader().1[0];
        return run(test(cluster.members[follower].address().to_string()));
    }
    let server = Server::start(flags);
    run(test(server.address().to_string()));
}

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, test).await.unwrap() });
}
