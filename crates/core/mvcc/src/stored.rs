//! Reads single rows from the backend.

use bolt::Snapshot;
use bytes::Bytes;
use types::{Revision, bucket};

use crate::{MvccError, error::Corruption};

pub(crate) fn check_len<T: AsRef<[u8]>>(revision: Revision, expected: u32, row: T) -> Result<T, MvccError> {
    let found = row.as_ref().len();
    if found != expected as usize {
        return Err(Corruption::Length { revision, expected, found }.into());
    }
    Ok(row)
}

/// Reads a row from the backend, and checks that its length matches the index.
pub(crate) fn fetch_stored(snapshot: &Snapshot, rev: Revision, row_len: u32) -> Result<Bytes, MvccError> {
    let row = snapshot.get(bucket::KEY, &rev.encode())?.ok_or(Corruption::Missing(rev))?;
    check_len(rev, row_len, row)
}

/// Like [`fetch_stored`], but `None` if the row is not in the backend's page cache.
pub(crate) fn stored_at_hand(
    snapshot: &Snapshot,
    rev: Revision,
    row_len: u32,
) -> Result<Option<Bytes>, MvccError> {
    snapshot.get_at_hand(bucket::KEY, &rev.encode())?.map(|row| check_len(rev, row_len, row)).transpose()
}

/// Like [`stored_at_hand`], but also checks the operating system's cache.
pub(crate) fn stored_cached(
    snapshot: &Snapshot,
    rev: Revision,
    row_len: u32,
) -> Result<Option<Bytes>, MvccError> {
    snapshot.get_cached(bucket::KEY, &rev.encode())?.map(|row| check_len(rev, row_len, row)).transpose()
}
