//! Tests directories whose log and database do not match, or only appear not to. The tools must report what a
//! starting server would do.

use wal::SnapshotRecord;

use super::*;
use crate::{loss, migrate::Migrate, report};

/// A restored data directory.
struct Member {
    bench: Bench,
}

impl Member {
    fn new() -> Member {
        let bench = Bench::new();
        bench.restore("s.db", "r").run(None, Log::Silent).unwrap();
        Member { bench }
    }

    fn db(&self) -> PathBuf {
        self.bench.path("r/member/snap/db")
    }

    fn log(&self) -> (Wal, wal::Recovered) {
        Wal::open(dbfile::disk(), &self.bench.path("r/member/wal"), WalOptions::default()).unwrap()
    }

    /// The reason why a server would not start, as `migrate check` reports it. Empty if it would start.
    fn blocks(&self) -> String {
        let report = report::read(&self.bench.path("r"), Start::default(), None).unwrap();
        if report.blocked() { report.to_table() } else { String::new() }
    }

    /// The losses that `repair --show-loss` reports; empty if there are none.
    fn loss(&self) -> String {
        let loss = loss::read(&self.bench.path("r"), None, None).unwrap();
        if loss.any { loss.text } else { String::new() }
    }
}

/// Changes a database's applied index.
fn set_applied(path: &Path, index: u64) {
    let mut db = Db::open(dbfile::disk(), path, Options::default()).unwrap();
    let index = index.to_be_bytes().to_vec();
    db.apply(&Write::put(bucket::META, meta::CONSISTENT_INDEX.to_vec(), index)).unwrap();
    db.commit().unwrap();
}

#[test]
fn a_database_older_than_its_log() {
    let member = Member::new();
    let (mut wal, recovered) = member.log();
    wal.save_snapshot(SnapshotRecord { index: 5, ..recovered.start }).unwrap();
    wal.close().unwrap();
    assert!(member.blocks().contains("is behind the start of the write-ahead log"), "{}", member.blocks());
    assert!(member.loss().contains("lost from the database") && member.loss().contains("entries 2-5"));
    // The member has received a newer database from the leader, and has stopped before using it.
    let received = member.bench.path("r/member/snap/0000000000000005.snap.db");
    fs::copy(member.db(), &received).unwrap();
    assert!(!member.blocks().is_empty() && !member.loss().is_empty(), "it holds too little");
    set_applied(&received, 5);
    assert_eq!((member.blocks(), member.loss()), (String::new(), String::new()));
}

#[test]
fn a_log_that_ends_before_its_database() {
    let member = Member::new();
    assert_eq!((member.blocks(), member.loss()), (String::new(), String::new()));
    set_applied(&member.db(), 9);
    assert!(member.blocks().contains("is ahead of the write-ahead log"), "{}", member.blocks());
    assert!(member.loss().contains("its end is lost: entries 2-9"), "{}", member.loss());
}

#[test]
fn a_log_without_its_committed_entries() {
    let member = Member::new();
    let (mut wal, recovered) = member.log();
    wal.append(&[], types::raft::HardState { commit: 99, ..recovered.hard_state }).unwrap();
    wal.close().unwrap();
    let loss = member.loss();
    assert!(loss.contains("all of it can be read") && loss.contains("it cannot be used"), "{loss}");
}

#[test]
fn a_database_of_another_cluster() {
    let member = Member::new();
    let other = Restore { initial_cluster_token: "other".into(), ..member.bench.restore("s.db", "other") };
    other.run(None, Log::Silent).unwrap();
    fs::copy(member.bench.path("other/member/snap/db"), member.db()).unwrap();
    assert!(member.blocks().contains("come from different members or clusters"), "{}", member.blocks());
}

#[test]
fn etcd_35_entries_about_its_members_are_accepted() {
    let member = Member::new();
    let migrate = |minor| {
        let data_dir = member.bench.text("r");
        let target = Version::new(3, minor, 0);
        Migrate { data_dir, target, force: false, lock_timeout: None }.run(None, Log::Silent)
    };
    migrate(5).unwrap();
    let (mut wal, recovered) = member.log();
    let entry = |index, data: &'static [u8]| Entry { term: 1, index, data: data.into(), ..Entry::default() };
    let version = entry(2, b"\x08\x05\x12\x03PUT\x1a\x0a/0/version\x22\x053.5.0");
    wal.append(&[version], recovered.hard_state).unwrap();
    assert_eq!(member.blocks(), "", "a start applies it");
    wal.append(&[entry(3, b"\x08\x05\x12\x03PUT\x1a\x04/1/a")], recovered.hard_state).unwrap();
    wal.close().unwrap();
    assert!(member.blocks().contains("1 entries that the database lacks cannot be applied"), "a client's");
    set_applied(&member.db(), 3);
    assert!(!member.blocks().contains("cannot be applied"), "it is applied");
    assert!(member.blocks().contains("clients use the v2 API"), "its client may write again");
    migrate(6).unwrap();
    assert!(migrate(5).unwrap_err().text.contains("index 3"), "the log is read on the way down");
}
