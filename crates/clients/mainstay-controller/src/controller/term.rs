//! Processes keys from the queue as long as this process is the leader.

use std::{
    collections::HashMap,
    pin::{Pin, pin},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
    time::Duration,
};

use mainstay_cache::panics::panicked;
use mainstay_client::{Compare, Error, Key};
use tokio::{
    sync::{Notify, watch},
    task::{Id, JoinError, JoinSet},
    time::{Instant, sleep, timeout},
};

use crate::{
    Controller, Failure, Handler, Next, Priority, Queue, Reconcile, Undecodable, Work,
    controller::attempt::attempt,
    deletions::Sequence,
    informer::lock,
    own::Own,
    source::{Enqueue, Source},
};

/// Why a term has ended.
pub(crate) enum End {
    Stopped,
    Lost,
}

pub(crate) struct Term<'a, R> {
    controller: &'a Controller,
    reconciler: Arc<R>,
    fence: Option<Compare>,
    feed: Arc<Feed>,
    running: JoinSet<Result<Next, Failure>>,
    /// The key of each task, and the last deletion before it began.
    keys: HashMap<Id, (Key, Sequence)>,
    /// Set when the controller stops: tasks no longer wait until the informers have seen their writes.
    stopping: watch::Sender<bool>,
}

/// The queue, and a signal that fires when a key is added.
struct Feed {
    begun: Instant,
    queue: Mutex<Queue<Key>>,
    added: Notify,
}

