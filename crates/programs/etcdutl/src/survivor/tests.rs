//! Tests the comparison of survivors, and the creation of a new cluster from one of them.

#![allow(clippy::unwrap_used, reason = "a failed test panics")]

use std::{fs, path::PathBuf};

use bolt::{Db, Options};
use prost::Message;
use proto::etcdserverpb::{AlarmRequest, AlarmType, InternalRaftRequest, PutRequest};
use snapshots::{NewMember, dbfile::disk};
use types::{
    MemberId, bucket,
    raft::{Entry, EntryKind, HardState},
};
use wal::{Wal, WalOptions};

use super::*;

fn survivor(terms: &[(u64, u64)], committed: u64) -> Survivor {
    Survivor { terms: terms.to_vec(), committed, ..Survivor::default() }
}

#[test]
fn logs_are_compared_by_their_terms() {
    let long = survivor(&[(2, 10), (3, 20)], 15);
    let short = survivor(&[(2, 10), (3, 17)], 16);
    assert_eq!((long.common(&short), long.surplus(&short), short.surplus(&long)), (17, 3, 0));
    assert!(long.last() > short.last());
    // The leader of term 2 had more entries, which were never committed.
    let old = survivor(&[(2, 14)], 9);
    assert_eq!((long.common(&old), old.surplus(&long), long.surplus(&old)), (10, 4, 10));
    assert!(long.last() > old.last());
    // The log of this survivor begins later. The entries before were committed.
    let trimmed = survivor(&[(3, 20)], 18);
    assert_eq!(trimmed.common(&survivor(&[(1, 5)], 5)), 5);
}

/// Creates the directory of one member of a three-member cluster. Nothing has been written to the cluster
/// yet.
fn member(dir: &Path, name: &str) -> PathBuf {
    let database = dir.join("made.db");
    let mut db = Db::open(disk(), &database, Options::default()).unwrap();
    bucket::ALL.iter().for_each(|name| db.create_bucket(name).unwrap());
    db.commit().unwrap();
    drop(db);
    let url = |number: u32| format!("http://127.0.0.1:{number}");
    let data_dir = dir.join(name);
    let member = NewMember {
        name: name.to_owned(),
        data_dir: data_dir.display().to_string(),
        wal_dir: String::new(),
        advertise_peer_urls: url(name[1..].parse().unwrap()),
        initial_cluster: format!("m1={},m2={},m3={}", url(1), url(2), url(3)),
        initial_cluster_token: "old".to_owned(),
        keys: None,
    };
    member.start_from(&member.file(database), None, None).unwrap();
    data_dir
}

/// Appends puts to a log, as if a leader of this term had sent them.
fn write(data_dir: &Path, term: u64, commit: u64, puts: &[(&str, &str)]) {
    let (mut wal, log) = Wal::open(disk(), &data_dir.join("member/wal"), WalOptions::default()).unwrap();
    let last = log.entries.last().map_or(log.start.index, |entry| entry.index);
    let entries: Vec<Entry> = puts
        .iter()
        .zip(last + 1..)
        .map(|((key, value), index)| {
            let key = (*key).to_owned().into();
            let value = (*value).to_owned().into();
            let put = Some(PutRequest { key, value, ..PutRequest::default() });
            let request = InternalRaftRequest { put, ..InternalRaftRequest::default() };
            Entry { term, index, data: request.encode_to_vec().into(), ..Entry::default() }
        })
        .collect();
    wal.append(&entries, HardState { term, vote: 0, commit }).unwrap();
    wal.sync().unwrap();
    wal.close().unwrap();
}

#[test]
fn survivors_are_read_and_compared() {
    let dir = tempfile::tempdir().unwrap();
    let [m1, m2, m3] = ["m1", "m2", "m3"].map(|name| member(dir.path(), name));
    write(&m1, 2, 4, &[("a", "1"), ("b", "1"), ("b", "2")]);
    write(&m2, 2, 5, &[("a", "1"), ("b", "1")]);
    write(&m3, 2, 4, &[("a", "1"), ("b", "9")]);
    let [one, two, three] = [&m1, &m2, &m3].map(|dir| Survivor::read(dir, None, None).unwrap());
    assert_eq!((one.name.as_str(), one.last(), one.committed, one.keys), ("m1", (2, 6), 4, 2));
    assert_eq!((one.revision, two.revision), (4, 3));
    assert_eq!((one.cluster == two.cluster, one.members.len()), (true, 3));
    assert_eq!((one.surplus(&two), two.surplus(&one)), (1, 0));
    assert_eq!(
        (are_alike(&one, &two, None).unwrap(), are_alike(&two, &one, None).unwrap()),
        (Some(true), Some(true))
    );
    assert_eq!(
        are_alike(&one, &three, None).unwrap(),
        Some(false),
        "a value differs where the logs say that none does"
    );
}

