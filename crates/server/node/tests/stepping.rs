//! One member that runs in steps, while the test plays the other members. For behaviour that depends on the
//! order of events within one turn.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::{
    cell::{Cell, RefCell},
    future::Future,
    path::{Path, PathBuf},
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
    time::Instant,
};

use consensus::{Message, MessageKind};
use node::{
    Caller, ClusterRejection, Config, Error, PeerAddress, PeerInput, Peers, Port, Rejection, RunningCluster,
    SnapshotImage,
    replace::Note,
    stepping::{ManualClock, Part, Stepped},
};
use proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, HashRequest, InternalRaftRequest, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseTimeToLiveRequest, MemberAddRequest, MemberPromoteRequest, MoveLeaderRequest,
    PutRequest, RangeRequest, RequestOp, SnapshotRequest, TxnRequest, WatchCreateRequest, WatchRequest,
    WatchResponse, range_request::SortTarget, request_op::Request, watch_request::RequestUnion,
};
use types::{
    ClusterId, MemberId, Moment,
    raft::{ConfState, Entry, Snapshot, SnapshotMeta},
};
use vfs::{Disk, OpenMode, SimDisk};

/// Records the messages of the member, and their receivers.
#[derive(Clone, Default)]
struct FakePeers(Arc<Mutex<(Vec<Message>, Vec<PeerAddress>)>>, Option<Instant>, Delay);

/// A clock, and the time that it shows after the next messages were sent.
type Delay = Arc<Mutex<Option<(ManualClock, Moment)>>>;

impl Peers for FakePeers {
    fn send(&mut self, messages: Vec<Message>) {
        if let Some((time, later)) = self.2.lock().unwrap().take() {
            time.set(later, later.0 / 1_000_000);
        }
        self.0.lock().unwrap().0.extend(messages);
    }

    fn send_snapshot(&mut self, message: Message, _: SnapshotImage) {
        self.0.lock().unwrap().0.push(message);
    }

    fn set_peers(&mut self, others: Vec<PeerAddress>) {
        self.0.lock().unwrap().1 = others;
    }

    fn active_since(&self, _: MemberId) -> Option<Instant> {
        self.1
    }
}

struct World {
    member: Stepped,
    peers: FakePeers,
    time: ManualClock,
}

/// The usual answer of another member; `None` if there is none.
fn answer(message: &Message) -> Option<Message> {
    let kind = match message.kind {
        MessageKind::PreVote => MessageKind::PreVoteResp,
        MessageKind::Vote => MessageKind::VoteResp,
        MessageKind::Append => MessageKind::AppendResp,
        MessageKind::Heartbeat => MessageKind::HeartbeatResp,
        _ => return None,
    };
    let index = message.index + message.entries.len() as u64;
    let (from, to, term) = (message.to, message.from, message.term);
    Some(Message { kind, from, to, term, index, context: message.context.clone(), ..Message::default() })
}

fn config() -> Config {
    Config {
        initial_cluster: "a=http://a:2380,b=http://b:2380,c=http://c:2380".into(),
        advertise_peer_urls: vec!["http://a:2380".into()],
        reserve_bytes: 0,
        ..Config::new("a", "/data")
    }
}

impl World {
    fn new() -> World {
        World::on(SimDisk::new(), 0)
    }

    /// Starts the member on that disk.
    fn on(disk: SimDisk, seed: u64) -> World {
        World::behind(FakePeers::default(), disk, seed)
    }

    fn behind(peers: FakePeers, disk: SimDisk, seed: u64) -> World {
        World::with(Config { seed, ..config() }, peers, disk)
    }

    fn with(config: Config, peers: FakePeers, disk: SimDisk) -> World {
        let time = ManualClock::default();
        let transport = Box::new(peers.clone());
        let member = Stepped::start(config, Arc::new(disk), time.clone(), |_| Ok(transport)).unwrap();
        World { member, peers, time }
    }

    /// Runs all workers until there is nothing left to do. The other members answer as usual.
    fn settle(&mut self) {
        self.settle_with(&mut answer);
    }

    fn settle_with(&mut self, answer: &mut dyn FnMut(&Message) -> Option<Message>) {
        self.settle_parts(&Part::ALL, answer);
    }

    /// Runs only these workers, while the others do not start their jobs.
    fn settle_parts(&mut self, parts: &[Part], answer: &mut dyn FnMut(&Message) -> Option<Message>) {
        loop {
            self.member.turn();
            for &part in parts {
                while self.member.take_jobs(part) {
                    assert!(!self.member.work(part, false));
                }
            }
            let sent = std::mem::take(&mut self.peers.0.lock().unwrap().0);
            let answers: Vec<Message> = sent.iter().filter_map(&mut *answer).collect();
            if !answers.is_empty() {
                self.member.handle().peer_input(PeerInput::Messages(answers));
            } else if !self.member.has_inputs() {
                return;
            }
        }
    }

    /// Runs one turn, then all workers. The other members answer as usual, for the next turn.
    fn step(&mut self) {
        self.member.turn();
        for part in Part::ALL {
            while self.member.take_jobs(part) {
                assert!(!self.member.work(part, false));
            }
        }
        let sent = std::mem::take(&mut self.peers.0.lock().unwrap().0);
        let answers = sent.iter().filter_map(answer).collect();
        self.member.handle().peer_input(PeerInput::Messages(answers));
    }

