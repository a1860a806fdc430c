//! The key index, used through the store.

use std::{hint::black_box, path::Path, sync::Arc};

use bolt::{Db, Options};
use mvcc::{Keys, Store};
use types::{KeyRange, LeaseId};

use crate::{Run, key, memory::Memory, scatter};

const KEYS: u64 = 10_000;
const LIST: usize = 100;
/// Number of operations that the core passes to the backend at a time.
const OPS: u64 = 1_000;

fn store() -> Store {
    let db = Db::open(Arc::new(Memory::default()), Path::new("/db"), Options::default());
    Store::open(db.expect("memory never fails").snapshot()).expect("an empty file is valid").0
}

/// Writes a new key. Keys are written in no particular order.
fn put_key(store: &mut Store, number: u64) {
    let mut txn = store.txn();
    txn.put(&key(scatter(number)), b"value", LeaseId::NONE);
    drop(black_box(txn.finish()));
    if number.is_multiple_of(OPS) {
        drop(black_box(store.take_ops()));
    }
}

pub(crate) fn put() -> Run {
    let mut store = store();
    let mut number = 0;
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            put_key(&mut store, number);
        }
    })
}

fn filled() -> Store {
    let mut store = store();
    (1..=KEYS).for_each(|number| put_key(&mut store, number));
    store
}

pub(crate) fn list() -> Run {
    let store = filled();
    let mut number = 0;
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            // The range starts in the lower half of the keys, so that there are always enough keys after it.
            let from = key(scatter(number) % 5_000_000_000);
            let range = KeyRange::new(from, "/registry/pods0");
            let listing = store.range(&range, 0, LIST, Keys::Skip).expect("the newest revision exists");
            assert_eq!(black_box(listing).rows.len(), LIST);
        }
    })
}

pub(crate) fn count() -> Run {
    let store = filled();
    let mut number = 0;
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            let range = KeyRange::new(key(scatter(number) % 5_000_000_000), "/registry/pods0");
            let totals = store.totals(&range, 0).expect("the newest revision exists");
            assert!(black_box(totals).count > LIST as u64);
        }
    })
}
