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
mod proxies;
mod recipes;
mod services;
mod sessions;
mod tls;
mod watches;

use e2e::PATIENCE;
use mainstay_client::{Client, Settings};
use mainstay_server::{Config, TestCluster};

/// A client whose timeouts are long enough for a slow machine.
async fn connect(endpoints: &str) -> Client {
    Client::connect(Settings::new([endpoints]).timeout(PATIENCE)).await.unwrap()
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

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(PATIENCE, test).await.unwrap() });
}