    fn wait(&mut self, millis: u64) {
        let later = Moment(self.time.now().0 + millis * 1_000_000);
        self.time.set(later, later.0 / 1_000_000);
    }

    fn own(&self) -> u64 {
        self.member.handle().summary().member_id.0
    }

    /// Another member becomes leader, and this one learns of it.
    fn follow(&mut self, term: u64) -> u64 {
        self.settle();
        let leader = self.peers.0.lock().unwrap().1[0].id.0;
        let kind = MessageKind::Heartbeat;
        let heartbeat = Message { kind, from: leader, to: self.own(), term, ..Message::default() };
        self.member.handle().peer_input(PeerInput::Messages(vec![heartbeat]));
        self.settle();
        leader
    }

    /// Takes the member's request for a read index.
    fn take_question(&mut self) -> Message {
        self.member.turn();
        let mut sent = std::mem::take(&mut self.peers.0.lock().unwrap().0);
        sent.retain(|message| message.kind == MessageKind::ReadIndex);
        sent.pop().unwrap()
    }

    /// Makes the member the leader.
    fn lead(&mut self) {
        for _ in 0..100 {
            self.settle();
            self.wait(50);
        }
        assert!(self.leads());
    }

    /// Grants lease 7. Returns its actual TTL in seconds.
    fn grant(&mut self, port: &Port, ttl: i64) -> i64 {
        let mut call = pin!(port.lease_grant(Caller::default(), LeaseGrantRequest { id: 7, ttl }));
        assert_eq!(poll(port, &mut call), None);
        self.settle();
        poll(port, &mut call).unwrap().unwrap().ttl
    }

    fn leads(&self) -> bool {
        self.member.figures().unwrap().leader == self.member.handle().summary().member_id.0
    }
}

/// Delivers letters, then checks whether the call has ended.
fn poll<T>(port: &Port, call: &mut std::pin::Pin<&mut impl Future<Output = T>>) -> Option<T> {
    let mut context = Context::from_waker(Waker::noop());
    let _ = pin!(port.drive()).poll(&mut context);
    match call.as_mut().poll(&mut context) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => {
            let _ = pin!(port.drive()).poll(&mut context);
            None
        }
    }
}

/// Regression test: after a pause, a leader may receive all missed messages in one turn: first one from a new
/// leader, and then a renewal. It must not renew the lease, even though its lease store still considers it
/// the leader.
#[test]
fn a_paused_leader_renews_no_lease_once_it_knows_another_leader() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 60), 60);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, 60, "a leader renews");

    world.wait(5_000);
    let own = world.member.handle().summary().member_id.0;
    let other = world.peers.0.lock().unwrap().1[0].id.0;
    let term = world.member.figures().unwrap().term + 1;
    let news = Message { kind: MessageKind::Heartbeat, from: other, to: own, term, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    let mut late = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut late), None);
    world.member.turn();
    assert!(!world.leads());
    assert_eq!(poll(&port, &mut late), Some(Err(Error::NotPrimary)));
}

/// Messages that were missed during a pause need not arrive in the first turn after it.
#[test]
fn a_paused_leader_asks_before_it_renews() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 60), 60);
    world.wait(5_000);
    world.member.turn();
    assert!(world.leads(), "it does not know of another leader yet");
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.member.turn();
    assert_eq!(poll(&port, &mut renewal), None, "another may lead by now");
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, 60, "the others still follow it");
}

/// Regression test: a large delete kept the core busy for seconds. The renewals that arrived meanwhile came
/// too late, although their clients had sent them in time.
#[test]
fn a_long_turn_ends_no_lease() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    // The next heartbeat is due, and the turn that sends it takes long.
    world.wait(100);
    let later = Moment(world.time.now().0 + 10_000_000_000);
    *world.peers.2.lock().unwrap() = Some((world.time.clone(), later));
    world.member.turn();
    assert_eq!(world.time.now(), later);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, ttl);

    for _ in 0..=20 * ttl + 20 {
        world.wait(50);
        world.settle();
    }
    let mut late = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut late), None);
    world.settle();
    assert_eq!(poll(&port, &mut late).unwrap().unwrap().ttl, 0, "it ends without renewals");
}

/// Regression test: the renewal of an expired lease waits for the revocation. If another member leads before
/// that, it has restarted the lease, which would end there while the client waits here.
#[test]
fn a_former_leader_keeps_no_renewals_waiting() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    // The others follow, but take no entries, so the revocation is not committed.
    let mut heartbeats =
        |message: &Message| answer(message).filter(|_| message.kind == MessageKind::Heartbeat);
    for _ in 0..=20 * ttl {
        world.wait(50);
        world.settle_with(&mut heartbeats);
    }
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.member.turn();
    assert!(world.leads());
    assert_eq!(poll(&port, &mut renewal), None, "it waits for the revocation");

    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let term = world.member.figures().unwrap().term + 1;
    let news = Message { kind: MessageKind::Heartbeat, from, to: world.own(), term, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    world.member.turn();
    assert_eq!(poll(&port, &mut renewal), Some(Err(Error::NotPrimary)));
}

