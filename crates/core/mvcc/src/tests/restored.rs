//! Compares the index after a restart, which is built in batches sorted by key, with an index built row by row.

use bolt::Snapshot;
use proptest::prelude::*;
use types::{KeyRange, LeaseId, Revision, bucket};

use super::{
    harness::Harness,
    random::{Held, acts, run},
};
use crate::{Store, index::KeyIndex, restore};

fn check_restored(snapshot: &Snapshot) {
    let mut expected = KeyIndex::default();
    let mut cursor = snapshot.cursor(bucket::KEY).unwrap();
    while let Some((storage_key, row)) = cursor.next_ref().unwrap() {
        let (rev, tombstone) = Revision::decode(storage_key).unwrap();
        let (fields, record) = restore::read_row(rev, tombstone, row).unwrap();
        expected.push(fields.key, |newest| restore::continued(record, newest));
    }
    let (store, _) = Store::open(snapshot.clone()).unwrap();
    store.index.check();
    assert_eq!(store.index.contents(), expected.contents());
    let range = KeyRange::all();
    for at in [store.compacted().max(1), store.revision()] {
        assert_eq!(store.index.totals(&range, at), expected.totals(&range, at), "at {at}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]
    #[test]
    fn batches_make_the_same_index(acts in acts()) {
        let mut harness = Harness::new();
        let mut held = Held::default();
        for act in acts {
            run(&mut harness, &mut held, act);
        }
        harness.commit();
        check_restored(&harness.store.snapshot);
    }
}

#[test]
fn batches_of_many_keys_make_the_same_index() {
    let mut harness = Harness::new();
    // The keys vary in length, and many share a prefix of more than eight bytes.
    let key =
        |i: u64| format!("/registry/pods/namespace-{}/{}pod-{i}", i % 3, "very-long-".repeat(i as usize % 4));
    for i in 0..3000 {
        let i = i * 7919 % 1009;
        harness.store.txn().put(key(i).as_bytes(), b"v", LeaseId::NONE);
        if i % 5 == 0 {
            harness.store.txn().delete_range(&KeyRange::single(key(i * 31 % 1009)));
        }
    }
    harness.commit();
    check_restored(&harness.store.snapshot);
}
