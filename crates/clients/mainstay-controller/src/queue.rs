//! Decides which key is processed next. This module uses no sockets and no clock: callers pass `now` as the
//! time since any fixed moment.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The priority of a key. If two keys are due, the one with the higher priority goes first. This advantage is bounded
/// by [`Priority::head_start`], so that no key waits forever.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Priority {
    /// Keys that existed when the program started, and periodic checks.
    Low,
    /// Keys that have changed.
    #[default]
    Normal,
    /// Work that a user or another program is waiting for.
    High,
}

impl Priority {
    /// The head start of `High` over this priority: a `High` key goes first even if it becomes due up to this much
    /// later.
    #[must_use]
    pub fn head_start(self) -> Duration {
        match self {
            Priority::High => Duration::ZERO,
            Priority::Normal => Duration::from_secs(60),
            Priority::Low => Duration::from_secs(600),
        }
    }
}

/// Exponential backoff after failures. The pause starts at `first`, and doubles with each further failure of the same
/// key, up to `longest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The pause after the first failure.
    pub first: Duration,
    /// The maximum pause.
    pub longest: Duration,
}

impl Default for Backoff {
    /// From 5 milliseconds to 1000 seconds, as in Kubernetes.
    fn default() -> Backoff {
        Backoff { first: Duration::from_millis(5), longest: Duration::from_secs(1000) }
    }
}

impl Backoff {
    fn pause(self, failures: u32) -> Duration {
        let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.longest)
    }
}

/// A queue of keys. A key that is being processed is not returned again before the caller is done; if it is added in
/// the meantime, it is processed once more afterwards. Adding a key twice results in a single entry, with the earlier
/// time and the higher priority.
///
/// ```
/// use std::time::Duration;
/// use mainstay_controller::{Backoff, Priority, Queue};
///
/// let at = Duration::from_secs;
/// let mut queue = Queue::new(Backoff::default());
/// queue.add("a", Priority::Low, at(1));
/// queue.add("b", Priority::Normal, at(1));
/// assert_eq!(queue.take(at(1)), Some("b"));
/// queue.add("b", Priority::Normal, at(1)); // it changes while it is being processed
/// assert_eq!(queue.take(at(1)), Some("a"));
/// assert_eq!(queue.take(at(1)), None);
/// queue.done(&"b");
/// assert_eq!(queue.take(at(1)), Some("b"));
/// ```
#[derive(Clone, Debug)]
pub struct Queue<K> {
    backoff: Backoff,
    waiting: BTreeMap<K, Schedule>,
    /// Waiting keys that are due, in the order of processing.
    ready: BTreeSet<(Duration, K)>,
    /// Waiting keys that are not due yet, sorted by time.
    later: BTreeSet<(Duration, K)>,
    /// Keys that are being processed, each with the request that was added in the meantime.
    running: BTreeMap<K, Option<Schedule>>,
    /// Number of consecutive failures.
    failures: BTreeMap<K, u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Schedule {
    priority: Priority,
    due: Duration,
}

impl Schedule {
    fn rank(self) -> Duration {
        self.due.saturating_add(self.priority.head_start())
    }

    fn merge(self, other: Option<Schedule>) -> Schedule {
        other.map_or(self, |other| Schedule {
            priority: self.priority.max(other.priority),
            due: self.due.min(other.due),
        })
    }
}

impl<K: Ord + Clone> Queue<K> {
    /// An empty queue.
    #[must_use]
    pub fn new(backoff: Backoff) -> Queue<K> {
        Queue {
            backoff,
            waiting: BTreeMap::new(),
            ready: BTreeSet::new(),
            later: BTreeSet::new(),
            running: BTreeMap::new(),
            failures: BTreeMap::new(),
        }
    }

    /// Adds a key, which is due at `due`.
    pub fn add(&mut self, key: K, priority: Priority, due: Duration) {
        let schedule = Schedule { priority, due };
        if let Some(since) = self.running.get_mut(&key) {
            *since = Some(schedule.merge(*since));
            return;
        }
        let old = self.waiting.remove(&key);
        if let Some(old) = old {
            // The key is in only one of the two sets.
            self.ready.remove(&(old.rank(), key.clone()));
            self.later.remove(&(old.due, key.clone()));
        }
        let schedule = schedule.merge(old);
        self.later.insert((schedule.due, key.clone()));
        self.waiting.insert(key, schedule);
    }

    /// Returns the next key that is due. After processing it, the caller must call [`Queue::done`] or
    /// [`Queue::retry`].
    pub fn take(&mut self, now: Duration) -> Option<K> {
        while self.later.first().is_some_and(|(due, _)| *due <= now)
            && let Some((_, key)) = self.later.pop_first()
        {
            if let Some(schedule) = self.waiting.get(&key) {
                self.ready.insert((schedule.rank(), key));
            }
        }
        let (_, key) = self.ready.pop_first()?;
        self.waiting.remove(&key);
        self.running.insert(key.clone(), None);
        Some(key)
    }

    /// When the next key is due; this can be in the past.
    #[must_use]
    pub fn next_due(&self) -> Option<Duration> {
        if !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        self.later.first().map(|(due, _)| *due)
    }

    /// Records that a key was processed successfully.
    pub fn done(&mut self, key: &K) {
        self.failures.remove(key);
        self.end(key, None);
    }

    /// Records a failure. The key is due again after a pause, or immediately if it was added in the meantime.
    /// Returns the pause.
    pub fn retry(&mut self, key: &K, now: Duration) -> Duration {
        let failures = self.failures.entry(key.clone()).or_default();
        let pause = self.backoff.pause(*failures);
        *failures = failures.saturating_add(1);
        self.end(key, Some(Schedule { priority: Priority::Normal, due: now.saturating_add(pause) }));
        pause
    }

    fn end(&mut self, key: &K, again: Option<Schedule>) {
        let Some(since) = self.running.remove(key) else { return };
        for schedule in [since, again].into_iter().flatten() {
            self.add(key.clone(), schedule.priority, schedule.due);
        }
    }

    /// The number of waiting keys.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The number of keys that are being processed.
    #[must_use]
    pub fn running(&self) -> usize {
        self.running.len()
    }
}

#[cfg(test)]
mod tests;
