//! Limits each connection to one batch that the core has not taken yet, because the core's queue has no limit
//! of its own.

use std::sync::Arc;

use node::BatchPermit;
use tokio::sync::Semaphore;

/// Permission for a connection to pass on its next batch.
#[derive(Debug)]
pub(crate) struct BatchPermits(Arc<Semaphore>);

impl BatchPermits {
    pub(crate) fn new() -> BatchPermits {
        BatchPermits(Arc::new(Semaphore::new(1)))
    }

    /// Waits until the core has taken the previous batch.
    pub(crate) async fn come(&self) {
        // The semaphore is never closed.
        if let Ok(permit) = self.0.acquire().await {
            permit.forget();
        }
    }

    /// The turn to pass on with the next batch. [`BatchPermits::come`] must be called first.
    pub(crate) fn next(&self) -> BatchPermit {
        let permits = Arc::clone(&self.0);
        BatchPermit::new(move || permits.add_permits(1))
    }
}
