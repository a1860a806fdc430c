//! Bit flips, zeroed sectors, and restored or foreign files must never lead to wrong data.

use std::{path::Path, sync::Arc};

use bolt::{BoltError, Db, Options};
use proptest::prelude::*;
use vfs::{Disk, OpenMode, SimDisk};

use crate::common::*;

const PAGE_SIZE: usize = 1024;

fn opts() -> Options {
    options(PAGE_SIZE, 0, true)
}

fn try_open(disk: &SimDisk) -> Result<Db, BoltError> {
    Db::open(Arc::new(disk.clone()), Path::new(DB_PATH), opts())
}

fn read_all(disk: &SimDisk) -> Result<Model, BoltError> {
    try_contents(&try_open(disk)?.snapshot())
}

/// Three commits with branches, overflow, inline buckets and free pages. Returns the contents after the last
/// two.
fn sample() -> (SimDisk, [Model; 2]) {
    let disk = disk();
    let mut db = open(&disk, &opts());
    let mut model = Model::new();
    for n in 0..120 {
        put(&mut db, &mut model, "key", &appended_key(n), &value(n, if n % 30 == 7 { 3000 } else { 100 }));
    }
    put(&mut db, &mut model, "meta", b"term", b"1");
    db.commit().unwrap();
    (0..60).filter(|n| n % 4 != 0).for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
    db.commit().unwrap();
    let before = model.clone();
    put(&mut db, &mut model, "meta", b"term", b"2");
    put(&mut db, &mut model, "lease", b"a", &value(3, 700));
    db.commit().unwrap();
    (disk, [before, model])
}

fn copy_of(disk: &SimDisk) -> SimDisk {
    disk.crash(vfs::CrashPlan::KeepUnsynced)
}

fn side_path() -> std::path::PathBuf {
    Path::new(SIDE_DIR).join("db.sums")
}

#[test]
fn no_flipped_bit_gives_a_wrong_answer() {
    let (disk, [before, last]) = sample();
    let len = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64;
    let mut found_out = 0;
    let mut harmless = 0;
    for bit in (0..len * 8).step_by(37) {
        let copy = copy_of(&disk);
        copy.flip_bit(Path::new(DB_PATH), bit).unwrap();
        match read_all(&copy) {
            // An invalid newest meta page looks like an interrupted write, and the previous one is valid.
            Ok(found) if bit / 8 < 2 * PAGE_SIZE as u64 => {
                assert!(found == before || found == last, "bit {bit}");
            }
            Ok(found) => {
                assert!(found == last, "bit {bit}: {}", first_difference(&found, &last));
                harmless += 1;
            }
            Err(BoltError::Damaged { .. }) => found_out += 1,
            Err(error) => panic!("bit {bit}: {error}"),
        }
    }
    assert!(found_out > harmless && harmless > 0, "{found_out} {harmless}");
}

#[test]
fn long_leaves_are_read_together_and_each_page_is_verified() {
    const LEAVES: u64 = 40;
    let disk = disk();
    let mut db = open(&disk, &opts());
    let mut model = Model::new();
    (0..LEAVES).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 3000)));
    db.commit().unwrap();
    let reads = disk.read_count();
    assert!(contents(&db.snapshot()) == model);
    assert!(disk.read_count() - reads < LEAVES, "{} reads", disk.read_count() - reads);

    let mut damaged = 0;
    for page in 2..db.size() / PAGE_SIZE as u64 {
        let bit = (page * PAGE_SIZE as u64 + 500) * 8;
        disk.flip_bit(Path::new(DB_PATH), bit).unwrap();
        match try_contents(&db.snapshot()) {
            Ok(found) => assert!(found == model, "page {page}"),
            Err(error) => {
                damaged += u64::from(matches!(error, BoltError::Damaged { page: at, .. } if at == page));
            }
        }
        disk.flip_bit(Path::new(DB_PATH), bit).unwrap();
    }
    assert!(damaged >= 3 * LEAVES, "{damaged}");
}

#[test]
fn a_sweep_finds_the_flipped_bits_that_a_check_finds() {
    let (disk, _) = sample();
    let len = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64;
    for has_sums in [false, true] {
        let mut verdicts = [0, 0];
        for bit in (0..len * 8).step_by(211) {
            let copy = copy_of(&disk);
            copy.flip_bit(Path::new(DB_PATH), bit).unwrap();
            let reading = Options { read_only: true, ..options(PAGE_SIZE, 0, has_sums) };
            if let Ok(db) = Db::open(Arc::new(copy), Path::new(DB_PATH), reading) {
                verdicts[usize::from(sweep_agrees(&db.snapshot()))] += 1;
            }
        }
        assert!(verdicts.iter().all(|count| *count > 20), "{verdicts:?}");
    }
}