/// Regression test: raft accepts no proposals during a leadership transfer. Revocations of expired leases had
/// waited during that time and went to the next leader, which had renewed the leases by then.
#[test]
fn lease_revocations_are_not_forwarded_to_the_next_leader() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    world.wait(1000 * ttl as u64);
    let target_id = world.peers.0.lock().unwrap().1[0].id.0;
    let mut transfer = pin!(port.move_leader(Caller::default(), MoveLeaderRequest { target_id }));
    assert_eq!(poll(&port, &mut transfer), None);
    // First the heartbeat after the beginning of the transfer, then the next check of the leases.
    world.member.turn();
    world.wait(600);
    world.member.turn();
    assert!(world.leads(), "the other has not taken over yet");
    world.peers.0.lock().unwrap().0.clear();
    let term = world.member.figures().unwrap().term + 1;
    let news = Message {
        kind: MessageKind::Heartbeat,
        from: target_id,
        to: world.own(),
        term,
        ..Message::default()
    };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    world.member.turn();
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    assert!(sent.iter().any(|message| message.kind == MessageKind::HeartbeatResp), "it follows: {sent:?}");
    assert!(sent.iter().all(|message| message.kind != MessageKind::Propose), "{sent:?}");
}

/// Regression test: the target of a transfer can become leader while the old leader is still active. If the
/// old leader could send messages but receive none, it did not learn of the new leader, and renewed leases
/// for up to two more election timeouts.
#[test]
fn a_leader_renews_nothing_alone_after_it_began_a_transfer() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 60), 60);
    let target_id = world.peers.0.lock().unwrap().1[0].id.0;
    let mut transfer = pin!(port.move_leader(Caller::default(), MoveLeaderRequest { target_id }));
    assert_eq!(poll(&port, &mut transfer), None);
    world.member.turn();
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    assert!(sent.iter().any(|message| message.kind == MessageKind::TimeoutNow), "{sent:?}");

    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.member.turn();
    assert!(world.leads(), "it does not know of another leader");
    assert_eq!(poll(&port, &mut renewal), None, "it cannot know");
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, 60, "the others still follow it");
}

/// They must be at the same indexes as in other releases, however long the database takes to write a batch.
#[test]
fn raft_snapshots_are_made_at_fixed_indexes() {
    const COUNT: u64 = 10;
    let disk = SimDisk::new();
    let config = Config { snapshot_count: COUNT, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    let port = world.member.handle().port();
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Backend).collect();
    for number in 0..4 * COUNT {
        let put = PutRequest { key: format!("{number}").into(), ..PutRequest::default() };
        let mut call = pin!(port.put(Caller::default(), put));
        assert!(poll(&port, &mut call).is_none());
        world.settle_parts(&others, &mut answer);
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
    }
    for _ in 0..2 {
        world.settle();
        world.wait(1_000);
    }
    let names = disk.list(Path::new("/data/member/snap")).unwrap();
    let index = |name: &str| u64::from_str_radix(name.strip_suffix(".snap")?.split_once('-')?.1, 16).ok();
    let mut made: Vec<u64> = names.iter().filter_map(|entry| index(&entry.name)).collect();
    made.sort_unstable();
    assert!(made.len() == 4, "{made:?}");
    assert!(made.iter().zip(1..).all(|(index, number)| *index == number * (COUNT + 1)), "{made:?}");
}

