//! Freed pages are reused or removed from the file, while readers are active.

use std::{sync::mpsc, thread};

use bolt::{Db, Options, Snapshot};
use vfs::{RealDisk, SimDisk};

use crate::common::*;

/// Shrinks the file as far as possible, with a commit after each step. Returns the number of commits.
fn defragment(db: &mut Db, pages: u64) -> usize {
    for steps in 0..2000 {
        if db.shrink_step(pages).unwrap().done {
            return steps;
        }
        db.commit().unwrap();
    }
    panic!("shrinking does not end");
}

fn file_len(disk: &SimDisk) -> u64 {
    disk.contents(DB_PATH.as_ref()).unwrap().len() as u64
}

fn wasted_percent(db: &Db) -> u64 {
    (db.size() - db.size_in_use()) * 100 / db.size()
}

#[test]
fn shrinking_leaves_almost_no_free_pages() {
    for (page_size, long) in [(1024, 300), (1024, 9000), (4096, 30_000)] {
        let disk = disk();
        let options = options(page_size, 1 << 20, true);
        let mut db = open(&disk, &options);
        let mut model = Model::new();
        for n in 0..1500 {
            let len = if n % 9 == 0 { long } else { 150 };
            put(&mut db, &mut model, "key", &appended_key(n), &value(n, len));
            if n % 100 == 99 {
                db.commit().unwrap();
            }
        }
        for n in (0..1400).filter(|n| n % 27 != 0) {
            delete(&mut db, &mut model, "key", &appended_key(n));
            if n % 100 == 99 {
                db.commit().unwrap();
            }
        }
        db.commit().unwrap();
        db.commit().unwrap();
        assert!(wasted_percent(&db) > 50, "{}", wasted_percent(&db));
        let steps = defragment(&mut db, 32);
        assert!(
            wasted_percent(&db) < 12,
            "{page_size} {long}: {} % after {steps} steps",
            wasted_percent(&db)
        );
        assert_eq!(file_len(&disk), db.size());
        assert_clean(&db.snapshot());
        assert_same(&db.snapshot(), &model);
        drop(db);
        assert_same(&open(&disk, &options).snapshot(), &model);
    }
}

/// With a quota of a few pages, even eight unused pages matter.
#[test]
fn a_small_file_is_packed_as_well() {
    for (page_size, len, unused_max) in [(4096, 4096, 5), (1024, 100, 9), (1024, 700, 9)] {
        for rows in 3..60 {
            let disk = disk();
            let mut db = open(&disk, &options(page_size, 1 << 20, true));
            let mut model = Model::new();
            put(&mut db, &mut model, "meta", b"a", b"b");
            for n in 0..rows {
                put(&mut db, &mut model, "key", &appended_key(n), &value(n, len));
                db.commit().unwrap();
            }
            (1..rows)
                .filter(|n| n % 9 != 0)
                .for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
            db.commit().unwrap();
            defragment(&mut db, 32);
            let [size, used] = [db.size(), db.size_in_use()].map(|bytes| bytes / page_size as u64);
            assert!(size - used <= unused_max, "{rows} rows of {len} B: {used} of {size} pages are in use");
            assert_same(&db.snapshot(), &model);
        }
    }
}

#[test]
fn the_file_can_shrink_after_a_reader_has_ended() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 0, true));
    let mut model = Model::new();
    (0..500).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 200)));
    db.commit().unwrap();
    let snapshot = db.snapshot();
    let seen = model.clone();
    let long = db.size();
    (0..490).for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
    db.commit().unwrap();
    defragment(&mut db, 100);
    assert!(file_len(&disk) >= long);
    assert_same(&snapshot, &seen);
    drop(snapshot);
    defragment(&mut db, 100);
    assert!(file_len(&disk) < long / 10);
    assert_same(&db.snapshot(), &model);
}

