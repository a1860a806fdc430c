//! Counts the operations of a transaction without decoding it. Once decoded, 1.5 MiB of empty operations would exceed
//! the memory budget for all requests, and the caller would be told to retry in vain.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::Checked;
use crate::errors::Reason;

/// Field numbers: `TxnRequest.compare`, `.success` and `.failure`, and `RequestOp.request_txn`.
const COMPARE: u32 = 1;
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
const REQUEST_TXN: u32 = 4;
/// Deeper transactions are left to the decoder, which refuses them.
const DEPTH_MAX: usize = 100;

/// Checks the rule of [`super::txn`] for the number of operations. Malformed input is left to the decoder.
///
/// # Errors
/// `TooManyOps`.
pub(crate) fn encoded_txn(message: &[u8], ops_max: usize) -> Checked {
    count(message, ops_max, DEPTH_MAX)
}

fn count(txn: &[u8], budget: usize, depth: usize) -> Checked {
    let len = |list| messages(txn).filter(|(number, _)| *number == list).count();
    let left =
        budget.checked_sub(len(COMPARE).max(len(SUCCESS)).max(len(FAILURE))).ok_or(Reason::TooManyOps)?;
    let Some(depth) = depth.checked_sub(1) else { return Ok(()) };
    let operations = messages(txn).filter(|(number, _)| matches!(*number, SUCCESS | FAILURE));
    // If a `oneof` occurs several times, the last occurrence wins.
    let requests = operations.filter_map(|(_, operation)| messages(operation).last());
    requests.filter(|(number, _)| *number == REQUEST_TXN).try_for_each(|(_, inner)| count(inner, left, depth))
}

/// The length-delimited fields of a message with their numbers, up to the first error.
fn messages(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let (number, wire_type) = decode_key(&mut rest).ok()?;
            if wire_type == WireType::LengthDelimited {
                let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                return Some((number, rest.split_off(..len)?));
            }
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::etcdserverpb::{RangeRequest, RequestOp, TxnRequest, request_op::Request};

    use super::*;

    #[test]
    fn the_rule_is_that_for_decoded_transactions() {
        let get = RangeRequest { key: "k".into(), ..RangeRequest::default() };
        let of = |len, request| TxnRequest {
            failure: vec![RequestOp { request: Some(request) }; len],
            ..Default::default()
        };
        for (outer, inner) in [(1, 7), (1, 8), (4, 4), (4, 5), (8, 0), (9, 0)] {
            let txn = of(outer, Request::RequestTxn(of(inner, Request::RequestRange(get.clone()))));
            assert_eq!(
                encoded_txn(&txn.encode_to_vec(), 8),
                crate::validate::txn(&txn, 8),
                "{outer} {inner}"
            );
        }
        assert_eq!(encoded_txn(&[0x12, 0].repeat(700_000), 128), Err(Reason::TooManyOps));
        assert_eq!(encoded_txn(&[0x12, 9, 0], 128), Ok(()));
    }
}
