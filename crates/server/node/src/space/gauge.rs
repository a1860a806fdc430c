//! The free space of the disk, readable by the core without a system call.

use std::{
    sync::{
        Arc, Condvar, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use os::IgnorePoison;
use telemetry::log;

/// Time between two measurements, unless one is requested, or the disk has plenty of space.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The assumed maximum write rate, in bytes per second. With plenty of space, the next measurement comes before the
/// disk could fill at this rate, and at the latest after [`LOOK_EVERY_MAX`].
const FILLING_RATE: u64 = 2 << 30;
const LOOK_EVERY_MAX: Duration = Duration::from_secs(2);
/// Shortest time between two measurements, however many are requested.
const LOOK_PAUSE: Duration = Duration::from_millis(20);

/// Estimated disk space per byte of a key-value pair: one copy in the log, one in the backend, and the unused part of a
/// page.
const BYTES_PER_BYTE_PUT: u64 = 3;

/// How scarce disk space is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// There is enough.
    #[default]
    Ample,
    /// Requests that need space are refused; deletes are accepted.
    Tight,
    /// The reserve is almost used up. Only alarms and requests that may free space are accepted.
    Starved,
    /// A write waits for space, so proposals would not be answered.
    Stalled,
}

/// A handle to the current values; clones share them. By default, there is always enough space.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gauge(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// A `Level`, but never `Stalled`.
    level: AtomicU8,
    /// How many of the bytes put since the start are in the backend.
    flushed: AtomicU64,
    /// Space is low when the total of bytes put, multiplied by [`BYTES_PER_BYTE_PUT`], exceeds this. The last
    /// measurement only includes bytes that were in the backend by then.
    limit: AtomicU64,
    /// Number of writes that wait for space.
    waiting: AtomicUsize,
    /// Whether unneeded parts of the log should be removed.
    trim: AtomicBool,
    looks: Mutex<Looks>,
    wanted: Condvar,
}

impl Default for Shared {
    fn default() -> Self {
        Shared {
            level: AtomicU8::default(),
            flushed: AtomicU64::default(),
            limit: AtomicU64::new(u64::MAX),
            waiting: AtomicUsize::default(),
            trim: AtomicBool::default(),
            looks: Mutex::default(),
            wanted: Condvar::default(),
        }
    }
}

#[derive(Debug, Default)]
struct Looks {
    wanted: bool,
    ended: bool,
}

impl Gauge {
    /// The current level.
    pub(crate) fn level(&self) -> Level {
        if self.0.waiting.load(Ordering::Relaxed) > 0 {
            return Level::Stalled;
        }
        match self.0.level.load(Ordering::Relaxed) {
            0 => Level::Ample,
            1 => Level::Tight,
            _ => Level::Starved,
        }
    }

    /// Whether there is enough space for everything put so far, `put` bytes since the start, although some of
    /// it is not in the backend yet.
    pub(crate) fn has_room_for(&self, put: u64) -> bool {
        put.saturating_mul(BYTES_PER_BYTE_PUT) <= self.0.limit.load(Ordering::Relaxed)
    }

    /// Records that the backend contains the first `put` bytes.
    pub(crate) fn flushed(&self, put: u64) {
        self.0.flushed.store(put, Ordering::Release);
        if self.pause() == LOOK_EVERY {
            self.look_soon();
        }
    }

    /// An estimate of the bytes that can be written before space becomes short.
    pub(crate) fn spare_bytes(&self) -> u64 {
        let used = self.bytes_flushed().saturating_mul(BYTES_PER_BYTE_PUT);
        self.0.limit.load(Ordering::Relaxed).saturating_sub(used)
    }

    /// How long the last measurement stays valid.
    pub(super) fn pause(&self) -> Duration {
        Duration::from_secs(self.spare_bytes() / FILLING_RATE).clamp(LOOK_EVERY, LOOK_EVERY_MAX)
    }

