//! Databases that a leader sends to members that are far behind.

use std::{
    cell::{Cell, RefCell},
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
};

use consensus::{Message, MessageKind};
use node::{Caller, Config, PeerInput, stepping::Part};
use proto::etcdserverpb::{PutRequest, SnapshotRequest};
use types::{
    MemberId,
    raft::{ConfState, Snapshot, SnapshotMeta},
};
use vfs::{CrashPlan, Disk, OpenMode, SimDisk};

use crate::stepping::{FakePeers, World, answer, config, poll};

/// A member that receives a database then needs the entries that follow it. Under load those entries were
/// dropped before the database had arrived, so the member needed another database, and so on.
#[test]
fn entries_after_a_sent_database_are_kept_until_they_are_received() {
    const PUTS: usize = 250;
    let short = Config { snapshot_catchup_entries: 10, ..config() };
    let mut world = World::with(short, FakePeers::default(), SimDisk::new());
    world.lead();
    let port = world.member.handle().port();
    let far = world.peers.0.lock().unwrap().1[0].id.0;
    let own = world.own();
    let held = world.member.figures().unwrap().last_index;
    // The member accepts no entries, and at first it does not even refuse them.
    let refuses = Cell::new(false);
    let databases = RefCell::new(Vec::new());
    let mut behind = |message: &Message| match message.kind {
        MessageKind::Snapshot => {
            databases.borrow_mut().push(message.clone());
            None
        }
        MessageKind::Append if message.to == far => {
            let term = message.term;
            let index = message.index;
            let refusal =
                Message { kind: MessageKind::AppendResp, from: far, to: own, term, ..Message::default() };
            let refusal = Message { index, reject: true, reject_hint: held, log_term: term, ..refusal };
            (refuses.get() && databases.borrow().is_empty()).then_some(refusal)
        }
        _ => answer(message),
    };
    let mut put = |world: &mut World| {
        for number in 0..PUTS {
            let put = PutRequest { key: format!("{number}").into(), ..PutRequest::default() };
            let mut call = pin!(port.put(Caller::default(), put));
            assert!(poll(&port, &mut call).is_none());
            world.wait(10);
            world.settle_with(&mut behind);
            assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
        }
    };
    put(&mut world);
    refuses.set(true);
    put(&mut world);
    let database = databases.borrow()[0].clone();
    let index = database.snapshot.unwrap().meta.index;
    assert!(
        world.member.figures().unwrap().last_index > index + PUTS as u64 / 2,
        "many entries were added since"
    );
    let arrived = PeerInput::SnapshotSent { to: MemberId(far), delivered: true };
    let kind = MessageKind::AppendResp;
    let term = database.term;
    let taken = Message { kind, from: far, to: own, term, index, ..Message::default() };
    world.member.handle().peer_input(arrived);
    world.member.handle().peer_input(PeerInput::Messages(vec![taken]));
    let mut came = Vec::new();
    world.settle_with(&mut |message: &Message| {
        assert_ne!(message.kind, MessageKind::Snapshot, "another database");
        if message.to == far {
            came.extend(message.entries.iter().map(|entry| entry.index));
        }
        answer(message)
    });
    assert_eq!(came.first(), Some(&(index + 1)));
    assert_eq!(came.last(), Some(&world.member.figures().unwrap().last_index));
}

/// A database with its raft snapshot, as a leader sends them.
fn database() -> (Vec<u8>, Snapshot) {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let mut call = pin!(port.snapshot(Caller::default(), SnapshotRequest {}));
    assert!(poll(&port, &mut call).is_none());
    world.settle();
    let image = poll(&port, &mut call).unwrap().unwrap();
    let mut content = vec![0; image.len() as usize];
    image.read_at(0, &mut content).unwrap();
    let figures = world.member.figures().unwrap();
    let mut voters: Vec<u64> = world.peers.0.lock().unwrap().1.iter().map(|peer| peer.id.0).collect();
    voters.push(world.own());
    voters.sort_unstable();
    let conf_state = ConfState { voters, ..ConfState::default() };
    let meta = SnapshotMeta { index: figures.applied, term: figures.term, conf_state };
    (content, Snapshot { meta, ..Snapshot::default() })
}

/// Stores a received database as the transport does before it passes on the message. Returns its path.
fn receive(disk: &SimDisk, index: u64, content: &[u8]) -> PathBuf {
    let path = Path::new("/data/member/snap").join(format!("{index:016x}.snap.db"));
    let file = disk.open(&path, OpenMode::Create).unwrap();
    file.write_all_at(content, 0).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir(Path::new("/data/member/snap")).unwrap();
    path
}

