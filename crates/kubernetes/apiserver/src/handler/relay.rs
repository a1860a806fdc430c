//! Gives a request woken by another thread the same priority as a request woken by its socket.
//!
//! A busy `LocalSet` runs 30 locally woken tasks for each task that another thread has woken. New connections would
//! then crowd out the requests that the store has answered. So a task outside of the set repeats these wake-ups.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Wake, Waker},
};

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

thread_local! {
    static RELAY: UnboundedSender<Arc<Relayed>> = {
        let (relay, mut woken) = unbounded_channel::<Arc<Relayed>>();
        tokio::spawn(async move {
            while let Some(relayed) = woken.recv().await {
                relayed.waker.wake_by_ref();
            }
        });
        relay
    };
}

struct Relayed {
    waker: Waker,
    relay: UnboundedSender<Arc<Relayed>>,
}

impl Wake for Relayed {
    fn wake(self: Arc<Self>) {
        // An error means that the thread has exited.
        let _ = self.relay.send(Arc::clone(&self));
    }
}

/// Runs work on a network thread, with all its wake-ups relayed.
pub(super) async fn run<T>(mut work: Pin<&mut impl Future<Output = T>>) -> T {
    poll_fn(|context| {
        let relayed = Relayed { waker: context.waker().clone(), relay: RELAY.with(Clone::clone) };
        work.as_mut().poll(&mut Context::from_waker(&Arc::new(relayed).into()))
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, pin::pin, rc::Rc, thread};

    use tokio::{
        sync::watch,
        task::{JoinSet, LocalSet, spawn_local, yield_now},
    };

    use super::*;

    /// Counts how many rounds 100 busy tasks complete before 100 requests have each received a reply from another
    /// thread.
    async fn rounds(is_relayed: bool) -> usize {
        let (reply, mut requests, mut busy) = (watch::Sender::new(()), JoinSet::new(), JoinSet::new());
        let turns = Rc::new(Cell::new(0));
        for _ in 0..100 {
            let (mut replied, turns) = (reply.subscribe(), Rc::clone(&turns));
            requests.spawn_local(async move {
                let wait = pin!(replied.changed());
                drop(if is_relayed { run(wait).await } else { wait.await });
            });
            busy.spawn_local(async move {
                for _ in 0..100 {
                    turns.set(turns.get() + 1);
                    yield_now().await;
                }
            });
        }
        spawn_local(async {}).await.unwrap();
        thread::spawn(move || drop(reply)).join().unwrap();
        requests.join_all().await;
        turns.get() / 100
    }

    #[tokio::test]
    async fn answered_requests_do_not_starve_on_a_busy_thread() {
        let (plain, relayed) =
            LocalSet::new().run_until(async { (rounds(false).await, rounds(true).await) }).await;
        assert!(plain > 20 && relayed < 8, "{plain} and {relayed}");
    }
}