#[test]
fn steady_overwriting_does_not_grow_the_file() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 0, true));
    let mut model = Model::new();
    let mut sizes = Vec::new();
    for round in 0..200_u64 {
        (0..20).for_each(|n| put(&mut db, &mut model, "key", &appended_key(round * 20 + n), &value(n, 100)));
        (0..20).for_each(|n| {
            delete(&mut db, &mut model, "key", &appended_key(round.saturating_sub(10) * 20 + n));
        });
        db.commit().unwrap();
        sizes.push(db.size());
    }
    assert!(sizes[199] <= sizes[40], "{} {}", sizes[40], sizes[199]);
}

/// A long-lived snapshot does not protect pages that were both written and freed after it was created.
#[test]
fn a_long_snapshot_keeps_only_its_own_pages() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 0, true));
    let mut model = Model::new();
    (0..200).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 100)));
    db.commit().unwrap();
    let snapshot = db.snapshot();
    let seen = model.clone();
    let before = db.size();
    for round in 0..300_u64 {
        (0..5).for_each(|n| put(&mut db, &mut model, "lease", &[n], &value(round, 300)));
        db.commit().unwrap();
    }
    assert!(db.size() < before * 3, "{before} {}", db.size());
    assert_same(&snapshot, &seen);
}

/// Readers keep pages in memory by their number, and the writer uses the same numbers again.
#[test]
fn each_state_is_read_from_its_own_pages() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 64 << 10, true));
    let mut model = Model::new();
    let mut held: Vec<(Snapshot, Model)> = Vec::new();
    let mut sizes = Vec::new();
    for round in 0..40_u64 {
        for n in 0..300 {
            put(&mut db, &mut model, "key", &appended_key(n), &value(n + round * 1000, 100));
        }
        for n in (round % 7..300).step_by(7) {
            delete(&mut db, &mut model, "key", &appended_key(n));
        }
        if round % 5 == 4 {
            db.shrink_step(10).unwrap();
        }
        db.commit().unwrap();
        sizes.push(db.size());
        held.push((db.snapshot(), model.clone()));
        held.iter().for_each(|(snapshot, model)| assert_same(snapshot, model));
        if held.len() == 3 {
            held.remove(0);
        }
    }
    assert!(sizes[39] < sizes[0] * 10, "pages are not reused: {sizes:?}");
}

#[test]
fn a_large_value_is_deleted_without_being_read() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 0, true));
    let mut model = Model::new();
    (0..200).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 20_000)));
    db.commit().unwrap();
    let (size, reads) = (db.snapshot().size(), disk.read_count());
    (0..200).for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
    assert!(disk.read_count() < reads + 300, "{} reads", disk.read_count() - reads);
    // All its pages become free.
    for round in 0..3 {
        put(&mut db, &mut model, "meta", b"round", &[round]);
        db.commit().unwrap();
    }
    (200..390).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 20_000)));
    db.commit().unwrap();
    assert!(db.snapshot().size() <= size + (64 << 10));
    assert_eq!(bolt::check(&db.snapshot()), []);
    assert_eq!(contents(&db.snapshot()), model);
}

/// Creating an image must be fast, because it blocks the thread that other requests wait for. Reading its
/// first bytes must be fast too.
#[test]
fn an_image_reads_the_file_on_demand() {
    let disk = disk();
    let mut db = open(&disk, &options(1024, 0, true));
    let mut model = Model::new();
    // Three pages each. Only the leaf itself shows that it has overflow pages.
    (0..300).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 3000)));
    db.commit().unwrap();
    let snapshot = db.snapshot();
    let reads = disk.read_count();
    let image = snapshot.image();
    assert!(image.len() > 900 * 1024);
    assert_eq!(disk.read_count(), reads);
    image.read_at(0, &mut [0; 10 * 1024]).unwrap();
    assert!(disk.read_count() < reads + 100, "{} reads", disk.read_count() - reads);
    let whole = image_bytes(&image);
    let mut end = [0; 5000];
    snapshot.image().read_at(image.len() - 5000, &mut end).unwrap();
    assert!(whole.ends_with(&end), "read from its end on, it has other bytes");
}

