//! The budget of an evaluation, and the ways in which it can fail.

use std::{cell::Cell, collections::BTreeMap, rc::Rc};

use super::patterns::{Pattern, compiled};

/// Maximum total size of the compiled regular expressions that are kept, in bytes.
const PATTERN_BYTES_MAX: usize = 16 << 20;
/// Number of bytes or elements that can be read for the cost of one step.
const LOOKS: usize = 10;
/// What it costs to create an element of a list. This bounds the lists of one expression to two million elements.
pub(super) const ELEMENT_LOOKS: usize = 5;

/// Why an evaluation has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The budget is exhausted.
    Cost,
    /// No function or operator takes these arguments.
    NoOverload(String),
    /// Any other error.
    Other(String),
}

impl std::fmt::Display for Trouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Trouble::Cost => f.write_str("operation cancelled: actual cost limit exceeded"),
            Trouble::NoOverload(name) => write!(f, "no such overload: {name}"),
            Trouble::Other(why) => f.write_str(why),
        }
    }
}

impl From<String> for Trouble {
    fn from(why: String) -> Trouble {
        Trouble::Other(why)
    }
}

impl From<&str> for Trouble {
    fn from(why: &str) -> Trouble {
        Trouble::Other(why.to_owned())
    }
}

/// Compiled regular expressions by pattern.
pub type Patterns = BTreeMap<String, Rc<Pattern>>;

/// The cost of the comparisons and conversions within one step. They recurse into lists and maps, which can contain the
/// same values many times, so they must be able to stop before the step ends.
#[derive(Debug, Default)]
pub(super) struct Effort {
    /// In the unit of [`LOOKS`].
    spent: Cell<u64>,
    /// The default has no limit. It is for work that is bounded in another way.
    limit: Cell<Option<u64>>,
}

impl Effort {
    /// Adds the cost of reading this many bytes, which have been read already.
    pub(super) fn record(&self, bytes: usize) {
        self.spent.set(self.spent.get().saturating_add(1 + (bytes / 8) as u64));
    }

    /// Adds the cost of reading this many bytes, and fails if the budget does not allow it.
    pub(super) fn charge(&self, bytes: usize) -> Result<(), Trouble> {
        self.record(bytes);
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), Trouble> {
        if self.limit.get().is_some_and(|limit| self.spent.get() > limit) {
            Err(Trouble::Cost)
        } else {
            Ok(())
        }
    }
}

pub(super) struct Meter {
    left: u64,
    /// Shared with the iterators of running macros.
    pub(super) effort: Rc<Effort>,
    pub(super) patterns: Patterns,
}

impl Meter {
    pub(super) fn new(budget: u64, patterns: Patterns) -> Meter {
        let mut meter = Meter { left: 0, effort: Rc::default(), patterns };
        meter.replace_budget(budget);
        meter
    }

    /// Sets the budget, and returns what was left of the old one.
    pub(super) fn replace_budget(&mut self, budget: u64) -> u64 {
        self.effort.spent.set(0);
        self.effort.limit.set(Some(budget.saturating_mul(LOOKS as u64)));
        std::mem::replace(&mut self.left, budget)
    }

    pub(super) fn left(&self) -> u64 {
        self.left
    }

    /// Subtracts the cost of one step from the budget, and the effort since the last one. `looks` is the number of bytes
    /// or elements that the step reads.
    pub(super) fn pay(&mut self, looks: usize) -> Result<(), Trouble> {
        let cost = 1 + (looks / LOOKS) as u64 + self.effort.spent.get() / LOOKS as u64;
        let left = self.left.checked_sub(cost);
        self.replace_budget(left.unwrap_or_default());
        left.map(drop).ok_or(Trouble::Cost)
    }

    /// Returns a compiled regular expression. Each pattern is compiled only once.
    pub(super) fn pattern(&mut self, text: &str) -> Result<Rc<Pattern>, Trouble> {
        if let Some(known) = self.patterns.get(text) {
            return Ok(Rc::clone(known));
        }
        self.pay(text.len() * 100)?;
        let regex = Rc::new(compiled(text).map_err(|error| format!("error parsing regexp: {error}"))?);
        if self.patterns.values().map(|kept| kept.bytes()).sum::<usize>() < PATTERN_BYTES_MAX {
            self.patterns.insert(text.to_owned(), Rc::clone(&regex));
        }
        Ok(regex)
    }
}

/// Like [`Iterator::position`], for a test that can run out of budget.
pub(super) fn position<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool, Trouble>,
) -> Result<Option<usize>, Trouble> {
    for (index, item) in items.into_iter().enumerate() {
        if test(item)? {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

/// Like [`Iterator::any`], for a test that can run out of budget.
pub(super) fn any<T>(
    items: impl IntoIterator<Item = T>,
    test: impl FnMut(T) -> Result<bool, Trouble>,
) -> Result<bool, Trouble> {
    Ok(position(items, test)?.is_some())
}

/// Like [`Iterator::all`], for a test that can run out of budget.
pub(super) fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool, Trouble>,
) -> Result<bool, Trouble> {
    Ok(!any(items, |item| Ok(!test(item)?))?)
}
