//! The same faults in an encrypted file, and during its re-encryption with a new key.

use cipher::{EncryptedFile, KeyError};

use super::*;

const STRIDE: usize = 4096 + 36;
/// The position of the first page after the meta pages.
const DATA: usize = 24_576;

fn opts() -> Options {
    options(4096, 0, true)
}

/// The data keys of all blocks.
fn data_keys(disk: &SimDisk) -> std::collections::BTreeSet<u32> {
    let keys = cipher::keys_of(&*opened(disk)).unwrap();
    let raw = disk.open(Path::new(DB_PATH), OpenMode::Read).unwrap();
    let file = EncryptedFile::new(raw, Path::new(DB_PATH), keys, false).unwrap();
    file.data_keys(0, file.len().unwrap() as usize / 4096).unwrap().into_iter().flatten().collect()
}

/// A file with branches, overflow pages and free pages.
fn sample(options: &Options) -> (SimDisk, Model) {
    let disk = disk();
    let mut db = open(&disk, options);
    let mut model = Model::new();
    for n in 0..100 {
        put(&mut db, &mut model, "key", &appended_key(n), &value(n, if n % 30 == 7 { 20_000 } else { 500 }));
    }
    put(&mut db, &mut model, "meta", b"term", b"1");
    db.commit().unwrap();
    (0..40).for_each(|n| delete(&mut db, &mut model, "key", &appended_key(n)));
    db.commit().unwrap();
    (disk, model)
}

/// Runs re-encryption steps until it finishes or has to wait.
fn reencrypt(db: &mut Db) -> Result<bolt::Reencryption, BoltError> {
    for _ in 0..200 {
        let result = db.reencrypt_step(6)?;
        db.commit()?;
        if result != bolt::Reencryption::Continues {
            return Ok(result);
        }
    }
    panic!("the steps do not end")
}

#[test]
fn power_cut() {
    encrypt();
    power_cut_at_every_io(&options(4096, 1 << 20, true), 8);
    power_cut_at_every_io(&options(8192, 0, false), 3);
}

#[test]
fn failed_calls() {
    encrypt();
    fail_at_every_io(&options(4096, 1 << 20, true), 4);
}

#[test]
fn no_changed_or_lost_sector_gives_a_wrong_answer() {
    encrypt();
    let (disk, model) = sample(&opts());
    let path = Path::new(DB_PATH);
    let mut noticed = 0;
    for sector in 0..disk.contents(path).unwrap().len() as u64 / 512 {
        let copy = disk.crash(CrashPlan::KeepUnsynced);
        match sector % 2 {
            0 => copy.zero_sector(path, sector).unwrap(),
            _ => copy.flip_bit(path, sector * 4096 + sector * 37 % 4096).unwrap(),
        }
        // Without checksums, only the authentication tags can detect the damage.
        match try_open(&copy, &options(4096, 0, false)).and_then(|db| try_contents(&db.snapshot())) {
            // An invalid newest meta page looks like an interrupted write.
            Ok(found) => assert!(found == model || (16..48).contains(&sector), "sector {sector}"),
            Err(BoltError::Damaged { .. }) => noticed += 1,
            Err(error) => panic!("sector {sector}: {error}"),
        }
    }
    assert!(noticed > 100, "{noticed}");
}

#[test]
fn an_authentic_page_of_an_earlier_commit_is_damage_and_a_whole_copy_is_not() {
    encrypt();
    let (disk, mut model) = sample(&opts());
    let path = Path::new(DB_PATH);
    let before = model.clone();
    let old = disk.contents(path).unwrap();
    let mut db = open(&disk, &opts());
    for n in 0..4 {
        put(&mut db, &mut model, "key", &appended_key(50), &value(n, 500));
        db.commit().unwrap();
    }
    drop(db);
    let mut noticed = 0;
    for at in (DATA..old.len().min(disk.contents(path).unwrap().len())).step_by(STRIDE) {
        let copy = disk.crash(CrashPlan::KeepUnsynced);
        copy.poke(path, at as u64, &old[at..at + STRIDE]).unwrap();
        match try_open(&copy, &opts()).and_then(|db| try_contents(&db.snapshot())) {
            Ok(found) => assert!(found == model, "byte {at}"),
            Err(BoltError::Damaged { what: "checksum differs", .. }) => noticed += 1,
            Err(error) => panic!("byte {at}: {error}"),
        }
    }
    assert!(noticed >= 3, "{noticed}");
    disk.damage(path, |bytes| *bytes = old).unwrap();
    assert_same(&open(&disk, &opts()).snapshot(), &before);
}