#[test]
fn a_sweep_passes_on_every_byte_and_knows_the_free_pages() {
    let disk = disk();
    let plain = options(PAGE_SIZE, 0, false);
    let mut db = open(&disk, &plain);
    let mut model = Model::new();
    // Later leaves fill the gaps of earlier ones, and some are longer than one read.
    for round in 0..4 {
        for n in round * 200..(round + 1) * 200 {
            put(
                &mut db,
                &mut model,
                "key",
                &appended_key(n),
                &value(n, if n % 190 == 7 { 600_000 } else { 1500 }),
            );
        }
        (round * 100..round * 100 + 90).for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
        db.commit().unwrap();
    }
    assert!(sweep_agrees(&db.snapshot()));
    let mut bytes = Vec::new();
    let mut sink = |piece: &[u8]| std::io::Write::write_all(&mut bytes, piece);
    let layout = bolt::sweep(&db.snapshot(), "key", Some(&mut sink), &mut |_| {}).unwrap().unwrap();
    assert!(bytes == disk.contents(Path::new(DB_PATH)).unwrap()[..db.size() as usize]);
    drop(db);
    let in_use = open(&disk, &plain).size_in_use();
    let mut db = Db::open_swept(Arc::new(disk), Path::new(DB_PATH), plain, Some(layout)).unwrap();
    assert_eq!(db.size_in_use(), in_use);
    (800..1600).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 700)));
    db.commit().unwrap();
    assert!(try_contents(&db.snapshot()).unwrap() == model);
}

#[test]
fn no_zeroed_sector_gives_a_wrong_answer() {
    let (disk, [before, last]) = sample();
    let sectors = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64 / 512;
    for sector in 0..sectors {
        let copy = copy_of(&disk);
        copy.zero_sector(Path::new(DB_PATH), sector).unwrap();
        match read_all(&copy) {
            Ok(found) => assert!(found == last || (sector < 4 && found == before), "sector {sector}"),
            Err(error) => assert!(matches!(error, BoltError::Damaged { .. }), "sector {sector}: {error}"),
        }
    }
}

#[test]
fn branches_that_refer_to_wrong_pages_are_gaps() {
    let disk = disk();
    let unprotected = options(PAGE_SIZE, 0, false);
    let mut db = open(&disk, &unprotected);
    let mut model = Model::new();
    (0..300).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 100)));
    db.commit().unwrap();
    assert_eq!(bolt::gaps(&db.snapshot()), []);
    drop(db);
    let bytes = disk.contents(Path::new(DB_PATH)).unwrap();
    // A page begins with its number and its flags, which are 1 for a branch.
    let is_branch =
        |(id, page): (usize, &[u8])| page[..8] == (id as u64).to_le_bytes() && page[8..10] == [1, 0];
    let branch = bytes.chunks(PAGE_SIZE).enumerate().position(is_branch).unwrap();
    let child_at = |index: usize| branch * PAGE_SIZE + 16 + index * 16 + 8;
    let child = |index: usize| bytes[child_at(index)..][..8].to_vec();
    let own = (branch as u64).to_le_bytes().to_vec();
    let file = disk.open(Path::new(DB_PATH), OpenMode::ReadWrite).unwrap();
    // A cycle, and two swapped leaves.
    for (index, page) in [(1, own.clone()), (2, own), (4, child(5)), (5, child(4))] {
        file.write_all_at(&page, child_at(index) as u64).unwrap();
    }
    let db = open(&disk, &Options { read_only: true, ..unprotected });
    let gaps = bolt::gaps(&db.snapshot());
    assert_eq!(gaps.len(), 4, "{gaps:?}");
}

#[test]
fn damage_of_the_side_file_only_removes_protection() {
    let (disk, [_, last]) = sample();
    let len = disk.contents(&side_path()).unwrap().len() as u64;
    for bit in (0..len * 8).step_by(61) {
        let copy = copy_of(&disk);
        copy.flip_bit(&side_path(), bit).unwrap();
        assert!(read_all(&copy).unwrap() == last, "bit {bit}");
    }
    for sector in 0..len / 512 {
        let copy = copy_of(&disk);
        copy.zero_sector(&side_path(), sector).unwrap();
        let mut db = try_open(&copy).unwrap();
        let mut model = last.clone();
        (0..9).for_each(|n| put(&mut db, &mut model, "key", &appended_key(900 + n), &value(n, 200)));
        db.commit().unwrap();
        drop(db);
        assert!(read_all(&copy).unwrap() == model, "sector {sector}");
    }
}