#[test]
fn a_new_cluster_has_all_that_the_survivor_had() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    write(&m1, 2, 4, &[("a", "1"), ("b", "1")]);
    let planned = Survivor::read(&m1, None, None).unwrap();
    // The member has run in the meantime.
    write(&m1, 3, 5, &[("c", "1")]);
    let refused = Renewal::of(&m1, None, &planned.state, None).map(drop).unwrap_err();
    assert!(refused.text.contains("has changed since the plan was made"), "{refused}");
    assert_eq!(fs::read_dir(&m1).unwrap().count(), 1, "nothing is left of it");

    let old = Survivor::read(&m1, None, None).unwrap();
    let before = fs::read(m1.join("member/snap/db")).unwrap();
    let aside =
        Renewal::of(&m1, None, &old.state, None).unwrap().run("new", Some(old.revision + 1000)).unwrap();
    assert_eq!(aside, [m1.join("member.lost-1")]);
    assert_eq!(fs::read(m1.join("member.lost-1/snap/db")).unwrap(), before);
    let new = Survivor::read(&m1, None, None).unwrap();
    assert_eq!((new.keys, new.revision, new.compacted), (3, old.revision + 1000, old.revision + 1000));
    assert_eq!((new.members.len(), new.name.as_str()), (1, "m1"));
    assert_eq!(new.itself().unwrap().peer_urls, ["http://127.0.0.1:1"]);
    assert_ne!(new.cluster, old.cluster, "those who come back late find another cluster");
    assert!(!m1.join("recover.tmp").exists());
}

/// Appends entries with this data to a log.
fn append(data_dir: &Path, committed: bool, data: &[(EntryKind, Vec<u8>)]) {
    let (mut wal, log) = Wal::open(disk(), &data_dir.join("member/wal"), WalOptions::default()).unwrap();
    let last = log.entries.last().map_or(log.start.index, |entry| entry.index);
    let entry = |((kind, data), index): (&(EntryKind, Vec<u8>), u64)| Entry {
        term: 2,
        index,
        kind: *kind,
        data: data.clone().into(),
    };
    let entries: Vec<Entry> = data.iter().zip(last + 1..).map(entry).collect();
    let commit = if committed { last + entries.len() as u64 } else { last };
    wal.append(&entries, HardState { term: 2, vote: 0, commit }).unwrap();
    wal.sync().unwrap();
    wal.close().unwrap();
}

/// Applies the whole log to the database.
fn apply_log(data_dir: &Path) {
    let (files, _) = Files::open(data_dir, None, None).unwrap();
    let copy = data_dir.join("copy");
    let database = files.database.as_ref().unwrap();
    fs::copy(database, &copy).unwrap();
    renew::catch_up(&snapshots::LocalFile::clear(&copy), &files).unwrap();
    fs::rename(copy, database).unwrap();
}

#[test]
fn a_removed_member_is_recovered_under_its_name() {
    for (committed, applied) in [(false, false), (true, false), (true, true)] {
        let dir = tempfile::tempdir().unwrap();
        let m2 = member(dir.path(), "m2");
        write(&m2, 2, 4, &[("a", "1")]);
        let id = MemberId(u64::from_str_radix(&Survivor::read(&m2, None, None).unwrap().id, 16).unwrap());
        let removal = cluster::Change::Remove(id).to_wire(1).encode_to_vec();
        append(&m2, committed, &[(EntryKind::ConfChange, removal)]);
        if applied {
            apply_log(&m2);
        }
        let old = Survivor::read(&m2, None, None).unwrap();
        assert!(old.itself().unwrap().outside && old.written > 0, "{old:?}");
        Renewal::of(&m2, None, &old.state, None).unwrap().run("new", None).unwrap();
        let new = Survivor::read(&m2, None, None).unwrap();
        assert_eq!((new.keys, new.members.len(), new.name.as_str()), (1, 1, "m2"));
        let own = new.itself().unwrap();
        assert_eq!((own.outside, own.peer_urls.join(",").as_str()), (false, "http://127.0.0.1:2"));
    }
}