#[test]
fn missing_and_other_keys_are_not_damage() {
    let (clear, _) = sample(&opts());
    encrypt();
    let (encrypted, _) = sample(&opts());
    let before = (clear.io_count(), encrypted.io_count());
    assert!(matches!(try_open(&clear, &opts()), Err(BoltError::Keys(KeyError::NotEncrypted { .. }))));
    let without = Db::open(Arc::new(encrypted.clone()), Path::new(DB_PATH), opts());
    assert!(matches!(without, Err(BoltError::Keys(KeyError::KeyRequired { .. }))));
    encrypt();
    assert!(matches!(try_open(&encrypted, &opts()), Err(BoltError::Keys(KeyError::Ring { .. }))));
    assert_eq!((clear.io_count(), encrypted.io_count()), before);
}

#[test]
fn a_new_key_replaces_the_old_one_despite_a_power_cut_at_any_io() {
    let keys = encrypt();
    let (start, model) = sample(&opts());
    keys.rotate(1).unwrap();
    for at in 0.. {
        let disk = start.crash(CrashPlan::KeepUnsynced);
        disk.fail_at(at, Fault::Crash);
        let is_done = try_open(&disk, &opts()).and_then(|mut db| reencrypt(&mut db)).is_ok();
        let left = disk.crash(if is_done { CrashPlan::LoseUnsynced } else { CrashPlan::Seeded { seed: at } });
        let mut db = open(&left, &opts());
        if !is_done {
            assert_eq!(reencrypt(&mut db).unwrap(), bolt::Reencryption::Done { data_key: 2 }, "io {at}");
        }
        assert_eq!(data_keys(&left), [2].into(), "io {at}");
        assert!(contents(&db.snapshot()) == model, "io {at}");
        assert_clean(&db.snapshot());
        if is_done {
            assert!(at > 30, "only {at} calls");
            return;
        }
    }
}

/// Repeats the re-encryption while `inject` plans a fault at each disk call in turn, until the fault no longer fires.
fn no_old_key_survives(inject: impl Fn(&SimDisk, u64)) {
    let keys = encrypt();
    let (start, _) = sample(&opts());
    keys.rotate(1).unwrap();
    for at in 0.. {
        let disk = start.crash(CrashPlan::KeepUnsynced);
        let mut db = open(&disk, &opts());
        inject(&disk, at);
        let result = reencrypt(&mut db);
        drop(db);
        if disk.take_fired().is_empty() {
            assert!(at > 10, "only {at} calls");
            return;
        }
        let result = result.or_else(|_| reencrypt(&mut open(&disk, &opts())));
        assert_eq!(result.unwrap(), bolt::Reencryption::Done { data_key: 2 }, "call {at}");
        assert_eq!(data_keys(&disk.crash(CrashPlan::LoseUnsynced)), [2].into(), "call {at}");
    }
}

#[test]
fn no_old_key_survives_a_failed_sync() {
    no_old_key_survives(|disk, at| disk.fail_at(disk.io_count() + at, Fault::SyncFails));
}

#[test]
fn no_old_key_survives_a_misread_trailer() {
    for block in [0, 5, 20] {
        let bit = (block * STRIDE as u64 + 4096) * 8 + 1;
        no_old_key_survives(|disk, at| disk.fail_read_at(disk.read_count() + at, Fault::ReadBitFlip { bit }));
    }
}

