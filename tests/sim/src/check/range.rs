//! Calculates the answer to a range from the pairs in it.

use std::ops::Bound;

use bytes::Bytes;
use proto::{
    etcdserverpb::{
        RangeRequest, RangeResponse,
        range_request::{SortOrder, SortTarget},
    },
    mvccpb::KeyValue,
};

/// The ends of a range that is not a single key.
pub(crate) fn bounds(key: &Bytes, range_end: &Bytes) -> (Bound<Bytes>, Bound<Bytes>) {
    let end = if range_end[..] == [0] { Bound::Unbounded } else { Bound::Excluded(range_end.clone()) };
    (Bound::Included(key.clone()), end)
}

/// Whether a range contains the key `wanted`.
pub(crate) fn contains(key: &Bytes, range_end: &Bytes, wanted: &[u8]) -> bool {
    match range_end.as_ref() {
        [] => key == wanted,
        [0] => wanted >= key.as_ref(),
        end => wanted >= key.as_ref() && wanted < end,
    }
}

/// The answer to `request`, derived from the pairs of its range in key order.
pub(crate) fn answer(request: &RangeRequest, mut pairs: Vec<&KeyValue>) -> RangeResponse {
    let count = pairs.len() as i64;
    if request.count_only {
        return RangeResponse { count, ..RangeResponse::default() };
    }
    match (request.sort_order(), request.sort_target()) {
        (SortOrder::None, SortTarget::Key) => {}
        (SortOrder::Descend, SortTarget::Key) => pairs.reverse(),
        (SortOrder::Descend, SortTarget::Value) if !request.keys_only => {
            pairs.sort_by(|a, b| b.value.cmp(&a.value));
        }
        other => unreachable!("the load does not sort by {other:?}"),
    }
    let more = request.limit > 0 && count > request.limit;
    if request.limit > 0 {
        pairs.truncate(request.limit as usize);
    }
    let mut pairs: Vec<KeyValue> = pairs.into_iter().cloned().collect();
    if request.keys_only {
        // Since etcd 3.7, keys-only results come from the key index, which has no leases.
        pairs.iter_mut().for_each(|kv| (kv.value, kv.lease) = (Bytes::new(), 0));
    }
    RangeResponse { header: None, kvs: pairs, more, count }
}
