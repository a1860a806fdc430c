use std::{io::Read, time::UNIX_EPOCH};

use flate2::read::GzDecoder;
use tempfile::TempDir;

use super::*;

/// The names in the directory, sorted.
fn names(folder: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(folder.path()).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn clean(folder: &TempDir, rotation: Rotation, now: SystemTime) {
    OldFiles::new(&folder.path().join("etcd.log"), rotation).clean(now);
}

fn with(names: &[&str]) -> TempDir {
    let folder = TempDir::new().unwrap();
    names.iter().for_each(|name| fs::write(folder.path().join(name), name).unwrap());
    folder
}

#[test]
fn a_full_file_is_renamed_and_a_new_one_begins() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("logs/etcd.log");
    let mut file = RotatingFile::open(&path, Rotation { megabytes_max: 1, ..Rotation::default() }).unwrap();
    let line = vec![b'x'; 400 << 10];
    (0..3).for_each(|_| file.write_all(&line).unwrap());
    assert_eq!(fs::metadata(&path).unwrap().len(), 400 << 10, "the third line had no room");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let old = fs::read_dir(folder.path().join("logs")).unwrap().map(|entry| entry.unwrap().path());
    let old: Vec<_> = old.filter(|other| *other != path).collect();
    assert_eq!(old.len(), 1);
    assert_eq!(fs::metadata(&old[0]).unwrap().len(), 800 << 10);
    let name = old[0].file_name().unwrap().to_str().unwrap();
    assert!(OldFiles::new(&path, Rotation::default()).moment(name).is_some(), "{name}");

    // After a restart, lines are appended to the existing file.
    drop(file);
    let mut file = RotatingFile::open(&path, Rotation { megabytes_max: 1, ..Rotation::default() }).unwrap();
    file.write_all(&line).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().len(), 800 << 10);
}

#[test]
fn a_removed_file_is_created_again_at_the_next_rotation() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("etcd.log");
    let mut file = RotatingFile::open(&path, Rotation { megabytes_max: 1, ..Rotation::default() }).unwrap();
    let line = vec![b'x'; 800 << 10];
    file.write_all(&line).unwrap();
    fs::remove_file(&path).unwrap();
    file.write_all(&line).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().len(), 800 << 10);
    assert_eq!(names(&folder), ["etcd.log"]);
}

#[test]
fn names_of_old_files() {
    let time = UNIX_EPOCH + Duration::from_millis(951_782_400_123);
    for (name, backup) in [
        ("a/etcd.log", "a/etcd-2000-02-29T00-00-00.123.log"),
        ("etcd", "etcd-2000-02-29T00-00-00.123"),
        ("a.b.c", "a.b-2000-02-29T00-00-00.123.c"),
    ] {
        assert_eq!(backup_path(Path::new(name), time, false), Path::new(backup));
    }
}

#[test]
fn only_the_newest_files_are_kept() {
    let others = ["etcd-notes.log", "etcd.log", "other-2020-01-01T00-00-00.000.log"];
    let old = [
        "etcd-2020-01-01T00-00-00.000.log.gz",
        "etcd-2020-01-02T00-00-00.000.log",
        "etcd-2020-01-03T00-00-00.000.log",
    ];
    let folder = with(&[&others[..], &old[..]].concat());
    clean(&folder, Rotation { backups_max: 2, ..Rotation::default() }, SystemTime::now());
    let mut left = [&others[..], &old[1..]].concat();
    left.sort_unstable();
    assert_eq!(names(&folder), left);
}

#[test]
fn old_files_are_removed_and_the_others_compressed() {
    let folder = with(&["etcd-2020-01-01T00-00-00.000.log", "etcd-2020-01-03T12-00-00.000.log"]);
    let now = UNIX_EPOCH + Duration::from_secs(1_578_182_400); // 2020-01-05
    clean(&folder, Rotation { days_max: 2, compress: true, ..Rotation::default() }, now);
    assert_eq!(names(&folder), ["etcd-2020-01-03T12-00-00.000.log.gz"]);
    let file = File::open(folder.path().join("etcd-2020-01-03T12-00-00.000.log.gz")).unwrap();
    let mut text = String::new();
    GzDecoder::new(file).read_to_string(&mut text).unwrap();
    assert_eq!(text, "etcd-2020-01-03T12-00-00.000.log");
}
