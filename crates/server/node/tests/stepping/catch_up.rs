//! The receiver of a database gets the entries that follow it from the leader's log on disk.

use std::{path::Path, pin::pin};

use consensus::{Message, MessageKind};
use node::{Caller, Config, MemoryShares, PeerInput};
use proto::etcdserverpb::PutRequest;
use types::MemberId;
use vfs::{Disk, OpenMode, SimDisk};

use crate::stepping::{FakePeers, World, answer, config, poll};

const WALS_MAX: usize = 2;

/// A leader, and a follower whose database is on its way.
struct Transfer {
    world: World,
    disk: SimDisk,
    follower: Follower,
}

#[derive(Default)]
struct Follower {
    id: u64,
    /// Its last index; `None` while it answers no append.
    last: Option<u64>,
    databases: Vec<Message>,
    /// How many more appends with entries it loses.
    losses: u32,
}

impl Follower {
    fn answer(&mut self, message: &Message) -> Option<Message> {
        if message.kind == MessageKind::Snapshot {
            self.databases.push(message.clone());
        }
        if message.to != self.id || message.kind != MessageKind::Append {
            return answer(message);
        }
        let last = self.last.as_mut()?;
        if !message.entries.is_empty() && self.losses > 0 {
            self.losses -= 1;
            return None;
        }
        let response = answer(message)?;
        if message.index > *last {
            return Some(Message { index: message.index, reject: true, reject_hint: *last, ..response });
        }
        assert!(message.entries.iter().zip(message.index + 1..).all(|(entry, index)| entry.index == index));
        *last = response.index.max(*last);
        Some(response)
    }
}

impl Transfer {
    fn begin(catch_up_bytes: u64) -> Transfer {
        let config = Config {
            snapshot_catchup_entries: 10,
            snapshot_count: 20,
            segment_bytes: 32 << 10,
            wals_max: WALS_MAX,
            append_bytes_max: 4 << 10,
            catch_up_bytes,
            memory: MemoryShares { sending_log: 10_000, ..MemoryShares::of(None) },
            ..config()
        };
        let disk = SimDisk::new();
        let mut world = World::with(config, FakePeers::default(), disk.clone());
        world.lead();
        let id = world.peers.0.lock().unwrap().1[0].id.0;
        let held = world.member.figures().unwrap().last_index;
        let mut transfer = Transfer { world, disk, follower: Follower { id, ..Follower::default() } };
        transfer.write(100);
        transfer.follower.last = Some(held);
        transfer.pass(3);
        assert_eq!(transfer.follower.databases.len(), 1);
        transfer
    }

    /// Overwrites one key, and compacts nothing.
    fn write(&mut self, puts: usize) {
        let port = self.world.member.handle().port();
        for _ in 0..puts {
            let put = PutRequest { key: "k".into(), value: vec![b'v'; 1000].into(), ..PutRequest::default() };
            let mut call = pin!(port.put(Caller::default(), put));
            assert!(poll(&port, &mut call).is_none());
            self.world.wait(10);
            self.world.settle_with(&mut |message| self.follower.answer(message));
            poll(&port, &mut call).unwrap().unwrap();
        }
    }

    fn pass(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.world.wait(100);
            self.world.settle_with(&mut |message| self.follower.answer(message));
        }
    }

    fn deliver(&mut self) {
        self.follower.last = Some(self.follower.databases[0].snapshot.as_ref().unwrap().meta.index);
        let arrived = PeerInput::SnapshotSent { to: MemberId(self.follower.id), delivered: true };
        self.world.member.handle().peer_input(arrived);
    }

    fn segments(&self) -> Vec<String> {
        let files = self.disk.list(Path::new("/data/member/wal")).unwrap();
        files.into_iter().map(|file| file.name).filter(|name| name.ends_with(".wal")).collect()
    }

    /// Whether the follower has all entries, how many databases it got, and whether that is a finding.
    fn outcome(&self) -> (bool, usize, bool) {
        let last = self.world.member.figures().unwrap().last_index;
        let is_reported = !self.world.member.handle().summary().outrun().is_empty();
        (self.follower.last == Some(last), self.follower.databases.len(), is_reported)
    }
}

#[test]
fn one_database_is_enough_although_its_entries_have_left_the_memory() {
    let mut transfer = Transfer::begin(1 << 30);
    transfer.write(500);
    assert!(transfer.world.member.entries(0, u64::MAX).len() < 50 && transfer.segments().len() > 10);
    // For longer than a minute, the follower installs the database, and drops all entries.
    transfer.follower.losses = u32::MAX;
    transfer.deliver();
    transfer.pass(700);
    transfer.follower.losses = 5;
    transfer.write(100);
    transfer.pass(310);
    assert_eq!(transfer.outcome(), (true, 1, false));
    assert_eq!(transfer.segments().len(), WALS_MAX);
}

/// Large values that a transaction does not store make the log larger than the database.
#[test]
fn a_receiver_that_needs_more_log_than_the_database_has_is_given_up() {
    use proto::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};
    let mut transfer = Transfer::begin(1 << 20);
    let port = transfer.world.member.handle().port();
    for _ in 0..60 {
        let put = PutRequest { key: "k".into(), value: vec![b'v'; 50_000].into(), ..PutRequest::default() };
        let failure = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
        let mut call = pin!(port.txn(Caller::default(), TxnRequest { failure, ..TxnRequest::default() }));
        assert!(poll(&port, &mut call).is_none());
        transfer.pass(1);
    }
    transfer.write(100);
    assert!(transfer.segments().len() <= WALS_MAX + 2, "{:?}", transfer.segments());
    transfer.deliver();
    transfer.pass(10);
    assert_eq!(transfer.outcome(), (false, 2, true));
}

#[test]
fn a_damaged_log_costs_a_second_database() {
    let mut transfer = Transfer::begin(1 << 30);
    transfer.write(500);
    let path = Path::new("/data/member/wal").join(&transfer.segments()[8]);
    transfer.disk.open(&path, OpenMode::ReadWrite).unwrap().write_all_at(b"damage", 5000).unwrap();
    transfer.deliver();
    transfer.pass(10);
    assert_eq!(transfer.outcome(), (false, 2, false));
}
