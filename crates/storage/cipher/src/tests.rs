use std::{
    path::Path,
    sync::{Arc, Mutex},
};

use vfs::{CrashPlan, Disk, Fault, OpenMode, SimDisk};

use super::*;

const MEMBER: &str = "/data/member";

fn source(current: u8, older: &[u8]) -> KeySource {
    let older = older.iter().map(|byte| [*byte; 32]).collect();
    KeySource::new(Arc::new(LocalKeys::new([current; 32], older, system_randomness())))
}

fn load(disk: &SimDisk, source: KeySource) -> Result<Arc<Keys>, KeyError> {
    Keys::load(Arc::new(disk.clone()), Path::new(MEMBER), source).map(Option::unwrap)
}

/// A disk with a saved ring, wrapped by key 1.
fn saved() -> (SimDisk, Arc<Keys>) {
    let disk = SimDisk::new();
    let keys = Keys::generate(Arc::new(disk.clone()), Path::new(MEMBER), source(1, &[]), 7).unwrap();
    assert!(!has_ring(&disk, Path::new(MEMBER)).unwrap());
    keys.synchronize(&disk).unwrap();
    disk.make_durable();
    (disk, keys)
}

fn content(disk: &SimDisk, keys: &Arc<Keys>, path: &str) -> std::io::Result<Vec<u8>> {
    let file = open(&*with_keys(Arc::new(disk.clone()), keys.clone()), Path::new(path), OpenMode::Read)?;
    file.read_vec_at(file.len()? as usize, 0)
}

fn store(disk: &SimDisk, keys: &Arc<Keys>, path: &str, bytes: &[u8]) {
    let keyed = with_keys(Arc::new(disk.clone()), keys.clone());
    open(&*keyed, Path::new(path), OpenMode::Create).unwrap().write_all_at(bytes, 0).unwrap();
}

fn overwrite(disk: &SimDisk, path: &str, bytes: &[u8], offset: u64) {
    disk.open(Path::new(path), OpenMode::ReadWrite).unwrap().write_all_at(bytes, offset).unwrap();
}

#[test]
fn an_encrypted_file_behaves_like_a_clear_one() {
    let (disk, keys) = saved();
    let keyed = with_keys(Arc::new(disk.clone()), keys.clone());
    let file = open(&*keyed, Path::new("/f"), OpenMode::Create).unwrap();
    let mut model = Vec::new();
    let mut state = 1_u64;
    let mut next = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let number = (state >> 33) % below;
        // Half of the numbers are at block boundaries.
        (if state >> 63 == 0 { number } else { number - number % 4096 }) as usize
    };
    for step in 0..400 {
        let offset = next(30_000);
        let len = next(if step % 50 == 0 { 300_000 } else { 14_000 });
        if step % 5 == 4 {
            file.set_len(offset as u64).unwrap();
            model.resize(offset, 0);
        } else if len > 0 {
            let bytes: Vec<u8> = b"marker".iter().cycle().skip(step).take(len).copied().collect();
            file.write_all_at(&bytes, offset as u64).unwrap();
            model.resize(model.len().max(offset + len), 0);
            model[offset..offset + len].copy_from_slice(&bytes);
        }
        assert_eq!(file.len().unwrap(), model.len() as u64, "step {step}");
        let from = next(30_000).min(model.len());
        assert!(file.read_vec_at(model.len() - from, from as u64).unwrap() == model[from..], "step {step}");
    }
    assert!(content(&disk, &keys, "/f").unwrap() == model);
    assert!(!disk.contents(Path::new("/f")).unwrap().windows(6).any(|bytes| bytes == b"marker"));
}

#[test]
fn changed_moved_and_foreign_blocks_are_refused() {
    let (disk, keys) = saved();
    let clear = vec![7; 5 * BLOCK_BYTES];
    store(&disk, &keys, "/a", &clear);
    store(&disk, &keys, "/b", &clear);
    let a = disk.contents(Path::new("/a")).unwrap();
    let b = disk.contents(Path::new("/b")).unwrap();
    let third = 24_576;
    let stride = BLOCK_BYTES + 36;
    let refuses = |bytes: &[u8], at: usize| {
        overwrite(&disk, "/a", bytes, at as u64);
        let error = content(&disk, &keys, "/a").unwrap_err();
        assert_eq!(Unauthentic::of(&error), Some(Unauthentic::Block(2)), "byte {at}: {error}");
        overwrite(&disk, "/a", &a, 0);
    };
    for at in (third..third + 3).chain(third + BLOCK_BYTES - 3..third + stride) {
        refuses(&[a[at] ^ 0x10], at);
    }
    refuses(&a[third + stride..][..stride], third);
    refuses(&b[third..][..stride], third);
    refuses(&vec![0; stride], third);

    overwrite(&disk, "/a", &[0; 4096], 0);
    assert!(content(&disk, &keys, "/a").unwrap() == clear, "the second header is enough");
    overwrite(&disk, "/a", &[0; 4096], 4096);
    assert_eq!(Unauthentic::of(&content(&disk, &keys, "/a").unwrap_err()), Some(Unauthentic::Header));
}

