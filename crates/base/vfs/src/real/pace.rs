//! Decides whether a large write should bypass the page cache.
//!
//! A direct write saves CPU time, but needs additional trips to the disk before the sync. That pays off when a write is
//! large because data arrives quickly. When it is large because the disk was slow, the trips make the next write larger
//! still, and the writer stalls several times as long as the disk did.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// Below this rate, which is 32 MB a second, the page cache needs only a small share of a processor.
const DIRECT_BYTES_PER_MICRO_MIN: u64 = 32;

/// How long the writer of a file waits for the disk, in microseconds.
#[derive(Default)]
pub(super) struct Pace {
    /// For the direct writes since the last sync.
    writing: AtomicU64,
    /// For the last sync, and the direct writes that it covered.
    last_batch: AtomicU64,
}

impl Pace {
    pub(super) fn record_direct_write(&self, took: Duration) {
        self.writing.fetch_add(took.as_micros() as u64, Relaxed);
    }

    pub(super) fn record_sync(&self, took: Duration) {
        self.last_batch.store(self.writing.swap(0, Relaxed) + took.as_micros() as u64, Relaxed);
    }

    /// Assumes that the `bytes` have arrived while the writer waited for the last batch.
    pub(super) fn favours_direct(&self, bytes: usize) -> bool {
        bytes as u64 / DIRECT_BYTES_PER_MICRO_MIN >= self.last_batch.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_batch_sends_the_next_one_through_the_page_cache() {
        let pace = Pace::default();
        for (write_ms, sync_ms, next_mib, is_direct) in
            [(5, 5, 1, true), (5, 100, 1, false), (100, 5, 1, false), (0, 5, 1, true), (50, 50, 8, true)]
        {
            pace.record_direct_write(Duration::from_millis(write_ms));
            pace.record_sync(Duration::from_millis(sync_ms));
            assert_eq!(pace.favours_direct(next_mib << 20), is_direct, "after {write_ms} + {sync_ms} ms");
        }
    }
}