/// A member that is sent a database needs the entries after it next. Under load these were dropped before the
/// database had arrived, so the member needed another one, and so on.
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
    let (refuses, databases) = (Cell::new(false), RefCell::new(Vec::new()));
    let mut behind = |message: &Message| match message.kind {
        MessageKind::Snapshot => {
            databases.borrow_mut().push(message.clone());
            None
        }
        MessageKind::Append if message.to == far => {
            let (term, index) = (message.term, message.index);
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
    let (kind, term) = (MessageKind::AppendResp, database.term);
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

/// Stores a received database like the transport does before it passes on the message. Returns its path.
fn receive(disk: &SimDisk, index: u64, content: &[u8]) -> PathBuf {
    let path = Path::new("/data/member/snap").join(format!("{index:016x}.snap.db"));
    let file = disk.open(&path, OpenMode::Create).unwrap();
    file.write_all_at(content, 0).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir(Path::new("/data/member/snap")).unwrap();
    path
}

/// A member that has taken a database, and the index at which it was made. It is installed as soon as the
/// backend worker runs.
fn installing() -> (World, u64) {
    let (content, snapshot) = database();
    let (index, term) = (snapshot.meta.index, snapshot.meta.term + 1);
    let disk = SimDisk::new();
    let mut world = World::on(disk.clone(), 0);
    let (from, to) = (world.follow(term), world.own());
    for _ in 0..4 {
        // Everything gets into the old database, so that it could be sent at once.
        world.wait(100);
        world.settle();
    }
    receive(&disk, index, &content);
    let snapshot = Some(Box::new(snapshot));
    let message = Message { kind: MessageKind::Snapshot, from, to, term, snapshot, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![message]));
    (world, index)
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

/// Regression test: a member that was still installing a database could become leader, and then sent its old
/// one to a member that was behind. That one ends before the leader's log begins, so another had to follow.
#[test]
fn a_leader_sends_no_database_that_it_is_replacing() {
    let (mut world, index) = installing();
    let to = world.own();
    let far = world.peers.0.lock().unwrap().1[1].id.0;
    let sent = RefCell::new(Vec::new());
    let mut behind = |message: &Message| match message.kind {
        MessageKind::Snapshot => {
            sent.borrow_mut().extend(message.snapshot.as_ref().map(|snapshot| snapshot.meta.index));
            None
        }
        MessageKind::Append if message.to == far => {
            let (kind, term, index) = (MessageKind::AppendResp, message.term, message.index);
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

/// Such a leader can neither renew leases nor answer its clients' writes.
#[test]
fn a_leader_that_installs_a_database_hands_over_once() {
    let (mut world, _) = installing();
    let mut asked = Vec::new();
    lead_early(&mut world, &mut |message: &Message| {
        asked.extend((message.kind == MessageKind::TimeoutNow).then_some(message.to));
        answer(message)
    });
    let others: Vec<u64> = world.peers.0.lock().unwrap().1.iter().map(|peer| peer.id.0).collect();
    assert!(matches!(asked[..], [only] if others.contains(&only)), "{asked:?}");
}

/// Regression test: when the leader changed during a transfer, the unused database stayed on the disk, where
/// the next one may then find no room.
#[test]
fn a_received_database_is_removed_unless_it_is_needed() {
    let (content, snapshot) = database();
    let (index, term) = (snapshot.meta.index, snapshot.meta.term + 1);
    let disk = SimDisk::new();
    let mut world = World::on(disk.clone(), 0);
    let (from, to) = (world.follow(term), world.own());
    let message = |term| {
        let snapshot = Some(Box::new(snapshot.clone()));
        Message { kind: MessageKind::Snapshot, from, to, term, snapshot, ..Message::default() }
    };
    let path = receive(&disk, index, &content);
    world.member.handle().peer_input(PeerInput::Messages(vec![message(term - 1)]));
    world.settle();
    assert!(!disk.exists(&path).unwrap(), "another member leads");

    // The new leader sends the same database while that of the old one is being removed.
    receive(&disk, index, &content);
    let both = vec![message(term - 1), message(term)];
    world.member.handle().peer_input(PeerInput::Messages(both));
    world.settle();
    assert!(!disk.exists(&path).unwrap());
    // The transport has found the file of the old leader, which is removed by now.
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

/// A leader with more keys than it lists in one turn, and a request for all of them.
fn with_many_keys() -> (World, RangeRequest) {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let put = |n| PutRequest { key: format!("k{n:05}").into(), ..PutRequest::default() };
    let success = (0..9_000).map(|n| RequestOp { request: Some(Request::RequestPut(put(n))) }).collect();
    let mut txn = pin!(port.txn(Caller::default(), TxnRequest { success, ..TxnRequest::default() }));
    assert!(poll(&port, &mut txn).is_none());
    world.settle();
    assert!(poll(&port, &mut txn).is_some_and(|answer| answer.is_ok()));

    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() };
    (world, RangeRequest { serializable: true, ..all })
}

/// Large lists are processed one after the other, in turns of the core.
#[test]
fn a_large_list_ends_although_new_ones_arrive() {
    let (mut world, all) = with_many_keys();
    let port = world.member.handle().port();
    let request = RangeRequest { keys_only: true, ..all };
    let mut first = pin!(port.range(Caller::default(), request.clone()));
    assert!(poll(&port, &mut first).is_none());
    let mut later = Vec::new();
    let answer = (0..100).find_map(|_| {
        later.push(Box::pin(port.range(Caller::default(), request.clone())));
        assert!(later.last_mut().is_some_and(|call| poll(&port, &mut call.as_mut()).is_none()));
        world.member.turn();
        while world.member.take_jobs(Part::Reader) {
            assert!(!world.member.work(Part::Reader, false));
        }
        poll(&port, &mut first)
    });
    assert_eq!(answer.expect("it is answered").unwrap().len(), 9_000);
}

/// Entries wait for a deletion of many keys. Renewals of leases do not, and neither do reads of the state before it.
#[test]
fn a_large_deletion_lets_other_calls_run_in_between() {
    let (mut world, all) = with_many_keys();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 5);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    let mut put = pin!(port.put(Caller::default(), PutRequest { key: "k".into(), ..PutRequest::default() }));
    assert!(poll(&port, &mut delete).is_none() && poll(&port, &mut put).is_none());
    let mut turns = 0;
    let deleted = (0..100).find_map(|_| {
        turns += 1;
        let count = RangeRequest { count_only: true, ..all.clone() };
        let mut count = pin!(port.range(Caller::default(), count));
        let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
        assert!(poll(&port, &mut count).is_none() && poll(&port, &mut renewal).is_none());
        world.step();
        assert_eq!(poll(&port, &mut count).unwrap().unwrap().count(), 9_000);
        assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, ttl);
        poll(&port, &mut delete)
    });
    let deleted = deleted.expect("it ends").unwrap();
    assert!(turns > 9, "{turns}");
    assert_eq!(deleted.deleted, 9_000);
    world.settle();
    let after = poll(&port, &mut put).unwrap().unwrap();
    assert_eq!(after.header.unwrap().revision, deleted.header.unwrap().revision + 1);
}

/// After a pause, a leader asks the others before it renews a lease. The answer confirms an index that is not applied
/// before the end of the deletion, and the lease might end earlier.
#[test]
fn a_confirmed_renewal_does_not_wait_for_a_large_deletion() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 5);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut delete).is_none());
    (0..4).for_each(|_| world.step());
    world.wait(500);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    let renewed = (0..4).find_map(|_| {
        world.step();
        poll(&port, &mut renewal)
    });
    assert_eq!(renewed.expect("it is renewed").unwrap().ttl, ttl);
    assert!(poll(&port, &mut delete).is_none(), "the deletion goes on");
}

