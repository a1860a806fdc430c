//! Puts and deletes, on their own or in transactions. Keys are stored in `mvcc`, and their leases in `lease`.

use bytes::Bytes;
use lease::{LeaseError, Leases};
use mvcc::{Change, RowRef, Store, WriteTxn};
use proto::{
    Put,
    etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse, RangeRequest, RangeResponse},
    mvccpb::KeyValue,
};
use types::{
    KeyRange, LeaseId,
    mutant::{self, Mutant},
};

use crate::{
    Limits,
    counts::Counts,
    limits::RANGE_COST,
    read,
    rejection::{Failure, Rejection},
    response::header,
    unread::{Unread, View},
};

/// A put that reuses the existing value costs one extra operation per this many bytes of the value.
const KEPT_BYTES_PER_OPERATION: usize = 4 << 10;

/// A write transaction for keys and their leases. All changes have the same main revision.
pub(crate) struct KvTxn<'a> {
    pub(crate) keys: WriteTxn<'a>,
    leases: &'a mut Leases,
    limits: &'a Limits,
    pub(crate) counts: Counts,
    /// Rows that still have to be read into the reply. `None` if no caller waits; they are then never read, because
    /// otherwise one request with many ranges would use time and memory on all members, and again after each restart.
    unread: Option<&'a mut Unread>,
}

/// Checks whether `put` is possible in the current state. If so, it cannot fail later.
///
/// # Errors
/// Returns `KeyNotFound`, or an error about the lease.
pub(crate) fn check_put(store: &Store, leases: &Leases, put: Put<'_>) -> Result<(), Failure> {
    let lease = LeaseId(put.lease);
    if !lease.is_none() && !leases.contains(lease) {
        return Err(LeaseError::NotFound(lease).into());
    }
    if (put.ignore_value || put.ignore_lease) && store.current(put.key).is_none() {
        return Err(Rejection::KeyNotFound.into());
    }
    Ok(())
}

/// The cost of a put on top of the base cost of an operation, in units of [`Limits::part_keys`]. `None` if the
/// put reuses the value or lease of a row that must first be read from the disk.
#[inline]
pub(crate) fn put_cost(store: &Store, limits: &Limits, put: Put<'_>) -> Result<Option<usize>, Failure> {
    let Some(row) = kept_row(store, put) else { return Ok(Some(0)) };
    Ok(at_hand(store, limits, &row)?.map(|stored| stored.len() / KEPT_BYTES_PER_OPERATION))
}

/// Like [`put_cost`], for a deletion.
pub(crate) fn deletion_cost(store: &Store, request: &DeleteRangeRequest) -> Result<usize, Failure> {
    if request.range_end.is_empty() {
        return Ok(0);
    }
    Ok(RANGE_COST + store.count(&range_of(request), 0)? as usize)
}

pub(crate) fn range_of(request: &DeleteRangeRequest) -> KeyRange {
    KeyRange::new(request.key.clone(), request.range_end.clone())
}

/// The existing row whose value or lease a put reuses (`ignore_value`, `ignore_lease`).
#[inline]
fn kept_row(store: &Store, put: Put<'_>) -> Option<RowRef> {
    // `check_put` has found the key, but an earlier operation of this transaction may have deleted it (the
    // duplicate-key check misses this case, see semantics 3.6). Then there is no value or lease to keep.
    if put.ignore_value || put.ignore_lease { store.current(put.key) } else { None }
}

fn at_hand(store: &Store, limits: &Limits, row: &RowRef) -> Result<Option<Bytes>, Failure> {
    Ok(if limits.inline_rows > 0 { store.fetch_at_hand(row)? } else { None })
}

