//! One member that runs in steps, while the test plays the other members. For behaviour that depends on the
//! order of events within one turn.

mod apply;
mod catch_up;
mod checkpoints;
mod databases;
mod elections;
mod encryption;
mod failover;
mod kept_log;
mod large;
mod leases;
mod persistence;
mod preference;
mod quotas;
mod reads;
mod slow_database;

use std::{
    future::Future,
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
    time::Instant,
};

use consensus::{Message, MessageKind};
use node::{
    Caller, Config, PeerAddress, PeerInput, Peers, Port, SnapshotImage, Standing,
    stepping::{ManualClock, Part, Stepped},
};
use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest};
use types::{MemberId, Moment};
use vfs::SimDisk;

/// Records the messages of the member, and their receivers.
#[derive(Clone, Default)]
struct FakePeers(Arc<Mutex<(Vec<Message>, Vec<PeerAddress>)>>, Option<Instant>, Delay, SharedStanding);

/// The standing of all other members.
type SharedStanding = Arc<Mutex<Option<Standing>>>;

/// A clock, and the time to set it to when the next messages are sent.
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

    fn fails_over(&self, _: MemberId) -> bool {
        self.1.is_some()
    }

    fn standing(&self, _: MemberId) -> Option<Standing> {
        *self.3.lock().unwrap()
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
    let from = message.to;
    let to = message.from;
    let term = message.term;
    Some(Message { kind, from, to, term, index, context: message.context.clone(), ..Message::default() })
}

fn config() -> Config {
    Config {
        initial_cluster: "a=http://a:2380,b=http://b:2380,c=http://c:2380".into(),
        advertise_peer_urls: vec!["http://a:2380".into()],
        reserve_bytes: 0,
        backend_batch_age: std::time::Duration::from_millis(100),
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

    /// Runs only these workers, while the other workers do not start their jobs.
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

    /// Runs one turn, then all workers. The other members answer as usual, and the next turn gets their answers.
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

    /// Gets the other members to confirm this member's leadership, so that the next renewals need no confirmation.
    fn confirm(&mut self, port: &Port) {
        let mut call = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
        assert_eq!(poll(port, &mut call), None);
        self.settle();
        assert!(poll(port, &mut call).unwrap().unwrap().ttl > 0);
    }

    fn leads(&self) -> bool {
        self.member.figures().unwrap().leader == self.member.handle().summary().member_id.0
    }
}

/// Delivers pending messages, then checks whether the call has ended.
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