#[test]
fn one_damaged_block_of_checksums_needs_a_commit() {
    let disk = disk();
    let mut db = open(&disk, &opts());
    let mut model = Model::new();
    // A block has the checksums of 1,016 pages, so this needs a second block.
    (0..1100).for_each(|n| put(&mut db, &mut model, "key", &appended_key(n), &value(n, 900)));
    db.commit().unwrap();
    drop(db);
    assert!(!try_open(&disk).unwrap().has_unstored_checksums());

    // The header and the first block have two slots of 4 KiB each.
    disk.flip_bit(&side_path(), 4 * 4096 * 8).unwrap();
    let mut db = try_open(&disk).unwrap();
    assert!(db.has_unstored_checksums());
    assert!(contents(&db.snapshot()) == model);
    db.force_commit().unwrap();
    drop(db);
    assert!(!try_open(&disk).unwrap().has_unstored_checksums());
}

#[test]
fn a_missing_side_file_is_created_again() {
    let (disk, [_, mut last]) = sample();
    disk.remove_file(&side_path()).unwrap();
    let mut db = try_open(&disk).unwrap();
    assert!(contents(&db.snapshot()) == last);
    put(&mut db, &mut last, "meta", b"term", b"3");
    db.commit().unwrap();
    drop(db);
    let bits = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64 * 8;
    for bit in (2 * PAGE_SIZE as u64 * 8..bits).step_by(1009) {
        let copy = copy_of(&disk);
        copy.flip_bit(Path::new(DB_PATH), bit).unwrap();
        if let Ok(found) = read_all(&copy) {
            assert!(found == last, "bit {bit}");
        }
    }
}

/// Makes commits that change and move pages of the previous state.
fn go_on(disk: &SimDisk, model: &mut Model) {
    let mut db = try_open(disk).unwrap();
    for n in 0..4 {
        put(&mut db, model, "meta", b"term", &[n]);
        put(&mut db, model, "key", &appended_key(4), &value(n.into(), 300));
        db.commit().unwrap();
    }
}

/// An operator restores a copy of the file. Later changes are in the log.
#[test]
fn a_complete_older_copy_is_accepted() {
    let (disk, [_, last]) = sample();
    let old = disk.contents(Path::new(DB_PATH)).unwrap();
    go_on(&disk, &mut last.clone());
    disk.damage(Path::new(DB_PATH), |bytes| *bytes = old.clone()).unwrap();
    // The copy is refused if a page is missing.
    let leaves = (2..old.len() / PAGE_SIZE).filter(|page| old[page * PAGE_SIZE + 8] == 2);
    let refused = leaves.filter(|leaf| {
        let torn = copy_of(&disk);
        let page = leaf * PAGE_SIZE..(leaf + 1) * PAGE_SIZE;
        torn.damage(Path::new(DB_PATH), |bytes| bytes[page].fill(0)).unwrap();
        // The content of a free page does not matter.
        match read_all(&torn) {
            Ok(found) => found != last && panic!("page {leaf}: a wrong answer"),
            Err(error) => matches!(error, BoltError::Damaged { .. }) || panic!("page {leaf}: {error}"),
        }
    });
    assert!(refused.count() > 10);

    assert!(read_all(&disk).unwrap() == last);
    let mut model = last.clone();
    go_on(&disk, &mut model);
    assert!(read_all(&disk).unwrap() == model);
}

/// Both meta pages revert to older contents, which refer to pages that have since been overwritten.
#[test]
fn an_older_meta_page_is_damage_not_an_older_state() {
    let (disk, [_, mut last]) = sample();
    let old = disk.contents(Path::new(DB_PATH)).unwrap();
    go_on(&disk, &mut last);
    disk.damage(Path::new(DB_PATH), |bytes| bytes[..2 * PAGE_SIZE].copy_from_slice(&old[..2 * PAGE_SIZE]))
        .unwrap();
    assert!(matches!(read_all(&disk), Err(BoltError::Damaged { .. })));
}

/// The disk did not store all synced data. It lost the last commit and the latest writes of the meta pages,
/// which are written most often, but kept some earlier commits.
#[test]
fn a_file_without_its_newest_pages_is_not_an_older_copy() {
    let (disk, [_, mut model]) = sample();
    let path = Path::new(DB_PATH);
    // Similar commits put similar pages into the same positions.
    let mut states = Vec::new();
    for n in 0..12 {
        let mut db = try_open(&disk).unwrap();
        put(&mut db, &mut model, "meta", b"term", &[n]);
        put(&mut db, &mut model, "key", &appended_key(4), &value(n.into(), 300));
        db.commit().unwrap();
        states.push((disk.contents(path).unwrap(), model.clone()));
    }
    let (old, old_model) = states[4].clone();
    for (kept, (mut file, _)) in states.into_iter().enumerate().skip(4).take(7) {
        file[..2 * PAGE_SIZE].copy_from_slice(&old[..2 * PAGE_SIZE]);
        let torn = copy_of(&disk);
        torn.damage(path, |bytes| *bytes = file).unwrap();
        match read_all(&torn) {
            Ok(found) => assert!(found == old_model, "{kept}: {}", first_difference(&found, &old_model)),
            Err(error) => assert!(matches!(error, BoltError::Damaged { .. }), "{kept}: {error}"),
        }
    }
}

