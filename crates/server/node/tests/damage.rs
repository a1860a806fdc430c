//! Flips one bit anywhere in the database or the WAL. The member must refuse to start, refuse to answer, or
//! answer correctly, but never give a wrong answer.
//!
//! The normal run takes a sample; `MAINSTAY_EXHAUSTIVE=1` tries 10,000 positions in each file.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    sync::Arc,
};

use node::Port;
use proto::etcdserverpb::RangeRequest;
use vfs::{CrashPlan, SimDisk};

use crate::support::{compact, put, range, start, try_start};

const DIR: &str = "/data";

/// A cleanly stopped directory with a few hundred kilobytes in both files, and all key-value pairs that it holds.
fn prepared() -> (SimDisk, BTreeMap<String, String>) {
    let disk = SimDisk::new();
    let member = start(Path::new(DIR), Arc::new(disk.clone()));
    let port = member.handle().port();
    let mut pairs = BTreeMap::new();
    for n in 0..400 {
        let key = format!("key-{:03}", n % 150);
        let value = format!("{n}-").repeat(100);
        put(&port, &key, &value).unwrap();
        pairs.insert(key, value);
    }
    compact(&port, 200, true).unwrap();
    member.stop().unwrap();
    (disk.crash(CrashPlan::LoseUnsynced), pairs)
}

/// Counts the outcomes of starting with damaged files.
#[derive(Debug, Default)]
struct Outcomes {
    refused_to_start: u32,
    refused_to_answer: u32,
    right: u32,
}

fn pairs_at(port: &Port, revision: i64) -> Result<BTreeMap<String, String>, node::Error> {
    let all = RangeRequest { key: vec![0].into(), range_end: vec![0].into(), revision, ..Default::default() };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok(range(port, all)?.kvs.iter().map(|kv| (text(&kv.key), text(&kv.value))).collect())
}

fn flip_everywhere(sample: u64, file: impl Fn(&Path) -> bool) -> Outcomes {
    let (disk, pairs) = prepared();
    let path: PathBuf = disk.files().into_iter().find(|path| file(path)).expect("the file is there");
    let len = disk.contents(&path).unwrap().len() as u64;
    let samples: u64 = if env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 10_000 } else { sample };
    let mut outcomes = Outcomes::default();
    for index in 0..samples {
        // Spreads the flips over the whole file, and over all bit positions in a byte.
        let bit = (len * index / samples) * 8 + index % 8;
        let damaged = disk.crash(CrashPlan::KeepUnsynced);
        damaged.flip_bit(&path, bit).unwrap();
        let Some(member) = try_start(Path::new(DIR), Arc::new(damaged)) else {
            outcomes.refused_to_start += 1;
            continue;
        };
        let port = member.handle().port();
        match pairs_at(&port, 0) {
            Ok(found) => {
                assert!(found == pairs, "bit {bit} of {} gives a wrong answer", path.display());
                outcomes.right += 1;
            }
            Err(_) => outcomes.refused_to_answer += 1,
        }
        // The stop may report further damage that was found meanwhile.
        let _ = member.stop();
    }
    outcomes
}

#[test]
fn a_flipped_bit_in_the_db_is_never_served() {
    let outcomes = flip_everywhere(120, |path| path.ends_with("member/snap/db"));
    println!("db: {outcomes:?}");
    assert!(outcomes.refused_to_start + outcomes.refused_to_answer > 0);
}

#[test]
fn a_flipped_bit_in_the_wal_is_never_served() {
    let outcomes = flip_everywhere(120, |path| path.extension().is_some_and(|e| e == "wal"));
    println!("WAL: {outcomes:?}");
    assert!(outcomes.refused_to_start > 0);
}

#[test]
fn a_flipped_bit_in_encrypted_files_is_never_served() {
    crate::support::encrypt(true);
    let db = flip_everywhere(30, |path| path.ends_with("member/snap/db"));
    let wal = flip_everywhere(30, |path| path.extension().is_some_and(|e| e == "wal"));
    assert!(db.refused_to_start + db.refused_to_answer > 0 && wal.refused_to_start > 0, "{db:?} {wal:?}");
}