/// Regression test: calls that need all committed entries were refused when a deletion took longer than a second.
/// Renewals still are, because later answers of their stream wait for theirs.
#[test]
fn calls_wait_longer_than_a_second_for_a_large_deletion() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut delete).is_none());
    (0..3).for_each(|_| world.step());
    let query = LeaseTimeToLiveRequest { id: 7, keys: false };
    let mut left = pin!(port.lease_time_to_live(Caller::default(), query));
    let mut promotion = pin!(port.member_promote(Caller::default(), MemberPromoteRequest { id: 1 }));
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 8 }));
    assert!(poll(&port, &mut left).is_none() && poll(&port, &mut promotion).is_none());
    assert_eq!(poll(&port, &mut renewal), None);
    world.step();
    for _ in 0..2 {
        world.wait(600);
        world.step();
    }
    assert!(poll(&port, &mut delete).is_none(), "the deletion goes on");
    assert_eq!(poll(&port, &mut left), None);
    assert_eq!(poll(&port, &mut promotion), None);
    assert_eq!(poll(&port, &mut renewal), Some(Err(Error::TimeoutWaitApplied)));
    (0..10).for_each(|_| world.step());
    assert!(poll(&port, &mut delete).is_some_and(|answer| answer.is_ok()));
    assert_eq!(poll(&port, &mut left).unwrap().unwrap().granted_ttl, 60);
    let unknown = Error::Rejected(Rejection::Cluster(ClusterRejection::IdNotFound));
    assert_eq!(poll(&port, &mut promotion), Some(Err(unknown)));
}

/// A lease loses its keys part by part, so they must not be listed in between.
#[test]
fn the_keys_of_a_lease_are_not_listed_during_a_large_deletion() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    let attached = |n| PutRequest { key: format!("k{n:05}").into(), lease: 7, ..PutRequest::default() };
    let success = (0..2_500).map(|n| RequestOp { request: Some(Request::RequestPut(attached(n))) }).collect();
    let mut txn = pin!(port.txn(Caller::default(), TxnRequest { success, ..TxnRequest::default() }));
    assert!(poll(&port, &mut txn).is_none());
    world.settle();
    assert!(poll(&port, &mut txn).is_some_and(|answer| answer.is_ok()));

    let other = PutRequest { key: "other".into(), ..PutRequest::default() };
    let mut put = pin!(port.put(Caller::default(), other));
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut put).is_none() && poll(&port, &mut delete).is_none());
    world.member.turn();
    while world.member.take_jobs(Part::Log) {
        assert!(!world.member.work(Part::Log, false));
    }
    // When the list is requested, only the put is committed. Both entries are then applied in the same turn.
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    let both = sent.iter().find(|message| message.entries.len() == 2).and_then(answer).unwrap();
    let first = Message { index: both.index - 1, ..both.clone() };
    world.member.handle().peer_input(PeerInput::Messages(vec![first]));
    let query = LeaseTimeToLiveRequest { id: 7, keys: true };
    let mut list = pin!(port.lease_time_to_live(Caller::default(), query));
    assert!(poll(&port, &mut list).is_none());
    world.member.handle().peer_input(PeerInput::Messages(vec![both]));
    world.member.turn();
    assert!(poll(&port, &mut put).is_some_and(|answer| answer.is_ok()));
    assert!(poll(&port, &mut delete).is_none(), "only a part is deleted");
    assert!(poll(&port, &mut list).is_none());
    (0..4).for_each(|_| world.step());
    assert_eq!(poll(&port, &mut delete).unwrap().unwrap().deleted, 2_500);
    assert!(poll(&port, &mut list).unwrap().unwrap().keys.is_empty());
}

/// A list keeps all its values in memory until it is sorted.
#[test]
fn lists_are_sorted_by_value_one_after_the_other() {
    let (mut world, all) = with_many_keys();
    let port = world.member.handle().port();
    let request = RangeRequest { sort_target: SortTarget::Value.into(), ..all };
    let mut calls: Vec<_> =
        (0..2).map(|_| Box::pin(port.range(Caller::default(), request.clone()))).collect();
    let mut answered = Vec::new();
    for turn in 0..1_000 {
        calls.retain_mut(|call| {
            let answer = poll(&port, &mut call.as_mut());
            answered.extend(answer.is_some().then_some(turn));
            answer.is_none()
        });
        world.member.turn();
        if world.member.take_jobs(Part::Reader) {
            assert!(!world.member.work(Part::Reader, false));
        }
    }
    assert!(answered.len() == 2 && answered[1] > answered[0] * 3 / 2, "{answered:?}");
}

/// Regression test: a member won a term with the votes of both others before its own vote was durable. After
/// a power loss it won the same term again, with other entries.
#[test]
fn votes_are_requested_after_the_term_is_durable() {
    let mut world = World::new();
    world.settle();
    let term = world.member.figures().unwrap().term;
    let sent = |world: &World| std::mem::take(&mut world.peers.0.lock().unwrap().0);
    let asks = |sent: &[Message]| sent.iter().any(|message| message.kind == MessageKind::Vote);
    for _ in 0..100 {
        world.wait(50);
        world.member.turn();
        let sent = sent(&world);
        assert!(!asks(&sent), "{sent:?}");
        let answers = sent.iter().filter_map(answer).collect();
        world.member.handle().peer_input(PeerInput::Messages(answers));
        if world.member.figures().unwrap().term > term {
            break;
        }
    }
    assert!(world.member.figures().unwrap().term > term, "it campaigns");
    while world.member.take_jobs(Part::Log) {
        assert!(!world.member.work(Part::Log, false));
    }
    world.member.turn();
    let sent = sent(&world);
    assert!(asks(&sent), "{sent:?}");
}

