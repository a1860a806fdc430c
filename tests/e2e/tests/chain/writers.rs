//! The writers. Each spec (a desired value) consists of two keys with the same value, written in one transaction.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use mainstay_cache::Cache;
use mainstay_client::{Client, Error, Op, Txn};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::chain::{Random, delays::Delays};

/// A small number, so that writers often write the same key.
const KEYS: u64 = 50;

pub(crate) struct Writers {
    client: Client,
    delays: Arc<Delays>,
    random: Random,
    /// The next value. No value is written twice.
    next: Arc<AtomicU64>,
}

impl Writers {
    pub(crate) fn new(client: &Client, delays: &Arc<Delays>, random: Random) -> Writers {
        Writers { client: client.clone(), delays: Arc::clone(delays), random, next: Arc::default() }
    }

    fn spec(&self, key: u64) -> Txn {
        let value = self.next.fetch_add(1, Ordering::Relaxed);
        self.delays.sends(key, value);
        let put = |kind: &str| Op::put(format!("chain/{kind}/{key}"), value.to_string());
        self.client.txn().then(put("spec")).then(put("twin"))
    }

    /// Writes while there are no other writers.
    pub(crate) async fn one_by_one(&mut self, time: Duration) {
        let begun = Instant::now();
        while begun.elapsed() < time {
            let key = self.random.below(KEYS);
            // The delays of failed writes do not count.
            let _ = self.spec(key).commit().await;
            sleep(Duration::from_millis(2)).await;
        }
    }

    /// Runs several writers at the same time until `over`. Failed writes are ignored.
    pub(crate) async fn all_at_once(mut self, writers: usize, over: Arc<AtomicBool>) -> Vec<JoinHandle<()>> {
        let cache = Cache::open(&self.client, "chain/spec/").await.unwrap();
        let one = |random: Random| {
            let writer = Writers {
                client: self.client.clone(),
                delays: Arc::clone(&self.delays),
                random,
                next: Arc::clone(&self.next),
            };
            tokio::spawn(writer.write(cache.clone(), Arc::clone(&over)))
        };
        (0..writers).map(|_| one(Random(self.random.below(u64::MAX)))).collect()
    }

    async fn write(mut self, cache: Cache, over: Arc<AtomicBool>) {
        while !over.load(Ordering::Relaxed) {
            let key = self.random.below(KEYS);
            let txn = match self.random.below(5) {
                0 => {
                    let delete = |kind: &str| Op::delete(format!("chain/{kind}/{key}"));
                    self.client.txn().then(delete("spec")).then(delete("twin"))
                }
                _ => self.spec(key),
            };
            if let Ok(written) = txn.commit().await
                && self.random.below(10) == 0
            {
                match cache.latest().await {
                    Ok(latest) => assert!(latest.revision() >= written.revision, "the latest state is old"),
                    // `Unsupported` means that the store is available again, but the watch did not recover
                    // within the reader's time limit.
                    Err(Error::Unavailable { .. } | Error::Unsupported { .. }) => {}
                    Err(error) => panic!("{error}"),
                }
            }
            sleep(self.random.millis(5, 50)).await;
        }
    }
}
