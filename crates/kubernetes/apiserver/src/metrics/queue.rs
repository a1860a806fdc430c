//! A work queue with client-go's metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use mainstay_controller::{Backoff, Priority, Queue};
use telemetry::{Counter, Declared, Gauge, Histogram};

const TIMES: &[f64] = &[1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 0.001, 0.01, 0.1, 1.0, 10.0];

#[derive(Debug)]
pub(crate) struct Queues {
    adds: Declared<Counter>,
    depths: Declared<Gauge>,
    waits: Declared<Histogram>,
}

impl Queues {
    pub(super) fn new() -> Queues {
        Queues {
            adds: Declared::counter("workqueue_adds_total", &["name"], "Items that were added."),
            depths: Declared::gauge("workqueue_depth", &["name"], "Items that wait."),
            waits: Declared::histogram(
                "workqueue_queue_duration_seconds",
                TIMES,
                &["name"],
                "Time that due items wait.",
            ),
        }
    }

    /// An empty queue, which replaces an earlier one of this name.
    pub(crate) fn open<K: Ord + Clone>(&self, name: &str, backoff: Backoff) -> MeasuredQueue<K> {
        let depth = self.depths.with(&[name]);
        depth.set(0);
        MeasuredQueue {
            queue: Queue::new(backoff),
            due: BTreeMap::new(),
            adds: self.adds.with(&[name]),
            depth,
            waits: self.waits.with(&[name]),
        }
    }

    pub(super) fn write(&self, page: &mut String) {
        self.adds.write(page);
        self.depths.write(page);
        self.waits.write(page);
    }
}

/// Its methods are those of [`Queue`].
pub(crate) struct MeasuredQueue<K> {
    queue: Queue<K>,
    due: BTreeMap<K, Duration>,
    adds: Arc<Counter>,
    depth: Arc<Gauge>,
    waits: Arc<Histogram>,
}

impl<K: Ord + Clone> MeasuredQueue<K> {
    pub(crate) fn add(&mut self, key: K, priority: Priority, due: Duration) {
        self.count(key.clone(), due);
        self.queue.add(key, priority, due);
    }

    pub(crate) fn retry(&mut self, key: &K, now: Duration) -> Duration {
        let pause = self.queue.retry(key, now);
        self.count(key.clone(), now + pause);
        pause
    }

    pub(crate) fn take(&mut self, now: Duration) -> Option<K> {
        let key = self.queue.take(now)?;
        self.waits.observe(now.saturating_sub(self.due.remove(&key).unwrap_or(now)).as_secs_f64());
        self.depth.set(self.due.len() as i64);
        Some(key)
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.queue.next_due()
    }

    pub(crate) fn done(&mut self, key: &K) {
        self.queue.done(key);
    }

    fn count(&mut self, key: K, due: Duration) {
        self.due.entry(key).and_modify(|earlier| *earlier = due.min(*earlier)).or_insert(due);
        self.adds.inc();
        self.depth.set(self.due.len() as i64);
    }
}
