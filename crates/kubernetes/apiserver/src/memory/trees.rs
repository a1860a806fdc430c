//! Memory for large decoded objects. It is held only while the server works, so requests can wait for it.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use kube_model::status::{Result, Status};

/// The size of a permit, in bytes.
const UNIT: usize = 64 << 10;

/// Clones share the budget. A job that needs more than all of it takes all of it, and so runs alone.
#[derive(Clone, Debug)]
pub(crate) struct Trees {
    free: Arc<Semaphore>,
    permits: u32,
}

impl Trees {
    pub(crate) fn new(bytes: usize) -> Trees {
        let permits = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX);
        Trees { free: Arc::new(Semaphore::new(permits as usize)), permits }
    }

    fn permits_for(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX).min(self.permits)
    }

    /// Waits behind earlier callers. A caller must not hold any of this memory, or two could wait for each other.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit> {
        Arc::clone(&self.free).acquire_many_owned(self.permits_for(bytes)).await.map_err(Status::internal)
    }

    /// Enlarges a reservation, if the memory is free and no caller waits for it.
    pub(super) fn try_grow(&self, held: &mut Option<OwnedSemaphorePermit>, bytes: usize) -> bool {
        let has = held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = self.permits_for(bytes).saturating_sub(u32::try_from(has).unwrap_or(u32::MAX));
        let Ok(more) = Arc::clone(&self.free).try_acquire_many_owned(missing) else { return false };
        match held {
            Some(held) => held.merge(more),
            None => *held = Some(more),
        }
        true
    }

    #[cfg(test)]
    pub(crate) fn free_bytes(&self) -> usize {
        self.free.available_permits() * UNIT
    }
}
