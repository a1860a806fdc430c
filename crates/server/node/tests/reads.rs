//! Reads that are too large for one turn of the core, or whose rows are not in memory. They are processed in
//! parts and by other threads, but the result is the same as that of a single read.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use node::{Caller, Config, Port, RunningMember};
use proto::{
    etcdserverpb::{
        DeleteRangeRequest, HashRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseOp,
        TxnRequest,
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};
use vfs::SimDisk;

use crate::support::{config, put, range, run, start_with};

/// More keys than one turn lists.
const KEYS: usize = 9_000;

/// A member without a page cache.
fn forgetful() -> (RunningMember, Port) {
    let config = Config { backend_cache_bytes: 0, ..config(Path::new("/data")) };
    let member = start_with(config, Arc::new(SimDisk::new()));
    let port = member.handle().port();
    (member, port)
}

/// Writes everything to the file, so that no row remains in memory.
fn flush(port: &Port) {
    run(port, port.hash(Caller::default(), HashRequest {})).unwrap();
}

fn put_op(key: &str, value: &str, prev_kv: bool) -> Request {
    let key = Bytes::copy_from_slice(key.as_bytes());
    let value = Bytes::copy_from_slice(value.as_bytes());
    Request::RequestPut(PutRequest { key, value, prev_kv, ..PutRequest::default() })
}

fn txn(port: &Port, ops: Vec<Request>) -> Vec<ResponseOp> {
    let success = ops.into_iter().map(|op| RequestOp { request: Some(op) }).collect();
    let request = TxnRequest { success, ..TxnRequest::default() };
    run(port, port.txn(Caller::default(), request)).unwrap().responses
}

fn of_keys(from: &str, to: &str) -> RangeRequest {
    let key = Bytes::copy_from_slice(from.as_bytes());
    let range_end = Bytes::copy_from_slice(to.as_bytes());
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

/// The expected result of `request`, derived from all pairs.
fn expected(all: &[KeyValue], request: &RangeRequest) -> RangeResponse {
    let within = |value: i64, min: i64, max: i64| (min == 0 || value >= min) && (max == 0 || value <= max);
    let mut kvs: Vec<KeyValue> = all
        .iter()
        .filter(|kv| within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision))
        .filter(|kv| within(kv.create_revision, request.min_create_revision, request.max_create_revision))
        .cloned()
        .collect();
    kvs.sort_by(|a, b| {
        let order = match request.sort_target() {
            SortTarget::Key => a.key.cmp(&b.key),
            SortTarget::Version => a.version.cmp(&b.version),
            SortTarget::Create => a.create_revision.cmp(&b.create_revision),
            SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
            SortTarget::Value => a.value.cmp(&b.value),
        };
        if request.sort_order() == SortOrder::Descend { order.reverse() } else { order }
    });
    let more = request.limit > 0 && kvs.len() as i64 > request.limit;
    if more {
        kvs.truncate(request.limit as usize);
    }
    if request.keys_only {
        kvs.iter_mut().for_each(|kv| kv.value.clear());
    }
    if request.count_only {
        kvs.clear();
    }
    RangeResponse { kvs, more: more && !request.count_only, count: all.len() as i64, header: None }
}

#[test]
fn large_lists_equal_a_single_read() {
    let (member, port) = forgetful();
    for chunk in (0..KEYS).collect::<Vec<_>>().chunks(500) {
        // Sorting by value or version gives a different order than sorting by key.
        let ops =
            chunk.iter().map(|n| put_op(&format!("k{n:05}"), &format!("v{:05}", n * 7919 % 10_007), false));
        txn(&port, ops.collect());
    }
    for n in (0..900).step_by(3) {
        put(&port, &format!("k{n:05}"), "again").unwrap();
    }
    flush(&port);
    let all = range(&port, of_keys("k", "l")).unwrap();
    assert_eq!((all.count, all.kvs.len()), (KEYS as i64, KEYS));
    let revision = all.header.unwrap().revision;
    // From here on, the lists read an older revision.
    txn(&port, (0..500).map(|n| put_op(&format!("k{n:05}"), "later", false)).collect());
    let deletion = DeleteRangeRequest { key: "k02".into(), range_end: "k04".into(), prev_kv: false };
    txn(&port, vec![Request::RequestDeleteRange(deletion)]);

    let plain = RangeRequest { revision, ..of_keys("k", "l") };
    let by = |target: SortTarget, order: SortOrder| RangeRequest {
        sort_target: target as i32,
        sort_order: order as i32,
        ..plain.clone()
    };
    let requests = [
        plain.clone(),
        RangeRequest { count_only: true, ..plain.clone() },
        RangeRequest { keys_only: true, ..plain.clone() },
        RangeRequest { limit: 10, ..plain.clone() },
        RangeRequest { limit: 6_000, ..plain.clone() },
        RangeRequest { limit: KEYS as i64, keys_only: true, ..plain.clone() },
        RangeRequest { max_mod_revision: 10, limit: 4_500, ..plain.clone() },
        by(SortTarget::Key, SortOrder::Descend),
        by(SortTarget::Value, SortOrder::Ascend),
        RangeRequest { limit: 100, keys_only: true, ..by(SortTarget::Value, SortOrder::Descend) },
        RangeRequest { limit: 5_000, ..by(SortTarget::Version, SortOrder::Descend) },
        by(SortTarget::Mod, SortOrder::Ascend),
        RangeRequest { min_create_revision: 5, ..by(SortTarget::Create, SortOrder::Descend) },
    ];
    for request in requests {
        let found = range(&port, request.clone()).unwrap();
        let wanted = expected(&all.kvs, &request);
        assert_eq!((found.count, found.more), (wanted.count, wanted.more), "{request:?}");
        let differs = found.kvs.iter().zip(&wanted.kvs).position(|(a, b)| a != b);
        assert_eq!((differs, found.kvs.len()), (None, wanted.kvs.len()), "{request:?}");
    }
    member.stop().unwrap();
}

#[test]
fn previous_values_come_from_the_disk() {
    let (member, port) = forgetful();
    for n in 0..200 {
        put(&port, &format!("k{n:03}"), &format!("first {n}")).unwrap();
    }
    flush(&port);
    let Request::RequestPut(again) = put_op("k000", "second", true) else { unreachable!() };
    let previous = run(&port, port.put(Caller::default(), again)).unwrap().prev_kv.unwrap();
    assert_eq!((&previous.key[..], &previous.value[..]), (&b"k000"[..], &b"first 0"[..]));
    flush(&port);

    let deletion = DeleteRangeRequest { key: "k01".into(), range_end: "k02".into(), prev_kv: true };
    let inner = TxnRequest {
        success: vec![
            RequestOp { request: Some(put_op("k002", "second", true)) },
            RequestOp { request: Some(Request::RequestRange(of_keys("k002", "k004"))) },
        ],
        ..TxnRequest::default()
    };
    let responses = txn(
        &port,
        vec![
            put_op("new", "1", true),
            Request::RequestRange(of_keys("k", "l")),
            Request::RequestDeleteRange(deletion),
            Request::RequestTxn(inner),
            put_op("k001", "second", true),
        ],
    );
    let mut found = Vec::new();
    collect_values(&responses, &mut found);
    let deleted: Vec<String> = (10..20).map(|n| format!("first {n}")).collect();
    assert_eq!(found[0], Vec::<String>::new());
    assert_eq!((found[1].len(), &found[1][..2]), (200, &["second".to_owned(), "first 1".into()][..]));
    assert_eq!(found[2], deleted);
    assert_eq!(
        found[3..],
        [vec!["first 2".to_owned()], vec!["second".into(), "first 3".into()], vec!["first 1".into()]]
    );
    flush(&port);

    let responses =
        txn(&port, vec![Request::RequestRange(of_keys("k", "l")), Request::RequestRange(of_keys("new", ""))]);
    let mut found = Vec::new();
    collect_values(&responses, &mut found);
    assert_eq!((found[0].len(), &found[1][..]), (190, &["1".to_owned()][..]));
    member.stop().unwrap();
}

/// Appends the values in the response of each operation to `found`.
fn collect_values(responses: &[ResponseOp], found: &mut Vec<Vec<String>>) {
    let values =
        |kvs: &[KeyValue]| kvs.iter().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()).collect();
    for response in responses {
        match response.response.as_ref().unwrap() {
            Response::ResponsePut(put) => found.push(values(put.prev_kv.as_slice())),
            Response::ResponseRange(range) => found.push(values(&range.kvs)),
            Response::ResponseDeleteRange(deletion) => found.push(values(&deletion.prev_kvs)),
            Response::ResponseTxn(txn) => collect_values(&txn.responses, found),
        }
    }
}
