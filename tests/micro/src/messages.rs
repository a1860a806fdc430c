//! Messages of clients in gRPC's framing.

use std::hint::black_box;

use bytes::{BufMut, Bytes, BytesMut};
use prost::{Message, Name};
use proto::etcdserverpb::{
    Compare, PutRequest, PutResponse, RangeRequest, RequestOp, ResponseHeader, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
};

use crate::{Run, key};

/// Length of the prefix: a flag and the length.
const PREFIX: usize = 5;

pub(crate) fn value() -> Bytes {
    Bytes::from_static(&[b'v'; 256])
}

/// An update as kube-apiserver sends it: a transaction that writes the key if the key has not changed, and otherwise
/// reads it.
pub(crate) fn update(number: u64, revision: i64) -> TxnRequest {
    let key = key(number);
    let compare = Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Mod as i32,
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    };
    let put = PutRequest { key: key.clone(), value: value(), ..PutRequest::default() };
    let range = RangeRequest { key, ..RangeRequest::default() };
    TxnRequest {
        compare: vec![compare],
        success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
        failure: vec![RequestOp { request: Some(Request::RequestRange(range)) }],
    }
}

fn framed(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX + len);
    frame.put_u8(0);
    frame.put_u32(len as u32);
    message.encode(&mut frame).expect("there is room");
    frame.freeze()
}

fn read<M: Message + Name + Default + 'static>(message: &M) -> Run {
    let frame = framed(message);
    Box::new(move |count| {
        for _ in 0..count {
            let message: Result<M, _> = proto::decode(black_box(&frame).slice(PREFIX..));
            assert!(black_box(message).is_ok());
        }
    })
}

pub(crate) fn read_put() -> Run {
    read(&PutRequest { key: key(7), value: value(), ..PutRequest::default() })
}

pub(crate) fn read_update() -> Run {
    read(&update(7, 123_456))
}

pub(crate) fn write_reply() -> Run {
    let mut revision = 1_000_000;
    Box::new(move |count| {
        for _ in 0..count {
            revision += 1;
            let header = ResponseHeader { cluster_id: 1 << 63, member_id: 1 << 62, revision, raft_term: 5 };
            drop(black_box(framed(&PutResponse { header: Some(header), prev_kv: None })));
        }
    })
}
