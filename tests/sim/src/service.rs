//! Checks that the cluster serves whenever it can. Once nothing has changed for a while and a connected quorum is well,
//! writes are accepted, leases end on time, and the term stands still.
//!
//! Whether the cluster can serve follows from the injected faults, not from what the members say.

use std::collections::BTreeSet;

use node::Error;

use crate::{
    call::{Ask, Outcome},
    check::{Checked, violation},
    faults::pairs,
    machine::Machine,
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// Time between two checks.
const INTERVAL: u64 = 500 * MILLIS;
/// How late a lease may end: the leader looks twice a second, and must commit the revocation.
const EXPIRY_DELAY_MAX: u64 = 2 * SECOND;

/// The current period without a change.
#[derive(Debug, Default)]
pub(crate) struct Calm {
    /// Since when a connected quorum is known to be well.
    since: Option<u64>,
    /// The highest term, once the members have had time to recover.
    term: Option<u64>,
}

impl World {
    /// Something has happened after which the members may need an election.
    pub(crate) fn end_calm(&mut self) {
        self.calm = Calm::default();
    }

    /// The time for elections with split votes, and for catching up.
    pub(crate) fn recovery_time(&self) -> u64 {
        5 * SECOND + 10 * self.options.election_timeout()
    }

    fn service_due_at(&self) -> Option<u64> {
        Some(self.calm.since? + self.recovery_time())
    }

    /// Whether the cluster has its first members, all of them voters.
    pub(crate) fn has_first_members(&self) -> bool {
        self.machines.len() == self.options.members && self.machines.iter().all(Machine::is_well)
    }

    pub(crate) fn are_linked(&self, one: usize, other: usize) -> bool {
        let is_cut = one != other && (self.network.is_cut(one, other) || self.network.is_cut(other, one));
        !is_cut && self.machines[one].life.is_some() && self.machines[other].life.is_some()
    }

    pub(crate) fn reaches_quorum(&self, one: usize) -> bool {
        (0..self.machines.len()).filter(|other| self.are_linked(one, *other)).count()
            > self.machines.len() / 2
    }

    /// Whether the only faults are members that are down, and links that are cut both ways.
    fn is_steady(&self) -> bool {
        let is_sound = |machine: &Machine| {
            let until = machine.paused_until.max(machine.stalled_until).max(machine.slow_disk.1);
            machine.life.is_none()
                || until <= self.now && !machine.stops && !machine.leaving && machine.hurt.is_none()
        };
        self.network.is_steady(self.now)
            && self.machines.iter().all(is_sound)
            && !self.was_full(self.now)
            && self.history.model.alarms.now().is_empty()
    }

    fn has_connected_quorum(&self) -> bool {
        let are_all_linked =
            |some: &[usize]| some.iter().all(|one| some.iter().all(|other| self.are_linked(*one, *other)));
        if are_all_linked(&self.staying()) {
            return true;
        }
        // Without pre-votes, a member that the leader does not reach deposes it, as in etcd.
        if !self.has_first_members() || !self.options.pre_vote {
            return false;
        }
        let count = self.machines.len();
        let mut quorums = (0..1_u32 << count).filter(|set| set.count_ones() as usize == count / 2 + 1);
        // A member that alone reaches a quorum may lack entries, and never win. Once it leads, it must stay.
        self.leaders()
            .into_iter()
            .any(|leader| self.reaches_quorum(leader) && self.term_of(leader) == self.highest_term())
            || quorums.any(|set| {
                are_all_linked(&(0..count).filter(|index| set >> index & 1 == 1).collect::<Vec<_>>())
            })
    }

    fn term_of(&self, machine_index: usize) -> Option<u64> {
        Some(self.machines[machine_index].life.as_ref()?.stepped.figures()?.term)
    }

    fn highest_term(&self) -> Option<u64> {
        (0..self.machines.len()).filter_map(|index| self.term_of(index)).max()
    }

    /// The regular check.
    pub(crate) fn check_service(&mut self) -> Checked {
        self.heap.plan(self.now + INTERVAL, Event::Service);
        self.compare_foundings()?;
        if !self.is_steady() {
            self.end_calm();
        } else if self.calm.since.is_none() && self.has_connected_quorum() {
            self.calm.since = Some(self.now);
        }
        let Some(due_at) = self.service_due_at().filter(|at| *at <= self.now) else { return Ok(()) };
        self.count("service checked");
        let term = self.highest_term().unwrap_or(0);
        let settled = *self.calm.term.get_or_insert(term);
        if term != settled || self.leaders().is_empty() {
            return violation(format!("a connected quorum is well, but term {settled} keeps no leader"));
        }
        // A new leader starts each lease again, with an election timeout added, which a renewal does not take away.
        let started = due_at + 2 * self.options.election_timeout();
        match self.leases.late(started, self.now.saturating_sub(EXPIRY_DELAY_MAX)) {
            Some(id) => {
                violation(format!("a connected quorum is well, but lease {id:x} does not end on time"))
            }
            None => Ok(()),
        }
    }

    /// A write at a member that the leader reaches must not fail for lack of service.
    pub(crate) fn check_served(
        &mut self,
        machine_index: usize,
        ask: &Ask,
        called_at: u64,
        outcome: &Outcome,
    ) -> Checked {
        let is_due =
            matches!(ask, Ask::Put(_) | Ask::Txn(_) | Ask::Delete(_) | Ask::Grant(_) | Ask::Revoke(_))
                && self.service_due_at().is_some_and(|at| at <= called_at)
                && self.leader().is_some_and(|leader| self.are_linked(leader, machine_index));
        if !is_due {
            return Ok(());
        }
        self.count("write that had to be served");
        match outcome {
            Err(
                error @ (Error::NoLeader
                | Error::Unproposed
                | Error::ProposalDropped
                | Error::Timeout
                | Error::TimeoutLeaderFailure
                | Error::TimeoutConnectionLost),
            ) => violation(format!(
                "a connected quorum is well, but a {} at m{machine_index} fails: {error}",
                ask.name()
            )),
            _ => Ok(()),
        }
    }

    /// A running member holds the entries that its database lacks, and some spare ones. A start may hold no more.
    pub(crate) fn check_start_memory(&self, machine_index: usize) -> Checked {
        let machine = &self.machines[machine_index];
        let Some(life) = &machine.life else { return Ok(()) };
        let flushed = life.stepped.figures().map_or(0, |figures| figures.flushed);
        let held = types::raft::data_len(&life.stepped.entries(0, flushed));
        if held > life.memory.spare_log() {
            return violation(format!(
                "{} starts with {held} bytes of entries that its database has",
                machine.name
            ));
        }
        Ok(())
    }

    /// The members tell each other their foundings and samples of their logs. If they differed, the transport would split the cluster.
    fn compare_foundings(&mut self) -> Checked {
        // As in `peer`, what a member has heard may be some seconds old.
        for (one, other) in pairs(self.machines.len())
            .filter(|(one, _)| (self.now / INTERVAL + *one as u64).is_multiple_of(4))
        {
            let claim = self.machines[other].endpoint.claimed().filter(|_| self.are_linked(one, other));
            self.machines[one].endpoint.hear_claim(self.machines[other].id, claim);
        }
        let running = self
            .staying()
            .into_iter()
            .map(|index| &self.machines[index])
            .filter(|machine| machine.life.is_some());
        let logs: Vec<_> = running.clone().map(|machine| machine.endpoint.samples()).collect();
        if let Some(index) = pairs(logs.len()).find_map(|(one, other)| logs[one].differ_at(&logs[other])) {
            return violation(format!("the samples of two logs differ at index {index}: {logs:?}"));
        }
        let known: BTreeSet<_> = running.filter_map(|machine| machine.endpoint.claimed()?.id()).collect();
        if known.len() > 1 {
            violation(format!("one cluster has several foundings: {known:?}"))
        } else {
            Ok(())
        }
    }
}
