//! Behaviour specific to an encrypted log. `crash` and `mend` run their tests with encryption too.

use std::sync::Arc;

use cipher::KeyError;
use vfs::{CrashPlan, Disk, SimDisk};
use wal::{Located, OldSegments, RecordKind, Wal, WalError, scan};

use crate::common::*;

fn records(disk: &SimDisk) -> Vec<Located> {
    let mut found = Vec::new();
    scan(&*opened(disk), &wal_dir(), None, |located| found.push(located)).unwrap();
    found
}

/// A closed log with two batches of equal entries.
fn log() -> SimDisk {
    let disk = disk();
    let mut wal = create(&disk, &options(1 << 20, false));
    wal.append(&entries(1..=2, 1, 100), state(1, 0)).unwrap();
    wal.append(&entries(3..=4, 1, 100), state(1, 2)).unwrap();
    wal.close().unwrap();
    disk
}

#[test]
fn payloads_are_only_readable_in_a_clear_log() {
    let payload = entry(3, 1, 100).data;
    let is_readable = |disk: SimDisk| {
        disk.contents(&last_segment(&disk)).unwrap().windows(8).any(|bytes| bytes == &payload[..8])
    };
    assert!(is_readable(log()));
    encrypt();
    assert!(!is_readable(log()));
}

/// Recomputes the running checksums of all frames, as an attacker who tampers with a log would.
fn forge(bytes: &mut [u8], frames: &[Located]) -> Option<()> {
    let mut chain = 0;
    for frame in &frames[1..] {
        let start = frame.offset as usize;
        let len = u32::from_le_bytes(bytes[start..start + 4].try_into().unwrap()) as usize;
        let record = &mut bytes[start + 8..start + 8 + len];
        let crc_len = record[3..].iter().position(|byte| *byte < 0x80)? + 1;
        let len_len = record[4 + crc_len..].iter().position(|byte| *byte < 0x80)? + 1;
        chain = crc32c::crc32c_append(chain, &record[4 + crc_len + len_len..]);
        let mut varint = Vec::new();
        prost::encoding::encode_varint(chain.into(), &mut varint);
        // A checksum of another length would move the data.
        (varint.len() == crc_len).then(|| record[3..3 + crc_len].copy_from_slice(&varint))?;
    }
    Some(())
}

#[test]
fn changed_and_moved_records_with_valid_checksums_are_damage() {
    encrypt();
    let mut refused = [0; 3];
    for attempt in 0..90 {
        let disk = log();
        let frames = records(&disk);
        let of_kind = |kind| frames.iter().filter(move |frame| frame.record.kind() == kind);
        let entry = of_kind(RecordKind::Entry).next().unwrap();
        let other = of_kind(RecordKind::Entry).nth(1).unwrap();
        let state = of_kind(RecordKind::HardState).next_back().unwrap();
        let segment = last_segment(&disk);
        let mut bytes = disk.contents(&segment).unwrap();
        let at = entry.offset as usize;
        let len = entry.length as usize;
        match attempt % 3 {
            0 => bytes[at + 60] ^= 1,
            1 => {
                let vote = bytes[state.offset as usize..].windows(4).position(|b| b == [0x10, 3, 0x18, 2]);
                bytes[state.offset as usize + vote.unwrap() + 1] = 4;
            }
            _ if other.length == entry.length => bytes.copy_within(at..at + len, other.offset as usize),
            _ => continue,
        }
        if forge(&mut bytes, &frames).is_none() {
            continue;
        }
        disk.damage(&segment, |stored| *stored = bytes).unwrap();
        let error = open(&disk, &options(1 << 20, false)).unwrap_err();
        assert!(matches!(error, WalError::Damaged { .. }), "{error}");
        assert!(error.to_string().contains("authentication tag"), "{error}");
        refused[attempt % 3] += 1;
    }
    assert!(refused.iter().all(|count| *count > 0), "{refused:?}");
}

#[test]
fn missing_and_other_keys_are_not_damage() {
    let options = options(1 << 20, true);
    let clear = log();
    encrypt();
    let encrypted = log();
    let before = (clear.io_count(), encrypted.io_count());
    assert!(matches!(open(&clear, &options), Err(WalError::Keys(KeyError::NotEncrypted { .. }))));
    let without = Wal::open(Arc::new(encrypted.clone()), &wal_dir(), options.clone());
    assert!(matches!(without, Err(WalError::Keys(KeyError::KeyRequired { .. }))));
    encrypt();
    assert!(matches!(open(&encrypted, &options), Err(WalError::Keys(KeyError::Ring { .. }))));
    assert_eq!((clear.io_count(), encrypted.io_count()), before);
}

#[test]
fn two_copies_of_a_log_encrypt_the_same_entry_differently() {
    encrypt();
    let disk = log();
    let [one, other] = [0, 1].map(|_| {
        let copy = disk.crash(CrashPlan::KeepUnsynced);
        let (mut wal, _) = open(&copy, &options(1 << 20, false)).unwrap();
        wal.append(&entries(5..=5, 1, 100), state(1, 4)).unwrap();
        let last =
            records(&copy).into_iter().rfind(|frame| frame.record.kind() == RecordKind::Entry).unwrap();
        copy.peek(&last_segment(&copy), last.offset + 40, 32).unwrap()
    });
    assert!(!one.windows(8).any(|bytes| other.windows(8).any(|same| same == bytes)));
}

#[test]
fn old_keys_leave_with_their_segments() {
    let keys = encrypt();
    let disk = log();
    let options = options(1 << 20, true);
    let (mut wal, _) = open(&disk, &options).unwrap();
    assert_eq!(wal.leave_old_keys(1).unwrap(), None);
    keys.rotate(1).unwrap();
    wal.append(&entries(5..=5, 1, 100), state(1, 4)).unwrap();
    let old = Some(OldSegments { count: 1, snapshot_index: 6 });
    assert_eq!([wal.leave_old_keys(2).unwrap(), wal.leave_old_keys(2).unwrap()], [old; 2]);
    wal.append(&entries(6..=7, 1, 100), state(1, 6)).unwrap();
    assert!(wal.retire_old_keys(2, 6).unwrap().is_none(), "there is no snapshot yet");
    wal.save_snapshot(snapshot(6, 1)).unwrap();
    assert!(wal.retire_old_keys(2, 5).unwrap().is_none(), "the database still needs it");

    let first = segments(&disk)[0].clone();
    let content = disk.contents(&first).unwrap();
    wal.retire_old_keys(2, 6).unwrap().unwrap().remove().unwrap();
    assert_eq!(wal.leave_old_keys(2).unwrap(), None);
    keys.retire_before(2).unwrap();
    wal.close().unwrap();

    // If the sync of the directory was not honoured, the segment reappears after a power loss.
    disk.open(&first, vfs::OpenMode::Create).unwrap().write_all_at(&content, 0).unwrap();
    let (mut wal, found) = open(&disk, &options).unwrap();
    assert_eq!((found.entries, wal.segments().len()), (entries(7..=7, 1, 100), 1));
    assert_eq!(wal.purge(1, 6).unwrap(), [first]);
}
