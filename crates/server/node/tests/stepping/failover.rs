//! A lost leader, writes that were on their way to it, slow disks, and members that cannot serve.

use std::{
    future::Future,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use consensus::{Message, MessageKind};
use node::{Caller, Error, Outage, PeerInput, Port, stepping::Part};
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, PutResponse, RangeRequest};
use types::{MemberId, raft::Entry};
use vfs::SimDisk;

use crate::stepping::{Delay, FakePeers, World, answer, poll};

const TERM: u64 = 5;

/// The member follows `leader`, and has applied an entry of its term.
struct Follower {
    world: World,
    leader: u64,
    other: u64,
    /// The term of its last entry.
    log_term: u64,
}

impl Follower {
    /// The other members announce fast failover if `announced`.
    fn new(announced: bool) -> Follower {
        Follower::of(0, announced)
    }

    /// Like `new`, but `position` selects which of the two other members leads.
    fn of(position: usize, announced: bool) -> Follower {
        let peers = FakePeers(Arc::default(), announced.then(Instant::now), Delay::default(), Arc::default());
        let mut world = World::behind(peers, SimDisk::new(), 0);
        world.settle();
        let others = world.peers.0.lock().unwrap().1.clone();
        let mut follower =
            Follower { world, leader: others[position].id.0, other: others[1 - position].id.0, log_term: 1 };
        follower.append(follower.leader, TERM, vec![Entry::default()]);
        follower.pass(100, true);
        follower.world.settle();
        follower
    }

    /// Whether this member's turn comes before the other follower's.
    fn is_first(&self) -> bool {
        self.world.own().wrapping_sub(self.leader) < self.other.wrapping_sub(self.leader)
    }

    fn first(first: bool) -> Follower {
        (0..2)
            .map(|position| Follower::of(position, true))
            .find(|follower| follower.is_first() == first)
            .unwrap()
    }

    fn receive(&mut self, message: Message) {
        let message = Message { to: self.world.own(), ..message };
        self.world.member.handle().peer_input(PeerInput::Messages(vec![message]));
        self.world.member.turn();
    }

    /// The leader `from` sends entries that are committed already.
    fn append(&mut self, from: u64, term: u64, mut entries: Vec<Entry>) {
        let index = self.world.member.figures().unwrap().last_index;
        for (index, entry) in (index + 1..).zip(&mut entries) {
            (entry.index, entry.term) = (index, term);
        }
        let commit = index + entries.len() as u64;
        let log_term = std::mem::replace(&mut self.log_term, term);
        let kind = MessageKind::Append;
        self.receive(Message { kind, from, term, index, log_term, entries, commit, ..Message::default() });
    }

    /// The other follower asks for a pre-vote, with `more` entries than this member.
    fn rival(&mut self, more: i64) {
        let index = self.world.member.figures().unwrap().last_index.saturating_add_signed(more);
        let kind = MessageKind::PreVote;
        let from = self.other;
        let log_term = if more < 0 { 1 } else { TERM };
        self.receive(Message { kind, from, term: TERM + 1, index, log_term, ..Message::default() });
    }

    fn leader_refuses(&mut self) {
        self.world.member.handle().peer_input(PeerInput::Refused(MemberId(self.leader)));
        self.world.member.turn();
    }

    /// The messages of this kind since the last call, after the disk has finished. Nobody answers.
    fn sent(&mut self, kind: MessageKind) -> Vec<Message> {
        let mut sent = Vec::new();
        self.world.settle_with(&mut |message| {
            sent.extend((message.kind == kind).then(|| message.clone()));
            None
        });
        sent
    }

    /// Lets time pass until the member asks for pre-votes. Returns the elapsed milliseconds.
    fn until_campaign(&mut self) -> u64 {
        let campaigns = |_: &u64| {
            let campaigns = !self.sent(MessageKind::PreVote).is_empty();
            self.world.wait(5);
            campaigns
        };
        (0..3000).step_by(5).find(campaigns).unwrap()
    }

    /// Lets time pass, while no disk I/O completes. The leader sends heartbeats if `hears` is set.
    fn pass(&mut self, millis: u64, hears: bool) {
        for _ in 0..millis / 100 {
            self.world.wait(100);
            if hears {
                let kind = MessageKind::Heartbeat;
                let from = self.leader;
                self.receive(Message { kind, from, term: TERM, ..Message::default() });
            }
            self.world.member.turn();
        }
    }

