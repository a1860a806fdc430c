//! An encrypted directory: what is written, which starts are refused, rotations and conversions.

use std::path::Path;

use cipher::{KeyError, KeySource, LocalKeys};
use node::{AuthCall, BootError, Conversion};
use proto::etcdserverpb::{AuthUserAddRequest, PutRequest};
use vfs::{CrashPlan, Disk, Fault};

use super::*;

const MARKERS: [&[u8]; 4] = [b"marked key", b"marked value", b"marked user", b"marked hash"];

fn source(key: u8) -> KeySource {
    KeySource::new(Arc::new(LocalKeys::new([key; 32], Vec::new(), cipher::system_randomness())))
}

/// With a separate log, frequent snapshots and small segments.
fn settings() -> Config {
    Config { wal_dir: Some("/log".into()), snapshot_count: 7, segment_bytes: 2_000, wals_max: 0, ..config() }
}

fn start(disk: &SimDisk, key: Option<u8>) -> Result<(World, Arc<dyn Disk>), BootError> {
    let opened = node::open_disk(&settings(), Arc::new(disk.clone()), key.map(source), 0)?;
    let time = ManualClock::default();
    let peers = FakePeers::default();
    let transport = Box::new(peers.clone());
    let member = Stepped::start(settings(), Arc::clone(&opened), time.clone(), |_| Ok(transport))?;
    Ok((World { member, peers, time }, opened))
}

impl World {
    fn call<T>(&mut self, port: &Port, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        assert!(poll(port, &mut call).is_none());
        self.settle();
        poll(port, &mut call).unwrap()
    }

    /// The revision once the log is applied.
    fn revision(&mut self) -> i64 {
        self.settle();
        self.member.figures().unwrap().revision
    }
}

/// The disk of a member that was killed after writing data that contains markers, and its revision.
fn loaded(key: Option<u8>) -> (SimDisk, i64) {
    let disk = SimDisk::new();
    disk.look_for(&MARKERS);
    let (mut world, _) = start(&disk, key).unwrap();
    world.lead();
    let port = world.member.handle().port();
    world.grant(&port, 600);
    let user = AuthUserAddRequest {
        name: "marked user".into(),
        // "marked hash" in base64, as it is in the log.
        hashed_password: "bWFya2VkIGhhc2g=".into(),
        ..AuthUserAddRequest::default()
    };
    world.call(&port, port.auth(Caller::default(), AuthCall::UserAdd(user))).unwrap();
    for n in 0..20 {
        let key = format!("marked key {n}").into();
        let value = "marked value".repeat(n * n).into();
        let put = PutRequest { key, value, lease: 7, ..PutRequest::default() };
        world.call(&port, port.put(Caller::default(), put)).unwrap();
    }
    // The next batch of the log has the last commit index.
    world.wait(1_000);
    let revision = world.revision();
    (disk.kill(), revision)
}

#[test]
fn markers_are_written_only_without_encryption() {
    assert_eq!(loaded(None).0.take_found().len(), MARKERS.len());
    let (disk, revision) = loaded(Some(1));
    assert_eq!(start(&disk, Some(1)).unwrap().0.revision(), revision);
    assert_eq!(disk.take_found(), Vec::<&[u8]>::new());
}

#[test]
fn a_problem_with_keys_changes_nothing_and_is_no_reason_for_a_replacement() {
    let refusal = |disk: &SimDisk, key| {
        let contents = || disk.files().iter().map(|path| disk.contents(path).unwrap()).collect::<Vec<_>>();
        let before = contents();
        let error = start(disk, key).err().unwrap();
        assert!(!error.needs_replacement() && contents() == before, "{error}");
        let BootError::Keys(error) = error else { panic!("{error}") };
        error
    };
    let (clear, _) = loaded(None);
    assert!(matches!(refusal(&clear, Some(1)), KeyError::NotEncrypted { .. }));

    let (disk, _) = loaded(Some(1));
    assert!(matches!(refusal(&disk, None), KeyError::KeyRequired { .. }));
    assert!(matches!(refusal(&disk, Some(2)), KeyError::WrongKey { .. }));

    let rings = ["/data/member/keyring", "/data/member/mainstay/keyring"].map(Path::new);
    let put_ring = |ring: &[u8]| rings.map(|path| disk.damage(path, |bytes| *bytes = ring.to_vec()).unwrap());
    put_ring(&loaded(Some(1)).0.contents(rings[0]).unwrap());
    assert!(matches!(refusal(&disk, Some(1)), KeyError::Ring { .. }));

    for lost in [&rings[..], &[Path::new("/data/member/snap/db")]] {
        lost.iter().for_each(|path| disk.remove_file(path).unwrap());
        assert!(matches!(refusal(&disk, Some(1)), KeyError::Ring { .. }));
        assert!(matches!(refusal(&disk, None), KeyError::KeyRequired { .. }));
    }
}

/// Runs an idle member until its rotation has finished, or the power fails.
fn finish_rotation(world: &mut World, disk: &SimDisk, opened: &dyn Disk) {
    let keys = cipher::keys_of(opened).unwrap();
    for _ in 0..300 {
        if keys.rotating_to().is_none() || disk.power_lost() {
            return;
        }
        world.wait(100);
        world.settle();
    }
    panic!("the rotation does not finish: {keys:?}");
}

