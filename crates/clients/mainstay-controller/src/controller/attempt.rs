//! One call of a reconciler, which may hang or panic.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    task::Poll,
    time::Duration,
};

use mainstay_cache::panics::panicked;
use mainstay_client::Error;
use tokio::time::{Instant, sleep};

use crate::{Failure, Next, Reconcile, Work};

/// The failure of a call that was cancelled because of [`Controller::timeout`](crate::Controller::timeout).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the reconciler did not finish within {limit:?}, and was cancelled")]
#[non_exhaustive]
pub struct TimedOut {
    /// The time limit.
    pub limit: Duration,
}

/// How long a call may run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Until it is first reported.
    pub(crate) slow_after: Duration,
    /// Until it is cancelled.
    pub(crate) timeout: Duration,
}

/// Calls the reconciler. A panic and a timeout are failures like any other, so the caller still learns of the writes.
pub(crate) async fn attempt(
    reconciler: &impl Reconcile,
    work: &Work,
    limits: Limits,
) -> Result<Next, Failure> {
    // The block also moves a panic in `reconcile` itself, before its future exists, into `poll`.
    let mut call = pin!(async { reconciler.reconcile(work).await });
    let contained = poll_fn(|context| {
        catch_unwind(AssertUnwindSafe(|| call.as_mut().poll(context))).unwrap_or_else(|panic| {
            Poll::Ready(Err(Error::Panicked { reason: panicked("the reconciler", &*panic) }.into()))
        })
    });
    let begun = Instant::now();
    let reports = async {
        loop {
            sleep(limits.slow_after.max(begun.elapsed())).await;
            reconciler.slow(work.key(), begun.elapsed());
        }
    };
    tokio::select! {
        biased;
        done = contained => done,
        () = sleep(limits.timeout) => Err(TimedOut { limit: limits.timeout }.into()),
        never = reports => never,
    }
}