    /// A tick passes, and the leader's heartbeat says which numbers it has closed.
    fn receipt(&mut self, closed: u64, last_index: u64) {
        self.world.wait(100);
        let (kind, from) = (MessageKind::Heartbeat, self.leader);
        self.receive(Message {
            kind,
            from,
            term: TERM,
            reject_hint: closed + 1,
            log_term: last_index,
            ..Message::default()
        });
    }

    fn outage(&self) -> Option<Outage> {
        self.world.member.handle().summary().outages().current()
    }

    /// Runs one turn without waiting for the disk, and returns the last forwarded proposal.
    fn forwarded(&mut self) -> Option<Message> {
        self.world.member.turn();
        let sent = std::mem::take(&mut self.world.peers.0.lock().unwrap().0);
        sent.into_iter().rfind(|message| message.kind == MessageKind::Propose)
    }
}

fn put(port: &Port, bytes: usize) -> impl Future<Output = Result<PutResponse, Error>> {
    let request = PutRequest { key: "k".into(), value: vec![b'v'; bytes].into(), ..PutRequest::default() };
    port.put(Caller::default(), request)
}

fn put_as(
    port: &Port,
    caller: Caller,
    value: &'static str,
) -> impl Future<Output = Result<PutResponse, Error>> {
    port.put(caller, PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() })
}

/// The values of the puts in a proposal.
fn values(proposal: &Message) -> Vec<String> {
    let puts = proposal
        .entries
        .iter()
        .filter_map(|entry| proto::decode::<InternalRaftRequest>(entry.data.clone()).ok()?.put);
    puts.map(|put| String::from_utf8_lossy(&put.value).into_owned()).collect()
}

/// Whether a proposal contains a put of [`put`], and not only the member's attributes.
fn has_put(proposal: &Message) -> bool {
    proposal.entries.iter().any(|entry| entry.data.windows(8).any(|bytes| bytes == b"vvvvvvvv"))
}

#[test]
fn followers_campaign_in_turn_when_the_leader_refuses_connections() {
    for (first, millis) in [(true, 0), (false, 25)] {
        let mut follower = Follower::first(first);
        follower.leader_refuses();
        assert_eq!(follower.until_campaign(), millis);
        assert_eq!(follower.world.member.figures().unwrap().term, TERM, "a pre-vote begins no term");
    }
}

/// An etcd leader keeps renewing leases, because it relies on its followers to wait.
#[test]
fn a_leader_that_announces_nothing_is_given_up_only_after_its_silence() {
    let mut follower = Follower::new(false);
    follower.leader_refuses();
    assert_eq!(follower.until_campaign(), 1150);
}

#[test]
fn the_refusal_of_a_follower_changes_nothing() {
    let mut follower = Follower::first(true);
    follower.world.member.handle().peer_input(PeerInput::Refused(MemberId(follower.other)));
    assert_eq!(follower.until_campaign(), 1150);
}

#[test]
fn a_pause_of_the_member_itself_is_no_silence_of_the_leader() {
    let mut follower = Follower::first(true);
    follower.world.wait(10_000);
    assert_eq!(follower.until_campaign(), 850);
}

#[test]
fn a_leader_that_has_paused_before_gets_more_time() {
    // In the third case, the follower gives up on the leader during the pause. In the fourth, the pause is so long that
    // it is ignored and the timeout is not extended.
    for (pause, millis) in [(300, 1150), (500, 1900), (1400, 1900), (2100, 1150)] {
        let mut follower = Follower::first(true);
        follower.pass(pause, false);
        follower.pass(100, true);
        follower.sent(MessageKind::PreVote);
        assert_eq!(follower.until_campaign(), millis, "{pause}");
    }
    let mut follower = Follower::first(true);
    follower.pass(500, false);
    for _ in 0..601 {
        follower.pass(1000, true);
        follower.sent(MessageKind::PreVote);
    }
    assert_eq!(follower.until_campaign(), 1150, "patience ends");
}

#[test]
fn a_pre_vote_that_came_before_the_evidence_is_answered_after_it() {
    let mut follower = Follower::first(false);
    follower.rival(0);
    assert_eq!(follower.sent(MessageKind::PreVoteResp), [], "the leader is still trusted");
    follower.leader_refuses();
    let answers = follower.sent(MessageKind::PreVoteResp);
    assert!(matches!(&answers[..], [grant] if !grant.reject), "{answers:?}");
    assert_eq!(follower.until_campaign(), 225, "it leaves the election to the other");
}

#[test]
fn the_better_log_campaigns_first() {
    let mut follower = Follower::first(false);
    follower.leader_refuses();
    follower.rival(-1);
    assert_eq!(follower.until_campaign(), 0);
}

