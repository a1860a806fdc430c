//! The write-ahead log and the backend.

use std::{hint::black_box, path::Path, sync::Arc};

use bolt::{Db, Op, Options};
use bytes::Bytes;
use types::{
    ClusterId, MemberId, Revision, bucket,
    raft::{Entry, HardState},
};
use wal::{Metadata, Wal, WalOptions};

use crate::{Run, memory::Memory, scatter};

const BATCH: u64 = 10;
const ENTRY_BYTES: usize = 300;
const ROWS_PER_COMMIT: u64 = 1_000;
const ROWS: u64 = 20_000;

pub(crate) fn log_batch() -> Run {
    let metadata = Metadata { node_id: MemberId(1), cluster_id: ClusterId(2) };
    let options = WalOptions { side_dir: Some("/member/mainstay/wal".into()), ..WalOptions::default() };
    let wal = Wal::create(Arc::new(Memory::default()), Path::new("/member/wal"), metadata, options);
    let mut wal = wal.expect("memory never fails");
    let data = Bytes::from(vec![b'd'; ENTRY_BYTES]);
    Box::new(move |count| {
        for _ in 0..count {
            let last = wal.last_index();
            let entry = |n| Entry { term: 1, index: last + n, data: data.clone(), ..Entry::default() };
            let entries: Vec<Entry> = (1..=BATCH).map(entry).collect();
            wal.append(&entries, HardState { term: 1, vote: 1, commit: last }).expect("memory never fails");
            wal.sync().expect("memory never fails");
        }
    })
}

fn db() -> Db {
    let options = Options { side_dir: Some("/member/mainstay".into()), ..Options::default() };
    Db::open(Arc::new(Memory::default()), Path::new("/member/snap/db"), options).expect("memory never fails")
}

fn put_row(db: &mut Db, number: u64, value: &Bytes) {
    let revision = Revision { main: number as i64, sub: 0 };
    let key = Bytes::copy_from_slice(&revision.encode());
    db.apply(&Op { bucket: bucket::KEY, key, value: Some(value.clone()) }).expect("memory never fails");
    if number.is_multiple_of(ROWS_PER_COMMIT) {
        db.commit().expect("memory never fails");
    }
}

pub(crate) fn db_put() -> Run {
    let mut db = db();
    let mut number = 0;
    let value = Bytes::from(vec![b'v'; ENTRY_BYTES]);
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            put_row(&mut db, number, &value);
        }
    })
}

pub(crate) fn db_get() -> Run {
    let mut db = db();
    let value = Bytes::from(vec![b'v'; ENTRY_BYTES]);
    (1..=ROWS).for_each(|number| put_row(&mut db, number, &value));
    let snapshot = db.snapshot();
    let mut asked = 0;
    Box::new(move |count| {
        for _ in 0..count {
            asked += 1;
            let revision = Revision { main: (scatter(asked) % ROWS + 1) as i64, sub: 0 };
            let row = snapshot.get(bucket::KEY, &revision.encode()).expect("memory never fails");
            assert_eq!(black_box(row).map(|row| row.len()), Some(ENTRY_BYTES));
        }
    })
}
