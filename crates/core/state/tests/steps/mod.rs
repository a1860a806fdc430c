//! Requests that proceed in steps have the same results as in one step, whatever happens in between.

use proptest::prelude::*;
use proto::etcdserverpb::{self as pb, InternalRaftRequest, compare::TargetUnion, request_op::Request};
use state::{Failure, Limits, PartialReply, ReadOnly, Reply, Step};

use crate::support::{Machine, compact, compare_value, delete, grant, put, put_with, revoke, single, txn};

/// Limits high enough for every request in these tests to run in one step.
pub(crate) const AT_ONCE: Limits =
    Limits { slice_rows: 1 << 20, part_keys: 1 << 20, inline_rows: 1 << 20, sorted_bytes: 1 << 30 };

fn small_limits() -> impl Strategy<Value = Limits> {
    let limits =
        |(slice_rows, part_keys, inline_rows)| Limits { slice_rows, part_keys, inline_rows, ..AT_ONCE };
    (1_usize..5, prop_oneof![1_usize..5, Just(40)], 0_usize..3).prop_map(limits)
}

fn key() -> impl Strategy<Value = String> {
    "[a-l]"
}

fn keys() -> impl Strategy<Value = (String, String)> {
    prop_oneof![(key(), Just(String::new())), (key(), key()), Just(("a".into(), "z".into()))]
}

fn range() -> impl Strategy<Value = pb::RequestOp> {
    let rare = || prop_oneof![4 => Just(0), 1 => -1_i64..16];
    let flags = (prop::bool::weighted(0.3), prop::bool::weighted(0.1));
    (keys(), rare(), 0_i64..5, (0..3, 0..5), flags, rare(), rare()).prop_map(
        |((key, end), revision, limit, (sort_order, sort_target), (keys_only, count_only), min, max)| {
            let range = pb::RangeRequest {
                key: key.into(),
                range_end: end.into(),
                revision,
                limit,
                sort_order,
                sort_target,
                keys_only,
                count_only,
                min_mod_revision: min,
                max_create_revision: max,
                ..Default::default()
            };
            pb::RequestOp { request: Some(Request::RequestRange(range)) }
        },
    )
}

fn write() -> impl Strategy<Value = pb::RequestOp> {
    let kept = || prop::bool::weighted(0.15);
    let put = (key(), "[xy]{0,2}", prop_oneof![Just(0), Just(7)], any::<bool>(), kept(), kept()).prop_map(
        |(key, value, lease, prev_kv, ignore_value, ignore_lease)| {
            put_with(&key, &value, |put| {
                (put.lease, put.prev_kv, put.ignore_value, put.ignore_lease) =
                    (lease, prev_kv, ignore_value, ignore_lease);
            })
        },
    );
    let delete = (keys(), any::<bool>()).prop_map(|((key, end), prev_kv)| {
        let delete = pb::DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv };
        pb::RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
    });
    prop_oneof![4 => put, 1 => delete]
}

fn compares() -> impl Strategy<Value = Vec<pb::Compare>> {
    let compare = (keys(), 0..5, 0..4, 0_i64..8).prop_map(|((key, end), target, result, number)| {
        let operand = match target {
            0 => TargetUnion::Version(number),
            1 => TargetUnion::CreateRevision(number),
            2 => TargetUnion::ModRevision(number),
            3 => TargetUnion::Value("x".into()),
            _ => TargetUnion::Lease(number),
        };
        pb::Compare { key: key.into(), range_end: end.into(), target, result, target_union: Some(operand) }
    });
    prop::collection::vec(compare, 0..3)
}

fn txn_of(op: impl Strategy<Value = pb::RequestOp> + Clone) -> impl Strategy<Value = pb::TxnRequest> {
    let ops = prop::collection::vec(op, 0..5);
    (compares(), ops.clone(), ops).prop_map(|(compare, success, failure)| pb::TxnRequest {
        compare,
        success,
        failure,
    })
}

fn entry() -> impl Strategy<Value = InternalRaftRequest> {
    let op = prop_oneof![range(), write()].prop_recursive(2, 12, 4, |op| {
        txn_of(op).prop_map(|txn| pb::RequestOp { request: Some(Request::RequestTxn(txn)) })
    });
    prop_oneof![
        8 => txn_of(op.boxed()).prop_map(|txn| InternalRaftRequest { txn: Some(txn), ..Default::default() }),
        4 => write().prop_map(single),
        1 => Just(revoke(7)),
        1 => Just(grant(7)),
    ]
}

fn filled(limits: Limits) -> Machine {
    let mut machine = Machine::new();
    machine.state.set_limits(limits);
    machine.apply(grant(7));
    for (number, key) in "kcfajhbdcfelgi".chars().enumerate() {
        let lease = |put: &mut pb::PutRequest| put.lease = 7 * (number as i64 % 2);
        machine.apply(single(put_with(&key.to_string(), ["x", "y", "xy"][number % 3], lease)));
    }
    machine.apply(compact(3));
    machine.commit();
    machine
}

/// Changes all keys, and removes as much of their history as is allowed.
fn disturb(machine: &mut Machine) {
    machine.apply(txn(vec![], vec![delete("a", "g"), put("h", "later"), put("ab", "later")], vec![]));
    machine.apply(compact(machine.revision()));
    for _ in 0..20 {
        if let mvcc::CompactStep::Hash(_) = machine.state.store_mut().compact_step(100).unwrap() {
            machine.state.store_mut().compaction_hashed(None);
        }
        machine.commit();
    }
}