/// Regression test: a stopping leader that loses its leadership, without knowing the new leader, has nothing
/// to do until its timeout. At that time the core ran turns without a pause until its next housekeeping.
#[test]
fn a_stopping_leader_sleeps_until_its_timeout() {
    let mut world =
        World::behind(FakePeers(Arc::default(), Some(Instant::now()), Delay::default()), SimDisk::new(), 0);
    world.lead();
    world.wait(130);
    world.settle();
    world.member.stop();
    world.member.turn();
    let (from, to) = (world.peers.0.lock().unwrap().1[0].id.0, world.own());
    let figures = world.member.figures().unwrap();
    let (term, index, log_term) = (figures.term + 1, figures.last_index, figures.term);
    let vote = Message { kind: MessageKind::Vote, from, to, term, index, log_term, ..Message::default() };
    // The other member was asked to campaign, so it does not wait until the leader is silent.
    let vote = Message { context: b"CampaignTransfer"[..].into(), ..vote };
    world.member.handle().peer_input(PeerInput::Messages(vec![vote]));
    world.member.turn();
    assert_eq!(world.member.figures().unwrap().leader, 0);
    let begun = world.time.now();
    while let Some(due) = world.member.next_wake() {
        assert!(due > world.time.now(), "it wants a turn at once, {:?} after", due.since(begun));
        world.time.set(due, due.0 / 1_000_000);
        world.member.turn();
        assert!(due.since(begun) < 2 * config().request_timeout(), "it stops");
    }
    assert!(world.time.now().since(begun) > config().request_timeout() / 2, "it waited");
}

/// The member has lost its votes and its log, whatever its flags say about joining.
#[test]
fn a_member_that_lost_its_disk_cannot_start_with_its_old_id() {
    let mut world = World::new();
    world.settle();
    let handle = world.member.handle();
    let summary = handle.summary();
    let others = world.peers.0.lock().unwrap().1.clone();
    let own = PeerAddress { id: summary.member_id, urls: vec!["http://a:2380".into()] };
    let members = [vec![own], others].concat();
    for join_existing in [false, true] {
        let start = |started: Vec<MemberId>| {
            let running = RunningCluster { id: summary.cluster_id, members: members.clone(), started };
            let config = Config { join_existing, running_cluster: Some(running), ..config() };
            let peers = Box::new(FakePeers::default());
            Stepped::start(config, Arc::new(SimDisk::new()), ManualClock::default(), |_| Ok(peers))
        };
        let refused = start(vec![summary.member_id]).err().expect("it is known").to_string();
        let wanted = format!("member {} has already been bootstrapped", summary.member_id);
        assert!(refused.starts_with(&wanted), "{refused}");
        assert!(
            start(members[1..].iter().map(|member| member.id).collect()).is_ok(),
            "the other members do not know it"
        );
    }
}

/// A cluster is replaced in place: its members still run at the same addresses, and know each other by other
/// ids.
#[test]
fn a_new_cluster_may_use_the_addresses_of_a_running_one() {
    let old = PeerAddress { id: MemberId(77), urls: vec!["http://a:2380".into()] };
    let running = RunningCluster { id: ClusterId(5), members: vec![old], started: vec![MemberId(77)] };
    let config = Config { running_cluster: Some(running), ..config() };
    let disk = Arc::new(SimDisk::new());
    let begun =
        Stepped::start(config, disk, ManualClock::default(), |_| Ok(Box::new(FakePeers::default()))).unwrap();
    assert_ne!(begun.handle().summary().cluster_id, ClusterId(5));
}

/// The flags still describe the original cluster, in which the member had another id.
#[test]
fn a_readded_member_keeps_its_new_id_while_its_log_is_empty() {
    let mut world = World::new();
    world.settle();
    let (lost, given) = (world.member.handle().summary(), MemberId(77));
    let others = world.peers.0.lock().unwrap().1.clone();
    let own = PeerAddress { id: given, urls: vec!["http://a:2380".into()] };
    let members = [vec![own], others].concat();
    let start = |disk: &SimDisk, join_existing| {
        let running = RunningCluster { id: lost.cluster_id, members: members.clone(), started: Vec::new() };
        let config = Config { join_existing, running_cluster: Some(running), ..config() };
        let disk = Arc::new(disk.clone());
        Stepped::start(config, disk, ManualClock::default(), |_| Ok(Box::new(FakePeers::default())))
    };
    let disk = SimDisk::new();
    assert!(
        start(&disk, false).is_err_and(|error| error.has_lost_log()),
        "it would create the cluster again"
    );
    Note::of(&config(), &disk).add(lost.member_id).unwrap();
    let begun = start(&disk, true).unwrap();
    assert_eq!(begun.handle().summary().member_id, given);
    let disk = disk.kill();
    drop(begun);
    assert_eq!(start(&disk, false).unwrap().handle().summary().member_id, given);
}

