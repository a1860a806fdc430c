//! A bound on the work of decisions, for threads that must not compute for long.

use std::cell::Cell;

/// The fixed cost of a binding, in addition to the words (verbs, groups, resources, names and paths) in its role's
/// rules.
pub(super) const BINDING_WORDS: usize = 20;
/// About a millisecond.
const SMALL_WORDS: usize = 100_000;

/// A budget: how many more words of rules may be compared. Once it is spent, RBAC allows nothing, and the caller
/// must retry with a larger budget.
#[derive(Debug)]
pub struct Effort(Cell<usize>);

impl Effort {
    /// Enough for a user with hundreds of typical roles.
    pub fn small() -> Effort {
        Effort(Cell::new(SMALL_WORDS))
    }

    /// Enough for any decision.
    pub fn unlimited() -> Effort {
        Effort(Cell::new(usize::MAX))
    }

    /// Whether a decision may have been cut short.
    pub fn is_spent(&self) -> bool {
        self.0.get() == 0
    }

    /// Returns whether the decision may wait for another server. This exhausts a budget from `Effort::small`.
    pub(super) fn may_wait(&self) -> bool {
        self.spend(SMALL_WORDS)
    }

    pub(super) fn left(&self) -> usize {
        self.0.get()
    }

    /// Returns whether the work may be done.
    pub(super) fn spend(&self, words: usize) -> bool {
        self.0.set(self.0.get().saturating_sub(words));
        !self.is_spent()
    }
}
