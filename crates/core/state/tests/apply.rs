//! The replies and changes of entries. A state that is opened after any batch must continue in the same way.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod deletions;
mod steps;
mod support;

use auth::Guarded;
use bytes::Bytes;
use lease::LeaseError;
use proptest::prelude::*;
use prost::Message;
use proto::etcdserverpb as pb;
use state::{Effect, Rejection, Reply};
use support::{
    Machine, alarm, compact, compare_value, compare_version, delete, grant, put, range, revoke, single, txn,
};

#[test]
fn a_write_has_one_revision() {
    let mut machine = Machine::new();
    assert_eq!(machine.revision(), 1, "a new store");
    let applied = machine.apply(txn(vec![], vec![put("b", "1"), put("a", "2")], vec![]));
    let at: Vec<_> = applied
        .changes
        .iter()
        .map(|c| (Bytes::copy_from_slice(c.key()), c.revision.main, c.revision.sub))
        .collect();
    assert_eq!(at, [(Bytes::from("b"), 2, 0), (Bytes::from("a"), 2, 1)]);
    assert!(machine.apply(single(delete("nothing", ""))).changes.is_empty());
    assert_eq!(machine.revision(), 2, "nothing was deleted");
}

/// etcd keeps fields with the wrong type and writes them to its log.
#[test]
fn a_mistyped_field_in_an_entry_is_ignored() {
    let mut machine = Machine::new();
    // Field 4, a put, has a text instead of the lease.
    let applied = machine.try_apply_bytes(b"\x22\x09\x0a\x01k\x12\x01v\x1a\x01x").unwrap();
    assert!(applied.outcome.is_ok());
    assert_eq!(machine.rows(), [("k".to_string(), "v".to_string(), 1)]);
    assert!(machine.try_apply_bytes(b"\x22\x09\x0a").is_err(), "truncated");
}

/// An entry with this many nested transactions, and a put in the innermost one.
fn nested(levels: usize) -> proto::etcdserverpb::InternalRaftRequest {
    let mut entry = txn(vec![], vec![put("bottom", "v")], vec![]);
    for _ in 1..levels {
        let request = pb::request_op::Request::RequestTxn(entry.txn.unwrap());
        entry = txn(vec![compare_version("k", 0)], vec![pb::RequestOp { request: Some(request) }], vec![]);
    }
    entry
}

/// The number of nested transactions in a reply.
fn levels(reply: &pb::TxnResponse) -> usize {
    let mut reply = reply;
    let mut count = 1;
    while let Some(pb::response_op::Response::ResponseTxn(inner)) = &reply.responses[0].response {
        (reply, count) = (inner, count + 1);
    }
    count
}

/// Entries from etcd must be applied even if they are nested deeper than this server's flags allow. Only the
/// decoder limits their depth. This runs with the same stack size as in the server.
#[test]
fn transactions_of_a_log_are_applied_at_any_depth_that_etcd_knows() {
    let apply = || {
        // Each transaction adds two levels of protobuf nesting, and so does the put. For the outermost transaction, the
        // entry's own message takes the place of the enclosing operation.
        let deepest = (proto::DEPTH_MAX - 2) / 2;
        for depth in [100, 129, deepest] {
            let mut machine = Machine::new();
            let entry = nested(depth);
            let operation = proto::Operation::of(entry.clone()).unwrap();
            assert_eq!(operation.accesses().len(), depth, "each compare, and the put");
            let reply = machine.txn(entry);
            assert_eq!(levels(&reply), depth);
            let bytes = reply.encode_to_vec();
            assert_eq!(bytes.len(), reply.encoded_len());
            assert_eq!(machine.rows(), [("bottom".to_string(), "v".to_string(), 1)]);
            let before = machine.facts();
            machine.reopen();
            assert_eq!(machine.facts(), before, "repeated from the log");
        }
        let error = Machine::new().try_apply(nested(deepest + 1)).unwrap_err();
        assert!(error.contains("recursion depth"), "{error}");
    };
    std::thread::Builder::new().stack_size(proto::STACK_BYTES).spawn(apply).unwrap().join().unwrap();
}