#[test]
fn readers_and_the_writer_do_not_disturb_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        page_size: 1024,
        cache_bytes: 256 << 10,
        side_dir: Some(dir.path().join("side")),
        ..Options::default()
    };
    let mut db = Db::open(std::sync::Arc::new(RealDisk), &dir.path().join("db"), options).unwrap();
    let (sender, receiver) = mpsc::sync_channel::<(Snapshot, Model)>(4);
    let receiver = std::sync::Mutex::new(receiver);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let next = receiver.lock().unwrap().recv();
                    let Ok((snapshot, model)) = next else { return };
                    assert_same(&snapshot, &model);
                    assert_clean(&snapshot);
                }
            });
        }
        let mut model = Model::new();
        for round in 0..120_u64 {
            (0..30)
                .for_each(|n| put(&mut db, &mut model, "key", &appended_key(round * 30 + n), &value(n, 120)));
            let old: Vec<_> = model["key"].keys().take(25).cloned().collect();
            old.iter().for_each(|key| delete(&mut db, &mut model, "key", key));
            put(&mut db, &mut model, "meta", b"round", &round.to_be_bytes());
            if round % 5 == 0 {
                db.shrink_step(10).unwrap();
            }
            db.commit().unwrap();
            sender.send((db.snapshot(), model.clone())).unwrap();
        }
        drop(sender);
    });
}

#[test]
fn handles_can_go_to_other_threads() {
    fn is_send<T: Send>() {}
    fn is_sync<T: Sync>() {}
    is_send::<Db>();
    is_send::<Snapshot>();
    is_sync::<Snapshot>();
    is_send::<bolt::Cursor>();
    is_send::<bolt::Image>();
}

#[test]
fn an_opening_knows_the_free_pages_without_reading_the_trees() {
    let disk = disk();
    let mut model = Model::new();
    for round in 0..30_u64 {
        // Now and then another program writes, after which one opening must walk.
        let mut db = open(&disk, &options(1024, 1 << 20, round % 10 != 5));
        let old = db.snapshot();
        for step in 0..3 {
            for n in 0..40 {
                let key = ((round * 131 + step * 17 + n * 29) % 900).to_be_bytes();
                match n % 4 {
                    0 => delete(&mut db, &mut model, "key", &key),
                    _ => put(&mut db, &mut model, "key", &key, &value(n, 90 * n as usize)),
                }
            }
            db.set_note(Some([round as u8 + 1; 24]));
            db.shrink_step(8).unwrap();
            db.commit().unwrap();
        }
        drop((old, db));
        let walked = open(&disk, &options(1024, 1 << 20, false)).size_in_use();
        let reads = disk.read_count();
        let db = open(&disk, &options(1024, 1 << 20, true));
        let reads = disk.read_count() - reads;
        assert_eq!(db.size_in_use(), walked);
        assert_eq!(db.found_note(), (round % 10 != 5).then_some([round as u8 + 1; 24]));
        assert!(reads < 25 || round % 10 == 5, "{reads} reads in round {round}");
        assert_same(&db.snapshot(), &model);
    }
}

/// If such a block were believed, pages in use would be overwritten.
#[test]
fn an_outdated_block_of_the_side_file_frees_no_page() {
    let disk = disk();
    let path = std::path::Path::new(SIDE_DIR).join(bolt::SUMS_FILE_NAME);
    let mut db = open(&disk, &options(1024, 1 << 20, true));
    db.force_commit().unwrap();
    let old = disk.contents(&path).unwrap();
    put(&mut db, &mut Model::new(), "key", b"large", &value(1, 50_000));
    db.set_note(Some([1; 24]));
    db.commit().unwrap();
    let in_use = db.size_in_use();
    drop(db);
    disk.damage(&path, |bytes| bytes[8192..].copy_from_slice(&old[8192..])).unwrap();
    let db = open(&disk, &options(1024, 1 << 20, true));
    assert_eq!((db.size_in_use(), db.found_note()), (in_use, None));
}
