//! The comparisons of transactions (contract/semantics.md section 3).

use std::cmp::Ordering::{Equal, Greater, Less};

use mvcc::{KeyValue, Keys, RowRef, Rows, Store};
use proto::etcdserverpb::{
    Compare,
    compare::{CompareResult, CompareTarget, TargetUnion},
};
use types::KeyRange;

use crate::{Limits, limits::STEP_BYTES, read::fields, rejection::Failure};

/// Evaluates a comparison against the current state. `None` if it has many keys, or needs rows that are not in memory.
pub(crate) fn holds_at_once(
    store: &Store,
    limits: &Limits,
    compare: &Compare,
) -> Result<Option<bool>, Failure> {
    let holds = |rows: &[RowRef]| match rows {
        [] => Ok(Some(holds_without_keys(compare))),
        rows => holds_in_memory(store, limits, compare, rows),
    };
    if compare.range_end.is_empty() {
        // The common case: a single key, which needs no list.
        return holds(store.get(&compare.key, 0)?.as_slice());
    }
    let range = KeyRange::new(compare.key.clone(), compare.range_end.clone());
    let listing = store.range_in_part(&range, 0, usize::MAX, Keys::Skip, limits.inline_looks())?;
    listing.map_or(Ok(None), |listing| holds(&listing.rows))
}

/// The result for a range without keys.
pub(crate) fn holds_without_keys(compare: &Compare) -> bool {
    // A missing value is indistinguishable from an empty value, so value comparisons on a missing key are always false.
    compare.target != CompareTarget::Value as i32 && holds_for(compare, &KeyValue::default())
}

/// Whether a comparison holds for all `rows`. `None` if that needs many or large rows, or rows that must be read from
/// disk.
pub(crate) fn holds_in_memory(
    store: &Store,
    limits: &Limits,
    compare: &Compare,
    rows: &[RowRef],
) -> Result<Option<bool>, Failure> {
    if compare.target != CompareTarget::Value as i32 && compare.target != CompareTarget::Lease as i32 {
        let holds = |row: &RowRef| {
            let RowRef { rev, create_revision, version, .. } = *row;
            holds_for(
                compare,
                &KeyValue { create_revision, mod_revision: rev.main, version, ..KeyValue::default() },
            )
        };
        return Ok(Some(rows.iter().all(holds)));
    }
    // The time for each row depends on the length of the operand.
    let operand_len =
        if let Some(TargetUnion::Value(value)) = &compare.target_union { value.len() } else { 0 };
    if rows.len() > limits.inline_rows || (rows.len() > 1 && rows.len() * operand_len > STEP_BYTES) {
        return Ok(None);
    }
    for row in rows {
        let Some(stored) = store.fetch_at_hand(row)? else { return Ok(None) };
        if !holds_for(compare, &fields(&stored)?) {
            return Ok(Some(false));
        }
    }
    Ok(Some(true))
}

/// Reads rows to compare their values or leases.
pub(crate) struct ValueCheck {
    compare: Compare,
    rows: Rows,
    /// The position of the next row.
    next: usize,
    /// Whether the comparison holds for all rows so far.
    pub(crate) holds: bool,
}

impl ValueCheck {
    pub(crate) fn new(compare: Compare, rows: Rows) -> ValueCheck {
        ValueCheck { compare, rows, next: 0, holds: true }
    }

    /// See [`crate::Job::step`].
    pub(crate) fn step(&mut self, max: usize) -> Result<bool, Failure> {
        let end = self.rows.len().min(self.next.saturating_add(max));
        let mut read_bytes = 0;
        let mut stored = Vec::new();
        while self.holds && self.next < end && read_bytes < STEP_BYTES {
            stored.clear();
            self.rows.append_all(self.next..self.next + 1, &mut stored, |_, _| ())?;
            self.holds = holds_for(&self.compare, &fields(&stored)?);
            self.next += 1;
            read_bytes += stored.len();
        }
        Ok(!self.holds || self.next == self.rows.len())
    }
}

/// If `compare.target` is unknown, the operands count as equal. If `compare.result` is unknown, the comparison holds.
fn holds_for(compare: &Compare, kv: &KeyValue<'_>) -> bool {
    let operand = compare.target_union.as_ref();
    let ordering = match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Value) => kv.value.cmp(match operand {
            Some(TargetUnion::Value(value)) => &value[..],
            _ => &[],
        }),
        Ok(CompareTarget::Version) => kv.version.cmp(match operand {
            Some(TargetUnion::Version(version)) => version,
            _ => &0,
        }),
        Ok(CompareTarget::Create) => kv.create_revision.cmp(match operand {
            Some(TargetUnion::CreateRevision(revision)) => revision,
            _ => &0,
        }),
        Ok(CompareTarget::Mod) => kv.mod_revision.cmp(match operand {
            Some(TargetUnion::ModRevision(revision)) => revision,
            _ => &0,
        }),
        Ok(CompareTarget::Lease) => kv.lease.cmp(match operand {
            Some(TargetUnion::Lease(lease)) => lease,
            _ => &0,
        }),
        Err(_) => Equal,
    };
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering == Equal,
        Ok(CompareResult::NotEqual) => ordering != Equal,
        Ok(CompareResult::Greater) => ordering == Greater,
        Ok(CompareResult::Less) => ordering == Less,
        Err(_) => true,
    }
}