/// contract/semantics.md 3.1
#[test]
fn compares_see_the_state_before_and_ranges_the_state_within() {
    let mut machine = Machine::new();
    let nested = txn(vec![compare_version("k", 0)], vec![put("nested", "yes")], vec![]).txn.unwrap();
    let nested = pb::RequestOp { request: Some(pb::request_op::Request::RequestTxn(nested)) };
    let reply = machine.txn(txn(vec![], vec![put("k", "v"), nested, range("k")], vec![]));
    let pb::response_op::Response::ResponseTxn(inner) = reply.responses[1].response.clone().unwrap() else {
        panic!("{reply:?}");
    };
    assert!(inner.succeeded, "the nested compare does not see the put before it");
    let pb::response_op::Response::ResponseRange(seen) = reply.responses[2].response.clone().unwrap() else {
        panic!("{reply:?}");
    };
    assert_eq!(seen.kvs[0].value, "v");
}

/// contract/semantics.md 3.2
#[test]
fn a_value_compare_holds_for_no_absent_key_and_an_undefined_result_for_any() {
    let mut machine = Machine::new();
    assert!(!machine.txn(txn(vec![compare_value("absent", "")], vec![], vec![])).succeeded);
    assert!(machine.txn(txn(vec![compare_version("absent", 0)], vec![], vec![])).succeeded);
    let undefined = pb::Compare { result: 17, ..compare_version("absent", 5) };
    assert!(machine.txn(txn(vec![undefined], vec![], vec![])).succeeded);
}

#[test]
fn a_refused_transaction_changes_nothing() {
    let mut machine = Machine::new();
    machine.apply(single(put("k", "v")));
    let before = machine.rows();
    let orphan = support::put_with("x", "", |put| put.lease = 99);
    let keep = support::put_with("absent", "", |put| put.ignore_value = true);
    for (refused, why) in [
        (orphan, Rejection::Lease(LeaseError::NotFound(types::LeaseId(99)))),
        (keep, Rejection::KeyNotFound),
        (support::range_at("k", 99), Rejection::FutureRevision),
    ] {
        let applied = machine.apply(txn(vec![], vec![put("k", "other"), delete("k", ""), refused], vec![]));
        assert_eq!(applied.outcome.unwrap_err(), why);
        assert_eq!((applied.changes.len(), machine.revision()), (0, 2));
    }
    assert_eq!(machine.rows(), before);
}

/// The gap in contract/semantics.md 3.6: the duplicate-key check ignores a delete with an open-ended range.
#[test]
fn a_put_keeps_nothing_of_a_key_deleted_in_its_transaction() {
    let mut machine = Machine::new();
    machine.apply(single(put("k", "old")));
    let keep = support::put_with("k", "", |put| put.ignore_value = true);
    let applied = machine.apply(txn(vec![], vec![delete("a", "\0"), keep], vec![]));
    assert!(applied.outcome.is_ok());
    assert_eq!(machine.rows(), [("k".to_string(), String::new(), 1)], "created again without a value");
}

/// Every member applies a transaction, but only one sends a reply. The other members must not read its ranges, and
/// neither may a replay after a restart.
#[test]
fn nothing_is_read_for_replies_without_a_caller() {
    use pb::response_op::Response;
    let pairs = |is_awaited| {
        let mut machine = Machine::new();
        machine.apply(single(put("k", "v")));
        let again = support::put_with("k", "w", |put| put.prev_kv = true);
        let mut gone = delete("k", "");
        if let Some(pb::request_op::Request::RequestDeleteRange(delete)) = &mut gone.request {
            delete.prev_kv = true;
        }
        let answer = machine.txn_for(txn(vec![], vec![range("k"), again, gone], vec![]), is_awaited);
        assert_eq!(machine.rows(), []);
        let pairs = answer.responses.into_iter().map(|response| match response.response.unwrap() {
            Response::ResponseRange(range) => range.kvs.len(),
            Response::ResponsePut(put) => usize::from(put.prev_kv.is_some()),
            Response::ResponseDeleteRange(delete) => delete.prev_kvs.len(),
            other => panic!("{other:?}"),
        });
        pairs.collect::<Vec<_>>()
    };
    assert_eq!(pairs(true), [1, 1, 1]);
    assert_eq!(pairs(false), [0, 0, 0]);
}

