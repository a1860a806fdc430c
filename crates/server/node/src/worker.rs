//! A worker: a queue of jobs with a handler, which runs either on its own thread or in steps.

use std::{
    io,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use crate::inbox::Inbox;

/// After this time without a job, a thread returns its memory. It is shorter than the pauses of a quiet cluster.
const IDLE: Duration = Duration::from_secs(1);
/// How often a thread lets its handler free what is no longer used.
const TRIM_INTERVAL: Duration = Duration::from_secs(30);

/// Handles the jobs of a worker. The caller decides when: a thread calls the handler as soon as there are jobs, and a
/// simulator calls it in steps of its choice.
pub(crate) trait JobHandler {
    /// One job.
    type Job: Send + 'static;
    /// The stack size of the worker's thread.
    const STACK_BYTES: usize = 2 << 20;

    /// Runs all jobs in `batch` and leaves it empty. Returns `false` when the worker has exited, because of a
    /// stop job or a failure that it has reported. While [`JobHandler::has_more`] is true, this is also
    /// called without jobs.
    fn handle(&mut self, batch: &mut Vec<Self::Job>) -> bool;

    /// Whether there is work to do without new jobs.
    fn has_more(&self) -> bool {
        false
    }

    /// Frees what was not used since the last call. This has no effect on any result.
    fn trim(&mut self) {}
}

/// The sender's half of a worker.
#[derive(Debug)]
pub(crate) struct Worker<J> {
    jobs: Arc<Inbox<J>>,
    thread: Option<thread::JoinHandle<()>>,
}

impl<J> Default for Worker<J> {
    fn default() -> Self {
        Worker { jobs: Arc::default(), thread: None }
    }
}

impl<J: Send + 'static> Worker<J> {
    /// Starts a thread that runs `handler` until it exits.
    ///
    /// # Errors
    /// When the process cannot start another thread.
    pub(crate) fn start<H: JobHandler<Job = J> + Send + 'static>(
        &mut self,
        name: &str,
        handler: H,
    ) -> io::Result<()> {
        let jobs = Arc::clone(&self.jobs);
        let body = move || run(&jobs, handler);
        let thread = thread::Builder::new().name(name.to_string()).stack_size(H::STACK_BYTES);
        self.thread = Some(thread.spawn(telemetry::scope::inherit(body))?);
        Ok(())
    }

    /// The queue of jobs, for handling them without a thread.
    pub(crate) fn jobs(&self) -> Arc<Inbox<J>> {
        Arc::clone(&self.jobs)
    }

    /// Queues a job. If the thread has exited, the job is dropped; the core has already been told of the exit.
    pub(crate) fn send(&self, job: J) {
        let _ = self.jobs.send(job);
    }

    /// Waits for the thread to exit. Returns `false` when it panicked. A stop job must be queued first.
    pub(crate) fn join(&mut self) -> bool {
        self.thread.take().is_none_or(|thread| thread.join().is_ok())
    }
}

fn run<H: JobHandler>(jobs: &Inbox<H::Job>, mut handler: H) {
    let mut batch = Vec::new();
    let mut trimmed = Instant::now();
    let mut timeout = IDLE;
    loop {
        jobs.receive(&mut batch, Some(if handler.has_more() { Duration::ZERO } else { timeout }));
        if trimmed.elapsed() >= TRIM_INTERVAL {
            handler.trim();
            trimmed = Instant::now();
        }
        if batch.is_empty() && !handler.has_more() {
            os::allocator::release_unused();
            timeout = TRIM_INTERVAL.saturating_sub(trimmed.elapsed());
        } else if handler.handle(&mut batch) {
            timeout = IDLE;
        } else {
            return;
        }
    }
}