/// etcd writes states without stamps. An image is used here, because it has no stamps either.
#[test]
fn a_file_of_another_program_is_accepted() {
    let (disk, [_, last]) = sample();
    let stranger = copy_of(&disk);
    let mut db =
        Db::open(Arc::new(stranger.clone()), Path::new(DB_PATH), options(PAGE_SIZE, 0, false)).unwrap();
    let mut model = last.clone();
    for n in 0..2 {
        put(&mut db, &mut model, "meta", b"term", &[n]);
        db.commit().unwrap();
    }
    drop(db);
    let theirs = stranger.contents(Path::new(DB_PATH)).unwrap();
    disk.damage(Path::new(DB_PATH), |bytes| *bytes = theirs).unwrap();
    assert!(read_all(&disk).unwrap() == model);

    let mut db = try_open(&disk).unwrap();
    put(&mut db, &mut model, "meta", b"term", b"ours again");
    db.commit().unwrap();
    drop(db);
    assert!(read_all(&disk).unwrap() == model);
}

#[test]
fn a_short_file_is_damage() {
    let (disk, _) = sample();
    let len = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64;
    for cut in [1, PAGE_SIZE as u64, len - 3 * PAGE_SIZE as u64] {
        let copy = copy_of(&disk);
        copy.truncate(Path::new(DB_PATH), len - cut).unwrap();
        assert!(matches!(try_open(&copy), Err(BoltError::Damaged { .. })), "{cut}");
    }
    for len in [0, 1, 100, 1000, 2000] {
        let copy = copy_of(&disk);
        copy.truncate(Path::new(DB_PATH), len).unwrap();
        assert_eq!(try_open(&copy).is_ok(), len == 0, "only an empty file is a new one");
    }
}

#[test]
fn an_image_of_damaged_pages_is_refused() {
    let (disk, _) = sample();
    let bits = disk.contents(Path::new(DB_PATH)).unwrap().len() as u64 * 8;
    let whole = image_bytes(&try_open(&disk).unwrap().snapshot().image());
    let mut refused = 0;
    for bit in (2 * PAGE_SIZE as u64 * 8..bits).step_by(1009) {
        let copy = copy_of(&disk);
        let db = try_open(&copy).unwrap();
        copy.flip_bit(Path::new(DB_PATH), bit).unwrap();
        let image = db.snapshot().image();
        let mut bytes = vec![0; image.len() as usize];
        match image.read_at(0, &mut bytes) {
            Ok(_) => assert!(bytes == whole, "bit {bit}"),
            Err(error) => {
                assert!(matches!(error, BoltError::Damaged { .. }), "bit {bit}: {error}");
                refused += 1;
            }
        }
    }
    assert!(refused > 100);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    /// Without checksums, wrong data is possible, but no panic, endless loop or huge allocation.
    #[test]
    fn garbage_never_panics(
        changes in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 1..20),
        side in any::<bool>(),
    ) {
        let (disk, _) = sample();
        disk.damage(Path::new(DB_PATH), |bytes| {
            for (at, byte) in &changes {
                // Half of the changes affect headers of pages and elements.
                let mut at = at.index(bytes.len());
                if byte % 2 == 0 {
                    at = at / PAGE_SIZE * PAGE_SIZE + at % 64;
                }
                bytes[at] = *byte;
            }
        }).unwrap();
        let options = options(PAGE_SIZE, 64 << 10, side);
        if let Ok(mut db) = Db::open(Arc::new(disk.clone()), Path::new(DB_PATH), options) {
            let snapshot = db.snapshot();
            let _ = try_contents(&snapshot);
            sweep_agrees(&snapshot);
            let image = snapshot.image();
            let _ = image.read_at(image.len() - 1, &mut [0]);
            for n in 0..40 {
                let op = |value| bolt::Op { bucket: "key", key: appended_key(n * 3).into(), value };
                let _ = db.apply(&op(None));
                let _ = db.apply(&op(Some(value(n, 300).into())));
            }
            let _ = db.shrink_step(20);
            let _ = db.commit();
            let _ = db.commit();
            let _ = try_contents(&db.snapshot());
        }
    }
}
