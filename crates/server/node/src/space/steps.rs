//! How a worker of a stepped member waits for space: its turn is suspended, on a dedicated thread, until the
//! caller resumes it.

use std::cell::RefCell;

type Wait = Box<dyn Fn() -> bool>;

thread_local! {
    /// Suspends the turn until the caller resumes it. Returns `false` when the member is gone.
    static WAIT: RefCell<Option<Wait>> = const { RefCell::new(None) };
}

/// Makes writes on this thread wait for space by calling `wait`.
pub(crate) fn wait_by(wait: impl Fn() -> bool + 'static) {
    WAIT.set(Some(Box::new(wait)));
}

/// Whether writes on this thread can be suspended.
pub(super) fn are_taken() -> bool {
    WAIT.with_borrow(Option::is_some)
}

/// Waits for the next step. Returns `false` when there will be none.
pub(super) fn wait() -> bool {
    WAIT.with_borrow(|wait| wait.as_ref().is_some_and(|wait| wait()))
}
