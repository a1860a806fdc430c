//! A bound on the work of authorization and admission, for threads that must not compute for long.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The fixed cost of a binding, in addition to the words (verbs, groups, resources, names and paths) in its role's
/// rules.
pub(super) const BINDING_WORDS: usize = 20;
/// About a millisecond.
const SMALL_WORDS: usize = 100_000;

/// A budget: how many more words of rules may be compared. Other work is counted in the same unit. Once it is spent,
/// RBAC and admission allow nothing, and the caller must retry with a larger budget.
#[derive(Debug)]
pub struct Effort(AtomicUsize);

impl Effort {
    /// Enough for a user with hundreds of typical roles.
    pub fn small() -> Effort {
        Effort(AtomicUsize::new(SMALL_WORDS))
    }

    /// Enough for any decision.
    pub fn unlimited() -> Effort {
        Effort(AtomicUsize::new(usize::MAX))
    }

    /// Whether a decision may have been cut short.
    pub fn is_spent(&self) -> bool {
        self.left() == 0
    }

    /// Returns whether the decision may wait for another server. This exhausts a budget from `Effort::small`.
    pub(super) fn may_wait(&self) -> bool {
        self.spend(SMALL_WORDS)
    }

    pub(crate) fn left(&self) -> usize {
        self.0.load(Relaxed)
    }

    /// Returns whether the work may be done.
    pub(crate) fn spend(&self, words: usize) -> bool {
        // Only one task uses a budget.
        self.0.store(self.left().saturating_sub(words), Relaxed);
        !self.is_spent()
    }
}
