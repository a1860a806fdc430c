//! Refuses malformed requests before they reach the member, so that they are never proposed.
//!
//! All functions depend only on the request (contract/semantics.md 2.12, 2.13, 3.4, 3.5). The rule that a
//! transaction may write a key only once is in `duplicates`.

use proto::{
    EncodedPut,
    etcdserverpb::{
        AlarmRequest, DeleteRangeRequest, MemberAddRequest, MemberUpdateRequest, PutRequest, RangeRequest,
        RequestOp, TxnRequest, alarm_request,
        range_request::{SortOrder, SortTarget},
        request_op::Request,
    },
};

use crate::errors::Reason;

mod counts;
mod duplicates;
#[cfg(test)]
mod tests;

pub(crate) use counts::encoded_txn;

type Checked = Result<(), Reason>;

/// Checks a Range, alone or in a transaction.
///
/// # Errors
/// `EmptyKey`, `InvalidSortOption`.
pub fn range(request: &RangeRequest) -> Checked {
    non_empty(&request.key)?;
    if SortOrder::try_from(request.sort_order).is_err() || SortTarget::try_from(request.sort_target).is_err()
    {
        return Err(Reason::InvalidSortOption);
    }
    Ok(())
}

/// Checks a RangeStream. In addition to the rules for a Range, the request must ask for key order and must
/// not have revision filters. The sort target is ignored if no sort order is given.
///
/// # Errors
/// As [`range`], `RangeStreamSort`, `RangeStreamFilter`.
pub fn range_stream(request: &RangeRequest) -> Checked {
    range(request)?;
    let in_key_order = match request.sort_order() {
        SortOrder::None => true,
        SortOrder::Ascend => request.sort_target() == SortTarget::Key,
        SortOrder::Descend => false,
    };
    if !in_key_order {
        return Err(Reason::RangeStreamSort);
    }
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if filters.iter().any(|&revision| revision != 0) {
        return Err(Reason::RangeStreamFilter);
    }
    Ok(())
}

/// Checks a Put, alone or in a transaction.
///
/// # Errors
/// `EmptyKey`, `ValueProvided`, `LeaseProvided`.
pub fn put(request: &PutRequest) -> Checked {
    non_empty(&request.key)?;
    let PutRequest { value, lease, ignore_value, ignore_lease, .. } = request;
    ignored(*ignore_value, value, *ignore_lease, *lease)
}

/// Like [`put`], for a put that is still encoded.
///
/// # Errors
/// As [`put`].
pub fn encoded_put(put: &EncodedPut) -> Checked {
    non_empty(put.key())?;
    ignored(put.ignore_value(), put.value(), put.ignore_lease(), put.lease())
}

/// A put that keeps the old value or lease must not also specify a new value or lease.
fn ignored(ignore_value: bool, value: &[u8], ignore_lease: bool, lease: i64) -> Checked {
    if ignore_value && !value.is_empty() {
        return Err(Reason::ValueProvided);
    }
    if ignore_lease && lease != 0 {
        return Err(Reason::LeaseProvided);
    }
    Ok(())
}

/// Checks a DeleteRange, alone or in a transaction.
///
/// # Errors
/// `EmptyKey`.
pub fn delete_range(request: &DeleteRangeRequest) -> Checked {
    non_empty(&request.key)
}

/// Checks a transaction, including nested ones. `ops_max` is `--max-txn-ops`.
///
/// # Errors
/// `TooManyOps`, `KeyNotFound` for an empty operation, `DuplicateKey`, and the errors of its operations.
pub fn txn(request: &TxnRequest, ops_max: usize) -> Checked {
    operations(request, ops_max)?;
    duplicates::check(&request.success)?;
    duplicates::check(&request.failure)
}

/// The longest of the compare, success and failure lists counts towards `budget`. Each nested transaction gets the
/// remainder.
fn operations(request: &TxnRequest, budget: usize) -> Checked {
    let longest = request.compare.len().max(request.success.len()).max(request.failure.len());
    let Some(left) = budget.checked_sub(longest) else {
        return Err(Reason::TooManyOps);
    };
    request.compare.iter().try_for_each(|compare| non_empty(&compare.key))?;
    request.success.iter().chain(&request.failure).try_for_each(|op| operation(op, left))
}

fn operation(op: &RequestOp, budget: usize) -> Checked {
    match &op.request {
        Some(Request::RequestRange(request)) => range(request),
        Some(Request::RequestPut(request)) => put(request),
        Some(Request::RequestDeleteRange(request)) => delete_range(request),
        Some(Request::RequestTxn(request)) => operations(request, budget),
        None => Err(Reason::KeyNotFound),
    }
}

/// Checks that an Alarm call has a defined action. etcd answers an undefined one with an empty reply.
///
/// # Errors
/// `UnknownMethod`.
pub fn alarm(request: &AlarmRequest) -> Checked {
    match alarm_request::AlarmAction::try_from(request.action) {
        Ok(_) => Ok(()),
        Err(_) => Err(Reason::UnknownMethod),
    }
}

/// Checks the peer URLs of a new member.
///
/// # Errors
/// `BadMemberUrls`.
pub fn member_add(request: &MemberAddRequest) -> Checked {
    peer_urls(&request.peer_ur_ls)
}

/// Checks the new peer URLs of a member.
///
/// # Errors
/// `BadMemberUrls`.
pub fn member_update(request: &MemberUpdateRequest) -> Checked {
    peer_urls(&request.peer_ur_ls)
}

/// Checks the peer URLs of a member: at least one, each `http(s)://host:port` without a path, or a unix
/// socket.
fn peer_urls(urls: &[String]) -> Checked {
    if node::are_peer_urls(urls) { Ok(()) } else { Err(Reason::BadMemberUrls) }
}

fn non_empty(key: &[u8]) -> Checked {
    if key.is_empty() { Err(Reason::EmptyKey) } else { Ok(()) }
}