/// A member that has received a database, and that database's index. The database is installed as soon as the
/// backend worker runs.
fn installing(disk: &SimDisk) -> (World, u64) {
    let (content, snapshot) = database();
    let index = snapshot.meta.index;
    let term = snapshot.meta.term + 1;
    let mut world = World::on(disk.clone(), 0);
    let from = world.follow(term);
    let to = world.own();
    for _ in 0..4 {
        // Flush everything to the old database, so that it could be sent immediately.
        world.wait(100);
        world.settle();
    }
    receive(disk, index, &content);
    let snapshot = Some(Box::new(snapshot));
    let message = Message { kind: MessageKind::Snapshot, from, to, term, snapshot, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![message]));
    (world, index)
}

/// Whether a changed value is noticed after a power loss. The structure of the database stays valid.
fn notices_damage(disk: &SimDisk) -> bool {
    let disk = disk.crash(CrashPlan::LoseUnsynced);
    let path = Path::new("/data/member/snap/db");
    let content = disk.contents(path).unwrap();
    for (offset, _) in content.windows(8).enumerate().filter(|(_, bytes)| *bytes == b"peerURLs") {
        disk.flip_bit(path, offset as u64 * 8).unwrap();
    }
    let options = bolt::Options { side_dir: Some("/data/member/mainstay".into()), ..Default::default() };
    !bolt::Db::open(Arc::new(disk), path, options).is_ok_and(|db| bolt::check(&db.snapshot()).is_empty())
}

#[test]
fn a_database_has_checksums_before_the_first_write() {
    let disk = SimDisk::new();
    let (mut world, index) = installing(&disk);
    world.settle();
    assert_eq!(world.member.figures().unwrap().applied, index);
    assert!(notices_damage(&disk), "after an installation");

    let restored = disk.kill();
    restored.remove_file(&Path::new("/data/member/mainstay").join(bolt::SUMS_FILE_NAME)).unwrap();
    let full = restored.crash(CrashPlan::KeepUnsynced);
    let _world = World::on(restored.clone(), 1);
    assert!(notices_damage(&restored), "after a start");

    full.set_capacity(Some(full.used()));
    let _world = World::on(full.clone(), 1);
    assert!(!notices_damage(&full), "a full disk defers the commit, and does not prevent the start");
}

/// Makes the member the leader before it has installed its database.
fn lead_early(world: &mut World, answer: &mut dyn FnMut(&Message) -> Option<Message>) {
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Backend).collect();
    for _ in 0..100 {
        world.settle_parts(&others, answer);
        world.wait(50);
    }
    assert!(world.leads());
}

/// Regression test: a member that was still installing a database could become leader, and then sent its old database
/// to a lagging member. That database ends before the leader's log begins, so a second transfer was needed.
#[test]
fn a_leader_sends_no_database_that_it_is_replacing() {
    let (mut world, index) = installing(&SimDisk::new());
    let to = world.own();
    let far = world.peers.0.lock().unwrap().1[1].id.0;
    let sent = RefCell::new(Vec::new());
    let mut behind = |message: &Message| match message.kind {
        MessageKind::Snapshot => {
            sent.borrow_mut().extend(message.snapshot.as_ref().map(|snapshot| snapshot.meta.index));
            None
        }
        MessageKind::Append if message.to == far => {
            let kind = MessageKind::AppendResp;
            let term = message.term;
            let index = message.index;
            let refusal = Message { kind, from: far, to, term, index, ..Message::default() };
            Some(Message { reject: true, reject_hint: 1, log_term: 1, ..refusal })
        }
        _ => answer(message),
    };
    lead_early(&mut world, &mut behind);
    assert!(world.member.figures().unwrap().applied < index, "it is still installing");
    assert_eq!(*sent.borrow(), [0; 0], "the old database");
    world.settle_with(&mut behind);
    assert!(matches!(sent.borrow()[..], [only] if only >= index), "{sent:?}");
}

/// A leader that is still installing a database can neither renew leases nor answer its clients' writes.
#[test]
fn a_leader_that_installs_a_database_hands_over_once() {
    let (mut world, _) = installing(&SimDisk::new());
    let mut asked = Vec::new();
    lead_early(&mut world, &mut |message: &Message| {
        asked.extend((message.kind == MessageKind::TimeoutNow).then_some(message.to));
        answer(message)
    });
    let others: Vec<u64> = world.peers.0.lock().unwrap().1.iter().map(|peer| peer.id.0).collect();
    assert!(matches!(asked[..], [only] if others.contains(&only)), "{asked:?}");
}

