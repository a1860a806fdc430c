//! Checks that the data of earlier releases can be opened without loss.

use std::{fs, path::Path};

use compat::stored::{self, Kind};

/// The first bytes of a side file of the log: its name, and version 1 of the format (docs/format/wal.md).
const LOG_SIDE_FILE: &[u8] = b"mstwal\0\x01";
/// The bytes at offset 4 in each block of the database's side file (docs/format/bolt.md).
const DB_SIDE_BLOCK: [u8; 4] = 0x4D53_424C_u32.to_le_bytes();

#[test]
fn a_stopped_member() {
    opens(Kind::Stopped);
}

#[test]
fn a_killed_member() {
    opens(Kind::Killed);
}

#[test]
fn a_member_with_users_and_an_alarm() {
    opens(Kind::Users);
}

#[test]
fn a_member_of_three() {
    opens(Kind::OfThree);
}

#[test]
fn a_snapshot() {
    opens(Kind::Snapshot);
}

#[test]
fn an_encrypted_member() {
    if let Some(release) = compat::recording() {
        stored::encrypted::store(&release);
    }
    for (release, stored) in stored::encrypted::of_all_releases() {
        let dir = stored.unpack();
        let ring = fs::read(dir.path().join("data/member/keyring")).expect("there is a key ring");
        assert!(ring.starts_with(b"mainstay keyring\x02\0\0\0"), "{release}: it has another format");
        let server = stored::encrypted::open(dir.path(), &[]).unwrap_or_else(|exit| panic!("{exit:?}"));
        assert_eq!(stored::facts(&server.client()), stored.expected(), "{release}");
    }
}

#[test]
fn a_member_with_limits() {
    if let Some(release) = compat::recording() {
        stored::limits::store(&release);
    }
    for (release, stored) in stored::limits::of_all_releases() {
        let dir = stored.unpack();
        assert_eq!(
            stored::limits::describe(&stored::limits::open(dir.path())),
            stored.expected(),
            "{release}"
        );
    }
}

fn opens(kind: Kind) {
    if let Some(release) = compat::recording() {
        stored::store(&release, kind);
    }
    for (release, stored) in stored::of_all_releases(kind) {
        let dir = stored.unpack();
        if kind != Kind::Snapshot {
            is_of_version_1(&dir.path().join("data/member/mainstay"));
        }
        let server = stored::open(kind, dir.path());
        let was = stored.expected();
        let is = stored::facts(&server.client());
        let missing: Vec<&str> = was.lines().filter(|fact| !is.lines().any(|now| now == *fact)).collect();
        assert!(missing.is_empty(), "{release}, {kind:?}: stored and not found:\n{}", missing.join("\n"));
        assert_eq!(
            was.lines().count(),
            is.lines().count(),
            "{release}, {kind:?}: found and not stored:\n{is}"
        );
    }
}

/// Checks that side files have version 1 of their formats. If a new version is introduced, data with that
/// version must be recorded too.
fn is_of_version_1(side: &Path) {
    let sums = fs::read(side.join("db.sums")).expect("the database has a side file");
    assert_eq!(sums[4..8], DB_SIDE_BLOCK);
    let mut logs = fs::read_dir(side.join("wal")).expect("segments have side files");
    let rows = logs.next().expect("there is a segment").expect("the folder can be read").path();
    assert!(fs::read(&rows).expect("it can be read").starts_with(LOG_SIDE_FILE), "{}", rows.display());
}