#[test]
fn a_revoke_deletes_the_keys_of_the_lease_at_one_revision() {
    let mut machine = Machine::new();
    machine.apply(grant(7));
    for key in ["c", "a", "b"] {
        machine.apply(single(support::put_with(key, "v", |put| put.lease = 7)));
    }
    machine.apply(single(put("a", "free again")));
    let applied = machine.apply(revoke(7));
    let deleted: Vec<_> =
        applied.changes.iter().map(|c| (Bytes::copy_from_slice(c.key()), c.revision.main)).collect();
    assert_eq!(deleted, [(Bytes::from("b"), 6), (Bytes::from("c"), 6)]);
    assert_eq!(
        machine.apply(revoke(7)).outcome.unwrap_err(),
        Rejection::Lease(LeaseError::NotFound(types::LeaseId(7)))
    );
}

/// contract/semantics.md 9.2-9.4
#[test]
fn alarms_refuse_requests() {
    let mut machine = Machine::new();
    machine.apply(single(put("k", "v")));
    let puts_in_failure = || txn(vec![], vec![], vec![put("k", "v")]);
    assert_eq!(machine.apply(alarm(pb::AlarmType::Nospace, true)).effect, Some(Effect::Alarms));
    for refused in [single(put("k", "v")), puts_in_failure(), grant(1)] {
        assert_eq!(machine.apply(refused).outcome.unwrap_err(), Rejection::NoSpace);
    }
    for allowed in [single(delete("k", "")), txn(vec![], vec![delete("k", "")], vec![]), compact(2)] {
        assert!(machine.apply(allowed).outcome.is_ok());
    }
    machine.apply(alarm(pb::AlarmType::Nospace, false));
    machine.apply(alarm(pb::AlarmType::Corrupt, true));
    for refused in
        [single(put("k", "v")), single(delete("k", "")), puts_in_failure(), compact(3), grant(1), revoke(1)]
    {
        assert_eq!(machine.apply(refused).outcome.unwrap_err(), Rejection::Corrupt);
    }
    machine.apply(alarm(pb::AlarmType::Corrupt, false));
    assert!(machine.apply(single(put("k", "v"))).outcome.is_ok());
}

#[test]
fn a_compaction_answers_immediately_and_returns_its_effect() {
    let mut machine = Machine::new();
    machine.apply(single(put("k", "1")));
    machine.apply(single(put("k", "2")));
    let physical = pb::CompactionRequest { revision: 2, physical: true };
    let request = || pb::InternalRaftRequest { compaction: Some(physical), ..Default::default() };
    let applied = machine.apply(request());
    assert_eq!(applied.effect, Some(Effect::Compacted { revision: 2, physical: true }));
    let applied = machine.apply(request());
    assert_eq!(
        (applied.outcome.unwrap_err(), applied.effect),
        (Rejection::Compacted, Some(Effect::WaitForCompaction))
    );
    assert_eq!(machine.apply(compact(9)).outcome.unwrap_err(), Rejection::FutureRevision);
}

#[test]
fn an_entry_that_holds_no_known_request_stops_the_member() {
    let mut machine = Machine::new();
    assert!(machine.try_apply_bytes(&[0xff; 9]).is_err());
    let mut machine = Machine::new();
    let nothing = pb::InternalRaftRequest { id: 5, ..Default::default() };
    assert!(machine.try_apply(nothing).is_err());
}

/// A request of the v2 API, in the form that etcd 3.5 members write.
fn v2_put(path: &str, value: &str) -> Vec<u8> {
    let field = |number: u8, text: &str| [&[number << 3 | 2, text.len() as u8], text.as_bytes()].concat();
    [vec![0x08, 7], field(2, "PUT"), field(3, path), field(4, value)].concat()
}

