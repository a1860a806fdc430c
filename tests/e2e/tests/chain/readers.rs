//! Readers that follow a cache at different speeds and check each state.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use mainstay_cache::{Cache, Options, Snapshot};
use mainstay_client::{Client, Error, Event, Key, Revision, Value};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::chain::Random;

const READERS: u64 = 5;
/// The limits of the cache's history. They are so small that slow readers fall behind it.
const HISTORY: (Duration, usize) = (Duration::from_secs(5), 100 << 10);

/// Every spec (a desired value) consists of two keys. If only one is visible, half a revision was read.
pub(crate) fn check_pairs(state: &BTreeMap<Key, Value>, at: Revision) {
    let of = |kind: &str| {
        let kind = format!("chain/{kind}/");
        let found = state.iter().filter(|(key, _)| key.starts_with(kind.as_bytes()));
        found.map(|(key, value)| (key[kind.len()..].to_vec(), value.clone())).collect::<Vec<_>>()
    };
    assert_eq!(of("spec"), of("twin"), "half a revision was read at {at}");
}

pub(crate) fn apply(state: &mut BTreeMap<Key, Value>, events: &[Event]) {
    for event in events {
        match event.entry() {
            Some(entry) => drop(state.insert(entry.key.clone(), entry.value.clone())),
            None => drop(state.remove(event.key())),
        }
    }
}

fn state(all: &Snapshot) -> BTreeMap<Key, Value> {
    all.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect()
}

pub(crate) async fn begin(
    client: &Client,
    random: &mut Random,
    over: Arc<AtomicBool>,
) -> Vec<JoinHandle<()>> {
    let cache = Options::new().history(HISTORY.0, HISTORY.1).open(client, "chain/").await.unwrap();
    (0..READERS)
        .map(|slowness| {
            tokio::spawn(read(cache.clone(), slowness, Random(random.below(u64::MAX)), Arc::clone(&over)))
        })
        .collect()
}

async fn read(cache: Cache, slowness: u64, mut random: Random, over: Arc<AtomicBool>) {
    let mut all = cache.any();
    let mut seen = state(&all);
    let mut changed = 0;
    let mut anew = 0;
    let mut follower = cache.follow(all.revision());
    let mut at = all.revision();
    while !over.load(Ordering::Relaxed) {
        match timeout(Duration::from_millis(200), follower.next()).await {
            Err(_) => continue,
            Ok(Ok(changes)) => {
                assert!(changes.revision > at, "revision {} comes after {at}", changes.revision);
                at = changes.revision;
                changed += 1;
                apply(&mut seen, &changes.events);
                check_pairs(&seen, at);
                if random.below(20) == 0
                    && let Ok(all) = cache.exactly(at).await
                {
                    assert_eq!(state(&all), seen, "at revision {at}");
                }
            }
            Ok(Err(Error::Compacted { .. })) => {
                anew += 1;
                all = cache.any();
                (seen, at) = (state(&all), all.revision());
                check_pairs(&seen, at);
                follower = cache.follow(at);
            }
            Ok(Err(error)) => panic!("{error}"),
        }
        if slowness > 0 && random.below(100) == 0 {
            sleep(random.millis(1, 1 + slowness * 2000)).await;
        }
    }
    println!("a reader read {changed} revisions, and restarted {anew} times");
    assert!(changed > 0);
}