/// From distant members, an answer takes longer than the interval after which the request is repeated.
#[test]
fn a_late_answer_confirms_reads_from_before_its_request() {
    let read = || RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let mut world = World::new();
    let (term, own) = (5, world.own());
    let leader = world.follow(term);
    let port = world.member.handle().port();
    let answer = |question: Message| {
        let kind = MessageKind::ReadIndexResp;
        let answer =
            Message { kind, from: leader, to: own, term, entries: question.entries, ..Message::default() };
        PeerInput::Messages(vec![answer])
    };
    let mut first = pin!(port.range(Caller::default(), read()));
    assert!(poll(&port, &mut first).is_none());
    let question = world.take_question();
    world.wait(600);
    let mut later = pin!(port.range(Caller::default(), read()));
    assert!(poll(&port, &mut later).is_none());
    assert_ne!(world.take_question().entries, question.entries, "the request is repeated");
    world.member.handle().peer_input(answer(question));
    let next = world.take_question();
    world.settle();
    assert!(poll(&port, &mut first).is_some_and(|answer| answer.is_ok()));
    assert!(poll(&port, &mut later).is_none(), "it may have seen later writes");
    world.member.handle().peer_input(answer(next));
    world.settle();
    assert!(poll(&port, &mut later).is_some_and(|answer| answer.is_ok()));
}

/// A leader that waits for its quorum may keep a request for longer than a killed member needs to restart,
/// and then answers with the index of that time. The restarted member must not take this for an answer to its
/// own request, because the reader may have seen later writes.
#[test]
fn an_answer_to_a_request_from_before_a_restart_confirms_no_read() {
    let read = || RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let disk = SimDisk::new();
    let (term, mut questions) = (5, Vec::new());
    let mut disks = vec![disk.clone(), disk];
    for (seed, disk) in disks.drain(..).enumerate() {
        let disk = if seed == 0 { disk } else { disk.kill() };
        let mut world = World::on(disk, seed as u64);
        let leader = world.follow(term);
        let port = world.member.handle().port();
        let mut call = pin!(port.range(Caller::default(), read()));
        assert!(poll(&port, &mut call).is_none());
        questions.push(world.take_question());
        let answer = |question: &Message| Message {
            kind: MessageKind::ReadIndexResp,
            from: leader,
            to: world.own(),
            term,
            entries: question.entries.clone(),
            ..Message::default()
        };
        if seed == 0 {
            continue;
        }
        let (old, new) = (answer(&questions[0]), answer(&questions[1]));
        world.member.handle().peer_input(PeerInput::Messages(vec![old]));
        world.settle();
        assert!(poll(&port, &mut call).is_none(), "answered with the index from before the restart");
        world.member.handle().peer_input(PeerInput::Messages(vec![new]));
        world.settle();
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
    }
}

/// Watchers that fall behind with some changes must do so before a later compaction is announced. Otherwise
/// they wait for ever for compacted history, and so do all other watchers that read history.
#[test]
fn watchers_are_notified_before_a_compaction_of_the_same_turn() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let (input, mut output) = port.open_watch(Caller::default());
    let create = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut next = |world: &mut World| -> WatchResponse {
        let mut frame = pin!(output.next());
        assert!(poll(&port, &mut frame).is_none());
        world.settle();
        let frame = poll(&port, &mut frame).unwrap().unwrap().unwrap();
        prost::Message::decode(&[frame.head(), frame.body()].concat()[..]).unwrap()
    };
    assert!(next(&mut world).created);
    let mut put = pin!(port.put(Caller::default(), PutRequest { key: "a".into(), ..PutRequest::default() }));
    let compaction = CompactionRequest { revision: 2, physical: false };
    let mut compact = pin!(port.compact(Caller::default(), compaction));
    assert!(poll(&port, &mut put).is_none() && poll(&port, &mut compact).is_none());
    assert_eq!(next(&mut world).events.len(), 1);
    assert!(poll(&port, &mut compact).is_some_and(|answer| answer.is_ok()));
}

/// Each member raises the alarm for its own file, whichever member accepted the writes, and repeats the
/// proposal if it was lost.
#[test]
fn the_quota_alarm_is_proposed_until_it_is_raised() {
    let full = Config { quota_bytes: Some(1), ..config() };
    let mut world = World::with(full, FakePeers::default(), SimDisk::new());
    let (term, own) = (5, world.own());
    let leader = world.follow(term);
    let index = world.member.figures().unwrap().last_index;
    let put = PutRequest { key: "a".into(), ..PutRequest::default() };
    let request = InternalRaftRequest { put: Some(put.clone()), ..InternalRaftRequest::default() };
    let data = prost::Message::encode_to_vec(&request).into();
    let entries = vec![Entry { term, index: index + 1, data, ..Entry::default() }];
    let (kind, log_term, commit) = (MessageKind::Append, 1, index + 1);
    let append =
        Message { kind, from: leader, to: own, term, log_term, index, commit, entries, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![append]));
    let mut told = 0;
    world.settle_with(&mut |message: &Message| {
        told += usize::from(message.kind == MessageKind::Propose);
        None
    });
    assert_eq!(told, 1, "its proposal goes to the leader, and is lost");
    // That leader is silent now, and this member becomes leader.
    world.wait(10_000);
    world.lead();
    let port = world.member.handle().port();
    let mut refused = pin!(port.put(Caller::default(), put));
    assert!(poll(&port, &mut refused).is_none());
    world.settle();
    assert!(poll(&port, &mut refused).is_some_and(|answer| answer.is_err()));
    let mut alarms = pin!(port.alarm(Caller::default(), AlarmRequest::default()));
    assert!(poll(&port, &mut alarms).is_none());
    world.settle();
    assert_eq!(poll(&port, &mut alarms).unwrap().unwrap().alarms.len(), 1);
}

