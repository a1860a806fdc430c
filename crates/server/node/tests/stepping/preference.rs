//! The choice of the leader by priorities and round trips.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use consensus::{Message, MessageKind};
use node::{
    PeerAddress, PeerInput, Peers, SnapshotImage, Standing,
    stepping::{ManualClock, Stepped},
};
use types::{MemberId, Moment};
use vfs::SimDisk;

use crate::stepping::{FakePeers, World, answer, config};

const TERM: u64 = 5;

#[derive(Default)]
struct Known {
    own: MemberId,
    standings: BTreeMap<MemberId, Standing>,
    round_trips: BTreeMap<MemberId, Duration>,
}

/// Other members with standings, which have always been connected.
struct RankedPeers {
    inner: FakePeers,
    since: Instant,
    known: Arc<Mutex<Known>>,
}

impl Peers for RankedPeers {
    fn send(&mut self, messages: Vec<Message>) {
        self.inner.send(messages);
    }

    fn send_snapshot(&mut self, message: Message, file: SnapshotImage) {
        self.inner.send_snapshot(message, file);
    }

    fn set_peers(&mut self, others: Vec<PeerAddress>) {
        self.inner.set_peers(others);
    }

    fn active_since(&self, _: MemberId) -> Option<Instant> {
        Some(self.since)
    }

    fn fails_over(&self, _: MemberId) -> bool {
        true
    }

    fn round_trip(&self, id: MemberId) -> Option<Duration> {
        self.known.lock().unwrap().round_trips.get(&id).copied()
    }

    fn announce(&self, standing: Standing) {
        let known = &mut *self.known.lock().unwrap();
        known.standings.insert(known.own, standing);
    }

    fn standing(&self, id: MemberId) -> Option<Standing> {
        self.known.lock().unwrap().standings.get(&id).copied()
    }
}

/// The member has priority 0, and follows `old`.
struct Trio {
    world: World,
    known: Arc<Mutex<Known>>,
    old: u64,
    other: u64,
}

impl Trio {
    /// The member is `distance` milliseconds from both others. `old` is the index of the one that leads.
    fn new(old: usize, distance: u64) -> Trio {
        let time = ManualClock::default();
        let peers = FakePeers::default();
        let known = Arc::<Mutex<Known>>::default();
        let transport =
            RankedPeers { inner: peers.clone(), since: time.instant(Moment(0)), known: Arc::clone(&known) };
        let member =
            Stepped::start(config(), Arc::new(SimDisk::new()), time.clone(), |_| Ok(Box::new(transport)))
                .unwrap();
        let mut world = World { member, peers, time };
        world.settle();
        let others: Vec<MemberId> = world.peers.0.lock().unwrap().1.iter().map(|other| other.id).collect();
        *known.lock().unwrap() = Known {
            own: MemberId(world.own()),
            standings: BTreeMap::new(),
            round_trips: others.iter().map(|id| (*id, Duration::from_millis(distance))).collect(),
        };
        let mut trio = Trio { world, known, old: others[old].0, other: others[1 - old].0 };
        trio.rank(trio.old, 0, distance);
        trio.rank(trio.other, 0, distance);
        trio.receive_from_old(MessageKind::Heartbeat, "");
        trio.world.wait(100);
        trio.world.settle();
        trio
    }

    fn rank(&self, id: u64, priority: i64, distance: u64) {
        let standing =
            Standing { priority, quorum_round_trip: Some(Duration::from_millis(distance)), is_fit: true };
        self.known.lock().unwrap().standings.insert(MemberId(id), standing);
    }

    fn receive_from_old(&mut self, kind: MessageKind, context: &'static str) {
        let message = Message {
            kind,
            from: self.old,
            to: self.world.own(),
            term: TERM,
            context: context.into(),
            ..Message::default()
        };
        self.world.member.handle().peer_input(PeerInput::Messages(vec![message]));
        self.world.settle();
    }

    fn take_over(&mut self, cause: &'static str) {
        self.receive_from_old(MessageKind::TimeoutNow, cause);
        assert!(self.world.leads());
    }

