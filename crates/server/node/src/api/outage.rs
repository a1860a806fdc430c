//! Whether a member can serve, for other threads.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

/// Why a member cannot serve writes and linearizable reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Outage {
    /// It has had no leader for longer than an election takes.
    #[error("it has no leader")]
    NoLeader,
    /// Its disk has not finished a write of the log for as long. It still serves what it can from memory.
    #[error("its disk is stalled")]
    StalledDisk,
}

/// The current outage of a member, if there is one.
#[derive(Debug, Default)]
pub struct Outages(Mutex<Current>);

#[derive(Debug, Default)]
struct Current {
    outage: Option<Outage>,
    waiting: Vec<Waker>,
}

impl Outages {
    /// The outage; `None` while the member can serve.
    pub fn current(&self) -> Option<Outage> {
        self.lock().outage
    }

    /// Waits until [`Outages::current`] differs from `seen`, and returns it. The waiting task is remembered until
    /// the next change, so this is for a few tasks that last, not for each call.
    pub async fn changed(&self, seen: Option<Outage>) -> Option<Outage> {
        poll_fn(|context| {
            let mut current = self.lock();
            if current.outage != seen {
                return Poll::Ready(current.outage);
            }
            if !current.waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                current.waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }

    pub(crate) fn set(&self, outage: Option<Outage>) {
        let waiting = std::mem::replace(&mut *self.lock(), Current { outage, waiting: Vec::new() }).waiting;
        waiting.into_iter().for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, Current> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
