//! Commit indexes that are written without a sync.

use vfs::{CrashPlan, SimDisk};

use crate::common::*;

fn read(disk: &SimDisk) -> (usize, u64) {
    let found = wal::read(&*opened(disk), &wal_dir(), Some(&side_dir())).unwrap();
    (found.entries.len(), found.hard_state.commit)
}

#[test]
fn a_commit_index_is_one_write_and_survives_a_kill() {
    let disk = disk();
    let mut wal = create(&disk, &options(1 << 20, true));
    wal.append(&entries(1..=2, 1, 10), state(1, 0)).unwrap();
    wal.sync().unwrap();
    let before = disk.io_count();
    wal.write_commit(2).unwrap();
    wal.write_commit(2).unwrap();
    wal.write_commit(1).unwrap();
    assert_eq!(disk.io_count() - before, 1);
    wal.append(&entries(3..=3, 1, 10), state(1, 2)).unwrap();
    assert_eq!(disk.io_count() - before, 2, "the next batch waits for no sync");
    wal.write_commit(3).unwrap();
    assert_eq!(read(&disk.kill()), (3, 3));
}

#[test]
fn a_power_loss_during_the_next_batch_is_not_taken_for_damage() {
    for seed in 0..600 {
        if seed == 300 {
            encrypt();
        }
        let disk = disk();
        let mut wal = create(&disk, &options(1 << 20, true));
        // The commit indexes lie at different places of a sector.
        wal.append(&entries(1..=2, 1, seed as usize), state(1, 0)).unwrap();
        wal.sync().unwrap();
        wal.write_commit(1).unwrap();
        wal.write_commit(2).unwrap();
        wal.append(&entries(3..=4, 1, 600), state(1, 2)).unwrap();
        let (count, commit) = read(&disk.crash(CrashPlan::Seeded { seed }));
        assert!(count >= 2 && commit <= 2, "seed {seed}");
    }
}
