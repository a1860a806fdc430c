//! Records figures of the last half hour, in bounded memory.

use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use bytes::Bytes;
use os::IgnorePoison;
use serde_json::{Value, json};
use telemetry::metrics;

/// Time between two samples.
pub(crate) const STEP: Duration = Duration::from_secs(5);
/// Number of samples in half an hour.
const SAMPLES_MAX: usize = 360;

/// Counts since the process started.
#[derive(Clone, Debug, Default)]
struct Totals {
    writes: u64,
    reads: u64,
    /// The histogram of log syncs: the cumulative count for each upper bound in seconds, and the total count.
    syncs: (Vec<(f64, u64)>, u64),
    db_bytes: i64,
}

impl Totals {
    fn now() -> Totals {
        let m = metrics();
        Totals {
            writes: m.mvcc_put_total.value() + m.mvcc_delete_total.value(),
            reads: m.mvcc_range_total.value(),
            syncs: m.disk_wal_fsync_duration_seconds.cumulative(),
            db_bytes: m.mvcc_db_total_size_in_bytes.value(),
        }
    }
}

/// The figures of one step.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Sample {
    /// Per second.
    writes: f64,
    /// Per second.
    reads: f64,
    /// 99th percentile of the duration of log syncs; 0 if there were none.
    sync_seconds: f64,
    db_bytes: i64,
}

/// The samples, oldest first.
#[derive(Debug, Default)]
struct Ring {
    before: Totals,
    samples: VecDeque<Sample>,
    /// All series as JSON, cached for all pages until the next sample.
    encoded: Option<Bytes>,
}

impl Ring {
    fn push(&mut self, now: Totals) {
        let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / STEP.as_secs_f64();
        let sample = Sample {
            writes: rate(now.writes, self.before.writes),
            reads: rate(now.reads, self.before.reads),
            sync_seconds: slowest_of_100(&self.before.syncs, &now.syncs),
            db_bytes: now.db_bytes,
        };
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
        self.before = now;
        self.encoded = None;
    }

    fn text(&mut self) -> Bytes {
        let encoded = self.encoded.take().unwrap_or_else(|| self.json().to_string().into());
        self.encoded = Some(encoded.clone());
        encoded
    }

    /// All series, of equal length. Values before the member started are null.
    fn json(&self) -> Value {
        let missing = SAMPLES_MAX - self.samples.len();
        let series = |of: fn(&Sample) -> f64| -> Vec<Value> {
            let values = self.samples.iter().map(|sample| json!((of(sample) * 1e6).round() / 1e6));
            std::iter::repeat_n(Value::Null, missing).chain(values).collect()
        };
        json!({
            "step": STEP.as_secs(),
            "series": {
                "writes": series(|sample| sample.writes),
                "reads": series(|sample| sample.reads),
                "sync_seconds": series(|sample| sample.sync_seconds),
                "db_bytes": series(|sample| sample.db_bytes as f64),
            },
        })
    }
}

/// The 99th percentile, in seconds, of the observations between two snapshots of a histogram. Like
/// Prometheus, it interpolates linearly within a bucket.
pub(crate) fn slowest_of_100(before: &(Vec<(f64, u64)>, u64), now: &(Vec<(f64, u64)>, u64)) -> f64 {
    let all = now.1.saturating_sub(before.1);
    if all == 0 {
        return 0.0;
    }
    let rank = 0.99 * all as f64;
    let mut bound_below = 0.0;
    let mut count_below = 0.0;
    for (index, (bound, count)) in now.0.iter().enumerate() {
        let earlier = before.0.get(index).map_or(0, |(_, count)| *count);
        let count = count.saturating_sub(earlier) as f64;
        if count >= rank {
            return bound_below
                + (bound - bound_below) * (rank - count_below) / (count - count_below).max(1.0);
        }
        (bound_below, count_below) = (*bound, count);
    }
    bound_below
}

/// Takes samples on its own thread, which exits when this is dropped.
#[derive(Debug)]
pub(crate) struct History {
    ring: Arc<Mutex<Ring>>,
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl History {
    /// Starts the thread, which calls `sample` after each step.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(crate) fn start(sample: impl Fn() + Send + 'static) -> io::Result<History> {
        let ring = Arc::new(Mutex::new(Ring { before: Totals::now(), ..Ring::default() }));
        let over = Arc::new(AtomicBool::new(false));
        let own = Arc::clone(&ring);
        let ends = Arc::clone(&over);
        let work = move || {
            loop {
                // `drop` ends the wait early. A spurious wakeup only makes a step shorter.
                thread::park_timeout(STEP);
                if ends.load(Ordering::Relaxed) {
                    return;
                }
                own.lock().ignore_poison().push(Totals::now());
                sample();
            }
        };
        let thread = thread::Builder::new().name("history".into()).spawn(telemetry::scope::inherit(work))?;
        Ok(History { ring, over, thread: Some(thread) })
    }

    /// All series, as JSON.
    pub(crate) fn text(&self) -> Bytes {
        self.ring.lock().ignore_poison().text()
    }

    /// The 99th percentile of the duration of log syncs in the last step; 0 if there were none.
    pub(crate) fn sync_seconds(&self) -> f64 {
        let ring = self.ring.lock().ignore_poison();
        ring.samples.back().map_or(0.0, |sample| sample.sync_seconds)
    }
}

impl Drop for History {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            // A panic has already been logged.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(n: u64) -> Totals {
        let syncs = (vec![(0.001, 90 * n), (0.002, 100 * n)], 100 * n);
        Totals { writes: 10 * n, reads: 50 * n, syncs, db_bytes: n as i64 }
    }

    #[test]
    fn samples_are_rates_within_a_bound() {
        let mut ring = Ring::default();
        for n in 1..=SAMPLES_MAX as u64 + 5 {
            ring.push(totals(n));
        }
        assert_eq!(ring.samples.len(), SAMPLES_MAX);
        let last = ring.samples.back().unwrap();
        assert_eq!((last.writes, last.reads, last.db_bytes), (2.0, 10.0, SAMPLES_MAX as i64 + 5));
        assert!((last.sync_seconds - 0.0019).abs() < 1e-9, "{}", last.sync_seconds);
    }

    #[test]
    fn series_are_as_long_as_the_ring() {
        let mut ring = Ring::default();
        ring.push(totals(1));
        let json: Value = serde_json::from_slice(&ring.text()).unwrap();
        let writes = json["series"]["writes"].as_array().unwrap();
        assert_eq!(
            (writes.len(), &writes[0], &writes[SAMPLES_MAX - 1]),
            (SAMPLES_MAX, &Value::Null, &json!(2.0))
        );
        let before = ring.text();
        ring.push(totals(3));
        assert_ne!(ring.text(), before, "a new sample is included");
    }

    #[test]
    fn a_quiet_disk_has_no_slowest_sync() {
        assert_eq!(slowest_of_100(&totals(3).syncs, &totals(3).syncs), 0.0);
        let beyond = (vec![(0.001, 0)], 10);
        assert_eq!(
            slowest_of_100(&(vec![(0.001, 0)], 0), &beyond),
            0.001,
            "there is no end to the last bucket"
        );
    }
}
