//! Limits how much a group of replies sends between two polls of the thread's sockets. A client that reads as fast as
//! the server writes would otherwise keep the thread from other connections for milliseconds.

use std::{cell::Cell, future::poll_fn, pin::pin, rc::Rc};

use tokio::{sync::Semaphore, task::spawn_local};

use crate::pause::Pause;

/// A queue that lets a fixed number of bytes pass for each poll of the sockets. It never leaves the thread idle.
pub struct BytePacer(Rc<Allowance>);

struct Allowance {
    per_poll: u32,
    /// A permit for each byte that may still pass. Permits are used up, not returned, so a caller that is not polled
    /// cannot hold up others.
    left: Semaphore,
    is_refilling: Cell<bool>,
}

impl BytePacer {
    /// Must be used on a network thread.
    pub fn new(per_poll: u32) -> BytePacer {
        let left = Semaphore::new(per_poll as usize);
        BytePacer(Rc::new(Allowance { per_poll, left, is_refilling: Cell::new(false) }))
    }

    /// Waits behind earlier callers until `bytes` may pass. More than the allowance of a poll counts as all of it.
    pub async fn wait(&self, bytes: usize) {
        let allowance = &self.0;
        let wanted = u32::try_from(bytes).unwrap_or(u32::MAX).min(allowance.per_poll);
        let mut acquiring = pin!(allowance.left.acquire_many(wanted));
        let acquired = poll_fn(|cx| {
            let polled = acquiring.as_mut().poll(cx);
            if polled.is_pending() && !allowance.is_refilling.replace(true) {
                spawn_local(Rc::clone(allowance).refill());
            }
            polled
        });
        // The semaphore is never closed.
        if let Ok(permits) = acquired.await {
            permits.forget();
        }
    }
}

impl Allowance {
    /// Refills after each poll of the sockets, until no caller waits.
    async fn refill(self: Rc<Self>) {
        loop {
            Pause::take().await;
            self.left.add_permits((self.per_poll as usize).saturating_sub(self.left.available_permits()));
            // Waiting callers get new permits first.
            if self.left.available_permits() > 0 {
                return self.is_refilling.set(false);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::LocalSet;

    use super::*;

    #[tokio::test]
    async fn a_crowd_sends_one_allowance_for_each_poll_and_finishes() {
        let tasks = LocalSet::new();
        let pacer = Rc::new(BytePacer::new(1000));
        let sent = Rc::new(Cell::new(0));
        for size in [250, 300, 1000, 700].repeat(10) {
            let pacer = Rc::clone(&pacer);
            let sent = Rc::clone(&sent);
            tasks.spawn_local(async move {
                for _ in 0..10 {
                    pacer.wait(size).await;
                    sent.set(sent.get() + size);
                }
            });
        }
        let other_connection = async {
            for _ in 0..10 {
                Pause::take().await;
            }
        };
        tasks.run_until(other_connection).await;
        assert!(sent.get() <= 13 * 1000, "{sent:?}");
        tasks.await;
        assert_eq!(sent.get(), 225 * 1000);
    }
}
