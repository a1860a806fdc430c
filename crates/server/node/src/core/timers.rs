//! The periodic timers of the core thread.

use std::time::Duration;

use types::Moment;

use crate::config::Config;

/// Time between two checks of leases, deadlines and the like.
const HOUSEKEEPING: Duration = Duration::from_millis(500);
/// Time between two removals of old files.
const PURGE: Duration = Duration::from_secs(30);
/// Time before old files are first purged. It is short, because a member that restarts repeatedly must not fill its
/// disk.
const FIRST_PURGE: Duration = Duration::from_secs(2);
/// Maximum number of missed ticks that are replayed after the core was delayed. More would only start an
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
        let missed = now.since(self.next_tick).as_nanos() / self.tick.as_nanos().max(1);
        // The schedule does not shift: a late tick does not lengthen the election timeout.
        self.next_tick = following(self.next_tick, now, self.tick);
        u32::try_from(1 + missed).unwrap_or(u32::MAX).min(TICKS_MADE_UP_MAX)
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
        // The schedule does not shift, so this timer always coincides with a tick, and needs no wake-up of its own.
        *next = following(*next, now, interval);
    }
    due
}

/// The first moment after `now` that lies a multiple of `interval` after `due`.
fn following(due: Moment, now: Moment, interval: Duration) -> Moment {
    let into = now.since(due).as_nanos() % interval.as_nanos().max(1);
    now + interval.saturating_sub(Duration::from_nanos(u64::try_from(into).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ticks_wake_an_idle_core() {
        let mut timers = Timers::new(Moment(0), &Config::new("a", "/nowhere"));
        let mut others = 0;
        for tick in 0..400 {
            assert_eq!(timers.next(), Moment(tick * 100_000_000));
            let late = timers.next() + Duration::from_micros(300);
            timers.ticks_due(late);
            others += u32::from(timers.housekeeping_due(late)) + u32::from(timers.purge_due(late));
        }
        assert_eq!(others, 80 + 2);
    }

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
