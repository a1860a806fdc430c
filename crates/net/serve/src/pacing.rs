//! Lets a network thread begin only a few costly things between two polls of its sockets. After a restart, thousands
//! of handshakes and watches arrive within a second, and lease renewals must not wait for all of them.

use std::rc::Rc;

use tokio::{sync::Semaphore, task::JoinSet};

use crate::pause::Pause;

/// A queue that lets a fixed number of callers pass for each poll of the sockets. Clones share it.
#[derive(Clone)]
pub(crate) struct Pacer(Rc<Semaphore>);

impl Pacer {
    pub(crate) fn new(per_poll: usize) -> Pacer {
        Pacer(Rc::new(Semaphore::new(per_poll)))
    }

    /// Waits behind earlier callers. The caller must be polled whenever it is woken, or it holds up the others.
    pub(crate) async fn wait(&self) {
        let _permit = self.0.acquire().await;
        Pause::take().await;
    }

    /// Like [`Pacer::wait`], in a separate task. A request is not polled while its connection is stuck.
    pub(crate) async fn wait_apart(&self) {
        let pacer = self.clone();
        let mut task = JoinSet::new();
        task.spawn_local(async move { pacer.wait().await });
        task.join_next().await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::task::{LocalSet, spawn_local};

    use super::*;

    #[tokio::test]
    async fn a_later_request_overtakes_a_crowd_of_watches() {
        let tasks = LocalSet::new();
        let begun = Rc::new(Cell::new(0));
        let pacer = Pacer::new(4);
        for _ in 0..1000 {
            let pacer = pacer.clone();
            let begun = Rc::clone(&begun);
            tasks.spawn_local(async move {
                pacer.wait_apart().await;
                begun.set(begun.get() + 1);
            });
        }
        let request = async {
            // Each step of the request goes to the back of the thread's queue.
            for _ in 0..10 {
                spawn_local(async {}).await.unwrap();
            }
        };
        tasks.run_until(request).await;
        assert!(begun.get() < 100, "{begun:?}");
        tasks.await;
        assert_eq!(begun.get(), 1000);
    }
}
