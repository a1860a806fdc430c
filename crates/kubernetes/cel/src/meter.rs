//! The budget of an evaluation, and the ways in which it can fail.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    patterns::{Pattern, compiled},
    value::{Entries, Val, compared},
};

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

pub(super) type Outcome<'v> = Result<Val<'v>, Trouble>;

pub(super) struct Meter {
    pub(super) left: u64,
    pub(super) patterns: Patterns,
}

impl Meter {
    pub(super) fn new(left: u64, patterns: Patterns) -> Meter {
        compared(left.saturating_mul(LOOKS as u64));
        Meter { left, patterns }
    }

    /// Subtracts the cost of one step from the budget. `looks` is the number of bytes or elements that the
    /// step reads.
    pub(super) fn pay(&mut self, looks: usize) -> Result<(), Trouble> {
        let cost = 1 + (looks / LOOKS) as u64 + compared(u64::MAX) / LOOKS as u64;
        let left = self.left.checked_sub(cost);
        self.left = left.unwrap_or_default();
        compared(self.left.saturating_mul(LOOKS as u64));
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

/// The elements of a list with their indexes, or the entries of a map with their keys.
pub(super) fn entries<'a, 'v>(of: &'a Val<'v>) -> Result<Entries<'a, 'v>, Trouble> {
    match of {
        Val::List(list) => {
            Ok(Box::new(list.iter().enumerate().map(|(at, item)| (Val::Int(at as i64), item))))
        }
        Val::Map(map) => Ok(map.entries()),
        other => Err(format!("got '{}', expected iterable type", other.kind()).into()),
    }
}
