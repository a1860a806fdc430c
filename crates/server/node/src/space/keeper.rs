//! The thread that measures the free space and fills the reserve, so that no other thread must wait for that.

use std::{sync::Arc, thread, time::Duration};

use telemetry::log;
use types::Moment;

use super::{Level, Space, gauge::LOOK_EVERY};
use crate::clock::Clock;

/// Pause between two growth steps while no write waits for the reserve. Growth is slow because a member is
/// already busy in its first seconds.
const GROW_EVERY: Duration = Duration::from_millis(500);

/// Owns the thread, and stops it on drop.
pub(crate) struct Keeper {
    space: Arc<Space>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Keeper {
    /// Starts the thread. If that fails, there are no thresholds, but a full disk is still handled.
    pub(crate) fn start(space: Arc<Space>) -> Keeper {
        let kept = Arc::clone(&space);
        let body = move || {
            let clock = Clock::start();
            let mut grown_at = clock.now();
            let mut pause = LOOK_EVERY;
            while kept.gauge.wait_for_look(pause) {
                kept.tend(&clock, &mut grown_at);
                pause = kept.pause();
            }
        };
        let thread = thread::Builder::new().name("space".into()).spawn(telemetry::scope::inherit(body));
        if let Err(error) = &thread {
            log!(Warn, "cannot start the thread that watches the free space", "error" => error.to_string());
        }
        Keeper { space, thread: thread.ok() }
    }
}

impl Space {
    /// The time until the next measurement.
    fn pause(&self) -> Duration {
        let has_work = self.gauge.level() != Level::Ample || self.lock().held < self.marks.reserve();
        if has_work { LOOK_EVERY } else { self.gauge.pause() }
    }

    /// Measures the free space and grows the reserve. Growth is normally slow. It is fast while space is
    /// short, because writes are refused until the reserve regains its old size.
    pub(crate) fn tend(&self, clock: &Clock, grown_at: &mut Moment) {
        let mut free = self.look();
        while !self.gauge.has_ended()
            && (self.gauge.level() != Level::Ample || clock.now().since(*grown_at) >= GROW_EVERY)
        {
            *grown_at = clock.now();
            if !self.grow(free) {
                return;
            }
            free = self.look();
        }
    }

    /// Called when the member has ended.
    pub(crate) fn end_tending(&self) {
        self.gauge.end_looks();
        self.end();
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.space.gauge.end_looks();
        if let Some(thread) = self.thread.take() {
            // The thread can only panic because of a bug, and the member has ended by now.
            let _ = thread.join();
        }
        self.space.end();
    }
}
