//! Sorts a large list, a slice at a time. With a limit, only the rows that sort first are kept. Each row is charged to
//! the budget before it is read.
//!
//! A heap lets the sort pause after any row. Its elements are small, and most comparisons need nothing else.

use std::{cmp::Ordering, collections::BinaryHeap, vec::IntoIter};

use bytes::Bytes;
use mvcc::{RowRef, Rows};

use crate::{
    limits::{Charge, STEP_BYTES},
    read::fields,
    rejection::Failure,
    row_options::RowOptions,
};

/// Memory of a row while it is sorted, besides its key and its value.
const ROW_BYTES: usize = size_of::<Candidate>() + size_of::<Details>() + size_of::<Chosen>();

/// A row of the reply.
#[derive(Debug)]
pub(crate) struct Chosen {
    pub(crate) row: RowRef,
    /// The key's lease; 0 unless the row was read.
    pub(crate) lease: i64,
}

/// A sorted list.
#[derive(Debug)]
pub(crate) struct Sorted {
    /// In reverse order: the first row of the reply comes last.
    pub(crate) rows: Vec<Chosen>,
    /// Their size in the reply.
    pub(crate) framed_bytes: u64,
    charge: Charge,
}

/// An incremental sort; see the module documentation.
pub(crate) struct Sorter {
    options: RowOptions,
    /// The rows that sort first so far, as a max-heap.
    best: BinaryHeap<Candidate>,
    /// The memory that these rows use, in bytes.
    bytes: usize,
    /// Number of rows seen so far.
    seen: u64,
    /// The rows that are not in `best` yet.
    slice: IntoIter<RowRef>,
    /// The rows of `slice` with their values, if the sort needs them.
    values: Option<Rows>,
    is_last_slice: bool,
    sorted: Sorted,
}

/// Rows that come earlier in the reply compare as smaller.
struct Candidate {
    /// [`RowOptions::rank`] and the position, or the [`prefix`] of the value. Only equal ones need the details.
    lead: u128,
    details: Box<Details>,
}

struct Details {
    /// Empty unless the rows are sorted by value.
    value: Bytes,
    is_descending: bool,
    /// The position in key order, which breaks ties.
    position: u64,
    chosen: Chosen,
}

/// The first bytes of a value, padded with zeros. A smaller number means a smaller value.
fn prefix(value: &[u8]) -> u128 {
    let mut bytes = [0; size_of::<u128>()];
    let len = value.len().min(bytes.len());
    bytes[..len].copy_from_slice(&value[..len]);
    u128::from_be_bytes(bytes)
}

impl Ord for Candidate {
    fn cmp(&self, other: &Candidate) -> Ordering {
        self.lead.cmp(&other.lead).then_with(|| {
            let (own, other) = (&self.details, &other.details);
            let by_value = own.value.cmp(&other.value);
            if own.is_descending { by_value.reverse() } else { by_value }
                .then(own.position.cmp(&other.position))
        })
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Candidate) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Candidate) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}

impl Sorter {
    pub(crate) fn new(options: RowOptions, charge: Charge) -> Sorter {
        Sorter {
            options,
            best: BinaryHeap::new(),
            bytes: 0,
            seen: 0,
            slice: IntoIter::default(),
            values: None,
            is_last_slice: false,
            sorted: Sorted { rows: Vec::new(), framed_bytes: 0, charge },
        }
    }

    /// Sets the next rows, in key order. When sorting by value, `values` provides the same rows with their values.
    pub(crate) fn add(&mut self, slice: Vec<RowRef>, values: Option<Rows>, is_last: bool) {
        (self.slice, self.values, self.is_last_slice) = (slice.into_iter(), values, is_last);
    }

    /// See [`crate::Job::step`].
    pub(crate) fn step(&mut self, max: usize) -> Result<bool, Failure> {
        let mut read_bytes = 0;
        for _ in 0..max {
            if let Some(row) = self.slice.next() {
                read_bytes += self.values.as_ref().map_or(0, |_| row.row_len as usize);
                self.consider(row)?;
            } else if !self.is_last_slice || !self.choose_worst() {
                self.values = None;
                return Ok(true);
            }
            if read_bytes >= STEP_BYTES {
                break;
            }
        }
        Ok(false)
    }

    /// The result, after the last slice.
    pub(crate) fn finish(self) -> Sorted {
        self.sorted
    }

    fn cost(&self, row: &RowRef) -> usize {
        ROW_BYTES + row.key.len() + if self.options.sorts_by_value() { row.row_len as usize } else { 0 }
    }

    fn consider(&mut self, row: RowRef) -> Result<(), Failure> {
        self.bytes += self.cost(&row);
        self.sorted.charge.grow_to(self.bytes)?;
        let position = self.seen;
        self.seen += 1;
        let is_descending = self.options.is_descending();
        let (lead, value, lease) = match &mut self.values {
            Some(values) => {
                let stored = values.fetch_next_to(values.len() - self.slice.len() - 1)?;
                let kv = fields(&stored)?;
                let lead = if is_descending { !prefix(kv.value) } else { prefix(kv.value) };
                (lead, stored.slice_ref(kv.value), kv.lease)
            }
            None => {
                let rank = self.options.rank(&row, position).abs_diff(i64::MIN);
                (u128::from(rank) << u64::BITS | u128::from(position), Bytes::new(), 0)
            }
        };
        let details = Box::new(Details { value, is_descending, position, chosen: Chosen { row, lease } });
        let mut candidate = Candidate { lead, details };
        if self.best.len() < self.options.limit() {
            self.best.push(candidate);
            return Ok(());
        }
        if let Some(mut worst) = self.best.peek_mut()
            && candidate < *worst
        {
            std::mem::swap(&mut *worst, &mut candidate);
        }
        self.bytes -= self.cost(&candidate.details.chosen.row);
        Ok(())
    }

    /// Moves one row to the result. Returns `false` if there is none.
    fn choose_worst(&mut self) -> bool {
        let sorted = &mut self.sorted;
        sorted.rows.reserve_exact(self.best.len());
        let Some(worst) = self.best.pop() else {
            self.best = BinaryHeap::new();
            sorted.charge.shrink_to(self.bytes);
            return false;
        };
        let Chosen { row, lease } = worst.details.chosen;
        let kept = size_of::<Chosen>() + row.key.len();
        sorted.framed_bytes += self.options.framed_len(&row, lease);
        self.bytes -= self.cost(&row) - kept;
        self.sorted.rows.push(Chosen { row, lease });
        true
    }
}
