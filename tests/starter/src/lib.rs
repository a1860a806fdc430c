//! Starts, watches and stops the processes of tests and benchmarks.
//!
//! - A [`Process`] has a log, is polled until it is ready, and is killed when it is dropped.
//! - [`child`] has the steps that it is made of, for callers that need the pipes of a process.
//! - [`ports`] chooses ports, and [`usage`] reads CPU time and memory.
//!
//! This crate knows no flags and depends on none of our crates, so that the tests of any crate can use it.
//! `tests/interop/starter` does the same in Go.

pub mod child;
pub mod ports;
mod process;
pub mod usage;

use std::{
    thread,
    time::{Duration, Instant},
};

pub use process::{NotReady, Process, assert_no_panic};
pub use rustix::process::Signal;

/// The interval of [`poll`].
const INTERVAL: Duration = Duration::from_millis(2);

/// Calls `check` repeatedly until it returns a value, for at most `timeout`.
pub fn poll<T>(timeout: Duration, check: impl FnMut() -> Option<T>) -> Option<T> {
    poll_every(INTERVAL, timeout, check)
}

/// Like [`poll`], for a check that is too costly to repeat at once.
pub fn poll_every<T>(
    interval: Duration,
    timeout: Duration,
    mut check: impl FnMut() -> Option<T>,
) -> Option<T> {
    let begun = Instant::now();
    loop {
        match check() {
            None if begun.elapsed() < timeout => thread::sleep(interval),
            answer => return answer,
        }
    }
}