#[test]
fn an_unreadable_sector_can_be_overwritten_and_costs_only_the_blocks_in_it() {
    let (disk, keys) = saved();
    store(&disk, &keys, "/f", &[7; 6 * BLOCK_BYTES]);
    // The first header, and the boundary between blocks 3 and 4.
    [0, 32_768].iter().for_each(|at| disk.break_sector(Path::new("/f"), *at).unwrap());
    let file = open(&*with_keys(Arc::new(disk.clone()), keys), Path::new("/f"), OpenMode::ReadWrite).unwrap();
    file.write_all_at(&[8; BLOCK_BYTES], 3 * 4096).unwrap();
    let first_bytes = (0..6).map(|block| file.read_vec_at(1, block * 4096).ok().map(|bytes| bytes[0]));
    assert_eq!(first_bytes.collect::<Vec<_>>(), [Some(7), Some(7), Some(7), Some(8), None, Some(7)]);
}

#[test]
fn other_and_older_rings_are_not_taken_for_damage() {
    let (disk, keys) = saved();
    let older = load(&disk, source(1, &[])).unwrap();
    keys.rotate(8).unwrap();
    store(&disk, &keys, "/f", b"secret");
    for ring in [older.clone(), saved().1] {
        let error = content(&disk, &ring, "/f").unwrap_err();
        assert!(matches!(error.downcast::<KeyError>(), Ok(KeyError::Ring { .. })));
    }
    older.synchronize(&disk).unwrap();
    assert_eq!(content(&disk, &older, "/f").unwrap(), b"secret");
}

/// Wraps with one key, and returns a preset result when it unwraps.
#[derive(Debug)]
struct Faulty(Mutex<Option<Result<KeyBytes, WrapError>>>);

impl KeyWrapper for Faulty {
    fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        source(1, &[]).wrapper.wrap(data_key)
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        self.0.lock().unwrap().clone().unwrap_or_else(|| source(1, &[]).wrapper.unwrap(wrapped))
    }
}

#[test]
fn a_wrong_key_differs_from_an_unavailable_one() {
    let (disk, _) = saved();
    let error = load(&disk, source(2, &[])).unwrap_err().to_string();
    assert!(error.contains(&LocalKeys::id_of(&[1; 32])) && error.contains(&LocalKeys::id_of(&[2; 32])));

    let faulty = Arc::new(Faulty(Mutex::new(None)));
    let keys = load(&disk, KeySource::new(faulty.clone())).unwrap();
    for (answer, is_unavailable) in [(Ok([9; 32]), false), (Err(WrapError::Unavailable("gone".into())), true)]
    {
        *faulty.0.lock().unwrap() = Some(answer);
        assert_eq!(load(&disk, KeySource::new(faulty.clone())).unwrap_err().is_unavailable(), is_unavailable);
        assert_eq!(keys.rotate(8).unwrap_err().is_unavailable(), is_unavailable);
        assert_eq!(stored_status(&disk, Path::new(MEMBER)).unwrap().unwrap().data_key, 1);
    }
}

#[test]
fn a_rotation_replaces_the_key_encryption_key_and_survives_a_crash_at_any_call() {
    for stop in 0.. {
        let (disk, first) = saved();
        store(&disk, &first, "/f", b"secret");
        disk.make_durable();
        let keys = load(&disk, source(2, &[1])).unwrap();
        disk.fail_at(disk.io_count() + stop, Fault::Crash);
        let is_done = keys.rotate(8).is_ok();
        assert_eq!(keys.rotating_to(), is_done.then_some(2));
        for seed in 0..8 {
            let left = disk.crash(CrashPlan::Seeded { seed });
            let keys = load(&left, source(2, if is_done { &[] } else { &[1] })).unwrap();
            assert_eq!(content(&left, &keys, "/f").unwrap(), b"secret");
            assert!(!is_done || keys.status().since == 8 && load(&left, source(1, &[])).is_err());
        }
        if is_done {
            assert!(stop > 10, "only {stop} calls");
            return;
        }
    }
}

#[test]
fn a_retired_key_is_gone_after_a_restart() {
    let (disk, keys) = saved();
    store(&disk, &keys, "/f", b"secret");
    keys.rotate(8).unwrap();
    keys.retire_before(2).unwrap();
    assert_eq!((keys.rotating_to(), keys.status().rotation), (None, None));
    assert!(content(&disk, &keys, "/f").is_ok());
    assert!(content(&disk, &load(&disk, source(1, &[])).unwrap(), "/f").is_err());
}

#[test]
fn one_copy_of_the_ring_is_enough_and_restores_the_other() {
    let first = "/data/member/keyring";
    let second = "/data/member/mainstay/keyring";
    let (disk, _) = saved();
    let good = disk.contents(Path::new(first)).unwrap();
    for (at, byte) in good.iter().enumerate() {
        let (path, other) = if at % 2 == 0 { (first, second) } else { (second, first) };
        overwrite(&disk, path, &[byte ^ 1], at as u64);
        let keys = load(&disk, source(1, &[])).unwrap();
        overwrite(&disk, other, &[byte ^ 1], at as u64);
        assert!(matches!(load(&disk, source(1, &[])), Err(KeyError::Ring { .. })));
        overwrite(&disk, other, &good, 0);
        keys.synchronize(&disk).unwrap();
        assert_eq!(disk.contents(Path::new(path)).unwrap(), good);
    }
}
