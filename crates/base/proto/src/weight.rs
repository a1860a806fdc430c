//! Estimates, before decoding, how much memory a decoded message will need in addition to its bytes.
//!
//! An element of a list may take only two bytes on the wire, but takes its full struct size in memory. Code that
//! decodes messages from the network must therefore reserve this amount in its memory budget first.

use crate::{
    decode::{DEPTH_MAX, Key, value_start},
    entry::Field,
    etcdserverpb as pb, mvccpb,
    schema::{DELIMITED, Kind, MESSAGES, Schema, schema},
};

/// Maximum size of an element of a list.
const ELEMENT_BYTES: usize = {
    let sizes = [
        size_of::<pb::RequestOp>(),
        size_of::<pb::Compare>(),
        size_of::<pb::Member>(),
        size_of::<pb::ResponseOp>(),
        size_of::<mvccpb::KeyValue>(),
        size_of::<mvccpb::Event>(),
    ];
    let mut max = 0;
    let mut index = 0;
    while index < sizes.len() {
        if sizes[index] > max {
            max = sizes[index];
        }
        index += 1;
    }
    max
};
/// Upper bound on allocated elements per element of a `Vec`. The first allocation holds four elements. During a
/// reallocation, the old and the new buffer together hold three times the length.
const GROWTH: usize = 4;
const TEXT_BYTES: usize = size_of::<bytes::Bytes>();
const NUMBER_BYTES: usize = size_of::<i64>();

/// The maximum memory for decoding `bytes` as the message with this full name, excluding `bytes` itself; 0 if the type
/// is unknown. In an invalid message, only the part before the error is counted.
pub fn weight(name: &str, bytes: &[u8]) -> usize {
    schema(name).map_or(0, |schema| weigh(schema, bytes, DEPTH_MAX))
}

/// The [`weight`] of a transaction. Without nested transactions, it is computed in a third of the time.
pub fn txn_weight(bytes: &[u8]) -> usize {
    flat_txn_messages(bytes)
        .map_or_else(|| weight("etcdserverpb.TxnRequest", bytes), |count| count * GROWTH * ELEMENT_BYTES)
}

/// The number of messages in a transaction that has only comparisons, ranges, puts and deletions. These contain no
/// lists or messages themselves.
fn flat_txn_messages(mut rest: &[u8]) -> Option<usize> {
    let mut count = 0;
    while !rest.is_empty() {
        count += match Field::take(&mut rest)? {
            Field::Bytes(1, _) => 1,
            Field::Bytes(2 | 3, mut op) => match Field::take(&mut op)? {
                Field::Bytes(1..=3, _) if op.is_empty() => 2,
                _ => return None,
            },
            _ => return None,
        };
    }
    Some(count)
}

fn weigh(schema: &Schema, bytes: &[u8], depth: usize) -> usize {
    let mut at = 0;
    let mut weight = 0;
    while at < bytes.len() && depth > 0 {
        let Ok(key) = Key::read(bytes, &mut at) else { break };
        let Ok(start) = value_start(bytes, &mut at, &key) else { break };
        let Some(field) = schema.field(key.number) else { continue };
        weight += match field.kind {
            Kind::Message(inner) if key.wire == DELIMITED => {
                let within = weigh(&MESSAGES[usize::from(inner)], &bytes[start..at], depth - 1);
                GROWTH * ELEMENT_BYTES + within
            }
            // Texts are copied, whereas `bytes` fields share the message's buffer.
            Kind::Text if field.repeated => GROWTH * TEXT_BYTES + (at - start),
            Kind::Text => at - start,
            Kind::Bytes if field.repeated => GROWTH * TEXT_BYTES,
            Kind::Message(_) | Kind::Bytes => 0,
            // A single value, or packed values, of which there is at most one per byte.
            _ if field.repeated => GROWTH * NUMBER_BYTES * (at - start).max(1),
            _ => 0,
        };
    }
    weight
}

#[cfg(test)]
mod tests {
    use prost::{Message, Name};

    use super::*;

    fn of<M: Message + Name>(message: &M) -> usize {
        weight(&M::full_name(), &message.encode_to_vec())
    }

    #[test]
    fn lists_count_with_their_memory_and_bytes_do_not() {
        let put =
            pb::PutRequest { key: vec![1; 1000].into(), value: vec![2; 1000].into(), ..Default::default() };
        assert_eq!(of(&put), 0);
        let ops = vec![pb::RequestOp::default(); 1000];
        let txn = pb::TxnRequest { success: ops, ..Default::default() };
        assert_eq!(txn.encoded_len(), 2000);
        assert!(of(&txn) >= 1000 * size_of::<pb::RequestOp>());
        let nested = pb::RequestOp { request: Some(pb::request_op::Request::RequestTxn(txn.clone())) };
        let nested = pb::TxnRequest { failure: vec![nested], ..Default::default() };
        assert!(of(&nested) > of(&txn));
        let urls = pb::MemberAddRequest { peer_ur_ls: vec![String::new(); 1000], is_learner: false };
        assert!(of(&urls) >= 1000 * size_of::<String>());
        let create = pb::WatchCreateRequest { filters: vec![0; 1000], ..Default::default() };
        assert!(of(&create) >= 1000 * size_of::<i32>());
        let login = pb::AuthenticateRequest { name: "n".repeat(1000), password: "p".repeat(500) };
        assert_eq!(of(&login), 1500);
    }

    #[test]
    fn invalid_messages_count_up_to_the_error() {
        assert_eq!(weight("etcdserverpb.Nope", &[0x12, 0]), 0);
        let two = [0x12, 0, 0x12, 0];
        let whole = weight("etcdserverpb.TxnRequest", &two);
        assert_eq!(weight("etcdserverpb.TxnRequest", &[&two[..], &[0x12, 0xff]].concat()), whole);
        assert_eq!(weight("etcdserverpb.TxnRequest", &[0xff; 40]), 0);
    }
}
