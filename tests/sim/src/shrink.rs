//! Simplifies a failing seed as far as possible.

use std::time::Duration;

use crate::{
    options::Options,
    runner::{Failure, run_with},
};

/// The simplified failing run.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The disabled options.
    pub without: Vec<String>,
    /// The necessary duration.
    pub duration: Duration,
    /// The failure.
    pub failure: Failure,
}

/// `failure` occurred in a run of `duration`. Disables one option after the other, and keeps it disabled if
/// the run still fails, even in another way. Needs at most one run for each option.
pub fn shrink(mut options: Options, without: &[String], duration: Duration, failure: Failure) -> Shrunk {
    let seed = failure.seed;
    let mut shrunk = Shrunk { without: without.to_vec(), duration: duration.min(failure.after), failure };
    for part in options.parts() {
        let mut less = options.clone();
        less.leave_out(&part);
        if let Err(failure) = run_with(seed, less.clone(), shrunk.duration, false) {
            // Most failures are noticed immediately. Failures in the final phase need a full-length run.
            shrunk.duration = shrunk.duration.min(failure.after);
            shrunk.failure = *failure;
            shrunk.without.push(part);
            options = less;
        }
    }
    shrunk
}