#[test]
fn of_two_campaigns_at_once_only_one_goes_on() {
    for (first, more, goes_on) in [(true, 0, true), (false, 0, false), (true, 1, false), (false, -1, true)] {
        let mut follower = Follower::first(first);
        follower.leader_refuses();
        follower.until_campaign();
        follower.rival(more);
        follower.sent(MessageKind::PreVote);
        let kind = MessageKind::PreVoteResp;
        let from = follower.other;
        follower.receive(Message { kind, from, term: TERM + 1, ..Message::default() });
        assert_eq!(!follower.sent(MessageKind::Vote).is_empty(), goes_on, "{first} {more}");
    }
}

#[test]
fn a_lost_write_is_proposed_again_once_the_next_term_is_applied() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let mut call = pin!(put(&port, 8));
    assert_eq!(poll(&port, &mut call), None);
    let first = follower.forwarded().filter(has_put).unwrap();
    assert_eq!((first.to, first.term), (follower.leader, TERM));

    let kind = MessageKind::Heartbeat;
    let from = follower.other;
    follower.receive(Message { kind, from, term: TERM + 1, ..Message::default() });
    assert_eq!(follower.forwarded().filter(has_put), None, "the new leader may have it");
    follower.append(from, TERM + 1, vec![Entry::default()]);
    let second = follower.forwarded().unwrap();
    assert_eq!((second.to, second.term, &second.entries), (from, TERM + 1, &first.entries));
    follower.append(from, TERM + 1, second.entries);
    assert_eq!(poll(&port, &mut call).unwrap().unwrap().header.unwrap().revision, 2);
}

#[test]
fn a_write_for_a_leader_that_may_pass_it_on_fails_with_its_term() {
    let mut follower = Follower::new(false);
    let port = follower.world.member.handle().port();
    let mut call = pin!(put(&port, 8));
    assert_eq!(poll(&port, &mut call), None);
    assert_eq!(follower.forwarded().filter(has_put).unwrap().term, 0);
    follower.append(follower.other, TERM + 1, vec![Entry::default()]);
    follower.pass(100, false);
    assert_eq!(poll(&port, &mut call), Some(Err(Error::TimeoutLeaderFailure)));
    assert_eq!(follower.forwarded().filter(has_put), None);
}

#[test]
fn a_proposal_of_another_term_is_neither_appended_nor_passed_on() {
    let mut world = World::new();
    world.lead();
    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let to = world.own();
    let before = world.member.figures().unwrap();
    let kind = MessageKind::Propose;
    let entries = vec![Entry::default()];
    let proposal = |term| Message { kind, from, to, term, entries: entries.clone(), ..Message::default() };
    for (term, taken) in [(before.term - 1, 0), (before.term + 1, 0), (before.term, 1), (0, 2)] {
        world.member.handle().peer_input(PeerInput::Messages(vec![proposal(term)]));
        world.settle_with(&mut answer);
        let after = world.member.figures().unwrap();
        assert_eq!((after.term, after.last_index), (before.term, before.last_index + taken), "{term}");
    }

    let mut follower = Follower::new(true);
    for (term, is_passed_on) in [(TERM - 1, false), (TERM, false), (0, true)] {
        follower.receive(Message { from: follower.other, ..proposal(term) });
        assert_eq!(follower.forwarded().is_some(), is_passed_on, "{term}");
    }
}

