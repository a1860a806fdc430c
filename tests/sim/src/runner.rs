//! Runs one seed and returns the result.

use std::{
    collections::BTreeMap,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use crate::{
    options::{Options, SECOND},
    world::World,
};

/// The result of a successful run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// A hash over all events, which is equal for equal seeds.
    pub trace: u64,
    /// Number of events.
    pub events: u64,
    /// Simulated time, including the final phase.
    pub simulated: Duration,
    /// Number of answers that were compared with the model.
    pub checked: u64,
    /// Counters of calls, faults and other events by kind.
    pub counters: BTreeMap<&'static str, u64>,
}

/// A failed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// Simulated time before the failure.
    pub after: Duration,
    /// The description of the failure.
    pub what: String,
    /// The options derived from the seed.
    pub options: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { seed, after, what, options } = self;
        write!(f, "seed {seed}, after {:.3} s: {what}\n{options}", after.as_secs_f64())
    }
}

/// Runs `seed` for this simulated time. Then ends all faults and checks that the cluster recovers.
///
/// # Errors
/// A violation found by a checker, or a panic of the product.
pub fn run(seed: u64, duration: Duration) -> Result<Report, Box<Failure>> {
    run_with(seed, Options::of(seed), duration, false)
}

/// Like `run`, with the caller's options. `verbose` prints each event.
///
/// # Errors
/// Like [`run`].
pub fn run_with(
    seed: u64,
    options: Options,
    duration: Duration,
    verbose: bool,
) -> Result<Report, Box<Failure>> {
    let text = format!("{options:?}");
    let mut world = World::new(seed, options);
    world.trace.verbose = verbose;
    let until = duration.as_nanos() as u64;
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        while world.now < until && !world.over {
            let next = (world.now + 10 * SECOND).min(until);
            world.run_until(next)?;
            world.move_watcher();
        }
        if world.over { Ok(()) } else { world.settle() }
    }));
    let what = match outcome {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(violation.0),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no text");
            Some(format!("panic: {text}"))
        }
    };
    let simulated = Duration::from_nanos(world.now);
    if let Some(what) = what {
        return Err(Box::new(Failure { seed, after: simulated, what, options: text }));
    }
    let mut counters = world.counters.clone();
    counters.insert("term with a leader", world.raft.terms_led() as u64);
    counters.insert("lease expired", world.leases.expired);
    counters.insert("lock taken", world.locks.acquired);
    counters.insert("revision", world.history.model.revision as u64);
    Ok(Report {
        seed,
        trace: world.trace.hash(),
        events: world.trace.events(),
        simulated,
        checked: world.history.checked,
        counters,
    })
}
