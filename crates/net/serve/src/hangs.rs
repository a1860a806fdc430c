//! Holds back clients with certificates after the process has hung, until it has learnt what was revoked meanwhile.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tokio::time::{Instant, sleep};

/// A longer time without a beat is a hang. A command waits longer than this for a member before it gives that up.
const HANG: Duration = Duration::from_secs(2);
/// Clients are served after this time in any case, so that a chore which is stuck cannot take the member down.
const HOLD_MAX: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_millis(10);

/// Tells connections that the process has hung. Without a first [`Hangs::beat`] it never does. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Hangs(Arc<State>);

#[derive(Debug, Default)]
struct State {
    /// The time of the last beat; 0 if there is none.
    beat: AtomicU64,
    /// The number of hangs that are over.
    ended: AtomicU64,
}

/// Milliseconds of the system's clock, because the monotonic one stands still while a machine is suspended.
fn now() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(0)
}

fn is_late(beat: u64, now: u64) -> bool {
    beat != 0 && Duration::from_millis(now.abs_diff(beat)) > HANG
}

impl Hangs {
    /// Must be called several times a second. After a hang, clients wait until `catch_up` has ended.
    pub async fn beat(&self, catch_up: impl Future<Output = ()>) {
        // With one reading of the clock, a hang between the check and the beat is found by the next check.
        let mut time = now();
        if is_late(self.0.beat.load(Ordering::Acquire), time) {
            catch_up.await;
            self.0.ended.fetch_add(1, Ordering::AcqRel);
            time = now();
        }
        self.0.beat.store(time, Ordering::Release);
    }

    fn holds(&self) -> bool {
        is_late(self.0.beat.load(Ordering::Acquire), now())
    }

    /// Whether there is a hang that a connection has not waited for. `seen` is from [`Hangs::wait`], or 0.
    pub(crate) fn is_unseen(&self, seen: u64) -> bool {
        self.holds() || self.0.ended.load(Ordering::Acquire) != seen
    }

    /// Waits until the process has caught up.
    pub(crate) async fn wait(&self) -> u64 {
        let deadline = Instant::now() + HOLD_MAX;
        while self.holds() {
            if Instant::now() >= deadline {
                self.0.beat.store(0, Ordering::Release);
            }
            sleep(RETRY).await;
        }
        self.0.ended.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_wait_from_a_hang_until_the_process_has_caught_up() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let hangs = Hangs::default();
            assert!(!hangs.is_unseen(0));
            hangs.beat(async { unreachable!("there was no hang") }).await;
            hangs.0.beat.fetch_sub(60_000, Ordering::AcqRel);
            hangs.beat(async { assert!(hangs.holds()) }).await;
            assert!(hangs.is_unseen(0), "a connection that slept through the hang is checked too");
            assert_eq!(hangs.wait().await, 1);
        });
    }
}
