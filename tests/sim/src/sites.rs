//! Members with priorities, at distant sites, of which the best may flap. Checks that the leadership settles.

use std::time::Duration;

use consensus::{Message, MessageKind};

use crate::{
    check::{Checked, violation},
    faults::pairs,
    machine::Machine,
    options::{MILLIS, SECOND, Sites},
    world::{Event, World},
};

/// Time between two exchanges of standings, as in `peer`.
const EXCHANGE_INTERVAL: u64 = 2 * SECOND;
/// The longest time for which a leader backs off from a member, in election timeouts (docs/two-sites.md).
const BACKOFF_TIMEOUTS_MAX: u64 = 320;
/// For how many election timeouts a settled leader must stay. This is longer than the wait for a first hand-over.
const SETTLED_TIMEOUTS: u64 = 12;

/// Hand-overs to better members in consecutive terms, without a new fault between them.
#[derive(Debug, Default)]
pub(crate) struct HandOvers {
    /// The term of the last one.
    term: u64,
    count: usize,
}

impl World {
    pub(crate) fn plan_sites(&mut self) {
        if self.options.sites.is_some() {
            self.heap.plan(SECOND / 2, Event::Standings);
        }
        if self.options.sites.is_some_and(|sites| sites.flaps) {
            self.heap.plan(15 * SECOND, Event::Flicker);
        }
    }

    /// Each member learns the standings of those that it reaches, and its round trips to them.
    pub(crate) fn exchange_standings(&mut self) {
        let Some(sites) = self.options.sites else { return };
        for (one, other) in pairs(self.machines.len()) {
            let is_open = self.machines[other].life.is_some()
                && !self.network.is_cut(one, other)
                && !self.network.is_cut(other, one);
            if is_open && self.has_standing(one) {
                let round_trip = Duration::from_nanos(self.round_trip(sites, one, other));
                let standing = self.machines[other].endpoint.announced().filter(|_| self.has_standing(other));
                self.machines[one].endpoint.learn(self.machines[other].id, round_trip, standing);
            }
        }
        self.heap.plan(self.now + EXCHANGE_INTERVAL, Event::Standings);
    }

    /// Members that behave like etcd neither announce a standing nor ask for one.
    fn has_standing(&self, machine_index: usize) -> bool {
        !self.options.mixed || self.machines[machine_index].id.0.is_multiple_of(2)
    }

    /// The shortest round trip.
    fn round_trip(&self, sites: Sites, one: usize, other: usize) -> u64 {
        2 * (self.options.delay / 4 + sites.distance(one, other))
    }

    /// The member with the highest priority is killed or cut off, again and again.
    pub(crate) fn flicker(&mut self) {
        let Some(sites) = self.options.sites else { return };
        let Some(best) = (0..self.machines.len()).max_by_key(|index| sites.priority(*index)) else { return };
        let timeout = self.options.election_timeout();
        self.count("flap of the best member");
        self.hand_overs = HandOvers::default();
        if self.chance.one_in(2) {
            self.kill(best);
        } else {
            let lasts = self.chance.around(3 * timeout);
            self.isolate(best, lasts);
        }
        let gap = self.chance.between(5 * timeout, 40 * timeout);
        self.heap.plan(self.now + gap, Event::Flicker);
    }

    /// Each hand-over goes to a better member, so in a calm period there are fewer of them in a row than members. One more
    /// is allowed for standings that were outdated when the period began.
    pub(crate) fn check_hand_over(&mut self, message: &Message) -> Checked {
        let is_preferred = message.kind == MessageKind::TimeoutNow && message.context == b"preferred"[..];
        if !is_preferred || message.term == self.hand_overs.term {
            return Ok(());
        }
        self.count("hand-over to a better member");
        if !self.has_first_members()
            || self.index_of(message.to).is_some_and(|target| self.reaches_quorum(target))
        {
            self.end_calm();
        }
        let earlier = if message.term == self.hand_overs.term + 1 { self.hand_overs.count } else { 0 };
        self.hand_overs = HandOvers { term: message.term, count: earlier + 1 };
        if self.hand_overs.count > self.machines.len() {
            return violation(format!("the leadership goes round in circles, up to term {}", message.term));
        }
        Ok(())
    }

    /// After the last fault, the best member must become the leader, and stay it.
    pub(crate) fn settle_leadership(&mut self) -> Checked {
        let Some(sites) = self.options.sites else { return Ok(()) };
        let timeout = self.options.election_timeout();
        let time_limit = Sites::HOLD.as_nanos() as u64 + 2 * BACKOFF_TIMEOUTS_MAX * timeout;
        self.run_until(self.now + 2 * EXCHANGE_INTERVAL)?;
        self.wait("no member is better than the leader", time_limit, World::has_best_leader)?;
        let term = self.raft.newest_term_led();
        self.run_until(self.now + SETTLED_TIMEOUTS * timeout)?;
        let is_whole = !self.options.membership
            && self.machines.len() == self.options.members
            && self.machines.iter().all(Machine::is_well);
        let Some(leader) = self.leader().filter(|_| is_whole) else { return Ok(()) };
        if self.raft.newest_term_led() != term {
            return violation(format!("the best member leads in term {term}, but the leadership moves on"));
        }
        self.count("leadership settled");
        let is_better =
            |other: &usize| self.has_standing(*other) && self.is_truly_better(sites, *other, leader);
        match (0..self.machines.len()).find(is_better).filter(|_| self.has_standing(leader)) {
            Some(better) => violation(format!("m{leader} stays the leader, although m{better} is better")),
            None => Ok(()),
        }
    }

    /// By the members' own announcements.
    fn has_best_leader(&self) -> bool {
        let [leader] = self.leaders()[..] else { return false };
        let standing =
            |index: usize| self.machines[index].endpoint.announced().filter(|_| self.has_standing(index));
        let Some(own) = standing(leader) else { return true };
        let voters = self.staying().into_iter().filter(|index| self.machines[*index].voter);
        !voters.filter_map(standing).any(|other| other.displaces(own))
    }

    /// By the settings and the network, whatever the members have announced.
    fn is_truly_better(&self, sites: Sites, one: usize, other: usize) -> bool {
        let to_quorum = |from: usize| {
            let round_trip = |to: usize| if to == from { 0 } else { self.round_trip(sites, from, to) };
            let mut round_trips: Vec<u64> = (0..self.machines.len()).map(round_trip).collect();
            round_trips.sort_unstable();
            round_trips[round_trips.len() / 2]
        };
        match sites.priority(one).cmp(&sites.priority(other)) {
            std::cmp::Ordering::Equal => 2 * to_quorum(one) + 10 * MILLIS < to_quorum(other),
            order => order.is_gt(),
        }
    }
}
