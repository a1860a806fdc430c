//! Entries that delete many keys are applied in parts. The result must be the same as in one step.

use proto::etcdserverpb::{self as pb, InternalRaftRequest};
use state::{Limits, Reply};
use types::{Write, bucket};

use crate::{
    steps::AT_ONCE,
    support::{Machine, delete, grant, put, put_with, revoke, single, txn},
};

/// Enough keys that deleting them takes more than two parts.
const KEYS: usize = 2_500;

/// A machine with many keys of lease 7, and another key.
fn filled(limits: Limits) -> Machine {
    let mut machine = Machine::new();
    machine.state.set_limits(limits);
    machine.apply(grant(7));
    let attached = |n: usize| put_with(&format!("k{n:05}"), "v", |put| put.lease = 7);
    machine.apply(txn(vec![], (0..KEYS).map(attached).collect(), vec![]));
    machine.commit();
    machine.apply(single(put("other", "v")));
    machine
}

/// Applies `request` in parts, and checks that readers do not see the partial changes.
fn apply_unseen(machine: &mut Machine, request: InternalRaftRequest) -> state::Applied {
    let before = (machine.revision(), machine.rows());
    let mut parts = 1;
    let applied = machine.apply_in_parts(request, |machine| {
        parts += 1;
        assert_eq!((machine.revision(), machine.rows()), before);
    });
    assert!(parts > 2, "{parts}");
    assert_eq!(machine.revision(), before.0 + 1);
    applied
}

#[test]
fn a_range_is_deleted_in_parts_as_in_one_step() {
    let mut parts = filled(Limits::default());
    let mut whole = filled(AT_ONCE);
    let range = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    let request = InternalRaftRequest { delete_range: Some(range), ..Default::default() };
    let applied = apply_unseen(&mut parts, request).complete(&parts.state).unwrap();
    let expected = whole.apply(txn(vec![], vec![delete("k", "l")], vec![]));
    assert_eq!(applied.changes, expected.changes);
    let Ok(Reply::DeleteRange(reply)) = applied.outcome else { panic!("another reply") };
    assert_eq!((reply.deleted, reply.prev_kvs.len()), (KEYS as i64, KEYS));
    assert_eq!(reply.header.unwrap().revision, parts.revision());
    assert!(reply.prev_kvs.iter().all(|kv| kv.value == "v" && kv.lease == 7));
    assert_eq!(parts.facts(), whole.facts());
    assert_eq!(parts.commit(), whole.commit());
}

#[test]
fn a_lease_with_many_keys_ends_in_parts() {
    let mut parts = filled(Limits::default());
    let mut whole = filled(AT_ONCE);
    let applied = apply_unseen(&mut parts, revoke(7));
    let expected = whole.apply(txn(vec![], vec![delete("k", "l")], vec![]));
    assert_eq!(applied.changes, expected.changes);
    assert!(matches!(applied.outcome, Ok(Reply::LeaseRevoke(_))));
    assert_eq!(parts.rows(), whole.rows());
    let mut writes = parts.commit();
    let leases: Vec<Write> = writes.extract_if(.., |write| write.bucket == bucket::LEASE).collect();
    assert!(matches!(&leases[..], [Write { value: None, .. }]), "{leases:?}");
    assert_eq!(writes, whole.commit());
}

#[test]
fn a_deletion_begins_again_after_a_crash() {
    let mut crashed = filled(Limits::default());
    let mut whole = filled(AT_ONCE);
    let mut crashes = 0;
    crashed.apply_in_parts(single(delete("k", "l")), |machine| {
        if crashes == 0 {
            crashes += 1;
            machine.reopen();
        }
    });
    assert_eq!(crashes, 1);
    whole.apply(txn(vec![], vec![delete("k", "l")], vec![]));
    assert_eq!(crashed.facts(), whole.facts());
}
