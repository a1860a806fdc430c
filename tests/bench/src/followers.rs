//! Measures the cost and the delay of many readers of one cache that all see every change.
//! `tests/interop/suite/cmd/caches` compares this with the informers of Kubernetes' Go library.

use std::{
    io::{Read, stdin},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::Result;
use mainstay_cache::Cache;
use mainstay_client::Client;
use tokio::time::sleep;

use crate::delays::Delays;

/// The time at which a value was sent, in nanoseconds. Values start with it.
fn sent(value: &[u8]) -> Option<u64> {
    let text = value.split(|byte| *byte == b' ').next()?;
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Prints `ready` when the cache is filled, and prints the delays `seconds` seconds later. Exits when stdin
/// is closed.
pub(crate) fn run(endpoint: &str, prefix: &str, watchers: u64, seconds: u64) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let client = Client::connect(endpoint).await?;
        let cache = Cache::open(&client, prefix).await?;
        let now = cache.any();
        let delays = Arc::new(Mutex::new(Delays::default()));
        for _ in 0..watchers {
            let mut follower = cache.follow(now.revision());
            let delays = Arc::clone(&delays);
            tokio::spawn(async move {
                while let Ok(changes) = follower.next().await {
                    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                    let mut delays = delays.lock().unwrap_or_else(PoisonError::into_inner);
                    for sent in changes.events.iter().filter_map(|event| sent(&event.entry()?.value)) {
                        delays.add(now.saturating_sub(Duration::from_nanos(sent)));
                    }
                }
            });
        }
        println!("ready {}", now.len());
        drop(now);
        sleep(Duration::from_secs(seconds)).await;
        let delays = delays.lock().unwrap_or_else(PoisonError::into_inner);
        println!("{} {} {}", delays.count(), delays.part(0.5), delays.part(0.99));
        // Stay alive until the caller has measured this process.
        stdin().read_to_end(&mut Vec::new())?;
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_begins_with_its_time() {
        assert_eq!(sent(b"1700000000000000000 xxx"), Some(1_700_000_000_000_000_000));
    }
}
