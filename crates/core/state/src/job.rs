//! Long-running work proceeds in steps. The parts that may wait for the disk, or do not need `State`, are jobs for
//! another thread.

use bytes::Bytes;
use mvcc::Rows;

use crate::{compare::ValueCheck, rejection::Failure, sort::Sorter};

/// The result of a step.
#[derive(Debug)]
pub enum Step<T> {
    /// More steps remain. Other work may run before the next step.
    More,
    /// The job must be finished, and then passed to the next step.
    Job(Job),
    /// That was the last step.
    Done(T),
}

/// Runs all steps and their jobs without interruption.
pub(crate) fn run_steps<T>(
    mut step: impl FnMut(Option<Job>) -> Result<Step<T>, Failure>,
) -> Result<T, Failure> {
    let mut finished = None;
    loop {
        match step(finished.take())? {
            Step::More => {}
            Step::Job(job) => finished = Some(job.finish()?),
            Step::Done(result) => return Ok(result),
        }
    }
}

/// Work that does not need `State`, so it can be sent to another thread.
pub struct Job(pub(crate) Box<Task>);

pub(crate) enum Task {
    Sort(Sorter),
    Compare(ValueCheck),
    /// Reads the existing row for a put with `ignore_value` or `ignore_lease`.
    Fetch(Rows, Option<Bytes>),
}

impl std::fmt::Debug for Job {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Job")
    }
}

impl Job {
    pub(crate) fn new(task: Task) -> Job {
        Job(Box::new(task))
    }

    /// Handles up to `max` rows, and fewer if they are large. Returns `true` when the job is finished.
    ///
    /// # Errors
    /// `OverBudget`, only for a sort; a fatal error if a row is unreadable.
    pub fn step(&mut self, max: usize) -> Result<bool, Failure> {
        match &mut *self.0 {
            Task::Sort(sorter) => sorter.step(max),
            Task::Compare(check) => check.step(max),
            Task::Fetch(rows, row) => {
                *row = Some(rows.fetch(0)?);
                Ok(true)
            }
        }
    }

    /// Runs all steps.
    pub(crate) fn finish(mut self) -> Result<Job, Failure> {
        while !self.step(usize::MAX)? {}
        Ok(self)
    }
}