/// Regression test: an entry fails when it needs a value that the disk cannot read. Its first writes are then
/// in the state, but a read that arrives in the same turn must not return them.
#[test]
fn no_read_returns_part_of_a_failed_entry() {
    let uncached = |seed| Config { backend_cache_bytes: 0, strict_reconfig_check: false, seed, ..config() };
    let caller = Caller::default;
    let value = b"a value that becomes unreadable";
    let put = |key: &'static str| PutRequest { key: key.into(), ..PutRequest::default() };
    let disk = SimDisk::new();
    {
        let mut world = World::with(uncached(0), FakePeers::default(), disk.clone());
        world.lead();
        let port = world.member.handle().port();
        let mut stored = pin!(port.put(caller(), PutRequest { value: value[..].into(), ..put("old") }));
        assert!(poll(&port, &mut stored).is_none());
        world.settle();
        assert!(poll(&port, &mut stored).is_some_and(|answer| answer.is_ok()));
        // The hash makes the member write the value to the file.
        let mut hash = pin!(port.hash(caller(), HashRequest {}));
        assert!(poll(&port, &mut hash).is_none());
        world.settle();
        assert!(poll(&port, &mut hash).is_some_and(|answer| answer.is_ok()));
    }
    // After the restart, the value is only on the disk.
    let disk = disk.kill();
    let mut world = World::with(uncached(1), FakePeers::default(), disk.clone());
    world.lead();
    let path = Path::new("/data/member/snap/db");
    let file = disk.contents(path).unwrap();
    let places: Vec<usize> = (0..file.len()).filter(|&at| file[at..].starts_with(value)).collect();
    assert!(!places.is_empty());
    places.iter().for_each(|&at| disk.break_sector(path, at as u64).unwrap());

    // Entries wait behind a membership change until the log has stored that it is committed.
    let port = world.member.handle().port();
    let learner = MemberAddRequest { peer_ur_ls: vec!["http://d:2380".into()], is_learner: true };
    let mut add = pin!(port.member_add(caller(), learner));
    let writes = [put("new"), PutRequest { ignore_value: true, ..put("old") }];
    let success = writes.map(|put| RequestOp { request: Some(Request::RequestPut(put)) }).to_vec();
    let mut txn = pin!(port.txn(caller(), TxnRequest { success, ..TxnRequest::default() }));
    assert!(poll(&port, &mut add).is_none() && poll(&port, &mut txn).is_none());
    for _ in 0..20 {
        let read = RangeRequest { key: "new".into(), serializable: true, ..RangeRequest::default() };
        let mut read = pin!(port.range(caller(), read));
        assert!(poll(&port, &mut read).is_none());
        world.member.turn();
        match poll(&port, &mut read) {
            Some(Ok(reply)) => assert_eq!(reply.count(), 0, "a part of the transaction"),
            Some(Err(error)) => return assert_eq!(error, Error::Stopped),
            None => {}
        }
        while world.member.take_jobs(Part::Log) {
            assert!(!world.member.work(Part::Log, false));
        }
        let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
        let answers = sent.iter().filter_map(answer).collect();
        world.member.handle().peer_input(PeerInput::Messages(answers));
    }
    panic!("the transaction has not failed");
}

/// Puts values of this size, while the clock stands still, so that no timer fires.
fn put_at_once(world: &mut World, count: usize, bytes: usize) {
    let port = world.member.handle().port();
    for _ in 0..count {
        let request =
            PutRequest { key: "k".into(), value: vec![b'v'; bytes].into(), ..PutRequest::default() };
        let mut call = pin!(port.put(Caller::default(), request));
        assert_eq!(poll(&port, &mut call), None);
        world.settle();
        poll(&port, &mut call).unwrap().unwrap();
    }
}

#[test]
fn large_values_are_committed_before_the_interval_ends() {
    for (backend_batch_limit, is_committed) in [(10_000, true), (100_000, false)] {
        let disk = SimDisk::new();
        let config = Config { backend_batch_limit, ..config() };
        let mut world = World::with(config, FakePeers::default(), disk.clone());
        world.lead();
        let has_grown = || disk.contents(Path::new("/data/member/snap/db")).unwrap().len() > 1 << 20;
        put_at_once(&mut world, 3, 600 << 10);
        assert!(!has_grown());
        put_at_once(&mut world, 1, 600 << 10);
        assert_eq!(has_grown(), is_committed, "with a limit of {backend_batch_limit}");
    }
}

#[test]
fn a_log_that_grows_fast_is_purged_without_the_timer() {
    let disk = SimDisk::new();
    let config = Config { segment_bytes: 8 << 10, snapshot_count: 10, wals_max: 5, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    put_at_once(&mut world, 200, 1 << 10);
    let files = disk.list(Path::new("/data/member/wal")).unwrap();
    let segments = files.iter().filter(|file| file.name.ends_with(".wal")).count();
    // 25 were written, less than two of them since the last snapshot.
    assert!((5..=7).contains(&segments), "{files:?}");
}
