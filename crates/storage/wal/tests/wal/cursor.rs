//! Reading a log while it is written.

use types::raft::Entry;
use vfs::{Disk, OpenMode, SimDisk};
use wal::{Cursor, Wal};

use crate::common::*;

fn append(wal: &mut Wal, entries: &[Entry]) {
    for entry in entries {
        wal.append(std::slice::from_ref(entry), state(entry.term, 0)).unwrap();
        wal.sync().unwrap();
    }
}

/// Reads in small parts until the cursor stands still.
fn read_on(cursor: &mut Cursor, disk: &SimDisk, after: u64) -> Vec<Entry> {
    let mut all = Vec::new();
    for _ in 0..1000 {
        let before = *cursor;
        let part = cursor.read(&*opened(disk), &wal_dir(), after, 300).unwrap();
        assert!(part.len() <= 3);
        all.extend(part);
        if *cursor == before {
            return all;
        }
    }
    panic!("the cursor does not come to an end");
}

#[test]
fn a_cursor_follows_the_log_through_segments_and_replaced_entries() {
    for is_encrypted in [false, true] {
        is_encrypted.then(encrypt);
        let disk = disk();
        let mut wal = create(&disk, &options(1024, true));
        append(&mut wal, &entries(1..=30, 1, 100));
        assert!(segments(&disk).len() > 3);
        for after in 0..=30 {
            assert_eq!(read_on(&mut Cursor::default(), &disk, after), entries(after + 1..=30, 1, 100));
        }
        let mut cursor = Cursor::default();
        read_on(&mut cursor, &disk, 0);
        append(&mut wal, &entries(20..=60, 2, 100));
        assert_eq!(read_on(&mut cursor.clone(), &disk, 10), entries(20..=60, 2, 100));
        assert_eq!(read_on(&mut cursor, &disk, 50), entries(51..=60, 2, 100));
        assert!(read_on(&mut Cursor::default(), &disk, 24).ends_with(&entries(25..=60, 2, 100)));
    }
}

#[test]
fn a_cursor_stops_at_damage() {
    for byte in [1, 0] {
        let disk = disk();
        let mut wal = create(&disk, &options(1024, true));
        append(&mut wal, &entries(1..=30, 1, 100));
        let file = disk.open(&segments(&disk)[1], OpenMode::ReadWrite).unwrap();
        file.write_all_at(&[byte; 512], 512).unwrap();
        let read = read_on(&mut Cursor::default(), &disk, 0);
        assert!((5..15).contains(&read.len()) && entries(1..=30, 1, 100).starts_with(&read));
    }
}
