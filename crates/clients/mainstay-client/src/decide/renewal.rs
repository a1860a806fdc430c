//! Decides when a lease is renewed, and how long its owner may rely on it.

use std::time::Duration;

/// The owner considers the lease lost a tenth of the TTL before it expires, because clocks do not run at
/// exactly the same speed.
const MARGIN_PART: u32 = 10;
/// The number of renewals in a TTL.
const RENEWALS: u32 = 3;
/// Each attempt times out after half of the remaining time. This gives a slow server time to respond, and leaves time
/// to retry if a member accepts connections but does not respond.
const ATTEMPT_PART: u32 = 2;
/// Each attempt gets at least a twentieth of the TTL, because a server rarely responds in less time.
const ATTEMPT_MIN_PART: u32 = 20;

/// The state of a lease that is kept alive.
#[derive(Clone, Copy, Debug)]
pub struct Renewal {
    /// When the last successful request was sent. The server starts the TTL later, so this errs on the safe side.
    since: Duration,
    ttl: Duration,
}

/// The next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Renew the lease, with this timeout.
    Renew(Duration),
    /// Wait for this time.
    Wait(Duration),
    /// The lease may expire at any moment.
    Lost,
}

impl Renewal {
    /// A lease whose request was sent at `since`.
    #[must_use]
    pub fn new(since: Duration, ttl: Duration) -> Renewal {
        Renewal { since, ttl }
    }

    /// Records a renewal whose request was sent at `since`.
    pub fn renewed(&mut self, since: Duration, ttl: Duration) {
        *self = Renewal { since, ttl };
    }

    /// The time until which the lease is certain to exist.
    #[must_use]
    pub fn until(&self) -> Duration {
        self.since + self.ttl - self.ttl / MARGIN_PART
    }

    /// The next action at the time `now`.
    #[must_use]
    pub fn step(&self, now: Duration) -> Step {
        let due = self.since + self.ttl / RENEWALS;
        let until = self.until();
        if now >= until {
            Step::Lost
        } else if now >= due {
            let left = until - now;
            Step::Renew((left / ATTEMPT_PART).max(self.ttl / ATTEMPT_MIN_PART).min(left))
        } else {
            Step::Wait(due - now)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_gives_up_before_the_server() {
        let secs = Duration::from_secs;
        let mut renewal = Renewal::new(secs(100), secs(30));
        assert_eq!(renewal.step(secs(100)), Step::Wait(secs(10)));
        assert_eq!(renewal.step(secs(111)), Step::Renew(secs(8)));
        renewal.renewed(secs(110), secs(30));
        assert_eq!(renewal.step(secs(119)), Step::Wait(secs(1)));
        assert_eq!(renewal.step(secs(136)), Step::Renew(secs(1)));
        assert_eq!(renewal.step(secs(137)), Step::Lost);
    }

    #[test]
    fn members_that_never_answer_leave_time_for_others() {
        let renewal = Renewal::new(Duration::ZERO, Duration::from_secs(30));
        let mut now = Duration::from_secs(10);
        let mut attempts = Vec::new();
        while let Step::Renew(limit) = renewal.step(now) {
            attempts.push(limit.as_millis());
            now += limit;
        }
        assert_eq!(attempts, [8500, 4250, 2125, 1500, 625]);
    }
}