    /// The bytes in the backend. Must be read before the measurement that [`Gauge::looked`] reports.
    pub(super) fn bytes_flushed(&self) -> u64 {
        self.0.flushed.load(Ordering::Acquire)
    }

    /// Records a measurement: with `flushed` bytes in the backend, `spare` more can be written before space
    /// becomes short.
    pub(super) fn looked(&self, flushed: u64, spare: u64) {
        let limit = flushed.saturating_mul(BYTES_PER_BYTE_PUT).saturating_add(spare);
        self.0.limit.store(limit, Ordering::Relaxed);
    }

    /// Requests an early measurement, because much was written or a request was refused.
    pub(crate) fn look_soon(&self) {
        let mut looks = self.looks();
        if !std::mem::replace(&mut looks.wanted, true) {
            self.0.wanted.notify_one();
        }
    }

    /// Whether space has become short since the last call. Unneeded parts of the log should then be removed.
    pub(crate) fn take_trim(&self) -> bool {
        // Checked with a load first, which is cheaper, because this is called in each turn.
        self.0.trim.load(Ordering::Relaxed) && self.0.trim.swap(false, Ordering::Relaxed)
    }

    pub(super) fn set(&self, level: Level) {
        self.0.level.store(level as u8, Ordering::Relaxed);
    }

    pub(super) fn want_trim(&self) {
        self.0.trim.store(true, Ordering::Relaxed);
    }

    /// Counts a write as waiting for space until the returned guard is dropped.
    pub(super) fn begin_waiting(&self) -> WaitingWrite<'_> {
        if self.0.waiting.fetch_add(1, Ordering::Relaxed) == 0 {
            log!(Error, "no space left on the disk; a write is waiting for space, and only reads are served");
        }
        WaitingWrite(self)
    }

    fn looks(&self) -> MutexGuard<'_, Looks> {
        // A poisoned lock is harmless, because any combination of the flags is valid.
        self.0.looks.lock().ignore_poison()
    }

    /// Waits until `pause` has passed, or a measurement is requested. Returns `false` when the member has stopped.
    pub(super) fn wait_for_look(&self, pause: Duration) -> bool {
        let begun = Instant::now();
        let idle = |looks: &mut Looks| !looks.wanted && !looks.ended;
        let waited = self.0.wanted.wait_timeout_while(self.looks(), pause, idle);
        let (mut looks, _) = waited.ignore_poison();
        if let Some(rest) = LOOK_PAUSE.checked_sub(begun.elapsed()) {
            let paused = self.0.wanted.wait_timeout_while(looks, rest, |looks| !looks.ended);
            (looks, _) = paused.ignore_poison();
        }
        looks.wanted = false;
        !looks.ended
    }

    pub(super) fn end_looks(&self) {
        self.looks().ended = true;
        self.0.wanted.notify_all();
    }

    pub(super) fn has_ended(&self) -> bool {
        self.looks().ended
    }
}

/// Counts one waiting write. See [`Gauge::begin_waiting`].
pub(super) struct WaitingWrite<'a>(&'a Gauge);

impl Drop for WaitingWrite<'_> {
    fn drop(&mut self) {
        if self.0.0.waiting.fetch_sub(1, Ordering::Relaxed) == 1 {
            log!(Info, "writes are no longer waiting for space");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_is_measured_often_only_when_it_could_run_out() {
        let gauge = Gauge::default();
        gauge.looked(0, 99 << 30);
        gauge.flushed(1 << 20);
        assert_eq!((gauge.pause(), gauge.looks().wanted), (LOOK_EVERY_MAX, false));
        gauge.flushed(32 << 30);
        assert_eq!((gauge.pause(), gauge.looks().wanted), (Duration::from_secs(1), false));
        gauge.flushed(33 << 30);
        assert_eq!((gauge.pause(), gauge.looks().wanted), (LOOK_EVERY, true));
    }
}
