//! Threads for work that grows with the request, so that the network threads never compute for long.
//!
//! Each job has a dedicated thread, but computes only while it holds one of a few permits. It releases
//! its permit whenever it waits, so a slow webhook does not block other jobs.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, LazyLock},
    task::Poll,
    thread,
};

use tokio::{
    runtime::Handle,
    sync::{RwLock, Semaphore, oneshot},
};

use crate::memory::{Memory, Trees};
use kube_model::status::{Result, Status};

/// Number of jobs that compute concurrently, per CPU. With more than one, a short job rarely waits for long jobs.
const PERMITS_PER_PROCESSOR: usize = 2;

static PERMITS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from) * PERMITS_PER_PROCESSOR);

/// Limits how many of the jobs in a lane compete for a permit: at most as many as there are permits. However many jobs the
/// lane holds, other jobs wait behind only a few.
#[derive(Clone, Debug)]
pub(crate) struct Lane(Arc<Semaphore>);

impl Default for Lane {
    fn default() -> Lane {
        Lane(Arc::new(Semaphore::new(*PERMITS)))
    }
}

/// The shared budget for all heavy work.
#[derive(Debug)]
pub(crate) struct Workers {
    /// The runtime that runs the jobs on its blocking threads, and drives their sockets and timers.
    runtime: Handle,
    permits: Arc<Semaphore>,
    trees: Trees,
    /// Each job holds a read lock on this.
    running: Arc<RwLock<()>>,
}

impl Workers {
    pub(crate) fn new(runtime: Handle, memory: &Memory) -> Workers {
        Workers::with_permits(runtime, memory.limits.computing.min(*PERMITS), memory.trees.clone())
    }

    fn with_permits(runtime: Handle, permits: usize, trees: Trees) -> Workers {
        Workers { runtime, permits: Arc::new(Semaphore::new(permits)), trees, running: Arc::default() }
    }

    /// Runs a job on another thread. `bytes` is the memory of its trees, unless a request pays for them. If the caller
    /// stops waiting, the job is dropped at its next await point.
    ///
    /// # Errors
    /// The job's errors, and `InternalError` if it panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        job: impl AsyncFnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.run_in(Vec::new(), bytes, job).await
    }

    /// Like [`Workers::run`]. Before it computes, the job also acquires a permit from each of `lanes`, the narrowest first.
    pub(crate) async fn run_in<T: Send + 'static>(
        &self,
        mut lanes: Vec<Lane>,
        bytes: usize,
        job: impl AsyncFnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let memory = self.trees.reserve(bytes).await?;
        lanes.push(Lane(Arc::clone(&self.permits)));
        let job = async move || {
            let _memory = memory;
            with_permit(&lanes, job()).await
        };
        self.run_beside(job).await
    }

    /// Like [`Workers::run`], but takes no permit and no memory. Use it for work that must not
    /// wait behind requests.
    pub(crate) async fn run_beside<T: Send + 'static>(
        &self,
        job: impl AsyncFnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let runtime = self.runtime.clone();
        let running = Arc::clone(&self.running).read_owned().await;
        let (mut done, result) = oneshot::channel();
        self.runtime.spawn_blocking(move || {
            let ended = runtime.block_on(async {
                tokio::select! {
                    biased;
                    () = done.closed() => None,
                    ended = job() => Some(ended),
                }
            });
            // The caller may have stopped waiting for the result.
            drop((ended.map(|ended| done.send(ended)), running));
        });
        result.await.map_err(|_| Status::internal("the request failed: see the server's log"))?
    }

    /// Waits until no job is running.
    pub(crate) async fn idle(&self) {
        drop(self.running.write().await);
    }
}

/// Polls a future only while it has a permit. Permits are given out in the order in which they were asked for.
async fn with_permit<T>(lanes: &[Lane], work: impl Future<Output = T>) -> T {
    let permit = async || {
        let mut permits = Vec::with_capacity(lanes.len());
        for Lane(lane) in lanes {
            permits.push(lane.acquire().await);
        }
        permits
    };
    let mut work = pin!(work);
    let mut waiting = pin!(None);
    poll_fn(|context| {
        if waiting.is_none() {
            waiting.set(Some(permit()));
        }
        let Some(Poll::Ready(_permit)) = waiting.as_mut().as_pin_mut().map(|permit| permit.poll(context))
        else {
            return Poll::Pending;
        };
        waiting.set(None);
        work.as_mut().poll(context)
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn jobs_that_wait_hold_no_permit() {
        let workers = Workers::with_permits(Handle::current(), 1, Trees::new(0));
        let (sender, receiver) = oneshot::channel();
        let first = workers.run(0, async || receiver.await.map_err(Status::internal));
        let second = workers.run(0, async || Ok(sender.send(thread::current().id()).is_ok()));
        let (first, second) = tokio::join!(first, second);
        assert!(second.unwrap() && first.unwrap() != thread::current().id());
    }

    #[tokio::test]
    async fn a_job_holds_its_part_of_the_budget_while_it_computes() {
        let workers = Workers::with_permits(Handle::current(), 2, Trees::new(12 << 20));
        let left = || (workers.permits.available_permits(), workers.trees.free_bytes());
        let ((begin, begun), (end, ended)) = (oneshot::channel(), mpsc::channel());
        let job = workers.run(1 << 20, async move || Ok(begin.send(()).is_ok() && ended.recv().is_ok()));
        let (job, during) = tokio::join!(job, async {
            begun.await.unwrap();
            (left(), end.send(()).unwrap()).0
        });
        assert_eq!((job.unwrap(), during, left()), (true, (1, 11 << 20), (2, 12 << 20)));
    }

    #[test]
    fn a_job_waits_behind_only_one_of_a_flood() {
        let lane = || Lane(Arc::new(Semaphore::new(1)));
        let permits = lane();
        let order = std::cell::RefCell::new(String::new());
        let [flood, other] = [(); 2].map(|()| [lane(), permits.clone()]);
        let busy = permits.0.try_acquire().unwrap();
        let order = &order;
        let job = |name| {
            let lanes = if name == 'o' { &other } else { &flood };
            Box::pin(with_permit(lanes, async move { order.borrow_mut().push(name) }))
        };
        let mut jobs: Vec<_> = "ffffo".chars().map(job).collect();
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        let mut poll_all = || jobs.retain_mut(|job| job.as_mut().poll(&mut context).is_pending());
        poll_all();
        drop(busy);
        (0..5).for_each(|_| poll_all());
        assert_eq!(*order.borrow(), "fofff");
    }

    #[tokio::test]
    async fn jobs_end_with_their_request_and_can_fail() {
        let workers = Workers::with_permits(Handle::current(), 1, Trees::new(0));
        let ((begin, begun), (alive, dropped)) = (oneshot::channel(), oneshot::channel::<()>());
        let job = workers.run(0, async move || {
            let _held = (alive, begin.send(()));
            std::future::pending::<Result<()>>().await
        });
        tokio::select! {
            _ = job => panic!("it never ends"),
            _ = begun => {}
        }
        assert!(dropped.await.is_err());
        assert_eq!(workers.run::<()>(0, async || panic!("a bug")).await.unwrap_err().code, 500);
        assert_eq!(workers.permits.available_permits(), 1);
    }
}
