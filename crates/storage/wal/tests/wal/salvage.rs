//! What can be read behind damage.

use vfs::SimDisk;
use wal::{Record, Salvaged};

use crate::common::*;

const LAST: u64 = 12;

/// A log of several segments, with one entry in each batch.
fn written() -> SimDisk {
    let disk = disk();
    let mut wal = create(&disk, &options(1000, true));
    for index in 1..=LAST {
        wal.append(&[entry(index, 1, 100)], state(1, index - 1)).unwrap();
    }
    wal.close().unwrap();
    disk
}

/// The indexes of the intact entries and of those that are listed as lost, and the number of gaps.
fn salvaged(disk: &SimDisk, side: bool) -> (Vec<u64>, Vec<u64>, usize) {
    let mut found = (Vec::new(), Vec::new(), 0);
    let side_dir = side.then(side_dir);
    wal::salvage(&*opened(disk), &wal_dir(), side_dir.as_deref(), |item| match item {
        Salvaged::Record(Record::Entry(read)) => {
            assert_eq!(read, entry(read.index, 1, 100));
            found.0.push(read.index);
        }
        Salvaged::Record(_) => {}
        Salvaged::LostEntry(index) => found.1.push(index),
        Salvaged::Gap => found.2 += 1,
    })
    .unwrap();
    found
}

#[test]
fn a_changed_byte_costs_only_the_entries_next_to_it() {
    let disk = written();
    for side in [true, false] {
        assert_eq!(salvaged(&disk, side), ((1..=LAST).collect(), Vec::new(), 0));
    }
    let path = segments(&disk).remove(0);
    for bit in (0..used(&disk, &path) * 8).step_by(67) {
        disk.flip_bit(&path, bit).unwrap();
        for side in [true, false] {
            let (intact, lost, gaps) = salvaged(&disk, side);
            assert!(intact.len() as u64 >= LAST - 1 && intact.is_sorted(), "bit {bit}: {intact:?}");
            assert!(gaps > 0 || intact.len() as u64 == LAST, "bit {bit}");
            assert!(!side || (intact.len() + lost.len()) as u64 == LAST, "bit {bit}: {lost:?}");
        }
        disk.flip_bit(&path, bit).unwrap();
    }
}

#[test]
fn an_encrypted_log_gives_no_entry_whose_key_is_lost() {
    encrypt();
    let disk = written();
    let path = segments(&disk).remove(0);
    let mut fewest = usize::MAX;
    for bit in (0..300 * 8).step_by(67) {
        disk.flip_bit(&path, bit).unwrap();
        let (intact, _, gaps) = salvaged(&disk, true);
        assert!(gaps > 0 && intact.last() == Some(&LAST), "bit {bit}: {intact:?}");
        fewest = fewest.min(intact.len());
        disk.flip_bit(&path, bit).unwrap();
    }
    assert!(fewest < LAST as usize - 1, "no bit of the key record was changed");
}

#[test]
fn entries_that_were_cut_off_are_listed() {
    let disk = written();
    let path = last_segment(&disk);
    disk.truncate(&path, used(&disk, &path) - 100).unwrap();
    assert_eq!(salvaged(&disk, true), ((1..LAST).collect(), vec![LAST], 1));
    assert_eq!(salvaged(&disk, false), ((1..LAST).collect(), Vec::new(), 1));
}