#[test]
fn without_a_leader_only_callers_that_ask_for_it_are_refused() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let impatient = || Caller { fails_fast: true, ..Caller::default() };
    let get = |caller, serializable| {
        let request = RangeRequest { key: "k".into(), serializable, ..RangeRequest::default() };
        async { port.range(caller, request).await.map(drop) }
    };
    let mut sent = pin!(put_as(&port, impatient(), "sent"));
    let mut read = pin!(get(Caller::default(), false));
    let mut impatient_read = pin!(get(impatient(), false));
    assert!(
        poll(&port, &mut sent).is_none()
            && poll(&port, &mut read).or(poll(&port, &mut impatient_read)).is_none()
    );
    follower.pass(2100, false);
    let mut queued = pin!(put_as(&port, Caller::default(), "queued"));
    let mut refused = pin!(put_as(&port, impatient(), "refused"));
    assert_eq!((poll(&port, &mut queued), poll(&port, &mut refused), follower.outage()), (None, None, None));
    follower.pass(100, false);
    assert_eq!(follower.outage(), Some(Outage::NoLeader));
    assert_eq!(poll(&port, &mut refused), Some(Err(Error::NoLeader)));
    assert_eq!(poll(&port, &mut impatient_read), Some(Err(Error::NoLeader)));

    let mut late = pin!(put_as(&port, Caller::default(), "late"));
    let mut refused = pin!(put_as(&port, impatient(), "refused"));
    let mut stale = pin!(get(impatient(), true));
    assert!(
        poll(&port, &mut late).or(poll(&port, &mut refused)).is_none() && poll(&port, &mut stale).is_none()
    );
    follower.pass(4000, false);
    assert_eq!(
        (poll(&port, &mut refused), poll(&port, &mut stale)),
        (Some(Err(Error::NoLeader)), Some(Ok(())))
    );
    assert_eq!((poll(&port, &mut sent), poll(&port, &mut read)), (None, None));

    follower.forwarded();
    follower.pass(100, true);
    assert_eq!(follower.outage(), None);
    // The member also publishes its attributes again.
    let sent = follower.sent(MessageKind::Propose);
    let proposal = sent.into_iter().find(|proposal| !values(proposal).is_empty()).unwrap();
    assert_eq!(values(&proposal), ["queued", "late"]);
    follower.append(follower.leader, TERM, proposal.entries);
    assert!(poll(&port, &mut queued).unwrap().is_ok() && poll(&port, &mut late).unwrap().is_ok());
}

#[test]
fn nothing_is_proposed_for_a_client_that_has_left() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let soon = follower.world.time.instant(follower.world.time.now()) + Duration::from_millis(1400);
    let begin = |value, deadline| {
        let mut call = Box::pin(put_as(&port, Caller { deadline, ..Caller::default() }, value));
        assert_eq!(poll(&port, &mut call.as_mut()), None);
        call
    };
    let (cancelled, mut late) = (begin("sent, cancelled", None), begin("sent, late", Some(soon)));
    assert_eq!(values(&follower.forwarded().unwrap()), ["sent, cancelled", "sent, late"]);
    follower.pass(1300, false);
    let queued = (begin("queued, cancelled", None), begin("queued, late", Some(soon)));
    let _waiting = begin("waiting", Some(soon + Duration::from_secs(1)));
    drop((cancelled, queued.0));
    assert_eq!(poll(&port, &mut late.as_mut()), None);
    follower.pass(100, false);
    follower.append(follower.other, TERM + 1, vec![Entry::default()]);
    let sent = follower.sent(MessageKind::Propose);
    assert_eq!(sent.iter().flat_map(values).collect::<Vec<_>>(), ["waiting"]);
    assert_eq!(poll(&port, &mut late.as_mut()), Some(Err(Error::Unproposed)));
}

#[test]
fn a_write_that_has_not_reached_the_leader_is_proposed_again_after_its_receipt() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let last_index = follower.world.member.figures().unwrap().last_index;
    // The leader has closed the numbers of this member's last run.
    follower.receipt(40, last_index);
    let mut lost = pin!(put_as(&port, Caller::default(), "lost"));
    assert_eq!(poll(&port, &mut lost), None);
    assert_eq!(follower.forwarded().unwrap().index, 41);
    let mut arrived = pin!(put_as(&port, Caller::default(), "arrived"));
    assert_eq!(poll(&port, &mut arrived), None);
    let second = follower.forwarded().unwrap();
    let mut open = pin!(put_as(&port, Caller::default(), "open"));
    assert_eq!(poll(&port, &mut open), None);
    follower.forwarded();

    follower.receipt(40, last_index);
    assert_eq!(follower.sent(MessageKind::HeartbeatResp)[0].index, 43);
    for _ in 0..3 {
        follower.receipt(42, last_index + 1);
        assert_eq!(follower.sent(MessageKind::Propose), [], "the leader's last entry may be any of them");
    }
    follower.append(follower.leader, TERM, second.entries);
    assert!(poll(&port, &mut arrived).unwrap().is_ok());
    follower.receipt(42, last_index + 1);
    let again = follower.forwarded().unwrap();
    assert_eq!((again.index, values(&again)), (44, vec!["lost".to_owned()]));
}

#[test]
fn a_starting_member_soon_repeats_its_attributes_and_any_attempt_counts() {
    let mut follower = Follower::new(true);
    let last_index = follower.world.member.figures().unwrap().last_index;
    let mut attempts = |ticks, last_index| {
        let tick = |_| {
            follower.receipt(0, last_index);
            follower.sent(MessageKind::Propose)
        };
        (0..ticks).flat_map(tick).collect::<Vec<_>>()
    };
    let mut sent = attempts(10, last_index);
    assert_eq!(sent.len(), 2);
    assert_eq!(attempts(20, last_index + 1), [], "the leader's last entry may be one of them");
    assert!(!follower.world.member.take_published());
    follower.append(follower.leader, TERM, sent.remove(0).entries);
    assert!(follower.world.member.take_published());
}

