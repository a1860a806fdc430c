//! When a start trusts the checkpoint of the key index, and when its file is removed.

use std::path::{Path, PathBuf};

use cipher::{KeySource, LocalKeys};
use proto::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest};
use vfs::{CrashPlan, Disk};

use super::*;

const DB: &str = "/data/member/snap/db";
const SIDE_DIR: &str = "/data/member/mainstay";

fn settings() -> Config {
    Config { checkpoint_from_bytes: 100_000, ..config() }
}

fn source() -> KeySource {
    KeySource::new(Arc::new(LocalKeys::new([1; 32], Vec::new(), cipher::system_randomness())))
}

fn start_on(disk: Arc<dyn Disk>) -> World {
    let (time, peers) = (ManualClock::default(), FakePeers::default());
    let transport = Box::new(peers.clone());
    let member = Stepped::start(settings(), disk, time.clone(), |_| Ok(transport)).unwrap();
    let mut world = World { member, peers, time };
    world.lead();
    world
}

fn start(disk: &SimDisk) -> World {
    start_on(Arc::new(disk.clone()))
}

fn files(disk: &SimDisk) -> Vec<PathBuf> {
    disk.files().into_iter().filter(|path| path.to_string_lossy().contains("/index-")).collect()
}

fn call<T>(world: &mut World, port: &Port, call: impl Future<Output = T>) -> T {
    let mut call = pin!(call);
    for _ in 0..100 {
        if let Some(answer) = poll(port, &mut call) {
            return answer;
        }
        rest(world, 1);
    }
    panic!("no answer");
}

fn rest(world: &mut World, ticks: usize) {
    for _ in 0..ticks {
        world.wait(100);
        world.settle();
    }
}

/// Writes values of 5 kB, and lets the checkpoint follow.
fn put(world: &mut World, keys: std::ops::Range<usize>) {
    let port = world.member.handle().port();
    for n in keys {
        let put = PutRequest {
            key: format!("marked {n}").into(),
            value: vec![7; 5000].into(),
            ..PutRequest::default()
        };
        call(world, &port, port.put(Caller::default(), put)).unwrap();
    }
    rest(world, 10);
}

/// The disk of a killed member with 40 keys and a checkpoint.
fn filled() -> SimDisk {
    let disk = SimDisk::new();
    let mut world = start(&disk);
    put(&mut world, 0..5);
    assert_eq!(files(&disk).len(), 0, "the database is small");
    put(&mut world, 5..40);
    assert_eq!(files(&disk).len(), 1);
    disk.kill()
}

/// Whether a start uses the checkpoint. Either way, it must have all keys, and end with one file.
fn is_trusted(disk: &SimDisk, keys: i64) -> bool {
    let mut world = start(disk);
    let port = world.member.handle().port();
    let all = RangeRequest { key: "m".into(), range_end: "n".into(), ..RangeRequest::default() };
    assert_eq!(call(&mut world, &port, port.range(Caller::default(), all)).unwrap().count(), keys);
    assert_eq!(files(disk).len(), 1);
    world.member.began_at_checkpoint()
}

#[test]
fn a_checkpoint_outlasts_a_power_cut_and_a_defragmentation() {
    let disk = filled().crash(CrashPlan::LoseUnsynced);
    let config = Config { defragment_from_bytes: Some(0), ..settings() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    assert!(world.member.began_at_checkpoint());
    world.lead();
    assert!(is_trusted(&disk.kill(), 40));
}

/// Release 1.2.0 keeps the checksums, and etcd does not. Neither stores the checkpoint's name.
#[test]
fn a_commit_of_another_program_ends_the_trust() {
    for side_dir in [Some(SIDE_DIR.into()), None] {
        let disk = filled();
        let options = bolt::Options { side_dir, ..bolt::Options::default() };
        bolt::Db::open(Arc::new(disk.clone()), Path::new(DB), options).unwrap().force_commit().unwrap();
        assert!(!is_trusted(&disk, 40));
    }
}

#[test]
fn a_damaged_checkpoint_or_list_of_checksums_ends_the_trust() {
    for (path, offset) in [(files(&filled()).remove(0), 20), (Path::new(SIDE_DIR).join("db.sums"), 8300)] {
        let disk = filled();
        disk.damage(&path, |bytes| bytes[offset] ^= 1).unwrap();
        assert!(!is_trusted(&disk, 40));
        assert!(is_trusted(&disk.kill(), 40), "a new checkpoint follows");
    }
}

#[test]
fn an_older_copy_of_the_database_gets_no_newer_index() {
    let sums = Path::new(SIDE_DIR).join("db.sums");
    for copied in [&[Path::new(DB)][..], &[Path::new(DB), sums.as_path()]] {
        let disk = filled();
        let copies: Vec<_> = copied.iter().map(|path| disk.contents(path).unwrap()).collect();
        let mut world = start(&disk);
        put(&mut world, 40..45);
        let disk = disk.kill();
        copied.iter().zip(copies).for_each(|(path, copy)| disk.damage(path, |bytes| *bytes = copy).unwrap());
        // With its checksums, the copy names a beginning of the same file.
        assert_eq!(is_trusted(&disk, 45), copied.len() == 2);
    }
}

#[test]
fn a_compaction_does_not_wait_for_a_checkpoint_that_cannot_be_written() {
    let disk = filled();
    let mut world = start(&disk);
    put(&mut world, 0..1);
    disk.remove_file(&files(&disk)[0]).unwrap();
    put(&mut world, 0..1);
    let port = world.member.handle().port();
    let request = CompactionRequest { revision: world.member.figures().unwrap().revision, physical: true };
    call(&mut world, &port, port.compact(Caller::default(), request)).unwrap();
    assert!(!is_trusted(&disk.kill(), 40));
}

#[test]
fn a_conversion_and_a_rotation_leave_no_earlier_checkpoint() {
    let disk = filled();
    node::enable_encryption(&settings(), Arc::new(disk.clone()), source(), 0).unwrap();
    assert_eq!(files(&disk).len(), 0);
    disk.look_for(&[b"marked"]);
    let open =
        |disk: &SimDisk| node::open_disk(&settings(), Arc::new(disk.clone()), Some(source()), 0).unwrap();
    let opened = open(&disk);
    let mut world = start_on(Arc::clone(&opened));
    let before = files(&disk);
    let keys = cipher::keys_of(&*opened).unwrap();
    keys.rotate(0).unwrap();
    rest(&mut world, 300);
    assert_eq!(keys.rotating_to(), None);
    assert!(before.len() == 1 && files(&disk).len() == 1 && files(&disk) != before);
    assert_eq!(disk.take_found(), Vec::<&[u8]>::new());
    assert!(start_on(open(&disk.kill())).member.began_at_checkpoint());
}
