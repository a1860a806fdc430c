//! The largest children of a prefix.

use std::time::Duration;

use mvcc::{Store, Usage};
use serde::{Deserialize, Serialize};
use types::KeyRange;

use crate::{
    children::{Child, Children, Readable, STEP_LOOKS, UsageFields},
    keys::prefix_range,
};

/// Maximum number of children in a [`Breakdown`].
pub const CHILDREN_MAX: usize = 10_000;

/// The space of a prefix, by child.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breakdown {
    /// The space of all children, listed or not.
    #[serde(with = "UsageFields")]
    pub total: Usage,
    /// The largest children, the largest first.
    pub children: Vec<Child>,
    /// The number of children that are not listed.
    pub omitted: u64,
    /// The period that [`Usage::recent_bytes`] covers; `None` if they were not counted.
    pub recent_seconds: Option<u64>,
    /// Whether the caller may not read the whole prefix. Only readable keys are counted.
    pub is_partial: bool,
}

/// Collects children, and keeps the largest.
#[derive(Debug)]
pub struct Tally {
    breakdown: Breakdown,
    max: usize,
}

impl Tally {
    /// Keeps `max` children, but no more than [`CHILDREN_MAX`].
    pub fn new(max: usize) -> Tally {
        Tally { breakdown: Breakdown::default(), max: max.min(CHILDREN_MAX) }
    }

    /// Adds a child that was not added before.
    pub fn add(&mut self, child: Child) {
        self.breakdown.total += child.usage;
        self.breakdown.children.push(child);
        if self.breakdown.children.len() > 2 * self.max {
            self.trim();
        }
    }

    /// The result.
    pub fn finish(mut self) -> Breakdown {
        self.trim();
        self.breakdown
    }

    fn trim(&mut self) {
        let Breakdown { children, omitted, .. } = &mut self.breakdown;
        // Children arrive in key order, and the stable sort keeps that order among equals.
        children.sort_by_key(|child| std::cmp::Reverse(child.usage.bytes()));
        *omitted += children.len().saturating_sub(self.max) as u64;
        children.truncate(self.max);
    }
}

/// Computes a [`Breakdown`] in steps. The store may change between them.
#[derive(Debug)]
pub struct Scan {
    prefix: Vec<u8>,
    /// `None` before the first step.
    children: Option<Children>,
    tally: Tally,
    is_done: bool,
}

impl Scan {
    /// A scan for the `max` largest children of `prefix`.
    pub fn new(prefix: &[u8], max: usize) -> Scan {
        Scan { prefix: prefix.to_vec(), children: None, tally: Tally::new(max), is_done: false }
    }

    /// The keys that it counts.
    pub fn range(&self) -> KeyRange {
        prefix_range(&self.prefix)
    }

    /// Counts the rows after `revision`, which was the newest `period` ago, as recent. Only the first call, before the
    /// first step, has an effect.
    pub fn count_recent(&mut self, revision: i64, period: Duration) {
        if self.children.is_none() {
            self.children = Some(Children::new(&self.prefix, revision));
            self.tally.breakdown.recent_seconds = Some(period.as_secs());
        }
    }

    /// Does about a millisecond of work.
    pub fn step(&mut self, store: &Store, readable: Readable<'_>) {
        self.tally.breakdown.is_partial |= !readable.covers(&self.range());
        let children = self.children.get_or_insert_with(|| Children::new(&self.prefix, i64::MAX));
        let mut looks = STEP_LOOKS;
        self.is_done = children.step(store, readable, &mut looks, &mut |child| self.tally.add(child));
    }

    /// Whether all children are counted.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The children that are counted so far.
    pub fn finish(self) -> Breakdown {
        self.tally.finish()
    }
}
