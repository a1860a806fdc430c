//! Tells whether entries are applied long after they were written. An entry has no time, so whatever measures rates would
//! take the writes that a member has missed for a burst.

use types::Moment;

use super::local::Local;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct CatchingUp {
    /// The highest commit index that a leader has announced, and the same at the last tick.
    announced: u64,
    due: u64,
    /// The last tick at which this member had applied what was due.
    current_at: Option<Moment>,
    until: Moment,
}

impl CatchingUp {
    #[inline]
    pub(super) fn heard(&mut self, commit: u64) {
        self.announced = self.announced.max(commit);
    }

    /// Must be called for each tick, from the time at which the member serves.
    pub(super) fn tick(&mut self, is_in_touch: bool, applied: u64, local: &Local) {
        let timeout = local.config.election_timeout();
        let is_current = applied >= std::mem::replace(&mut self.due, self.announced) && is_in_touch;
        let was_away = local.now.since(*self.current_at.get_or_insert(local.now)) > 3 * timeout;
        // The first messages after a break may be old, and not tell yet how much is missing.
        if was_away || self.is_on(local.now) && !is_current {
            self.until = local.now + timeout;
        }
        if is_current {
            self.current_at = Some(local.now);
        }
    }

    pub(super) fn is_on(&self, now: Moment) -> bool {
        now < self.until
    }
}
