//! The errors that the writer currently gets from the location. An inspection only reads, so it cannot find them.

use std::collections::BTreeMap;

use crate::Obstacle;

/// A kind of work that can fail while the others succeed. The most important comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Start,
    Delta,
    Full,
    /// Recording the progress, and merging deltas.
    Upkeep,
    Prune,
}

/// The last error of each kind of work that has not succeeded since.
#[derive(Debug, Default)]
pub(super) struct Obstacles(BTreeMap<Task, Obstacle>);

impl Obstacles {
    /// Records the result of a task. Returns whether it differs from the last one.
    pub(super) fn set(&mut self, task: Task, obstacle: Option<Obstacle>) -> bool {
        let before = match obstacle.clone() {
            Some(obstacle) => self.0.insert(task, obstacle),
            None => self.0.remove(&task),
        };
        before != obstacle
    }

    pub(super) fn worst(&self) -> Option<&Obstacle> {
        self.0.values().next()
    }
}