#[test]
fn a_leader_takes_no_proposal_with_a_closed_number() {
    let mut world = World::new();
    world.lead();
    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let (to, before) = (world.own(), world.member.figures().unwrap());
    let (proposal, response) = (MessageKind::Propose, MessageKind::HeartbeatResp);
    // The fake followers echo the index of a heartbeat, which closes the lowest numbers.
    let steps = [
        (proposal, 102, 1),
        (proposal, 101, 1),
        (proposal, 102, 1),
        (response, 105, 1),
        (proposal, 104, 1),
        (proposal, 106, 2),
    ];
    for (kind, index, taken) in steps {
        let entries = vec![Entry::default(); usize::from(kind == proposal)];
        let message = Message { kind, from, to, term: before.term, index, entries, ..Message::default() };
        world.member.handle().peer_input(PeerInput::Messages(vec![message]));
        world.settle();
        assert_eq!(world.member.figures().unwrap().last_index, before.last_index + taken, "{kind} {index}");
    }
    world.wait(100);
    world.member.turn();
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    let heartbeat =
        sent.iter().find(|message| message.kind == MessageKind::Heartbeat && message.to == from).unwrap();
    assert_eq!((heartbeat.reject_hint, heartbeat.log_term), (107, before.last_index + 2));
}

/// The leader's disk hangs. One follower stores entries at once, and the other after a delay.
#[test]
fn a_stalled_leader_gives_way_only_to_a_quorum_that_is_much_faster() {
    // The follower's delay, the ticks at which its disk and the leader's return, and whether the leader gives way.
    let cases =
        [(0, 0, 99, true), (15, 0, 99, false), (0, 99, 99, false), (0, 20, 99, true), (0, 20, 28, false)];
    for case @ (delay_ticks, follower_returns, leader_returns, gives_way) in cases {
        let mut world = World::new();
        world.lead();
        let port = world.member.handle().port();
        let slow = world.peers.0.lock().unwrap().1[0].id.0;
        let mut held = Vec::new();
        let mut calls = Vec::new();
        let mut has_given_way = false;
        for tick in 0..50 {
            let mut call = Box::pin(put(&port, 8));
            assert_eq!(poll(&port, &mut call.as_mut()), None);
            calls.push(call);
            world.settle_parts(if tick < leader_returns { &[] } else { &Part::ALL }, &mut |message| {
                has_given_way |= message.kind == MessageKind::TimeoutNow;
                if message.kind != MessageKind::Append || message.to != slow {
                    return answer(message);
                }
                let at = i32::max(tick + delay_ticks, follower_returns);
                held.extend(answer(message).map(|response| (at, response)));
                None
            });
            let due = held.extract_if(.., |(at, _)| *at <= tick).map(|(_, response)| response).collect();
            world.member.handle().peer_input(PeerInput::Messages(due));
            world.member.turn();
            world.wait(100);
        }
        assert_eq!((has_given_way, world.leads()), (gives_way, !gives_way), "{case:?}");
    }
}

#[test]
fn a_stalled_disk_is_outvoted_up_to_a_bound() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let mut answered = 0;
    let mut call = Box::pin(put(&port, 1 << 20));
    loop {
        assert_eq!(poll(&port, &mut call.as_mut()), None);
        let proposal = follower.forwarded().unwrap();
        follower.append(follower.leader, TERM, proposal.entries);
        let Some(answer) = poll(&port, &mut call.as_mut()) else { break };
        answered += 1;
        assert!(answer.is_ok() && answered <= 64, "{answered}: {answer:?}");
        assert!(!follower.world.member.take_jobs(Part::Backend), "the database must not be ahead of the log");
        call = Box::pin(put(&port, 1 << 20));
    }
    assert!(answered >= 60, "only {answered} MiB were served from memory");
    follower.pass(2300, true);
    assert_eq!(follower.outage(), Some(Outage::StalledDisk));
    assert_eq!(poll(&port, &mut call.as_mut()), None);

    follower.world.settle_parts(&[Part::Log], &mut answer);
    let figures = follower.world.member.figures().unwrap();
    assert_eq!((follower.outage(), figures.applied), (None, figures.commit));
    assert!(poll(&port, &mut call.as_mut()).unwrap().is_ok());
}
