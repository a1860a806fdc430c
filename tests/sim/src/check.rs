//! The checkers. They know the order of the log, so they need not search: each answer is compared with a
//! model of the store at that position of the log. The model is independent of the product's code.

pub(crate) mod alarms;
mod asks;
pub(crate) mod fates;
pub(crate) mod history;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod model;
pub(crate) mod raft;
pub(crate) mod range;
pub(crate) mod space;
pub(crate) mod users;
pub(crate) mod watch;

/// A violation of a guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation(pub(crate) String);

pub(crate) type Checked = Result<(), Violation>;

/// Ends the run with a violation.
pub(crate) fn violation<T>(what: impl Into<String>) -> Result<T, Violation> {
    Err(Violation(what.into()))
}