    /// Runs until the member sends a message of this kind, for at most `limit` milliseconds. Returns its receiver and the
    /// time that has passed. Member `silent` does not answer.
    fn until(&mut self, kind: MessageKind, step: u64, limit: u64, silent: u64) -> Option<(u64, u64)> {
        (0..=limit / step).find_map(|steps| {
            let mut receiver = None;
            self.world.settle_with(&mut |message| {
                receiver = receiver.or((message.kind == kind).then_some(message.to));
                answer(message).filter(|_| message.to != silent)
            });
            self.world.wait(step);
            Some((receiver?, steps * step))
        })
    }

    /// Runs the member's next turn, in which `other` asks for pre-votes and votes at the same moment. Returns whether the
    /// member has gone on to ask for votes.
    fn insists_against_rival(&mut self) -> bool {
        let handle = self.world.member.handle();
        let mut asked = Vec::new();
        for _ in 0..100 {
            self.world.settle_with(&mut |message| {
                if message.to != self.other
                    || !matches!(message.kind, MessageKind::PreVote | MessageKind::Vote)
                {
                    return None;
                }
                asked.push(message.kind);
                let crossing = Message { from: message.to, to: message.from, ..message.clone() };
                handle.peer_input(PeerInput::Messages(vec![crossing]));
                answer(message).filter(|_| message.kind == MessageKind::PreVote)
            });
            if !asked.is_empty() {
                return asked.contains(&MessageKind::Vote);
            }
            self.world.wait(5);
        }
        panic!("the member takes no turn");
    }

    /// The receiver of the next hand-over, which ignores it, and the whole seconds until then.
    fn hand_over(&mut self, seconds_max: u64) -> Option<(u64, u64)> {
        self.until(MessageKind::TimeoutNow, 100, seconds_max * 1000, 0)
            .map(|(to, millis)| (to, millis / 1000))
    }
}

#[test]
fn the_better_follower_has_the_first_turn_whatever_its_id() {
    for old in 0..2 {
        for (priority, distance, delay) in [(1, 90, 25), (-1, 1, 0), (0, 1, 25), (0, 90, 0)] {
            let mut trio = Trio::new(old, 30);
            trio.rank(trio.other, priority, distance);
            trio.world.member.handle().peer_input(PeerInput::Refused(MemberId(trio.old)));
            let (_, waited) = trio.until(MessageKind::PreVote, 5, 1000, trio.old).unwrap();
            assert_eq!(waited, delay, "priority {priority}, {distance} ms");
            assert!(trio.world.leads(), "the worse member wins if the better one does not campaign");
        }
    }
}

#[test]
fn rivals_that_disagree_on_their_ranks_follow_their_ids_in_the_second_turn() {
    for (old, priority) in [(0, -1), (0, 1), (1, -1), (1, 1)] {
        let mut trio = Trio::new(old, 30);
        trio.rank(trio.other, priority, 30);
        let has_first_id = trio.world.own().wrapping_sub(trio.old) < trio.other.wrapping_sub(trio.old);
        trio.world.member.handle().peer_input(PeerInput::Refused(MemberId(trio.old)));
        assert_eq!(trio.insists_against_rival(), priority < 0, "the first turn is by rank");
        assert_eq!(trio.insists_against_rival(), has_first_id, "the rival has priority {priority}");
    }
}

#[test]
fn a_leader_that_stops_chooses_the_best_follower_that_is_up_to_date() {
    for old in 0..2 {
        for is_silent in [false, true] {
            let mut trio = Trio::new(old, 1);
            trio.rank(trio.old, 0, 60);
            trio.take_over("stopping");
            let silent = if is_silent { trio.other } else { 0 };
            assert_eq!(trio.until(MessageKind::TimeoutNow, 100, 600, silent), None);
            trio.world.member.stop();
            assert_eq!(trio.hand_over(1), Some((if is_silent { trio.old } else { trio.other }, 0)));
        }
    }
}

