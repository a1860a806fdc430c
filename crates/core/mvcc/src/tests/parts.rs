//! A transaction has the same result in parts as in a single step, and is invisible until it finishes.

use types::{KeyRange, LeaseId};

use super::harness::Harness;
use crate::{Keys, KvHash, RowRef, Store, Walk};

/// A store with keys that were overwritten, deleted and compacted.
fn filled() -> Harness {
    let mut harness = Harness::new();
    let key = |n: usize| format!("k{n:02}");
    (0..100).for_each(|n| _ = harness.put(&key(n), "old"));
    (0..100).step_by(3).for_each(|n| _ = harness.put(&key(n), "new"));
    (0..100).step_by(7).for_each(|n| _ = harness.delete(&key(n)));
    harness.compact(120).unwrap();
    harness.settle();
    harness.put("k50", "newest");
    harness
}

/// What readers see: the revision, all pairs, their number, and the hash.
fn visible(store: &mut Store) -> (i64, Vec<RowRef>, u64, KvHash) {
    let all = KeyRange::all();
    let rows = store.range(&all, 0, 0, Keys::Include).unwrap().rows;
    (store.revision(), rows, store.count(&all, 0).unwrap(), store.hash_at_rest(0).unwrap())
}

#[test]
fn parts_are_invisible_until_the_end_and_add_up_to_one_step() {
    for max in [1, 7, 1000] {
        let mut parts = filled();
        let mut whole = filled();
        let range = KeyRange::new("k1", "k9");
        let before = visible(&mut parts.store);
        let paused = parts.store.begin_parts(3);
        let mut txn = parts.store.resume(paused);
        txn.put(b"a", b"new key", LeaseId::NONE);
        let mut paused = txn.pause();
        let mut deleted = Vec::new();
        let mut rest = Some(range.clone());
        while let Some(range) = rest {
            let mut txn = parts.store.resume(paused);
            let (rows, next) = txn.delete_part(&range, max);
            paused = txn.pause();
            assert!(rows.len() <= max);
            deleted.extend(rows);
            rest = next;
            assert_eq!(visible(&mut parts.store), before);
        }
        let changes = parts.store.resume(paused).finish();

        let mut txn = whole.store.txn();
        txn.put(b"a", b"new key", LeaseId::NONE);
        assert_eq!(txn.delete_range(&range), deleted);
        assert_eq!(txn.finish(), changes);
        assert_eq!(visible(&mut parts.store), visible(&mut whole.store));
        assert_eq!(parts.store.take_ops(), whole.store.take_ops());
    }
}

#[test]
fn a_deletion_without_keys_uses_no_revision() {
    let mut harness = filled();
    let store = &mut harness.store;
    let before = visible(store);
    let paused = store.begin_parts(0);
    let mut txn = store.resume(paused);
    let (rows, rest) = txn.delete_part(&KeyRange::new("x", "y"), 10);
    assert!(rows.is_empty() && rest.is_none());
    assert!(txn.finish().is_empty());
    assert_eq!(visible(store), before);
}

#[test]
fn each_position_of_a_transaction_can_be_read_later() {
    let mut harness = filled();
    let pin = harness.store.hold(harness.store.revision());
    let all = KeyRange::all();
    let mut txn = harness.store.txn();
    let mut seen = Vec::new();
    for step in 0..6 {
        seen.push((txn.position(), txn.range(&all, 0, 0, Keys::Include).unwrap().rows));
        match step {
            1 | 4 => drop(txn.delete_range(&KeyRange::new("k2", "k6"))),
            _ => txn.put(b"k50", b"again", LeaseId::NONE),
        }
    }
    txn.finish();
    harness.store.txn().put(b"k50", b"later", LeaseId::NONE);
    for (at, rows) in seen {
        let walk = Walk::new(all.clone(), at, pin.clone());
        assert_eq!(harness.store.walk_on(&mut walk.clone(), 1000, 1000, Keys::Include).unwrap(), rows);
        assert_eq!(harness.store.count_on(&mut walk.clone(), 1000).unwrap().count, rows.len() as u64);
    }
}