#[test]
fn an_idle_member_finishes_a_rotation_despite_a_power_loss_at_any_io() {
    let (before, revision) = loaded(Some(1));
    let step = if std::env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 1 } else { 7 };
    for at in (0..).step_by(step) {
        let disk = before.crash(CrashPlan::KeepUnsynced);
        let (mut world, opened) = start(&disk, Some(1)).unwrap();
        disk.fail_at(disk.io_count() + at, Fault::Crash);
        if cipher::keys_of(&*opened).unwrap().rotate(5).is_ok() {
            finish_rotation(&mut world, &disk, &*opened);
        }
        let was_interrupted = disk.power_lost();
        let disk = disk.crash(CrashPlan::Seeded { seed: at });
        let (mut world, opened) = start(&disk, Some(1)).unwrap_or_else(|error| panic!("io {at}: {error}"));
        finish_rotation(&mut world, &disk, &*opened);

        // This process has never seen the old key.
        let disk = disk.crash(CrashPlan::LoseUnsynced);
        let (mut world, opened) = start(&disk, Some(1)).unwrap_or_else(|error| panic!("io {at}: {error}"));
        assert_eq!(world.revision(), revision, "io {at}");
        let status = cipher::keys_of(&*opened).unwrap().status();
        assert_eq!(status.old_data_keys, 0, "io {at}");
        if !was_interrupted {
            assert!(at > 50 && (status.data_key, status.since) == (2, 5), "io {at}: {status:?}");
            return;
        }
    }
}

fn convert(disk: &SimDisk, encrypts: bool) -> Result<Conversion, BootError> {
    if encrypts {
        node::enable_encryption(&settings(), Arc::new(disk.clone()), source(1), 0)
    } else {
        node::disable_encryption(&settings(), Arc::new(disk.clone()), source(1))
    }
}

fn has_markers(disk: &SimDisk) -> bool {
    let has = |bytes: Vec<u8>| bytes.windows(7).any(|found| found == b"marked ");
    disk.files().iter().any(|path| has(disk.contents(path).unwrap()))
}

#[test]
fn a_conversion_loses_nothing_despite_a_power_loss_at_any_io() {
    for encrypts in [true, false] {
        let key = |is_encrypted: bool| is_encrypted.then_some(1);
        let (before, revision) = loaded(key(!encrypts));
        for at in 0.. {
            let disk = before.crash(CrashPlan::KeepUnsynced);
            disk.take_found();
            disk.fail_at(at, Fault::Crash);
            let is_done = convert(&disk, encrypts).is_ok();
            let disk = disk.crash(CrashPlan::Seeded { seed: at });
            let what = format!("encrypts: {encrypts}, io {at}");

            // The member either starts with all data, or refuses to start because of its key or the conversion note.
            let starts = [true, false].map(|with_key| {
                match start(&disk.crash(CrashPlan::KeepUnsynced), key(with_key)) {
                    Ok((mut world, _)) => assert_eq!(world.revision(), revision, "{what}"),
                    Err(BootError::Keys(_)) => return false,
                    Err(error) => panic!("{what}: {error}"),
                }
                true
            });
            assert!(starts != [true; 2] && (!is_done || starts == [encrypts, !encrypts]), "{what}");

            // The operator finishes the conversion, or reverses it.
            let wanted = if at % 3 == 2 && !is_done { !encrypts } else { encrypts };
            let conversion = convert(&disk, wanted).unwrap_or_else(|error| panic!("{what}: {error}"));
            let disk = disk.crash(CrashPlan::LoseUnsynced);
            let names: Vec<String> = disk.files().iter().map(|path| path.display().to_string()).collect();
            assert!(!names.iter().any(|name| name.contains("converted")), "{what}: {names:?}");
            assert_eq!(names.iter().any(|name| name.ends_with("keyring")), wanted, "{what}");
            assert_eq!(names.iter().any(|name| name.contains("ffffffff.wal")), wanted, "{what}");
            assert!(at % 8 != 0 || has_markers(&disk) != wanted, "{what}");
            assert_eq!(start(&disk, key(wanted)).unwrap().0.revision(), revision, "{what}");
            if is_done {
                assert!(at > 40 && conversion == Conversion::Unchanged, "{what}");
                assert_eq!(disk.take_found().is_empty(), encrypts, "{what}");
                break;
            }
        }
    }
}

/// A power loss can undo the removal of a segment if the sync of its directory has failed.
#[test]
fn a_segment_that_reappears_after_a_conversion_is_ignored() {
    for encrypts in [true, false] {
        let (old, revision) = loaded((!encrypts).then_some(1));
        let converted = old.crash(CrashPlan::KeepUnsynced);
        convert(&converted, encrypts).unwrap();
        let mut segments = old.files();
        segments.retain(|path| path.extension().is_some_and(|extension| extension == "wal"));
        assert!(segments.len() > 2);
        for path in segments.iter().rev() {
            let disk = converted.crash(CrashPlan::KeepUnsynced);
            vfs::replace_file(&disk, path, &old.contents(path).unwrap()).unwrap();
            let (mut world, _) = start(&disk, encrypts.then_some(1)).unwrap();
            assert_eq!(world.revision(), revision, "{path:?}");
        }
    }
}

#[test]
fn a_directory_in_use_or_with_another_key_or_log_is_not_converted() {
    let (disk, _) = loaded(Some(1));
    let wrong = node::disable_encryption(&settings(), Arc::new(disk.clone()), source(2));
    assert!(matches!(wrong, Err(BootError::Keys(KeyError::WrongKey { .. }))));
    let without_log = Config { wal_dir: None, ..settings() };
    assert!(node::disable_encryption(&without_log, Arc::new(disk.clone()), source(1)).is_err());
    let _running = start(&disk, Some(1)).unwrap();
    assert!(convert(&disk, false).unwrap_err().is_locked());
    assert!(!has_markers(&disk));
}
