//! Records figures of the last half hour, and coarser ones for the member's record.

use std::{
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Instant,
};

use incidents::SAMPLE_STEP;
use os::IgnorePoison;
use serde_json::Value;
use telemetry::metrics;
use webpage::{
    data::unix_ms,
    series::{KEY_METHODS, Ring, STEP, Totals},
};

use crate::{busy::MethodTotals, record::Memory};

fn totals(methods: &[MethodTotals]) -> Totals {
    let m = metrics();
    let requests = || methods.iter().filter(|method| KEY_METHODS.contains(&method.name));
    Totals {
        writes: m.mvcc_put_total.value() + m.mvcc_delete_total.value(),
        reads: m.mvcc_range_total.value(),
        requests: requests().map(|method| method.calls.1).sum(),
        request_seconds: requests().map(|method| method.seconds).sum(),
        syncs: m.disk_wal_fsync_duration_seconds.cumulative(),
        db_bytes: m.mvcc_db_total_size_in_bytes.value(),
    }
}

/// Takes samples on its own thread, which exits when this is dropped.
#[derive(Debug)]
pub(crate) struct History {
    ring: Arc<Mutex<Ring>>,
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl History {
    /// Starts the thread, which calls `sample` for the totals of the methods after each step.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(crate) fn start(
        memory: Arc<Memory>,
        sample: impl Fn() -> Vec<MethodTotals> + Send + 'static,
    ) -> io::Result<History> {
        let ring = Arc::new(Mutex::new(Ring::after(Instant::now(), totals(&[]))));
        let over = Arc::new(AtomicBool::new(false));
        let own = Arc::clone(&ring);
        let ends = Arc::clone(&over);
        let mut coarse = (Instant::now(), totals(&[]));
        let work = move || {
            loop {
                // `drop` ends the wait early. A spurious wakeup only makes a step shorter.
                thread::park_timeout(STEP);
                if ends.load(Ordering::Relaxed) {
                    return;
                }
                let now = totals(&sample());
                if coarse.0.elapsed() >= SAMPLE_STEP {
                    let (begun, before) = std::mem::replace(&mut coarse, (Instant::now(), now.clone()));
                    memory.add_sample((unix_ms(), now.since(&before, begun.elapsed())));
                }
                own.lock().ignore_poison().push(Instant::now(), Some(now));
            }
        };
        let thread = thread::Builder::new().name("history".into()).spawn(telemetry::scope::inherit(work))?;
        Ok(History { ring, over, thread: Some(thread) })
    }

    /// All series, as JSON.
    pub(crate) fn series(&self) -> Value {
        self.ring.lock().ignore_poison().series(Instant::now())
    }

    /// The 99th percentile of the duration of log syncs in the last step; 0 if there were none.
    pub(crate) fn sync_seconds(&self) -> f64 {
        self.ring.lock().ignore_poison().sync_seconds()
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
