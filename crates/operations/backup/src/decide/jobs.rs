//! The queue of writes to the target. A failed delta is retried before the next write starts.

use std::{collections::VecDeque, sync::Arc};

use super::{
    catalogue::State,
    delta::Builder,
    names::{DeltaName, Lineage},
    time::Time,
};

/// Small deltas are merged when they reach this number or total size. Otherwise there would be one delta for every
/// second, which makes targets slow.
const JOINED: usize = 60;
const JOINED_BYTES: usize = 4 << 20;
/// Deltas of at least this size are not merged: under heavy load, compressing and writing everything twice would cost
/// more than the extra objects.
const LARGE_BYTES: usize = 1 << 20;

/// An object to write.
#[derive(Clone, Debug)]
pub struct Job(pub(crate) Content);

impl Job {
    /// Whether the backup lacks changes without it. Other jobs are given up if they fail.
    pub(crate) fn is_needed(&self) -> bool {
        matches!(self.0, Content::Delta { .. })
    }
}

/// The content that a job writes.
#[derive(Clone, Debug)]
pub(crate) enum Content {
    /// A delta. Once it is written, everything up to the time and revision in `safe` is stored.
    Delta { name: DeltaName, delta: Arc<Builder>, safe: Option<(Time, i64)> },
    /// A delta that replaces several smaller ones, `parts`, which are then removed.
    Joined { name: DeltaName, delta: Arc<Builder>, parts: Vec<DeltaName> },
    /// The progress of the backup.
    State { lineage: Lineage, state: State },
}

/// Pending jobs, and the small deltas that were written since the last merge.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    jobs: VecDeque<Content>,
    parts: Vec<DeltaName>,
    joined: Builder,
    /// Whether the last attempt to replace the state has failed. A bucket with a retention policy refuses that, and
    /// refuses to remove the parts of a merged delta too.
    is_append_only: bool,
}

impl Queue {
    pub(crate) fn push(&mut self, job: Content) {
        self.jobs.push_back(job);
    }

    pub(crate) fn first(&self) -> Option<&Content> {
        self.jobs.front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(crate) fn is_append_only(&self) -> bool {
        self.is_append_only
    }

    /// Removes the first job, which has failed, unless it must be retried. Returns whether it was removed.
    pub(crate) fn give_up(&mut self) -> bool {
        let Some(job) = self.jobs.pop_front_if(|job| !matches!(job, Content::Delta { .. })) else {
            return false;
        };
        self.is_append_only |= matches!(job, Content::State { .. });
        true
    }

    /// Removes the first job, which is now durable, and returns it.
    pub(crate) fn done(&mut self) -> Option<Content> {
        let job = self.jobs.pop_front()?;
        self.is_append_only &= !matches!(job, Content::State { .. });
        if let Content::Delta { name, delta, .. } = &job {
            let is_large = delta.len() >= LARGE_BYTES;
            if !is_large {
                self.joined.append(delta);
                self.parts.push(*name);
            }
            if is_large || self.parts.len() >= JOINED || self.joined.len() >= JOINED_BYTES {
                self.join();
            }
        }
        Some(job)
    }

    fn join(&mut self) {
        let parts = std::mem::take(&mut self.parts);
        let delta = std::mem::take(&mut self.joined);
        let (Some(first), Some(last), 2..) = (parts.first(), parts.last(), parts.len()) else { return };
        if self.is_append_only {
            return;
        }
        let time = parts.iter().map(|part| part.time).min().unwrap_or(first.time);
        let name = DeltaName {
            lineage: first.lineage,
            first: first.first,
            last: last.last,
            time,
            is_thinned: false,
        };
        // Goes to the front of the queue, so that no later delta is written and merged before it.
        self.jobs.push_front(Content::Joined { name, delta: Arc::new(delta), parts });
    }
}
