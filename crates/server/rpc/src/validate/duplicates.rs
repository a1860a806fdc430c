//! Checks that a transaction writes each key at most once (contract/semantics.md 3.6).
//!
//! The transaction is processed by level. First the deletes of a level are collected, then its nested transactions are
//! processed in order, then its own puts. A put must not match another put, or a delete collected so far. The two
//! branches of a nested transaction exclude each other, so both may put the same key. etcd's rule has a gap, which is
//! kept because requests that succeed in etcd must succeed here: a from-key delete (`range_end` is one zero byte), or a
//! delete with `range_end <= key`, counts as deleting nothing.
//!
//! When a nested level is merged with its parent, the smaller set is always merged into the larger, so the
//! cost is O(n log² n) for any depth of nesting.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use proto::etcdserverpb::{DeleteRangeRequest, RequestOp, request_op::Request};

use crate::errors::Reason;

/// Refuses a branch that writes a key twice.
///
/// # Errors
/// `DuplicateKey`.
pub(super) fn check(ops: &[RequestOp]) -> Result<(), Reason> {
    if let [RequestOp { request: Some(Request::RequestPut(_) | Request::RequestRange(_)) }] = ops {
        // The common case, which needs no sets.
        return Ok(());
    }
    writes(ops).map(|_| ())
}

/// The keys that a branch may put or delete.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Deletes<'a>,
}

fn writes(ops: &[RequestOp]) -> Result<Writes<'_>, Reason> {
    let mut level = Writes::default();
    for op in ops {
        if let Some(Request::RequestDeleteRange(delete)) = &op.request {
            level.deletes.insert(delete);
        }
    }
    for op in ops {
        if let Some(Request::RequestTxn(txn)) = &op.request {
            let success = writes(&txn.success)?;
            let failure = writes(&txn.failure)?;
            for branch in [&success, &failure] {
                ensure(disjoint(&level.puts, &branch.puts) && !level.deletes.cover_any(&branch.puts))?;
            }
            for branch in [success, failure] {
                absorb(&mut level.puts, branch.puts);
                level.deletes.absorb(branch.deletes);
            }
        }
    }
    for op in ops {
        if let Some(Request::RequestPut(put)) = &op.request {
            ensure(!level.deletes.cover(&put.key) && level.puts.insert(&put.key))?;
        }
    }
    Ok(level)
}

fn ensure(holds: bool) -> Result<(), Reason> {
    if holds { Ok(()) } else { Err(Reason::DuplicateKey) }
}

fn disjoint(a: &BTreeSet<&[u8]>, b: &BTreeSet<&[u8]>) -> bool {
    let (small, large) = if a.len() < b.len() { (a, b) } else { (b, a) };
    small.iter().all(|key| !large.contains(key))
}

fn absorb<'a>(into: &mut BTreeSet<&'a [u8]>, mut from: BTreeSet<&'a [u8]>) {
    if from.len() > into.len() {
        std::mem::swap(into, &mut from);
    }
    into.extend(from);
}

/// Deleted keys: single ones, and disjoint half-open ranges, by their start.
#[derive(Default)]
struct Deletes<'a> {
    points: BTreeSet<&'a [u8]>,
    ranges: BTreeMap<&'a [u8], &'a [u8]>,
}

impl<'a> Deletes<'a> {
    fn insert(&mut self, delete: &'a DeleteRangeRequest) {
        if delete.range_end.is_empty() {
            self.points.insert(&delete.key);
        } else if delete.range_end > delete.key {
            self.insert_range(&delete.key, &delete.range_end);
        }
    }

    /// Adds `[start, end)`, and merges it with overlapping ranges.
    fn insert_range(&mut self, mut start: &'a [u8], mut end: &'a [u8]) {
        if let Some((&before, &before_end)) = self.up_to(start)
            && before_end >= start
        {
            start = before;
            end = end.max(before_end);
        }
        while let Some((&inside, &inside_end)) =
            self.ranges.range::<[u8], _>((Bound::Included(start), Bound::Included(end))).next()
        {
            end = end.max(inside_end);
            self.ranges.remove(inside);
        }
        self.ranges.insert(start, end);
    }

    /// The last range that starts at or before `key`.
    fn up_to(&self, key: &[u8]) -> Option<(&&'a [u8], &&'a [u8])> {
        self.ranges.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    }

    fn cover(&self, key: &[u8]) -> bool {
        self.points.contains(key) || self.up_to(key).is_some_and(|(_, end)| key < *end)
    }

    /// Whether any of `keys` is deleted. The running time depends on the size of the smaller set.
    fn cover_any(&self, keys: &BTreeSet<&[u8]>) -> bool {
        if keys.len() <= self.points.len() + self.ranges.len() {
            return keys.iter().any(|key| self.cover(key));
        }
        self.points.iter().any(|point| keys.contains(point))
            || self.ranges.iter().any(|(start, end)| {
                keys.range::<[u8], _>((Bound::Included(*start), Bound::Excluded(*end))).next().is_some()
            })
    }

    fn absorb(&mut self, mut other: Deletes<'a>) {
        if other.ranges.len() > self.ranges.len() {
            std::mem::swap(&mut self.ranges, &mut other.ranges);
        }
        absorb(&mut self.points, other.points);
        for (start, end) in other.ranges {
            self.insert_range(start, end);
        }
    }
}
