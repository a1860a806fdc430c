//! Non-interference: keys that a user may not read have no influence on any answer to that user.
//!
//! Root sends the same requests to two members, except that keys hidden from a user have different names and values, of
//! equal length. Both members must answer all requests of that user with the same bytes, over gRPC and the JSON
//! gateway, with and without credentials. This includes errors and the events of watches. Also, without permission to
//! write a key, the user must not be able to change that key or even its revision.
//!
//! Only fields that depend on clocks (the remaining time of a lease) or on the layout of the file (`Status`)
//! are ignored. Keys that the user may write but not read have equal names and different values, because the
//! count of a deletion reveals their names. A key that the user may read must be equal in every respect,
//! including its lease.
//!
//! The members run the full stack: HTTP/2 and HTTP/1.1 connections, decoding, validation, tokens, and the core with its
//! log on a simulated disk. A case is one request of the user, sent to both. To run more cases, or to repeat a seed:
//! `NONINTERFERENCE_CASES=10000000 cargo test -p rpc --release noninterference`, `NONINTERFERENCE_SEED=17 ...`.
//!
//! To check the test itself, permission checks were removed one at a time, and the test detected each removal
//! within 20,000 cases. These were the checks for counts, for the previous value of a put or a deletion, for
//! compares, for nested transactions, for the end of a watched range, for the keys of a lease, for revoking a
//! lease, and for attaching a key to a lease. Removing the last check leaks nothing; it is detected because
//! the user may not attach a key to a lease that holds keys the user cannot write.

mod compare;
mod keys;
mod policy;
mod requests;
mod rng;
mod script;
mod side;
mod watching;
mod world;

use std::{env, thread};

use rng::Rng;
use world::World;

/// Number of cases of a full run, which the step `rust` of `.ci/long` requests.
const FULL_CASES: u64 = 25_000;
/// Number of `World`s (sets of permissions and requests) that run on the same two members, one after the other.
const WORLDS_PER_LIFE: usize = 12;
/// The same if no number of cases is requested. Then each pair runs only once.
const WORLDS_PER_SHORT_LIFE: usize = 3;
/// Number of pairs of members that run at the same time. Each pair waits for half of its time.
const PAIRS: usize = 4;

fn number(name: &str) -> Option<u64> {
    env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number")))
}

#[test]
fn hidden_keys_have_no_influence() {
    let (cases, worlds) =
        number("NONINTERFERENCE_CASES").map_or((1, WORLDS_PER_SHORT_LIFE), |cases| (cases, WORLDS_PER_LIFE));
    let only = number("NONINTERFERENCE_SEED");
    let mut seeds = 0..;
    let mut done = only.map_or_else(Totals::default, |seed| life(&[seed]));
    while only.is_none() && done.cases < cases {
        let lives: Vec<_> = (0..PAIRS)
            .map(|_| {
                let seeds: Vec<u64> = seeds.by_ref().take(worlds).collect();
                thread::spawn(move || life(&seeds))
            })
            .collect();
        for running in lives {
            done.add(&running.join().expect("no answer differs"));
        }
    }
    println!("{done:?}");
    let Totals { cases: asked, granted, events, attached, blind_deletions, .. } = done;
    assert!(granted * 3 > asked, "of {asked} requests only {granted} were granted");
    assert!(events * 20 > asked, "{asked} requests and only {events} responses of watches");
    // If these cases were rarer, a missing permission check might go unnoticed.
    if only.is_none() && asked >= FULL_CASES {
        assert!(
            attached > 100 && blind_deletions > 10,
            "{attached} keys attached, {blind_deletions} blind deletions"
        );
    }
}

/// Counts of a run, to check that it covers enough.
#[derive(Debug, Default)]
struct Totals {
    worlds: u64,
    cases: u64,
    /// Cases that used the JSON gateway.
    json: u64,
    /// Cases that were answered without an error.
    granted: u64,
    /// Responses on watch streams.
    events: u64,
    /// Keys that the user has attached to leases.
    attached: u64,
    /// Deletions with previous values, of keys that the user may write but not read.
    blind_deletions: u64,
}

impl Totals {
    fn add(&mut self, other: &Totals) {
        self.worlds += other.worlds;
        self.cases += other.cases;
        self.json += other.json;
        self.granted += other.granted;
        self.events += other.events;
        self.attached += other.attached;
        self.blind_deletions += other.blind_deletions;
    }
}

/// Starts two members, and runs one `World` per seed on them.
fn life(seeds: &[u64]) -> Totals {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let mut totals = Totals::default();
        let mut sides = [side::Side::start().await, side::Side::start().await];
        let mut start = 1;
        for &seed in seeds {
            let name = format!("seed {seed} of the run that began with {}", seeds[0]);
            start = World::new(Rng::new(seed), name, start).run(&mut sides, &mut totals).await;
            totals.worlds += 1;
        }
        for side in sides {
            side.stop();
        }
        totals
    })
}
