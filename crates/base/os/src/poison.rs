//! Locks that stay usable after a thread has panicked while it held them.

use std::sync::{LockResult, PoisonError};

/// Takes the guard of a lock, even if the lock is poisoned.
///
/// The first panic is reported where it happens. A second one, in each thread that needs the lock, would hide it and
/// prevent an orderly stop.
pub trait IgnorePoison<Guard> {
    /// The guard, whether or not an earlier holder has panicked.
    fn ignore_poison(self) -> Guard;
}

impl<Guard> IgnorePoison<Guard> for LockResult<Guard> {
    #[inline]
    fn ignore_poison(self) -> Guard {
        self.unwrap_or_else(PoisonError::into_inner)
    }
}
