//! Walks over the children of a prefix in bounded steps.

use std::ops::ControlFlow;

use auth::{Auth, RangeSet, Right};
use bytes::Bytes;
use mvcc::{Store, Usage};
use serde::{Deserialize, Serialize};
use types::KeyRange;

use crate::{
    keys::{child_of, intersection, prefix_range},
    name::Name,
};

/// The work of one step, in visited entries of the key index. It takes about a millisecond.
pub(crate) const STEP_LOOKS: usize = 4096;
/// The work of descending into the index, in visited entries.
pub(crate) const SEEK_LOOKS: usize = 32;

/// A prefix or a single key, one level below a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Child {
    /// The whole prefix or key.
    pub name: Name,
    /// Whether it is a prefix.
    pub is_prefix: bool,
    /// Its space.
    #[serde(flatten, with = "UsageFields")]
    pub usage: Usage,
}

/// [`Usage`] in JSON.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Usage")]
pub(crate) struct UsageFields {
    keys: u64,
    live_bytes: u64,
    history_bytes: u64,
    recent_bytes: u64,
}

/// The keys that a caller may read.
#[derive(Clone, Copy, Debug)]
pub enum Readable<'a> {
    /// All keys.
    All,
    /// Only these.
    Only(&'a RangeSet),
}

impl<'a> Readable<'a> {
    /// The keys that `user` may read.
    pub fn of(auth: &'a Auth, user: &str) -> Readable<'a> {
        if !auth.is_enabled() || auth.is_root(user) {
            Readable::All
        } else {
            Readable::Only(auth.grants(user, Right::Read))
        }
    }

    /// Whether all keys of `range` are readable.
    pub(crate) fn covers(self, range: &KeyRange) -> bool {
        match self {
            Readable::All => true,
            Readable::Only(granted) => granted.covers(range),
        }
    }

    /// The first contiguous part of `range` that is readable.
    pub fn first_in(self, range: &KeyRange) -> Option<KeyRange> {
        match self {
            Readable::All => Some(range.clone()).filter(|range| !range.is_empty()),
            Readable::Only(granted) => intersection(&granted.first_from(&range.key)?, range),
        }
    }
}

/// A walk over the children of a prefix, in key order. A step costs as much as the children that it finds, and the
/// keys that have changed recently, but does not depend on the other keys.
#[derive(Debug)]
pub(crate) struct Children {
    prefix_len: usize,
    /// The keys that are not counted yet; `None` at the end.
    rest: Option<KeyRange>,
    /// Rows after this revision are recent.
    since: i64,
    /// The last child, which may continue in `rest`.
    open: Option<Child>,
}

/// Why a run of single keys has ended.
enum Stop {
    /// The step is over before this key.
    Exhausted(Vec<u8>),
    /// This key is below a child that is a prefix.
    Prefix { name: Vec<u8>, key: Vec<u8>, looks: usize },
}

impl Children {
    pub(crate) fn new(prefix: &[u8], since: i64) -> Children {
        Children { prefix_len: prefix.len(), rest: Some(prefix_range(prefix)), since, open: None }
    }

    /// Passes the next children to `each`, and reduces `looks` by the work. Returns whether all were passed.
    pub(crate) fn step(
        &mut self,
        store: &Store,
        readable: Readable<'_>,
        looks: &mut usize,
        each: &mut impl FnMut(Child),
    ) -> bool {
        while let Some(rest) = self.rest.take() {
            let Some(span) = readable.first_in(&rest) else { break };
            if *looks == 0 {
                self.rest = Some(rest);
                return false;
            }
            self.rest = self.advance(store, &span, looks, each).map(|key| KeyRange::new(key, rest.end));
            *looks = looks.saturating_sub(SEEK_LOOKS);
        }
        self.open.take().into_iter().for_each(each);
        true
    }

    /// Counts the first keys of `span`, up to the end of one prefix. Returns the key to continue with, if one can exist.
    fn advance(
        &mut self,
        store: &Store,
        span: &KeyRange,
        looks: &mut usize,
        each: &mut impl FnMut(Child),
    ) -> Option<Bytes> {
        let end_of = |range: &KeyRange| (!range.is_open()).then(|| range.end.clone());
        let stop = store.usage_by_key(span, self.since, looks, |key, usage, looks| {
            if looks == 0 {
                return ControlFlow::Break(Stop::Exhausted(key.to_vec()));
            }
            if let Some(name) = child_of(key, self.prefix_len) {
                return ControlFlow::Break(Stop::Prefix { name: name.to_vec(), key: key.to_vec(), looks });
            }
            self.add(Child { name: Name(key.to_vec()), is_prefix: false, usage }, each);
            ControlFlow::Continue(())
        });
        match stop {
            None => end_of(span),
            Some(Stop::Exhausted(key)) => Some(key.into()),
            Some(Stop::Prefix { name, key, looks: before }) => {
                // The first key is counted again with its prefix, which must get past it.
                *looks = before;
                let part = intersection(&KeyRange::new(key, span.end.clone()), &prefix_range(&name))?;
                let (usage, next) = store.usage_in_part(&part, self.since, looks);
                self.add(Child { name: Name(name), is_prefix: true, usage }, each);
                next.map(Bytes::from).or_else(|| end_of(&part))
            }
        }
    }

    fn add(&mut self, part: Child, each: &mut impl FnMut(Child)) {
        match &mut self.open {
            Some(open) if open.name == part.name => open.usage += part.usage,
            open => open.replace(part).into_iter().for_each(each),
        }
    }
}
