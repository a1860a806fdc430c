//! Limits the values that a transaction rewrites with `ignore_value`. They stay in memory until the backend has
//! committed them, so a request of 100 KiB could need gigabytes on each member. The result of an entry must not
//! depend on available memory, so the limit is checked before the entry is proposed.

use bytes::Bytes;
use proto::etcdserverpb::PutRequest;
use state::{State, Subject};

use super::identity::judge;
use crate::api::Error;

/// Maximum total size of the key-value pairs that are rewritten, as a multiple of the request size limit: 96 MiB by
/// default.
const KEPT_REQUESTS_MAX: usize = 64;

/// Checks the current total size of `keys` and their values.
///
/// # Errors
/// `KeptValuesTooLarge`, or a missing permission.
pub(super) fn check(
    keys: &[Bytes],
    subject: &Subject,
    state: &State,
    request_bytes_max: usize,
) -> Result<(), Error> {
    let bytes_max = KEPT_REQUESTS_MAX.saturating_mul(request_bytes_max);
    let rows = keys.iter().filter_map(|key| state.store().get(key, 0).ok()?);
    if rows.map(|row| row.row_len as usize).sum::<usize>() <= bytes_max {
        return Ok(());
    }
    // The error reveals the size of the values, so check the permissions first.
    for key in keys {
        judge(state, subject, &PutRequest { key: key.clone(), ..PutRequest::default() })?;
    }
    Err(Error::KeptValuesTooLarge { bytes_max })
}
