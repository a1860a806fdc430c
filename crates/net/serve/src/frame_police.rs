//! Detects connections that flood the server with control frames.
//!
//! Resets, pings, settings and window updates cost the client nothing, but the server some microseconds each.
//! Well-behaved clients send them too, so each connection has a credit. Each such frame uses up credit; time
//! and the data sent to the client restore it. A connection that exceeds its credit is closed
//! ([`crate::driver`]).

use tokio::time::Instant;

/// Initial and highest credit of a connection, in frames. An etcd client that ends 10,000 watches at once by
/// resetting their calls stays below it.
pub const CREDIT_MAX: u32 = 16_384;
/// Credit restored per second: four times the number of calls that a busy apiserver cancels.
pub(crate) const CREDIT_PER_SECOND: u32 = 4_096;
/// Initial credit of a connection from an address that misbehaved recently.
pub const CREDIT_SUSPECT: u32 = 1_024;
/// Sending this many bytes to the client restores one frame of credit. A reply thus pays for its request and
/// for the window updates that follow.
const BYTES_PER_FRAME: u64 = 32;
/// Below this credit, a connection is read in small portions, so that other connections on the same thread need not
/// wait for it. This costs well-behaved clients next to nothing.
const CREDIT_TRUSTED: u32 = CREDIT_MAX - 128;
/// How much is read from a trusted connection before other connections get their turn. The last read may exceed the
/// frame limit.
const BUDGET: ReadBudget = ReadBudget { frames: 512, bytes: usize::MAX };
/// The same for connections with less credit.
const BUDGET_SUSPECT: ReadBudget = ReadBudget { frames: 32, bytes: 1 << 10 };

/// Credit is counted in this many parts per frame, so that each microsecond restores a whole number of parts.
const PARTS: u64 = 1_000_000;

/// The credit of one connection.
#[derive(Debug)]
pub(crate) struct FramePolice {
    /// In fractions of a frame.
    credit: u64,
    /// Time up to which credit has been restored.
    credited: Instant,
    /// The totals of the connection at the last check.
    seen: Totals,
}

/// How much is read from a connection before other connections get their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadBudget {
    pub(crate) frames: u32,
    /// Maximum number of bytes in one read.
    pub(crate) bytes: usize,
}

/// Traffic of a connection so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// Control frames, weighted by their cost ([`http2::Counts`]).
    pub(crate) idle: u64,
    /// Bytes sent to the client.
    pub(crate) sent: u64,
}

impl FramePolice {
    /// For a connection with this initial credit.
    pub(crate) fn new(credit: u32, now: Instant) -> FramePolice {
        FramePolice { credit: u64::from(credit) * PARTS, credited: now, seen: Totals::default() }
    }

    /// Updates the credit with the traffic since the last call. Returns whether the credit is exceeded. `now`
    /// is called only when needed.
    pub(crate) fn judge(&mut self, totals: Totals, now: impl FnOnce() -> Instant) -> bool {
        let idle = totals.idle.saturating_sub(self.seen.idle);
        if idle == 0 {
            return false;
        }
        let now = now();
        let time = now.saturating_duration_since(self.credited).as_micros();
        let time = u64::try_from(time).unwrap_or(u64::MAX).saturating_mul(u64::from(CREDIT_PER_SECOND));
        let sent = totals.sent.saturating_sub(self.seen.sent);
        let paid = sent.saturating_mul(PARTS / BYTES_PER_FRAME);
        let full = u64::from(CREDIT_MAX) * PARTS;
        let credit = self.credit.saturating_add(time).saturating_add(paid).min(full);
        let rest = credit.checked_sub(idle.saturating_mul(PARTS));
        (self.credit, self.credited, self.seen) = (rest.unwrap_or(0), now, totals);
        rest.is_none()
    }

    /// How much may be read in one turn.
    pub(crate) fn read_budget(&self) -> ReadBudget {
        let trusted = self.credit >= u64::from(CREDIT_TRUSTED) * PARTS;
        if trusted { BUDGET } else { BUDGET_SUSPECT }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Charges `idle` frames and credits `sent` bytes repeatedly. Returns how many rounds stayed within the
    /// credit.
    fn rounds(credit: u32, every: Duration, idle: u64, sent: u64) -> Option<u32> {
        let start = Instant::now();
        let mut police = FramePolice::new(credit, start);
        let mut totals = Totals::default();
        (1..=3_600_000).find(|round| {
            totals = Totals { idle: totals.idle + idle, sent: totals.sent + sent };
            police.judge(totals, || start + every * *round)
        })
    }

    const MILLI: Duration = Duration::from_millis(1);

    #[test]
    fn well_behaved_clients_are_never_disconnected() {
        for credit in [CREDIT_MAX, CREDIT_SUSPECT] {
            // Cancelled calls: 1,000 and 4,000 per second for an hour.
            assert_eq!(rounds(credit, MILLI, 1, 0), None);
            assert_eq!(rounds(credit, MILLI, 4, 0), None);
            // 1,000 at once.
            assert_eq!(rounds(credit, MILLI * 250, 1_000, 0), None);
            // Two window updates after each reply of 64 bytes, without a pause.
            assert_eq!(rounds(credit, Duration::ZERO, 2, 64), None);
        }
        // 10,000 watches end at once.
        assert_eq!(rounds(CREDIT_MAX, MILLI * 10_000, 10_000, 0), None);
    }

    #[test]
    fn floods_are_detected_soon() {
        let flood = |credit, idle, sent| rounds(credit, MILLI, idle, sent).unwrap();
        // At 100,000 frames per second, the credit of 16,384 frames, plus what is restored meanwhile, lasts 171 ms.
        assert_eq!(flood(CREDIT_MAX, 100, 0), 171);
        assert_eq!(flood(CREDIT_SUSPECT, 100, 0), 11);
        // Each ping is answered with 17 bytes, too few to restore the credit that the ping used.
        assert!(flood(CREDIT_MAX, 100, 1_700) < 400);
        // All frames at once.
        assert_eq!(rounds(CREDIT_MAX, Duration::ZERO, u64::from(CREDIT_MAX) + 1, 0), Some(1));
        assert_eq!(rounds(CREDIT_MAX, Duration::ZERO, u64::MAX / 4_000_000, 0), Some(1));
    }

    #[test]
    fn suspicious_connections_are_read_in_small_portions() {
        let start = Instant::now();
        let mut police = FramePolice::new(CREDIT_SUSPECT, start);
        assert_eq!(police.read_budget(), BUDGET_SUSPECT);
        assert!(!police.judge(Totals { idle: 1, sent: 0 }, || start + Duration::from_secs(5)));
        assert_eq!(police.read_budget(), BUDGET);
        assert!(!police.judge(Totals { idle: 2_000, sent: 0 }, || start + Duration::from_secs(5)));
        assert_eq!(police.read_budget(), BUDGET_SUSPECT);
    }

    #[test]
    fn unchanged_totals_and_backward_clocks_change_nothing() {
        let start = Instant::now();
        let later = start + Duration::from_secs(1);
        let mut police = FramePolice::new(10, later);
        assert!(!police.judge(Totals { idle: 10, sent: 0 }, || start));
        assert!(!police.judge(Totals { idle: 10, sent: 0 }, || panic!("nothing to judge")));
        assert!(police.judge(Totals { idle: 11, sent: 0 }, || start));
    }
}
