//! A member that was disconnected for a long time gets the leader's database.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use node::{Caller, Config, Port, WatchInput, WatchOutput};
use proto::etcdserverpb::{
    HashKvRequest, RangeRequest, SnapshotRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use vfs::{CrashPlan, Disk, Fault, OpenMode, SimDisk};

use crate::members::{Network, TestMember, leader, member_config, start_cluster_with, wait_for};
use crate::support::{compact, put, range, run, stall::StallingDisk};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Number of writes that a member misses, more than the others keep in their logs.
const MISSED: usize = 250;

/// Settings that make members quickly drop entries from their logs.
fn forgetful(name: &str) -> Config {
    Config { snapshot_count: 30, snapshot_catchup_entries: 10, ..member_config(name, &NAMES) }
}

fn put_many(member: &TestMember, from: usize, count: usize) -> i64 {
    let mut revision = 0;
    for n in from..from + count {
        let value = format!("{n}-{}", "x".repeat(2000));
        revision = put(&member.port, &format!("k{:02}", n % 40), &value).unwrap().header.unwrap().revision;
    }
    revision
}

/// Writes more entries than members keep in memory for lagging followers, and makes the members drop them. Returns the
/// last revision.
fn go_ahead(member: &TestMember) -> i64 {
    let last = put_many(member, 0, MISSED);
    go_ahead_in_file(member);
    last
}

/// A member only drops entries that are already in the file. Requesting a client snapshot makes the member
/// write everything to the file.
fn go_ahead_in_file(member: &TestMember) {
    run(&member.port, member.port.snapshot(Caller::default(), SnapshotRequest {})).unwrap();
}

/// The revision that a member itself has reached; 0 when it does not answer.
fn own_revision(member: &TestMember) -> i64 {
    let request = RangeRequest { key: "k00".into(), serializable: true, ..Default::default() };
    range(&member.port, request).map_or(0, |reply| reply.header.unwrap().revision)
}

fn hash(member: &TestMember, revision: i64) -> Option<u32> {
    let reply = run(&member.port, member.port.hash_kv(Caller::default(), HashKvRequest { revision }));
    reply.ok().map(|reply| reply.hash)
}

fn watch(port: &Port, start_revision: i64) -> (WatchInput, WatchOutput) {
    let (input, output) = port.open_watch(Caller::default());
    let create = WatchCreateRequest {
        key: Bytes::from_static(b"k"),
        range_end: Bytes::from_static(b"l"),
        start_revision,
        prev_kv: true,
        ..Default::default()
    };
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    (input, output)
}

/// The revisions of all events up to `last`.
fn revisions_until(port: &Port, output: &mut WatchOutput, last: i64) -> Vec<i64> {
    let mut seen = Vec::new();
    while seen.last() != Some(&last) {
        let frame = run(port, output.next()).unwrap().unwrap();
        let reply: WatchResponse =
            prost::Message::decode(&[frame.head(), frame.body()].concat()[..]).unwrap();
        assert!(!reply.canceled, "{}", reply.cancel_reason);
        for event in reply.events {
            let kv = event.kv.unwrap();
            assert!(kv.version == 1 || event.prev_kv.is_some(), "{kv:?}");
            seen.push(kv.mod_revision);
        }
    }
    seen
}

/// A new cluster with a disconnected follower, and another member that has written more entries since.
struct Lag {
    network: Network,
    members: Vec<TestMember>,
    behind: usize,
    ahead: usize,
    /// Revision of the last write.
    begun: i64,
}

fn fall_behind() -> Lag {
    let network = Network::default();
    let members = start_cluster_with(&network, &NAMES, forgetful);
    let begun = put_many(&members[0], 0, 5);
    let ahead = leader(&members);
    let behind = (ahead + 1) % 3;
    Lag { network, members, behind, ahead, begun }
}

/// Watchers on the follower see each revision exactly once and in order, whether their last event was before
/// the snapshot or after it.
#[test]
fn watchers_on_a_lagging_follower_miss_nothing() {
    let Lag { network, mut members, behind, ahead, begun } = fall_behind();
    wait_for("the follower", || (own_revision(&members[behind]) == begun).then_some(()));
    let port = members[behind].port.clone();
    let (_input, mut synced) = watch(&port, begun);
    let (_other, mut future) = watch(&port, begun + MISSED as i64 + 10);
    assert_eq!(revisions_until(&port, &mut synced, begun), [begun]);
    for round in 1..=2 {
        network.cut(members[behind].id);
        let last = go_ahead(&members[ahead]);
        network.mend(members[behind].id);
        wait_for("the snapshot", || (network.snapshots() >= round).then_some(()));
        wait_for("the follower", || (own_revision(&members[behind]) == last).then_some(()));
        let first = begun + 1 + MISSED as i64 * (round as i64 - 1);
        assert_eq!(revisions_until(&port, &mut synced, last), (first..=last).collect::<Vec<_>>());
        if round == 2 {
            let expected: Vec<i64> = (begun + MISSED as i64 + 10..=last).collect();
            assert_eq!(revisions_until(&port, &mut future, last), expected);
        }
        assert_eq!(hash(&members[behind], last), hash(&members[ahead], last));
    }
    let last = put_many(&members[behind], 0, 3);
    assert_eq!(revisions_until(&port, &mut synced, last).len(), 3);
    members[behind].stop(&network);
    members[behind].restart(&network);
    members[behind].published();
    assert_eq!(own_revision(&members[behind]), last);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// A durable snapshot is acknowledged before it is installed. The leader then continues with later entries. If it had
/// to wait, it might drop those entries meanwhile and have to send another snapshot.
#[test]
fn writes_continue_while_a_member_installs() {
    let network = Network::default();
    let disks = NAMES.map(|_| SimDisk::new());
    let stalling: Vec<_> = disks.iter().map(|disk| StallingDisk::new(disk.clone())).collect();
    let start = |n: usize| {
        let shared = Arc::new(stalling[n].clone());
        TestMember::start_through(&network, forgetful(NAMES[n]), disks[n].clone(), shared)
    };
    let mut members: Vec<TestMember> = (0..3).map(start).collect();
    members.iter().for_each(TestMember::published);
    let ahead = leader(&members);
    let behind = (ahead + 1) % 3;
    let other = (ahead + 2) % 3;
    network.cut(members[behind].id);
    let missed = go_ahead(&members[ahead]);
    stalling[behind].stall_replacing(true);
    network.mend(members[behind].id);
    wait_for("the snapshot", || (network.snapshots() > 0).then_some(()));
    // With the other follower cut off, every acknowledged write must have reached the installing member.
    network.cut(members[other].id);
    let last = put_many(&members[ahead], 0, MISSED);
    assert!(own_revision(&members[behind]) < missed, "it was not delayed");
    stalling[behind].stall_replacing(false);
    wait_for("the follower", || (own_revision(&members[behind]) == last).then_some(()));
    assert_eq!(hash(&members[behind], last), hash(&members[ahead], last));
    network.mend(members[other].id);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// A list that began before the snapshot continues with the old data.
#[test]
fn a_list_in_progress_continues_with_the_old_state() {
    let Lag { network, mut members, behind, ahead, .. } = fall_behind();
    for n in 0..5_000 {
        if n % 500 == 0 {
            compact(&members[ahead].port, own_revision(&members[ahead]), false).unwrap();
        }
        put(&members[ahead].port, &format!("list/{n:05}"), "v").unwrap();
    }
    let last = put_many(&members[ahead], 0, 1);
    wait_for("the follower", || (own_revision(&members[behind]) == last).then_some(()));
    let port = members[behind].port.clone();
    let everything = RangeRequest {
        key: Bytes::from_static(b"list/"),
        range_end: Bytes::from_static(b"list0"),
        serializable: true,
        ..Default::default()
    };
    let mut list = run(&port, port.range(Caller::default(), everything)).unwrap();
    let mut bytes: Vec<u8> = run(&port, list.next_piece(1000)).unwrap().unwrap().to_vec();
    // On a slow machine a snapshot may have been needed before, because the log is short.
    let before = network.snapshots();
    network.cut(members[behind].id);
    let last = go_ahead(&members[ahead]);
    network.mend(members[behind].id);
    wait_for("the follower", || (own_revision(&members[behind]) == last).then_some(()));
    assert!(network.snapshots() > before);
    while let Some(piece) = run(&port, list.next_piece(1000)).unwrap() {
        bytes.extend_from_slice(&piece);
    }
    let reply: proto::etcdserverpb::RangeResponse = prost::Message::decode(&bytes[..]).unwrap();
    assert_eq!((reply.kvs.len(), reply.count), (5_000, 5_000));
    assert!(reply.kvs.iter().all(|kv| kv.value == "v"));
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// The power fails at any I/O of the installation. The member can start from whatever is left on disk, and
/// reaches the same state.
#[test]
fn power_loss_at_any_point_of_the_installation() {
    let every = if std::env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 1 } else { 7 };
    let Lag { network, mut members, behind, ahead, .. } = fall_behind();
    members[behind].kill(&network);
    let old = members[behind].disk.clone();
    let last = go_ahead(&members[ahead]);
    let third = 3 - ahead - behind;
    wait_for("the third", || (own_revision(&members[third]) == last).then_some(()));
    go_ahead_in_file(&members[third]);
    let mut number = 0;
    let mut images = 0;
    loop {
        let disk = old.crash(CrashPlan::KeepUnsynced);
        disk.fail_at(number, Fault::Crash);
        meet_new_leader(&network, &members, [ahead, third]);
        members[behind].disk = disk.clone();
        if members[behind].try_restart(&network) {
            let member = &members[behind];
            let through = || !disk.power_lost() && !member.running().has_ended();
            wait_for("the end of the power or of the installation", || {
                (!through() || own_revision(member) == last).then_some(())
            });
            let done = through();
            members[behind].abandon(&network);
            if done {
                break;
            }
        }
        for plan in [CrashPlan::LoseUnsynced, CrashPlan::KeepUnsynced, CrashPlan::Seeded { seed: number }] {
            images += 1;
            let what = format!("power lost at I/O {number}, {plan:?}");
            meet_new_leader(&network, &members, [ahead, third]);
            members[behind].disk = disk.crash(plan);
            assert!(members[behind].try_restart(&network), "{what}: does not start");
            wait_for(&what, || (own_revision(&members[behind]) == last).then_some(()));
            assert_eq!(hash(&members[behind], last), hash(&members[ahead], last), "{what}");
            members[behind].stop(&network);
        }
        number += every;
    }
    assert!(images > 20, "only {images} images: the installation was not covered");
    assert!(network.snapshots() > 5, "{} snapshots", network.snapshots());
    members[ahead].stop(&network);
    members[third].stop(&network);
}

/// Elects a leader that has not heard from the third member yet. A leader that knows what that member has acknowledged
/// would wait forever, because the test starts that member several times from the same disk.
fn meet_new_leader(network: &Network, members: &[TestMember], pair: [usize; 2]) {
    network.cut(members[3 - pair[0] - pair[1]].id);
    let old = wait_for("a leader of two", || {
        pair.into_iter().find(|index| members[*index].status().leader == members[*index].id.0)
    });
    let next = if old == pair[0] { pair[1] } else { pair[0] };
    wait_for("a new leader", || {
        let _ = members[old].move_leader(members[next].id);
        (members[next].status().leader == members[next].id.0).then_some(())
    });
}

/// A damaged file is refused before raft gets its message.
#[test]
fn a_damaged_database_is_refused() {
    let Lag { network, mut members, behind, ahead, .. } = fall_behind();
    put_many(&members[ahead], 0, 40);
    let dir = std::path::Path::new("/data/member/snap");
    let image =
        run(&members[ahead].port, members[ahead].port.snapshot(Caller::default(), SnapshotRequest {}))
            .unwrap();
    let mut content = vec![0; image.len() as usize];
    image.read_at(0, &mut content).unwrap();
    let applied = members[ahead].status().raft_applied_index;
    let disk: Arc<dyn Disk> = Arc::new(members[behind].disk.clone());
    let path = dir.join("tmp2");
    let file = disk.open(&path, vfs::OpenMode::Create).unwrap();
    file.write_all_at(&content, 0).unwrap();
    assert_eq!(node::check_received(Arc::clone(&disk), &path, applied), Ok(()));
    let late = node::check_received(Arc::clone(&disk), &path, applied + 1).unwrap_err();
    assert!(late.contains(&format!("not {}", applied + 1)), "{late}");
    let mut found = 0;
    for page in 2..content.len() / 4096 {
        // Sets an undefined flag in the header of the page.
        let at = page as u64 * 4096 + 8;
        let before = content[at as usize];
        file.write_all_at(&[before ^ 0x80], at).unwrap();
        found += usize::from(node::check_received(Arc::clone(&disk), &path, applied).is_err());
        file.write_all_at(&[before], at).unwrap();
    }
    assert!(found > 5, "{found} of {} damaged pages were noticed", content.len() / 4096);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// Regression test: a member renamed a received database and used it, although syncing the new name had
/// failed. A power loss restored the old name, which contains the index at which the file was received. By
/// then, the file contained later entries too, and the member must accept that.
#[test]
fn a_database_that_lost_its_new_name_is_used_again() {
    restart_with_the_old_name(0);
}

#[test]
fn a_database_that_lost_its_new_name_is_used_after_later_snapshots() {
    restart_with_the_old_name(30);
}

/// `age` is the number of entries between the index in the name and the start of the log.
fn restart_with_the_old_name(age: u64) {
    const DB: &str = "/data/member/snap/db";
    let network = Network::default();
    let config = |name: &str| Config { snapshot_count: 30, ..member_config(name, &["a"]) };
    let mut members = start_cluster_with(&network, &["a"], config);
    put_many(&members[0], 0, 5);
    members[0].stop(&network);
    let before = members[0].disk.contents(Path::new(DB)).unwrap();
    members[0].restart(&network);
    members[0].published();
    go_ahead(&members[0]);
    let last = put_many(&members[0], 0, 5);
    members[0].stop(&network);
    let disk = &members[0].disk;
    let start = wal::read(disk, Path::new("/data/member/wal"), None).unwrap().start.index;
    assert!(start > age, "the log begins behind the older database");
    let received = format!("/data/member/snap/{:016x}.snap.db", start - age);
    disk.rename(Path::new(DB), Path::new(&received)).unwrap();
    disk.remove_file(&Path::new("/data/member/mainstay").join(bolt::SUMS_FILE_NAME)).unwrap();
    let file = disk.open(Path::new(DB), OpenMode::CreateNew).unwrap();
    file.write_all_at(&before, 0).unwrap();
    drop(file);
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    assert_eq!(config("a").received_database(&shared, start).unwrap(), Some(received.into()));
    assert_eq!(config("a").received_database(&shared, start + 100).unwrap(), None, "it is too old");
    members[0].restart(&network);
    members[0].published();
    assert_eq!(own_revision(&members[0]), last);
    members[0].stop(&network);
}
