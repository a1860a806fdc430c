//! Keeps deletions within the memory limit. All keys of a deletion are in memory until the backend has committed it. The
//! result of an entry must not depend on a member's memory, and a member that is killed while it applies one is killed
//! again at each start. So the limit is checked before the entry is proposed.
//!
//! The end of a lease deletes its keys and cannot be refused. The puts that would attach too many are refused instead.

use std::ops::ControlFlow;

use mvcc::Usage;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest};
use state::{State, Subject};
use types::{KeyRange, LeaseId};

use super::identity::judge;
use crate::api::{Error, write::Risks};

/// The memory of a deleted key, besides the copies of the key itself.
const KEY_BYTES: u64 = 480;
const KEY_COPIES: u64 = 3;
/// Deletions of up to this many keys always pass.
pub(super) const FEW_KEYS: u64 = 256;

/// Checks that what a write deletes, now or with its lease, fits into `bytes_max`.
///
/// # Errors
/// `DeletionTooLarge`, `LeaseTooLarge`, or a missing permission.
pub(super) fn check(
    risks: &Risks,
    subject: &Subject,
    state: &State,
    bytes_max: Option<u64>,
) -> Result<(), Error> {
    let Some(bytes_max) = bytes_max else { return Ok(()) };
    let Risks { deleted, leased, .. } = risks;
    for (lease, key) in leased {
        let lease = LeaseId(*lease);
        let count = state.leases().key_count(lease) as u64;
        let length = (state.leases().key_bytes(lease) + key.len()) as u64;
        let keys_max = (bytes_max / key_bytes(length.div_ceil(count + 1))).max(FEW_KEYS);
        if count >= keys_max && state.leases().lease_of(key) != Some(lease) {
            judge(state, subject, &PutRequest { key: key.clone(), ..PutRequest::default() })?;
            return Err(Error::LeaseTooLarge { keys_max });
        }
    }
    let merged = merge(deleted.clone());
    let mut usage = Usage::default();
    merged.iter().for_each(|range| usage += state.store().usage(range));
    let keys = usage.keys;
    // A row contains its key, so most deletions pass without a look at their keys.
    if keys <= FEW_KEYS || keys * KEY_BYTES + KEY_COPIES * usage.live_bytes <= bytes_max {
        return Ok(());
    }
    // Only permitted users may cause that work, or learn from the error how many keys there are.
    for KeyRange { key, end } in deleted.iter().cloned() {
        judge(state, subject, &DeleteRangeRequest { key, range_end: end, prev_kv: false })?;
    }
    // If there are too many keys of any length, the length matters only for the error's advice.
    let measured = if keys * KEY_BYTES > bytes_max { FEW_KEYS } else { keys };
    let keys_max = bytes_max / key_bytes(mean_length(state, &merged, measured));
    if keys <= keys_max { Ok(()) } else { Err(Error::DeletionTooLarge { keys, keys_max }) }
}

/// The mean length of the first `keys` keys of these ranges, rounded up.
fn mean_length(state: &State, ranges: &[KeyRange], keys: u64) -> u64 {
    let (mut left, mut length, mut looks) = (keys, 0, usize::MAX);
    ranges.iter().find_map(|range| {
        state.store().usage_by_key(range, i64::MAX, &mut looks, |key, usage, _| {
            left -= usage.keys;
            length += usage.keys * key.len() as u64;
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    });
    length.div_ceil(keys)
}

/// Whether so many rows wait for the backend that further entries must wait. Deletions that fit one by one would
/// otherwise add up.
pub(super) fn is_backlogged(state: &State, bytes_max: Option<u64>) -> bool {
    bytes_max.is_some_and(|max| state.store().pending_rows() as u64 * KEY_BYTES > max / 4)
}

fn key_bytes(key_len: u64) -> u64 {
    KEY_BYTES + KEY_COPIES * key_len
}

/// The same keys in ranges that do not overlap. Both branches of a transaction count.
fn merge(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.retain(|range| !range.is_empty());
    ranges.sort_by(|one, other| one.key.cmp(&other.key));
    ranges.dedup_by(|next, last| {
        let overlaps = last.is_open() || next.key <= last.end;
        if overlaps && !last.is_open() && (next.is_open() || next.end > last.end) {
            last.end = next.end.clone();
        }
        overlaps
    });
    ranges
}