/// The member's own snapshot is older, and the log must not move backwards.
#[test]
fn a_leaders_snapshot_overtakes_a_snap_file_that_is_being_written() {
    let (content, snapshot) = database();
    let index = snapshot.meta.index;
    let term = snapshot.meta.term + 1;
    let disk = SimDisk::new();
    let mut world = World::with(Config { snapshot_count: 2, ..config() }, FakePeers::default(), disk.clone());
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Segments).collect();
    world.settle_parts(&others, &mut answer);
    receive(&disk, index, &content);
    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let to = world.own();
    let snapshot = Some(Box::new(snapshot));
    let message = Message { kind: MessageKind::Snapshot, from, to, term, snapshot, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![message]));
    world.settle_parts(&others, &mut answer);
    let snap_files = || wal::snap::list(&disk, Path::new("/data/member/snap")).unwrap().len();
    assert_eq!((world.member.figures().unwrap().applied, snap_files()), (index, 1));
    world.settle();
    assert_eq!(snap_files(), 2);
    let found = wal::read(&disk, Path::new("/data/member/wal"), None).unwrap();
    let mut recorded = Vec::new();
    let collect = |located: wal::Located| {
        if let wal::Record::Snapshot(record) = located.record {
            recorded.push(record.index);
        }
    };
    wal::scan(&disk, Path::new("/data/member/wal"), None, collect).unwrap();
    assert_eq!((found.start.index, recorded), (index, vec![0, index]));
}

/// Other members read these metrics to decide whether there is room, and no write may follow for a long time.
#[test]
fn the_metrics_have_the_size_of_an_installed_database() {
    telemetry::scope::within(Some(telemetry::scope::Scope::new(None)), || {
        let (mut world, index) = installing(&SimDisk::new());
        let size = &telemetry::metrics().mvcc_db_total_size_in_bytes;
        size.set(0);
        world.settle();
        assert_eq!(world.member.figures().unwrap().applied, index);
        assert!(size.value() > 0);
    });
}

/// Regression test: when the leader changed during a transfer, the unused database stayed on the disk, and could
/// leave no room for the next database.
#[test]
fn a_received_database_is_removed_unless_it_is_needed() {
    let (content, snapshot) = database();
    let index = snapshot.meta.index;
    let term = snapshot.meta.term + 1;
    let disk = SimDisk::new();
    let mut world = World::on(disk.clone(), 0);
    let from = world.follow(term);
    let to = world.own();
    let message = |term| {
        let snapshot = Some(Box::new(snapshot.clone()));
        Message { kind: MessageKind::Snapshot, from, to, term, snapshot, ..Message::default() }
    };
    let path = receive(&disk, index, &content);
    world.member.handle().peer_input(PeerInput::Messages(vec![message(term - 1)]));
    world.settle();
    assert!(!disk.exists(&path).unwrap(), "another member leads");

    // The new leader sends the same database while the old leader's copy is being removed.
    receive(&disk, index, &content);
    let both = vec![message(term - 1), message(term)];
    world.member.handle().peer_input(PeerInput::Messages(both));
    world.settle();
    assert!(!disk.exists(&path).unwrap());
    // The transport found the old leader's file, which has since been removed.
    world.member.handle().peer_input(PeerInput::Messages(vec![message(term)]));
    world.settle();
    assert!(world.member.figures().unwrap().applied < index, "there is nothing to install");

    // The message is lost when the member is killed.
    receive(&disk, index, &content);
    let disk = disk.kill();
    drop(world);
    let mut world = World::on(disk.clone(), 1);
    assert!(!disk.exists(&path).unwrap(), "its leader sends it again");

    world.follow(term);
    receive(&disk, index, &content);
    let both = vec![message(term), message(term - 1)];
    world.member.handle().peer_input(PeerInput::Messages(both));
    world.settle();
    assert_eq!(world.member.figures().unwrap().applied, index, "it is installed");
    assert!(!disk.exists(&path).unwrap(), "it has become the member's own");

    // No message follows, because the connection broke.
    receive(&disk, index, &content);
    world.wait(30_000);
    world.settle();
    assert!(!disk.exists(&path).unwrap(), "the member has all of it");
}
