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

/// The ratio between two steps of the histogram of delays.
const STEP: f64 = 1.05;
const STEPS: usize = 512;

struct Delays([u64; STEPS]);

impl Delays {
    fn add(&mut self, delay: Duration) {
        let step = (delay.as_micros().max(1) as f64).log(STEP) as usize;
        self.0[step.min(STEPS - 1)] += 1;
    }

    fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The delay at the quantile `part`, in microseconds.
    fn part(&self, part: f64) -> u64 {
        let mut left = (self.count() as f64 * part) as u64;
        let step = self.0.iter().position(|count| {
            let here = left < *count;
            left = left.saturating_sub(*count);
            here
        });
        STEP.powi(step.unwrap_or_default() as i32) as u64
    }
}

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
        let delays = Arc::new(Mutex::new(Delays([0; STEPS])));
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
    fn delays_are_counted_within_five_percent() {
        let mut delays = Delays([0; STEPS]);
        (1..=1000).for_each(|micros| delays.add(Duration::from_micros(micros)));
        assert!((470..=530).contains(&delays.part(0.5)) && (930..=1000).contains(&delays.part(0.99)));
        assert_eq!(sent(b"1700000000000000000 xxx"), Some(1_700_000_000_000_000_000));
    }
}
