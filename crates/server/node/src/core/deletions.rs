//! Keeps deletions within the memory limit. All keys of a deletion are in memory until the backend has committed it. The
//! result of an entry must not depend on a member's memory, and a member that is killed while it applies one is killed
//! again at each start. So the limit is checked before the entry is proposed.
//!
//! The end of a lease deletes its keys and cannot be refused. The puts that would attach too many are refused instead.

use mvcc::Keys;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest};
use state::{State, Subject};
use types::{KeyRange, LeaseId};

use super::identity::judge;
use crate::api::{Error, write::Risks};

/// The memory of a deleted key, besides the copies of the key itself.
const KEY_BYTES: u64 = 480;
const KEY_COPIES: u64 = 3;
/// The length of the keys in a range is estimated from this many.
const SAMPLED_KEYS: usize = 16;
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
        let first_len = state.leases().keys(lease).next().map_or(0, |first| first.len());
        let keys_max = (bytes_max / key_bytes(key.len().max(first_len))).max(FEW_KEYS);
        if state.leases().key_count(lease) as u64 >= keys_max && state.leases().lease_of(key) != Some(lease) {
            judge(state, subject, &PutRequest { key: key.clone(), ..PutRequest::default() })?;
            return Err(Error::LeaseTooLarge { keys_max });
        }
    }
    let merged = merge(deleted.clone());
    let counts: Vec<u64> = merged.iter().map(|range| state.store().usage(range).keys).collect();
    let keys: u64 = counts.iter().sum();
    let Some((_, largest)) =
        counts.iter().zip(&merged).max_by_key(|(count, _)| **count).filter(|_| keys > FEW_KEYS)
    else {
        return Ok(());
    };
    let sample =
        state.store().first_rows(largest, 0, SAMPLED_KEYS, Keys::Include).map_err(state::Failure::from)?.rows;
    let each = key_bytes(sample.iter().map(|row| row.key.len()).sum::<usize>() / sample.len().max(1));
    if keys * each <= bytes_max {
        return Ok(());
    }
    // The error tells how many keys there are, so check the permissions first.
    for KeyRange { key, end } in deleted.iter().cloned() {
        judge(state, subject, &DeleteRangeRequest { key, range_end: end, prev_kv: false })?;
    }
    Err(Error::DeletionTooLarge { keys, keys_max: bytes_max / each })
}

/// Whether so many rows wait for the backend that further entries must wait. Deletions that fit one by one would
/// otherwise add up.
pub(super) fn is_backlogged(state: &State, bytes_max: Option<u64>) -> bool {
    bytes_max.is_some_and(|max| state.store().pending_rows() as u64 * KEY_BYTES > max / 4)
}

fn key_bytes(key_len: usize) -> u64 {
    KEY_BYTES + KEY_COPIES * key_len as u64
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