/// Runs a read-only transaction. `between` is called once, after the transaction has begun.
fn read(
    machine: &mut Machine,
    txn: pb::TxnRequest,
    between: fn(&mut Machine),
) -> Result<pb::TxnResponse, String> {
    let text = |failure: Failure| failure.to_string();
    let begun = machine.state.read_only_txn(txn).map_err(text)?;
    between(machine);
    let mut finished = None;
    let (mut reply, unread) = match begun {
        ReadOnly::Reply(reply, unread) => (reply, unread),
        ReadOnly::Comparing(mut txn) => loop {
            match machine.state.compare_on(&mut txn, finished.take()).map_err(text)? {
                Step::More => {}
                Step::Job(mut job) => {
                    while !job.step(1).unwrap() {}
                    finished = Some(job);
                }
                Step::Done(result) => break result,
            }
        },
    };
    machine.state.fill(unread, PartialReply::Txn(&mut reply)).map_err(text)?;
    Ok(reply)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn entries_in_parts_equal_whole_ones(limits in small_limits(), entries in prop::collection::vec(entry(), 1..8)) {
let mut parts = filled(limits);
let mut whole = filled(AT_ONCE);
        let mut replies = Vec::new();
        for entry in entries {
            let before = whole.rows();
            let expected = whole.apply(entry.clone()).complete(&whole.state).unwrap();
            let applied = parts.apply_in_parts(entry, |parts| assert_eq!(parts.rows(), before));
            prop_assert_eq!(&applied.changes, &expected.changes);
            replies.push((applied, expected.outcome));
        }
        prop_assert_eq!(parts.facts(), whole.facts());
        prop_assert_eq!(parts.commit(), whole.commit());
        disturb(&mut parts);
        for (applied, expected) in replies {
            prop_assert_eq!(applied.complete(&parts.state).unwrap().outcome, expected);
        }
    }

    #[test]
    fn a_read_in_steps_sees_the_state_at_its_beginning(limits in small_limits(), txn in txn_of(range().boxed())) {
        let expected = read(&mut filled(AT_ONCE), txn.clone(), |_| ());
        prop_assert_eq!(read(&mut filled(limits), txn, disturb), expected);
    }
}

#[test]
fn an_entry_waits_for_its_job_and_ignores_those_of_others() {
    let mut machine = filled(Limits { inline_rows: 0, ..AT_ONCE });
    let index = machine.state.applied() + 1;
    let mut waited = 0;
    let mut taken = None;
    let applied =
        machine.apply_in_parts(txn(vec![compare_value("k", "x")], vec![put("k", "z")], vec![]), |machine| {
            waited += 1;
            taken = taken.take().or_else(|| machine.state.take_job());
            assert!(machine.state.awaits_job());
            if let Some(mut job) = taken.take_if(|_| waited == 5) {
                assert!(job.step(1).unwrap());
                let mut other = filled(Limits { inline_rows: 0, ..AT_ONCE });
                other.apply_in_parts(txn(vec![compare_value("k", "wrong")], vec![], vec![]), |other| {
                    let mut foreign = other.state.take_job().unwrap();
                    foreign.step(1).unwrap();
                    machine.state.job_finished(index - 1, foreign);
                    other.reopen();
                });
                machine.state.job_finished(index, job);
            }
        });
    assert_eq!(waited, 5);
    assert!(matches!(applied.outcome, Ok(Reply::Txn(reply)) if reply.succeeded));
}

#[test]
fn values_with_the_same_beginning_are_sorted_by_their_rest_and_then_by_key() {
    let long = "x".repeat(16);
    let values =
        [&format!("{long}b"), "x\0", &long, "", &format!("{long}a"), "x", "y", &format!("{long}a"), "x"];
    let mut machine = Machine::new();
    machine.apply(txn(
        vec![],
        (0..).zip(values).map(|(n, value)| put(&format!("k{n}"), value)).collect(),
        vec![],
    ));
    for (sort_order, keys) in [(1, [3, 5, 8, 1, 2, 4, 7, 0, 6]), (2, [6, 0, 4, 7, 2, 1, 5, 8, 3])] {
        for (limit, key) in (1..).zip(keys) {
            let sort = pb::RangeRequest { sort_order, sort_target: 4, limit, ..Default::default() };
            let first =
                machine.state.range(&pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..sort });
            assert_eq!(
                first.unwrap().rows.last_key().unwrap().unwrap(),
                format!("k{key}"),
                "{sort_order} {limit}"
            );
        }
    }
}

#[test]
fn a_sort_keeps_only_the_best_rows_and_is_refused_without_memory() {
    let mut machine = Machine::new();
    machine.state.set_limits(Limits { sorted_bytes: 100_000, ..Limits::default() });
    let puts = (0..100).map(|n| put(&format!("k{n:02}"), &format!("{:010000}", n * 37 % 100)));
    machine.apply(txn(vec![], puts.collect(), vec![]));
    let by_value = |limit| {
        let sort = pb::RangeRequest { sort_order: 2, sort_target: 4, limit, ..Default::default() };
        pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..sort }
    };
    assert!(matches!(machine.state.range(&by_value(0)), Err(Failure::OverBudget)));
    assert!(matches!(machine.state.range(&by_value(20)), Err(Failure::OverBudget)));
    let best = machine.state.range(&by_value(1)).unwrap();
    assert_eq!((best.rows.last_key().unwrap().unwrap(), best.more, best.count), ("k27".into(), true, 100));

    // The entry takes effect even if its reply cannot be built.
    let sort = pb::RequestOp { request: Some(Request::RequestRange(by_value(0))) };
    let applied = machine.apply(txn(vec![], vec![sort, delete("k", "l")], vec![]));
    assert_eq!(applied.changes.len(), 100);
    assert!(matches!(applied.complete(&machine.state), Err(Failure::OverBudget)));
}
