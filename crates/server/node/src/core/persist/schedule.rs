//! Decides when a batch is sealed, if it is not full and no call waits for it.
//!
//! A commit takes three syncs and rewrites the top of each tree, however few rows it has. The log has already
//! made the rows durable, so the commit is postponed while writes keep arriving. After the last write, the
//! commit follows with about the same delay as in etcd.

use std::time::Duration;

use types::Moment;

/// The deadlines of the batch that is being filled.
#[derive(Debug)]
pub(super) struct Schedule {
    /// When its first change was applied.
    first: Moment,
    /// When entries were last appended to the log; never before `first`.
    last: Moment,
    /// A pause of this length ends the batch.
    interval: Duration,
    /// When the batch ends even without a pause.
    limit: Moment,
}

impl Schedule {
    pub(super) fn new(now: Moment, interval: Duration, busy_interval: Duration) -> Schedule {
        Schedule { first: now, last: now, interval, limit: now + busy_interval }
    }

    pub(super) fn appended(&mut self, at: Moment) {
        self.last = self.last.max(at);
    }

    /// The first turn at or after this moment seals the batch.
    pub(super) fn due(&self) -> Moment {
        (self.last + self.interval).min(self.limit)
    }

    /// The time at which the core must wake up if nothing else wakes it first. Under load the deadline keeps moving, so
    /// slack is added to push it past raft's next tick. It then causes no extra wake-ups.
    pub(super) fn wake(&self) -> Moment {
        let slack = if self.last > self.first { self.interval / 2 } else { Duration::ZERO };
        (self.due() + slack).min(self.limit)
    }

    /// Another append is only likely within half an interval of the last one.
    pub(super) fn append_expected_until(&self) -> Moment {
        self.last.min(self.limit) + self.interval / 2
    }
}
