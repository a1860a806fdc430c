use std::path::Path;

use cluster::{Change, Member};
use types::{
    ClusterId, MemberId,
    raft::{ConfState, Entry, Snapshot, SnapshotMeta},
};
use vfs::SimDisk;
use wal::{Metadata, SnapshotRecord};

use super::*;

fn member(id: u64) -> Member {
    Member { id: MemberId(id), peer_urls: vec![format!("http://m{id}:2380")], ..Member::default() }
}

fn add(id: u64) -> Change {
    Change::Add(member(id))
}

fn cluster_of(ids: &[u64]) -> Cluster {
    let mut cluster = Cluster::new(1);
    ids.iter().for_each(|id| _ = cluster.change(&add(*id).to_wire(0)).unwrap());
    cluster
}

fn change(index: u64, change: Change) -> Entry {
    let data = change.to_wire(0).encode_to_vec().into();
    Entry { index, kind: EntryKind::ConfChange, data, ..Entry::default() }
}

/// A log that begins at index 20 with these voters.
fn log(voters: &[u64], entries: Vec<Entry>) -> Recovered {
    let conf_state = ConfState { voters: voters.to_vec(), ..ConfState::default() };
    Recovered {
        metadata: Metadata { node_id: MemberId(4), cluster_id: ClusterId(9) },
        start: SnapshotRecord { index: 20, term: 1, conf_state },
        snapshots: Vec::new(),
        hard_state: types::raft::HardState::default(),
        entries,
        report: wal::Report::default(),
    }
}

/// The log of a member that joined a cluster: it has a raft snapshot at 20 and reaches its own entry at 25.
#[test]
fn a_joining_member_may_have_a_snapshot_before_its_own_entry() {
    let changes = vec![change(22, add(3)), change(23, Change::Remove(MemberId(1))), change(25, add(4))];
    let log = log(&[1, 2], changes);
    assert!(follows_from(&cluster_of(&[1, 2]), &log, 21));
    assert!(follows_from(&cluster_of(&[2, 3]), &log, 24));
    assert!(!follows_from(&cluster_of(&[1, 2]), &log, 24), "a database of an earlier time");
    assert!(!follows_from(&cluster_of(&[1, 5]), &log, 21), "a database of other members");
}

/// The startup error for a database with version `storage` and these members.
fn judge(disk: &dyn Disk, cluster: &Cluster, storage: Option<Version>, log: &Recovered) -> Option<String> {
    let db = DbFacts { applied: 22, cluster, storage };
    check(&Config::new("m", "/d"), disk, db, log).err().map(|error| error.to_string())
}

#[test]
fn a_database_of_3_5_must_have_the_members_of_its_log() {
    let disk = SimDisk::new();
    let log =
        log(&[1, 2], vec![change(21, Change::Remove(MemberId(2))), change(22, add(3)), change(23, add(4))]);
    let v3_5 = Some(Version::new(3, 5, 0));
    assert_eq!(judge(&disk, &cluster_of(&[1, 3]), v3_5, &log), None);
    let zombie = cluster_of(&[1, 2, 3]);
    let error = judge(&disk, &zombie, v3_5, &log).unwrap();
    assert!(error.contains("the members 1, 2, 3, but according to the log they are 1, 3:"), "{error}");
    assert!(error.contains("3.5.26") && judge(&disk, &zombie, None, &log).is_some(), "{error}");
    assert_eq!(judge(&disk, &zombie, Some(Version::new(3, 6, 0)), &log), None, "the database decides");

    let mut learner = cluster_of(&[1]);
    learner.change(&Change::Add(Member { is_learner: true, ..member(3) }).to_wire(0)).unwrap();
    let error = judge(&disk, &learner, v3_5, &log).unwrap();
    assert!(error.contains("the members 1, 3 (learner), but according to the log they are 1, 3:"), "{error}");
}

/// A disk with a `.snap` file of that cluster, from which [`log`] continues.
fn disk_with_tree(cluster: &Cluster) -> SimDisk {
    let disk = SimDisk::new();
    let dir = Path::new("/d/member/snap");
    disk.create_dir_all(dir).unwrap();
    let meta = SnapshotMeta { index: 20, term: 1, ..SnapshotMeta::default() };
    snap::write(&disk, dir, &Snapshot { meta, data: cluster.v2_snapshot().into() }).unwrap();
    disk
}

/// An address at which a member was added may belong to another member now.
#[test]
fn members_may_have_moved_since_the_log_begins() {
    let mut cluster = cluster_of(&[1, 2]);
    let disk = disk_with_tree(&cluster);
    let moved = |id, url: &str| Change::Update { id: MemberId(id), peer_urls: vec![url.into()] };
    let came = Member { peer_urls: vec!["http://new:2380".into()], ..member(3) };
    let changes = [Change::Add(came), moved(3, "http://m3:2380"), moved(1, "http://new:2380")];
    for change in &changes {
        cluster.change(&change.to_wire(0)).unwrap();
    }
    let log = log(&[1, 2], (21..).zip(changes).map(|(index, made)| change(index, made)).collect());
    let db = DbFacts { applied: 23, cluster: &cluster, storage: None };
    check(&Config::new("m", "/d"), &disk, db, &log).unwrap();
}

/// Log records written by etcd 3.4 have no conf state.
#[test]
fn a_database_of_3_5_must_have_the_members_of_the_v2_tree() {
    let disk = disk_with_tree(&cluster_of(&[1, 2]));
    let log = log(&[], vec![change(21, add(3))]);
    assert_eq!(judge(&disk, &cluster_of(&[1, 2, 3]), None, &log), None);
    let error = judge(&disk, &cluster_of(&[1, 2, 3, 7]), None, &log).unwrap();
    assert!(
        error.contains("but according to 0000000000000001-0000000000000014.snap they are 1, 2, 3:"),
        "{error}"
    );
}
