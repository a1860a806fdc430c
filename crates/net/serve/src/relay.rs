//! Gives a request woken by another thread the same priority as a request woken by its socket.
//!
//! A busy `LocalSet` runs 30 locally woken tasks for each task that another thread has woken. New connections would
//! then crowd out the requests that another thread has answered. So a task outside of the set repeats these wake-ups.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Wake, Waker},
    thread::{self, ThreadId},
};

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// Repeats wake-ups on the thread that created it.
pub(crate) struct Relay {
    queue: UnboundedSender<Arc<Relayed>>,
    thread: ThreadId,
}

struct Relayed {
    waker: Waker,
    queue: UnboundedSender<Arc<Relayed>>,
    thread: ThreadId,
}

impl Wake for Relayed {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if thread::current().id() == self.thread {
            self.waker.wake_by_ref();
        } else {
            // An error means that the thread has exited.
            let _ = self.queue.send(Arc::clone(self));
        }
    }
}

impl Relay {
    /// Must be called in a single-threaded runtime.
    pub(crate) fn start() -> Relay {
        let (queue, mut woken) = unbounded_channel::<Arc<Relayed>>();
        tokio::spawn(async move {
            while let Some(relayed) = woken.recv().await {
                relayed.waker.wake_by_ref();
            }
        });
        Relay { queue, thread: thread::current().id() }
    }

    /// Runs `work`, and relays its wake-ups from other threads.
    pub(crate) async fn run<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> T {
        let mut known: Option<Arc<Relayed>> = None;
        poll_fn(|context| {
            known.take_if(|relayed| !relayed.waker.will_wake(context.waker()));
            let relayed = known.get_or_insert_with(|| {
                Arc::new(Relayed {
                    waker: context.waker().clone(),
                    queue: self.queue.clone(),
                    thread: self.thread,
                })
            });
            work.as_mut().poll(&mut Context::from_waker(&Arc::clone(relayed).into()))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, pin::pin, rc::Rc};

    use tokio::{
        sync::watch,
        task::{JoinSet, LocalSet, spawn_local, yield_now},
    };

    use super::*;

    /// Counts how many rounds 100 busy tasks complete before 100 requests have each received a reply from another
    /// thread.
    async fn rounds() -> usize {
        let reply = watch::Sender::new(());
        let mut requests = JoinSet::new();
        let mut busy = JoinSet::new();
        let relay = Rc::new(Relay::start());
        let polls = Rc::new(Cell::new(0));
        for _ in 0..100 {
            let mut replied = reply.subscribe();
            let relay = Rc::clone(&relay);
            requests.spawn_local(async move { relay.run(pin!(replied.changed())).await.unwrap_err() });
            let polls = Rc::clone(&polls);
            busy.spawn_local(async move {
                for _ in 0..100 {
                    polls.set(polls.get() + 1);
                    yield_now().await;
                }
            });
        }
        spawn_local(async {}).await.unwrap();
        thread::spawn(move || drop(reply)).join().unwrap();
        requests.join_all().await;
        polls.get() / 100
    }

    #[tokio::test]
    async fn answered_requests_do_not_starve_on_a_busy_thread() {
        let rounds = LocalSet::new().run_until(rounds()).await;
        assert!(rounds < 8, "{rounds}");
    }
}
