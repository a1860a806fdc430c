//! The periodic timers of the core thread.

use std::time::Duration;

use types::Moment;

use crate::config::Config;

/// Time between two checks of leases, deadlines and the like.
const HOUSEKEEPING: Duration = Duration::from_millis(500);
/// Time between two removals of old files.
const PURGE: Duration = Duration::from_secs(30);
/// Time before the first removal. A member that restarts repeatedly must not fill its disk.
const FIRST_PURGE: Duration = Duration::from_secs(2);
/// Maximum number of missed ticks that are made up after the core was delayed. More would only start an
/// unnecessary election.
pub(super) const TICKS_MADE_UP_MAX: u32 = 3;

/// The periodic timers.
#[derive(Debug)]
pub(super) struct Timers {
    tick: Duration,
    next_tick: Moment,
    next_housekeeping: Moment,
    next_purge: Moment,
}

impl Timers {
    pub(super) fn new(now: Moment, config: &Config) -> Timers {
        Timers {
            tick: config.tick,
            next_tick: now + config.tick,
            next_housekeeping: now,
            next_purge: now + FIRST_PURGE,
        }
    }

    /// When the next timer is due.
    pub(super) fn next(&self) -> Moment {
        self.next_tick.min(self.next_housekeeping).min(self.next_purge)
    }

    /// The number of raft ticks that are due.
    pub(super) fn ticks_due(&mut self, now: Moment) -> u32 {
        if now < self.next_tick {
            return 0;
        }
        let tick = self.tick.as_nanos().max(1);
        let late = now.since(self.next_tick).as_nanos();
        // The schedule does not shift: a late tick does not lengthen the election timeout.
        let into = Duration::from_nanos(u64::try_from(late % tick).unwrap_or(0));
        self.next_tick = now + self.tick.saturating_sub(into);
        u32::try_from(1 + late / tick).unwrap_or(u32::MAX).min(TICKS_MADE_UP_MAX)
    }

    pub(super) fn housekeeping_due(&mut self, now: Moment) -> bool {
        due(&mut self.next_housekeeping, now, HOUSEKEEPING)
    }

    pub(super) fn purge_due(&mut self, now: Moment) -> bool {
        due(&mut self.next_purge, now, PURGE)
    }
}

fn due(next: &mut Moment, now: Moment, interval: Duration) -> bool {
    let due = *next <= now;
    if due {
        *next = now + interval;
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_ticks_are_made_up_within_limits() {
        let config = Config::new("a", "/nowhere");
        let mut timers = Timers::new(Moment(0), &config);
        assert_eq!(timers.ticks_due(Moment(99_000_000)), 0);
        assert_eq!(timers.ticks_due(Moment(100_000_000)), 1);
        assert_eq!(timers.ticks_due(Moment(100_000_000)), 0);
        assert_eq!(timers.ticks_due(Moment(400_000_000)), 3);
        assert_eq!(timers.ticks_due(Moment(60_000_000_000)), TICKS_MADE_UP_MAX);
        assert_eq!(timers.next_tick, Moment(60_100_000_000));
        assert_eq!(timers.ticks_due(Moment(60_130_000_000)), 1);
        assert_eq!(timers.next_tick, Moment(60_200_000_000), "a late tick does not shift the next");
    }
}