#[test]
fn a_leader_that_stops_prefers_an_unknown_distance_to_a_long_one() {
    for old in 0..2 {
        let mut trio = Trio::new(old, 1);
        trio.rank(trio.old, 0, 60);
        let unmeasured = Standing { priority: 0, quorum_round_trip: None, is_fit: true };
        trio.known.lock().unwrap().standings.insert(MemberId(trio.other), unmeasured);
        trio.take_over("stopping");
        assert_eq!(trio.until(MessageKind::TimeoutNow, 100, 600, 0), None);
        trio.world.member.stop();
        assert_eq!(trio.hand_over(1), Some((trio.other, 0)));
    }
}

#[test]
fn a_far_winner_hands_over_as_soon_as_a_near_member_has_caught_up() {
    let mut trio = Trio::new(0, 60);
    trio.rank(trio.other, 0, 1);
    trio.take_over("stopping");
    assert_eq!(trio.hand_over(1), Some((trio.other, 0)));
    assert_eq!(trio.hand_over(30), Some((trio.other, 10)), "only the first attempt is made at once");
}

#[test]
fn the_wait_for_a_member_that_has_failed_doubles_and_restarts_when_it_is_silent() {
    let mut trio = Trio::new(0, 1);
    trio.rank(trio.old, 1, 1);
    trio.take_over("slow disk");
    assert_eq!(trio.hand_over(8), None);
    assert_eq!(trio.until(MessageKind::TimeoutNow, 100, 20_000, trio.old), None);
    for seconds in [10, 20, 40] {
        assert_eq!(trio.hand_over(60), Some((trio.old, seconds)));
    }
}

#[test]
fn a_member_is_not_far_while_another_is_still_being_measured() {
    let mut trio = Trio::new(0, 60);
    trio.rank(trio.other, 0, 1);
    trio.known.lock().unwrap().round_trips.remove(&MemberId(trio.other));
    trio.take_over("stopping");
    assert_eq!(trio.hand_over(15), None);
    trio.known.lock().unwrap().round_trips.insert(MemberId(trio.other), Duration::from_millis(60));
    assert_eq!(trio.hand_over(15).map(|(to, _)| to), Some(trio.other));
}

#[test]
fn only_an_election_that_the_leader_has_asked_for_is_a_hand_over_and_only_for_a_while() {
    for (context, expected) in [("CampaignTransfer", true), ("", false)] {
        let mut trio = Trio::new(0, 1);
        let summary = trio.world.member.handle().summary();
        let request = Message {
            kind: MessageKind::Vote,
            from: trio.other,
            to: trio.world.own(),
            term: TERM + 1,
            context: context.into(),
            ..Message::default()
        };
        trio.world.member.handle().peer_input(PeerInput::Messages(vec![request]));
        trio.world.settle_with(&mut |_| None);
        assert_eq!((summary.leader().is_none(), summary.is_handing_over()), (expected, expected));
        trio.world.wait(1100);
        trio.world.settle_with(&mut |_| None);
        assert!(!summary.is_handing_over());
    }
}

#[test]
fn equal_unfit_and_unknown_members_get_no_hand_over() {
    let mut trio = Trio::new(0, 1);
    trio.take_over("stopping");
    assert_eq!(trio.hand_over(15), None);
    let mut known = trio.known.lock().unwrap();
    known.standings.remove(&MemberId(trio.old));
    known
        .standings
        .insert(MemberId(trio.other), Standing { priority: 9, quorum_round_trip: None, is_fit: false });
    drop(known);
    assert_eq!(trio.hand_over(15), None);
}

#[test]
fn the_choice_of_an_operator_holds_for_its_time() {
    let mut trio = Trio::new(0, 1);
    trio.rank(trio.other, 1, 1);
    trio.take_over("asked");
    assert_eq!(trio.hand_over(30), None);
    let handle = trio.world.member.handle();
    assert_eq!(handle.summary().leadership_held().as_secs(), 15 * 60 - 30);
    handle.hold_leadership(Duration::from_secs(5));
    assert_eq!(trio.hand_over(30), Some((trio.other, 5)));
}