#[test]
fn members_of_etcd_3_5_publish_their_names_with_the_v2_api() {
    let mut machine = Machine::new();
    let member = cluster::Member { id: types::MemberId(0xa1), ..cluster::Member::default() };
    machine.add_member(member.clone());
    let published = v2_put("/0/members/a1/attributes", r#"{"name":"m1","clientURLs":["http://a:1"]}"#);
    let applied = machine.try_apply_bytes(&published).unwrap();
    assert_eq!((applied.request_id, applied.outcome.unwrap()), (7, Reply::Nothing));
    let applied = machine.try_apply_bytes(&v2_put("/0/version", "3.5.0")).unwrap();
    assert!(matches!(applied.effect, Some(Effect::ClusterVersion { lowered: false, .. })), "{applied:?}");
    machine.try_apply_bytes(&v2_put("/0/members/b2/attributes", r#"{"name":"m2"}"#)).unwrap();
    machine.commit();
    machine.reopen();
    let named = cluster::Member { name: "m1".into(), client_urls: vec!["http://a:1".into()], ..member };
    assert_eq!(machine.cluster().members().collect::<Vec<_>>(), [&named]);
    assert_eq!(machine.cluster().version().unwrap().to_string(), "3.5.0");
}

#[test]
fn health_checks_and_expiries_of_the_v2_api_are_no_puts() {
    for entry in [
        b"\x08\x87\x01\x12\x04QGET\x1a\x00\x22\x00\x28\x00",
        b"\x08\x87\x01\x12\x04SYNC\x1a\x00\x22\x00\x28\x00",
    ] {
        assert_eq!(Machine::new().try_apply_bytes(entry).unwrap().outcome.unwrap(), Reply::Nothing);
    }
}

#[test]
fn a_write_of_a_client_of_the_v2_api_stops_the_member() {
    let error = Machine::new().try_apply_bytes(&v2_put("/1/a", "1")).unwrap_err();
    assert!(error.contains("a client of the v2 API (PUT /1/a)"), "{error}");
}

/// A random write.
fn request() -> impl Strategy<Value = pb::InternalRaftRequest> {
    let key = || prop::sample::select(vec!["a", "b", "c", "d", "e"]);
    prop_oneof![
        6 => (key(), "[a-z]{0,8}", 0i64..3).prop_map(|(key, value, lease)| {
            single(support::put_with(key, &value, |put| put.lease = lease))
        }),
        2 => key().prop_map(|key| single(delete(key, ""))),
        1 => key().prop_map(|key| single(delete(key, "d"))),
        3 => (key(), 0i64..3, key(), key()).prop_map(|(guard, version, one, other)| {
            txn(vec![compare_version(guard, version)], vec![put(one, "txn"), range(other)], vec![delete(other, "")])
        }),
        1 => (1i64..3).prop_map(grant),
        1 => (1i64..3).prop_map(revoke),
        1 => (1i64..40).prop_map(compact),
        1 => (any::<bool>()).prop_map(|on| alarm(pb::AlarmType::Nospace, on)),
        1 => "[uv]".prop_map(|name| pb::InternalRaftRequest {
            auth_user_add: Some(pb::AuthUserAddRequest { name, hashed_password: "aGFzaA==".into(), ..Default::default() }),
            ..Default::default()
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    /// A state that is restored from the file and receives the rest of the log gives the same replies and
    /// results as one that was never stopped.
    #[test]
    fn a_restart_changes_no_reply(
        log in prop::collection::vec(request(), 1..60), commits in prop::collection::vec(0usize..60, 0..6),
        restart in 0usize..60,
    ) {
let mut steady = Machine::new();
let mut restarted = Machine::new();
        for (n, request) in log.into_iter().enumerate() {
            if commits.contains(&n) {
                restarted.commit();
            }
            if n == restart {
                restarted.reopen();
            }
let one = steady.apply(request.clone());
let other = restarted.apply(request);
            prop_assert_eq!(answer(&one.outcome), answer(&other.outcome));
            prop_assert_eq!(one.changes.len(), other.changes.len());
        }
        restarted.reopen();
        prop_assert_eq!(steady.facts(), restarted.facts());
    }
}

fn answer(outcome: &Result<Reply, Rejection>) -> String {
    format!("{outcome:?}")
}