#[test]
fn a_database_that_is_ahead_of_its_log_is_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let [m1, stranger] = ["m1", "m2"].map(|name| member(dir.path(), name));
    let log = m1.join("member/wal");
    let segment = fs::read_dir(&log).unwrap().flatten().map(|file| file.path());
    let segment = segment.filter(|path| path.extension().is_some_and(|end| end == "wal")).min().unwrap();
    let before = fs::read(&segment).unwrap();
    write(&m1, 2, 5, &[("a", "1"), ("b", "1")]);
    apply_log(&m1);
    assert_eq!(Survivor::read(&m1, None, None).unwrap().damage, "");
    fs::write(&segment, before).unwrap();
    let old = Survivor::read(&m1, None, None).unwrap();
    assert_eq!((old.keys, old.last(), old.damage.as_str()), (2, (2, 5), "its log ends before its database"));
    Renewal::of(&m1, None, &old.state, None).unwrap().run("new", None).unwrap();
    assert_eq!(Survivor::read(&m1, None, None).unwrap().keys, 2);
    // Nothing shows which member this database belongs to.
    fs::remove_dir_all(stranger.join("member/wal")).unwrap();
    assert!(Survivor::read(&stranger, None, None).unwrap_err().text.contains("there is no log"));
}

#[test]
fn a_new_cluster_has_no_alarms_of_old_members_and_knows_their_ids() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let ids = Survivor::read(&m1, None, None).unwrap().members.into_iter().map(|member| member.id);
    let ids: Vec<MemberId> = ids.map(|id| MemberId(u64::from_str_radix(&id, 16).unwrap())).collect();
    let alarm = Some(AlarmRequest { action: 1, member_id: ids[0].0, alarm: AlarmType::Nospace as i32 });
    let request = InternalRaftRequest { alarm, ..InternalRaftRequest::default() };
    append(&m1, true, &[(EntryKind::Normal, request.encode_to_vec())]);
    apply_log(&m1);
    let state = || Files::open(&m1, None, None).unwrap().1;
    assert_eq!(state().alarms(AlarmType::None).count(), 1);
    for token in ["new", "newer"] {
        let old = Survivor::read(&m1, None, None).unwrap();
        Renewal::of(&m1, None, &old.state, None).unwrap().run(token, None).unwrap();
        assert_eq!(state().alarms(AlarmType::None).count(), 0);
        assert!(ids.iter().all(|id| state().cluster().is_removed(*id)));
    }
}

#[test]
fn a_failure_leaves_the_old_log_with_the_old_database() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let log = dir.path().join("log");
    fs::rename(m1.join("member/wal"), &log).unwrap();
    let wal_dir = Some(log.as_path());
    let old = Survivor::read(&m1, wal_dir, None).unwrap();
    // The name appears to be unused, but no directory can be renamed to it.
    std::os::unix::fs::symlink("absent", m1.join("member.lost-1")).unwrap();
    let failed = Renewal::of(&m1, wal_dir, &old.state, None).unwrap().run("new", None).unwrap_err();
    assert!(failed.text.starts_with("rename "), "{failed}");
    let now = Survivor::read(&m1, wal_dir, None).unwrap();
    assert_eq!((now.state, now.cluster), (old.state, old.cluster));
    assert!(!dir.path().join("log.lost-1").exists());
}

#[test]
fn a_log_within_the_member_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let log = m1.join("member/log");
    fs::rename(m1.join("member/wal"), &log).unwrap();
    let refused = Survivor::read(&m1, Some(&log), None).unwrap_err().text;
    assert!(refused.contains("move it to another directory"), "{refused}");
    let outside = dir.path().join("log");
    fs::rename(&log, &outside).unwrap();
    assert!(Survivor::read(&m1, Some(&outside), None).is_ok());
}

