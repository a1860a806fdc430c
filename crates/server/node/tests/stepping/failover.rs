//! A lost leader, writes that were on their way to it, slow disks, and members that cannot serve.

use std::{future::Future, pin::pin, sync::Arc, time::Instant};

use consensus::{Message, MessageKind};
use node::{Caller, Error, Outage, PeerInput, Port, stepping::Part};
use proto::etcdserverpb::{PutRequest, PutResponse, RangeRequest};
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
        let peers = FakePeers(Arc::default(), announced.then(Instant::now), Delay::default());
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
fn a_member_without_a_leader_refuses_calls_until_it_has_one() {
    let mut follower = Follower::new(true);
    let port = follower.world.member.handle().port();
    let get = |serializable| {
        let request = RangeRequest { key: "k".into(), serializable, ..RangeRequest::default() };
        async { port.range(Caller::default(), request).await.map(drop) }
    };
    let mut sent = pin!(put(&port, 8));
    let mut read = pin!(get(false));
    assert_eq!((poll(&port, &mut sent), poll(&port, &mut read)), (None, None));
    follower.pass(2100, false);
    let mut queued = pin!(put(&port, 8));
    assert_eq!((poll(&port, &mut sent), poll(&port, &mut queued), follower.outage()), (None, None, None));
    follower.pass(100, false);
    assert_eq!(follower.outage(), Some(Outage::NoLeader));
    assert_eq!(poll(&port, &mut sent), Some(Err(Error::TimeoutConnectionLost)), "it may be applied");
    assert_eq!(poll(&port, &mut queued), Some(Err(Error::NoLeader)));
    assert_eq!(poll(&port, &mut read), Some(Err(Error::NoLeader)));

    let mut write = pin!(put(&port, 8));
    let mut read = pin!(get(false));
    let mut stale = pin!(get(true));
    assert!(
        poll(&port, &mut write).is_none() && poll(&port, &mut read).or(poll(&port, &mut stale)).is_none()
    );
    follower.forwarded();
    assert_eq!(poll(&port, &mut write), Some(Err(Error::NoLeader)));
    assert_eq!((poll(&port, &mut read), poll(&port, &mut stale)), (Some(Err(Error::NoLeader)), Some(Ok(()))));

    follower.pass(100, true);
    assert_eq!(follower.outage(), None);
    assert_eq!(follower.forwarded().filter(has_put), None, "refused writes are not proposed");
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
    assert_eq!(poll(&port, &mut call.as_mut()), Some(Err(Error::Timeout)));

    follower.world.settle_parts(&[Part::Log], &mut answer);
    let figures = follower.world.member.figures().unwrap();
    assert_eq!((follower.outage(), figures.applied), (None, figures.commit));
}
