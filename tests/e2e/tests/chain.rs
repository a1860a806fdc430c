//! Tests the whole chain on a cluster of three members: writers, store, caches, informers, and controllers
//! with an elected leader.
//!
//! A random plan of faults, derived from a seed, kills and pauses members, disconnects members and
//! clients, compacts history that a disconnected cache needs, and restores the cluster from a snapshot.
//! Readers must see all changes in order and never half a revision. A former leader must not write. At the
//! end all state must agree.
//!
//! ```sh
//! cargo test -p e2e --test main chain::  # 15 seconds of faults
//! # Long run. CHAIN_SEED repeats a plan.
//! CHAIN_MINUTES=30 cargo test -p e2e --test main chain:: -- --nocapture
//! ```

mod audit;
mod controllers;
mod delays;
mod faults;
mod members;
mod network;
mod readers;
mod writers;

use std::{
    env,
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use mainstay_client::{Client, Settings};
use tokio::{sync::watch, task::JoinHandle, time::sleep};

use crate::chain::{audit::Audit, delays::Delays, members::Members, network::Network, writers::Writers};

/// Number of controllers. They have the client numbers 1 to 3, so that each can be disconnected; all other
/// clients have 0.
const CONTROLLERS: usize = 3;
const WRITERS: usize = 20;
const FAULTS: Duration = Duration::from_secs(15);

/// Reads a number from the environment.
fn number(name: &str) -> Option<u64> {
    env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

/// A random number generator (splitmix64).
#[derive(Clone, Debug)]
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    fn millis(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }
}

#[test]
fn every_controller_converges() {
    if e2e::binary::is_etcd() {
        return;
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let seed = number("CHAIN_SEED").unwrap_or(now);
    let time = number("CHAIN_MINUTES").map_or(FAULTS, |minutes| Duration::from_secs(60 * minutes));
    println!("CHAIN_SEED={seed}, {time:?} of faults");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(run(Random(seed), time));
}

async fn connect(network: &Arc<Network>, who: usize) -> Client {
    let endpoints = network.open(who).await;
    Client::connect(Settings::new(endpoints).timeout(Duration::from_secs(5))).await.unwrap()
}

async fn run(mut random: Random, time: Duration) {
    let network = Network::new().await;
    let shared = Arc::clone(&network);
    let mut members = tokio::task::spawn_blocking(move || Members::start(shared)).await.unwrap();
    let writing = connect(&network, 0).await;
    // The checks at the end wait as long as necessary.
    let client = writing.timeout(2 * e2e::TIMEOUT);

    let delays = Arc::new(Delays::default());
    let over = Arc::new(AtomicBool::new(false));
    let audit = Audit::begin(&client).await;
    let (stop, _) = watch::channel(false);
    let mut controllers = Vec::new();
    for who in 1..=CONTROLLERS {
        let client = connect(&network, who).await;
        controllers.push(controllers::begin(&network, &client, who, &delays, stop.subscribe()).await);
    }
    let readers = readers::begin(&client, &mut random, Arc::clone(&over)).await;

    let mut writers = Writers::new(&writing, &delays, Random(random.below(u64::MAX)));
    writers.one_by_one(time / 10).await;
    delays.print("idle");
    let writing = writers.all_at_once(WRITERS, Arc::clone(&over)).await;
    sleep(time / 10).await;
    delays.print("under load");

    let compacting = audit.compact(&client, Random(random.below(u64::MAX)), Arc::clone(&over));
    let plan = Random(random.below(u64::MAX));
    // Killing and starting members blocks.
    let members = tokio::task::spawn_blocking(move || {
        faults::make(&mut members, plan, time);
        members
    });
    let members = members.await.unwrap();
    over.store(true, std::sync::atomic::Ordering::Relaxed);
    all(writing).await;
    all(vec![compacting]).await;

    audit::converges(&client, &controllers).await;
    all(readers).await;
    audit.end(&client).await;
    stop.send_replace(true);
    all(controllers.into_iter().map(|controller| controller.task).collect()).await;
    drop(members);
}

/// Waits for tasks, and propagates their panics.
async fn all(tasks: Vec<JoinHandle<()>>) {
    for task in tasks {
        tokio::time::timeout(2 * e2e::TIMEOUT, task).await.expect("a task does not end").unwrap();
    }
}