#[test]
fn a_reader_keeps_its_pages_and_delays_the_end() {
    for page_size in [4096, 16_384] {
        let keys = encrypt();
        let options = options(page_size, 0, true);
        let (disk, mut model) = sample(&options);
        let mut db = open(&disk, &options);
        let reader = db.snapshot();
        let before = model.clone();
        keys.rotate(1).unwrap();
        put(&mut db, &mut model, "key", b"new", b"row");
        assert_eq!(reencrypt(&mut db).unwrap(), bolt::Reencryption::Waits);
        assert!(data_keys(&disk).contains(&1) && keys.status().rotation.unwrap().percent < 99);
        assert_same(&reader, &before);
        drop(reader);
        assert_eq!(reencrypt(&mut db).unwrap(), bolt::Reencryption::Done { data_key: 2 });
        assert_eq!(data_keys(&disk), [2].into());
        assert_same(&db.snapshot(), &model);
    }
}

#[test]
fn a_rotation_ends_while_each_commit_makes_the_file_longer() {
    let keys = encrypt();
    let (disk, mut model) = sample(&opts());
    let mut db = open(&disk, &opts());
    keys.rotate(1).unwrap();
    let is_done = (100..300).any(|n| {
        put(&mut db, &mut model, "key", &appended_key(n), &value(n, 100_000));
        let result = db.reencrypt_step(6).unwrap();
        db.commit().unwrap();
        result == bolt::Reencryption::Done { data_key: 2 }
    });
    assert!(is_done);
    assert_eq!(data_keys(&disk), [2].into());
    assert_same(&db.snapshot(), &model);
}

/// In this case, the blocks of one page can have different keys.
#[test]
fn a_file_that_was_received_during_a_rotation_gets_one_key() {
    let (clear, model) = sample(&opts());
    let image = image_bytes(&open(&clear, &opts()).snapshot().image());
    for border in (0..image.len()).step_by(4096) {
        let keys = encrypt();
        let disk = disk();
        let file = cipher::open(&*opened(&disk), Path::new(DB_PATH), OpenMode::Create).unwrap();
        file.write_all_at(&image, 0).unwrap();
        keys.rotate(1).unwrap();
        file.write_all_at(&image[..border], 0).unwrap();
        let mut db = open(&disk, &opts());
        assert!(image_bytes(&db.snapshot().image()) == image);
        assert_eq!(reencrypt(&mut db).unwrap(), bolt::Reencryption::Done { data_key: 2 }, "byte {border}");
        assert_eq!(data_keys(&disk), [2].into(), "byte {border}");
        assert!(contents(&db.snapshot()) == model);
    }
}

#[test]
fn a_cursor_gets_the_same_rows_and_errors_with_a_feeder() {
    encrypt();
    let disk = disk();
    let mut db = open(&disk, &opts());
    let mut model = Model::new();
    for n in 0..3000 {
        put(&mut db, &mut model, "key", &appended_key(n), &value(n, if n % 300 == 7 { 20_000 } else { 500 }));
    }
    db.commit().unwrap();
    let fed = |read: &dyn Fn(&bolt::Snapshot)| {
        let snapshot = db.snapshot();
        let (feed, feeder) = snapshot.feed("key").unwrap();
        let thread = std::thread::spawn(|| feeder.run());
        read(&snapshot);
        drop(feed);
        thread.join().unwrap();
    };
    let reads = |work: &dyn Fn()| {
        let before = disk.read_count();
        work();
        disk.read_count() - before
    };
    let read_all = |snapshot: &bolt::Snapshot| assert!(contents(snapshot) == model);
    let alone = reads(&|| read_all(&db.snapshot()));
    let with_feeder = reads(&|| fed(&read_all));
    assert!(with_feeder < alone * 3 / 2, "leaves are read twice: {with_feeder} reads, {alone} without");
    fed(&|_| {});
    fed(&|snapshot| assert_same(snapshot, &model));
    disk.flip_bit(Path::new(DB_PATH), (DATA + 200 * STRIDE) as u64 * 8).unwrap();
    fed(&|snapshot| assert!(matches!(try_contents(snapshot), Err(BoltError::Damaged { page: 202, .. }))));
}