impl<'a> KvTxn<'a> {
    pub(crate) fn new(
        keys: WriteTxn<'a>,
        leases: &'a mut Leases,
        limits: &'a Limits,
        unread: Option<&'a mut Unread>,
    ) -> KvTxn<'a> {
        KvTxn { keys, leases, limits, counts: Counts::default(), unread }
    }

    /// The store's revision, or the transaction's own after its first change.
    pub(crate) fn revision(&self) -> i64 {
        self.keys.revision()
    }

    /// The existing row whose value or lease a put reuses (`ignore_value`, `ignore_lease`).
    pub(crate) fn kept_row(&self, put: Put<'_>) -> Option<RowRef> {
        kept_row(&self.keys, put)
    }

    /// A row, if it can be read without the disk.
    pub(crate) fn at_hand(&self, row: &RowRef) -> Result<Option<Bytes>, Failure> {
        at_hand(&self.keys, self.limits, row)
    }

    /// Writes a pair that [`check_put`] has accepted. Returns the previous pair if the request asks for it.
    #[inline]
    pub(crate) fn put(&mut self, put: Put<'_>) -> Result<Option<KeyValue>, Failure> {
        let kept = match self.kept_row(put) {
            Some(row) => Some(read::decode(self.keys.fetch(&row)?)?),
            None => None,
        };
        self.put_keeping(put, kept)
    }

    /// Like [`KvTxn::put`], but the caller passes the pair that it has read from [`KvTxn::kept_row`].
    #[inline]
    pub(crate) fn put_keeping(
        &mut self,
        put: Put<'_>,
        kept: Option<KeyValue>,
    ) -> Result<Option<KeyValue>, Failure> {
        let value = match &kept {
            Some(kv) if put.ignore_value => &kv.value[..],
            _ => put.value,
        };
        let lease = match &kept {
            Some(kv) if put.ignore_lease => LeaseId(kv.lease),
            _ => LeaseId(put.lease),
        };
        let prev_kv = match &mut self.unread {
            Some(unread) if put.prev_kv => {
                let key = KeyRange::single(Bytes::copy_from_slice(put.key));
                unread.previous(view(&self.keys, self.limits), key)?.pop()
            }
            Some(unread) => {
                unread.pass();
                None
            }
            None => None,
        };
        self.counts.puts += 1;
        self.counts.put_bytes += (put.key.len() + value.len()) as u64;
        self.attach(put.key, lease)?;
        self.keys.put(put.key, value, lease);
        Ok(prev_kv)
    }

    fn attach(&mut self, key: &[u8], lease: LeaseId) -> Result<(), Failure> {
        if lease.is_none() && mutant::is_on(Mutant::LeaseNotDetached) {
            return Ok(());
        }
        if lease.is_none() {
            self.leases.detach(key);
            return Ok(());
        }
        match self.leases.attach(key, lease) {
            // The lease may have been revoked without deleting this key, if the key was not reattached on restore
            // (contract/semantics.md 14.3). As in etcd, the pair keeps the lease id.
            Ok(()) | Err(LeaseError::NotFound(_)) => Ok(()),
            Err(other) => Err(other.into()),
        }
    }

    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Failure> {
        let prev_kvs = self.begin_deletion(request)?;
        let deleted = self.delete_part(&range_of(request), usize::MAX).0 as i64;
        Ok(DeleteRangeResponse { header: header(self.revision()), deleted, prev_kvs })
    }

    /// Must be called before the first part of a deletion. Returns the previous pairs for the reply, unless reading
    /// them is deferred.
    pub(crate) fn begin_deletion(&mut self, request: &DeleteRangeRequest) -> Result<Vec<KeyValue>, Failure> {
        self.counts.deletes += 1;
        match &mut self.unread {
            Some(unread) if request.prev_kv => {
                unread.previous(view(&self.keys, self.limits), range_of(request))
            }
            Some(unread) => {
                unread.pass();
                Ok(Vec::new())
            }
            None => Ok(Vec::new()),
        }
    }

    /// Deletes up to `max` keys from the beginning of `range`. Returns their number, and the rest of the range.
    pub(crate) fn delete_part(&mut self, range: &KeyRange, max: usize) -> (usize, Option<KeyRange>) {
        let (deleted, rest) = self.keys.delete_part(range, max);
        for row in &deleted {
            self.leases.detach(&row.key);
        }
        (deleted.len(), rest)
    }

    /// Deletes the first `max` keys of a lease, or all if it has fewer. Returns their number.
    pub(crate) fn delete_attached(&mut self, id: LeaseId, max: usize) -> usize {
        let keys: Vec<lease::Key> = self.leases.keys(id).take(max).cloned().collect();
        for key in &keys {
            self.keys.delete_range(&KeyRange::single(Bytes::copy_from_slice(key)));
            self.leases.detach(key);
        }
        self.counts.deletes += keys.len() as u64;
        keys.len()
    }

    /// Reads keys with the changes of this transaction so far. The revision has already been validated.
    pub(crate) fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Failure> {
        let Some(unread) = &mut self.unread else {
            return Ok(RangeResponse { header: header(self.revision()), ..RangeResponse::default() });
        };
        self.counts.ranges += 1;
        unread.range(view(&self.keys, self.limits), request)
    }

    /// Returns the changes, and the counts of operations.
    pub(crate) fn finish(self) -> (Vec<Change>, Counts) {
        (self.keys.finish(), self.counts)
    }
}

fn view<'a>(keys: &'a WriteTxn<'_>, limits: &'a Limits) -> View<'a> {
    View { store: keys, at: keys.position(), limits }
}