#[test]
fn an_interrupted_exchange_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let usual = m1.join("member/wal");
    assert_eq!(
        Survivor::read(&m1, Some(&usual), None).unwrap().wal_dir,
        "",
        "it is replaced with the member"
    );
    let log = dir.path().join("log");
    let old_log = dir.path().join("log.lost-1");
    fs::rename(usual, &log).unwrap();
    let old = Survivor::read(&m1, Some(&log), None).unwrap();
    // The path does not end with the name of the directory.
    fs::create_dir(log.join("x")).unwrap();
    Renewal::of(&m1, Some(&log.join("x/..")), &old.state, None).unwrap().run("new", None).unwrap();
    assert!(old_log.join("x").exists());

    // Recreates the directories as they would be after a power loss between the two swaps.
    fs::rename(m1.join("member"), m1.join("new")).unwrap();
    fs::rename(m1.join("member.lost-1"), m1.join("member")).unwrap();
    let refused = Survivor::read(&m1, Some(&log), None).unwrap_err().text;
    let remedy = format!("rename {} to {}", old_log.display(), log.display());
    assert!(refused.contains(&remedy), "{refused}");
    fs::remove_dir_all(&log).unwrap();
    let refused = Survivor::read(&m1, Some(&log), None).unwrap_err().text;
    assert!(refused.contains(&remedy), "{refused}");
    fs::rename(&old_log, &log).unwrap();
    assert_eq!(Survivor::read(&m1, Some(&log), None).unwrap().state, old.state);

    fs::create_dir_all(m1.join("recover.tmp/new/member")).unwrap();
    fs::remove_dir_all(m1.join("member")).unwrap();
    let refused = Survivor::read(&m1, Some(&log), None).unwrap_err().text;
    assert!(refused.contains("recover.tmp/new/member to"), "{refused}");
}

#[test]
fn a_directory_in_use_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let state = Survivor::read(&m1, None, None).unwrap().state;
    let _running = Db::open(disk(), &m1.join("member/snap/db"), Options::default()).unwrap();
    for refused in [Survivor::read(&m1, None, None).map(drop), Renewal::of(&m1, None, &state, None).map(drop)]
    {
        let text = refused.unwrap_err().text;
        assert!(text.contains("is a member running on it?"), "{text}");
    }
    let none = Survivor::read(dir.path(), None, None).unwrap_err();
    assert!(none.text.ends_with("there is no directory `member` in it"), "{none}");
}

#[test]
fn a_renewal_is_verified_by_opening_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    let old = Survivor::read(&m1, None, None).unwrap();
    let mut renewal = Renewal::of(&m1, None, &old.state, None).unwrap();
    assert!(renewal.verify(old.revision, None).unwrap_err().contains("does not hold a new cluster"));
    renewal.run("new", Some(old.revision + 1000)).unwrap();
    // The database had no row, so the revision cannot be counted from the last one.
    assert_eq!(renewal.verify(old.revision + 1000, None), Ok(()));
    let database = m1.join("member/snap/db");
    assert!(Db::open(disk(), &database, Options::default()).is_err(), "a member starts before the check");
    write(&m1, 2, 1, &[("a", "1")]);
    let left = renewal.verify(old.revision + 1000, None).unwrap_err();
    assert!(left.contains("has 1 keys at revision 1002, not 0 at revision 1001"), "{left}");
    fs::write(database, "").unwrap();
    assert!(renewal.verify(old.revision + 1000, None).unwrap_err().contains("cannot be opened"));
}

#[test]
fn the_database_of_a_restored_member_is_not_rebuilt_from_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    write(&m1, 2, 4, &[("a", "1")]);
    fs::remove_file(m1.join("member/snap/db")).unwrap();
    let refused = Survivor::read(&m1, None, None).unwrap_err().text;
    for part in ["db is missing", "were never in the log", "`mainstay restore --from BACKUP"] {
        assert!(refused.contains(part), "{refused}");
    }
    let _running = Wal::open(disk(), &m1.join("member/wal"), WalOptions::default()).unwrap();
    assert!(Survivor::read(&m1, None, None).unwrap_err().text.contains("is a member running on it?"));
}

#[test]
fn a_damaged_log_of_one_of_several_voters_gives_only_committed_entries() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = member(dir.path(), "m1");
    write(&m1, 2, 4, &[("a", "1"), ("b", "1")]);
    write(&m1, 2, 5, &[("c", "the last value")]);
    let segment = m1.join("member/wal/0000000000000000-0000000000000000.wal");
    let mut bytes = fs::read(&segment).unwrap();
    let at = bytes.windows(8).position(|part| part == b"the last").unwrap();
    bytes[at] ^= 1;
    fs::write(segment, bytes).unwrap();
    let old = Survivor::read(&m1, None, None).unwrap();
    assert_eq!((old.keys, old.last(), old.dropped, old.complete), (1, (2, 4), 1, false));
}