impl Feed {
    fn queue(&self) -> MutexGuard<'_, Queue<Key>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits until one of the informers has stopped.
pub(crate) async fn ended(sources: &[Arc<dyn Source>]) -> Error {
    first_error(sources.iter().map(|source| source.ended()).collect()).await
}

/// Waits until a function of [`Controller::owns`] has panicked. The controller has then missed work.
async fn any_panicked(handlers: &[Handler]) -> Error {
    first_error(handlers.iter().map(|handler| Box::pin(handler.panicked())).collect()).await
}

async fn first_error<F: Future<Output = Error> + ?Sized>(mut ended: Vec<Pin<Box<F>>>) -> Error {
    std::future::poll_fn(|context| {
        let over = ended.iter_mut().find_map(|ended| match ended.as_mut().poll(context) {
            Poll::Ready(error) => Some(error),
            Poll::Pending => None,
        });
        over.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

async fn all_see(sources: &[Arc<dyn Source>], own: &Own) -> Result<(), Error> {
    for source in sources {
        source.sees(own).await?;
    }
    Ok(())
}

impl<'a, R: Reconcile> Term<'a, R> {
    pub(crate) fn new(controller: &'a Controller, reconciler: Arc<R>, fence: Option<Compare>) -> Term<'a, R> {
        let queue = Mutex::new(Queue::new(controller.backoff));
        Term {
            controller,
            reconciler,
            fence,
            feed: Arc::new(Feed { begun: Instant::now(), queue, added: Notify::new() }),
            running: JoinSet::new(),
            keys: HashMap::new(),
            stopping: watch::channel(false).0,
        }
    }

    /// Processes keys until `stop` completes or the leadership is lost. In the latter case running tasks are
    /// cancelled, because another process takes over.
    pub(crate) async fn run(
        mut self,
        mut stop: Pin<&mut impl Future<Output = ()>>,
        lost: impl Future<Output = ()>,
    ) -> Result<End, Error> {
        let controller = self.controller;
        let sources = &controller.sources[..];
        let mut lost = pin!(lost);
        if self.fence.is_some() {
            // The informers must first receive the writes of the previous leader.
            let mut before = Own::default();
            before.begin();
            tokio::select! {
                () = &mut stop => return Ok(End::Stopped),
                () = &mut lost => return Ok(End::Lost),
                seen = all_see(sources, &before) => seen?,
            }
        }
        let enqueue = self.enqueue();
        let handlers: Vec<_> = sources.iter().map(|source| source.listen(Arc::clone(&enqueue))).collect();
        // This follows `listen`, so that no deletion falls between the two.
        let deleted = lock(&controller.deletions).keys();
        deleted.into_iter().for_each(|key| enqueue(key, Priority::Low));
        let mut over = pin!(ended(sources));
        let mut broken = pin!(any_panicked(&handlers));
        loop {
            self.begin();
            let due = self.wait();
            tokio::select! {
                () = &mut stop => break,
                () = &mut lost => return Ok(End::Lost),
                error = &mut over => return Err(error),
                error = &mut broken => return Err(error),
                Some(ended) = self.running.join_next_with_id() => self.finish(ended),
                () = self.feed.added.notified() => {}
                () = sleep(due) => {}
            }
        }
        self.stopping.send_replace(true);
        let drained = timeout(controller.drain, async {
            while let Some(ended) = self.running.join_next_with_id().await {
                self.finish(ended);
            }
        });
        tokio::select! {
            _ = drained => Ok(End::Stopped),
            () = &mut lost => Ok(End::Lost),
        }
    }

    fn enqueue(&self) -> Enqueue {
        let feed = Arc::clone(&self.feed);
        Arc::new(move |key, priority| {
            feed.queue().add(key, priority, feed.begun.elapsed());
            feed.added.notify_one();
        })
    }

    /// Time until the next key is due.
    fn wait(&self) -> Duration {
        let due = if self.running.len() < self.controller.workers {
            self.feed.queue().next_due()
        } else {
            // All workers are busy, so a task has to finish first.
            None
        };
        due.map_or(self.controller.resync, |due| due.saturating_sub(self.feed.begun.elapsed()))
    }

    /// Starts tasks for the keys that are due, while workers are available.
    fn begin(&mut self) {
        while self.running.len() < self.controller.workers {
            let Some(key) = self.feed.queue().take(self.feed.begun.elapsed()) else { return };
            let work = Work::new(key.clone(), self.controller.client.clone(), self.fence.clone());
            let reconciler = Arc::clone(&self.reconciler);
            let sources = self.controller.sources.clone();
            let mut stopping = self.stopping.subscribe();
            let limits = self.controller.limits;
            let last_deletion = lock(&self.controller.deletions).last();
            let task = self.running.spawn(async move {
                let done = attempt(&*reconciler, &work, limits).await;
                // The key stays reserved until the informers have received the writes of this task. Otherwise
                // the next task might use stale data.
                let own = work.into_own();
                tokio::select! {
                    seen = all_see(&sources, &own) => seen?,
                    _ = stopping.wait_for(|stopping| *stopping) => {}
                }
                done
            });
            self.keys.insert(task.id(), (key, last_deletion));
        }
    }

    fn finish(&mut self, ended: Result<(Id, Result<Next, Failure>), JoinError>) {
        let (id, done) = match ended {
            Ok(ended) => ended,
            Err(error) => {
                let id = error.id();
                let reason = match error.try_into_panic() {
                    Ok(panic) => panicked("the reconciler", &*panic),
                    Err(error) => error.to_string(),
                };
                (id, Err(Error::Panicked { reason }.into()))
            }
        };
        let Some((key, last_deletion)) = self.keys.remove(&id) else { return };
        // A key that asks to be processed again is not finished, and the queue ends with the term.
        if matches!(done, Ok(Next::Change)) {
            lock(&self.controller.deletions).remove(&key, last_deletion);
        }
        let now = self.feed.begun.elapsed();
        let mut queue = self.feed.queue();
        match done {
            Ok(next) => {
                queue.done(&key);
                match next {
                    Next::After(time) => queue.add(key, Priority::Normal, now.saturating_add(time)),
                    Next::Change if self.controller.sources[0].has(&key) => {
                        queue.add(key, Priority::Low, now.saturating_add(self.controller.resync));
                    }
                    Next::Change => {}
                }
            }
            Err(error) => {
                let pause = if error.is::<Undecodable>() {
                    // A retry cannot succeed until the value is rewritten, and that write enqueues the key anyway.
                    let pause = self.controller.backoff.longest;
                    queue.done(&key);
                    queue.add(key.clone(), Priority::Normal, now.saturating_add(pause));
                    pause
                } else {
                    queue.retry(&key, now)
                };
                drop(queue);
                self.reconciler.failed(&key, &error, pause);
            }
        }
    }
}
