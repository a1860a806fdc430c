//! The core's clock, which is read once per turn.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use types::Moment;

/// The source of the core's time.
#[derive(Clone, Debug)]
pub(crate) enum Clock {
    /// The monotonic clock of this process, zero at its start.
    System {
        /// The moment that counts as zero.
        start: Instant,
    },
    /// A clock that a simulator sets.
    Manual(ManualClock),
}

impl Clock {
    /// A clock that starts at zero.
    pub(crate) fn start() -> Clock {
        Clock::System { start: Instant::now() }
    }

    pub(crate) fn now(&self) -> Moment {
        match self {
            Clock::System { start } => Moment(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX)),
            Clock::Manual(clock) => clock.now(),
        }
    }

    /// A moment of this clock as an `Instant`.
    pub(crate) fn instant(&self, moment: Moment) -> Instant {
        match self {
            Clock::System { start } => *start + Duration::from_nanos(moment.0),
            Clock::Manual(clock) => clock.instant(moment),
        }
    }

    /// The inverse of [`Clock::instant`]. Earlier times count as zero.
    pub(crate) fn moment(&self, instant: Instant) -> Moment {
        let since = instant.saturating_duration_since(self.instant(Moment(0)));
        Moment(u64::try_from(since.as_nanos()).unwrap_or(u64::MAX))
    }

    /// The wall clock, in milliseconds since 1970. Only for ids and statistics, never for decisions.
    pub(crate) fn unix_ms(&self) -> u64 {
        match self {
            Clock::System { .. } => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
            }
            Clock::Manual(clock) => clock.0.unix_ms.load(Ordering::Relaxed),
        }
    }
}

/// A clock that only moves when it is set. All clones share the same time.
#[derive(Clone, Debug)]
pub struct ManualClock(Arc<Time>);

#[derive(Debug)]
struct Time {
    zero: Instant,
    nanos: AtomicU64,
    unix_ms: AtomicU64,
}

impl Default for ManualClock {
    fn default() -> Self {
        let nanos = AtomicU64::default();
        let unix_ms = AtomicU64::default();
        ManualClock(Arc::new(Time { zero: Instant::now(), nanos, unix_ms }))
    }
}

impl ManualClock {
    /// Sets the monotonic clock, which must not go back, and the wall clock, which may.
    pub fn set(&self, now: Moment, unix_ms: u64) {
        self.0.nanos.store(now.0, Ordering::Relaxed);
        self.0.unix_ms.store(unix_ms, Ordering::Relaxed);
    }

    /// The monotonic clock.
    pub fn now(&self) -> Moment {
        Moment(self.0.nanos.load(Ordering::Relaxed))
    }

    /// The value that [`crate::Peers::active_since`] returns for a moment of this clock. Only differences
    /// between such values have a meaning.
    pub fn instant(&self, moment: Moment) -> Instant {
        self.0.zero + Duration::from_nanos(moment.0)
    }
}
