//! An operator who changes the membership: adds a learner, starts it, promotes it, or removes a member, one
//! step at a time. Before each step, the operator reads the list of members, which also shows the outcome of
//! an unanswered step.

use node::{Config, PeerAddress, RunningCluster};
use proto::etcdserverpb as pb;
use types::{ClusterId, MemberId};

use crate::{
    call::{Answer, Ask, Outcome},
    clients::OPERATOR,
    machine::{Machine, peer_url},
    options::SECOND,
    world::{Event, World},
};

/// Maximum number of additional members.
const MEMBERS_MORE: usize = 2;

/// The name of the machine in a peer URL.
fn name_in(url: &str) -> String {
    url.trim_start_matches("http://").trim_end_matches(":2380").to_string()
}

impl World {
    /// The operator checks the members.
    pub(crate) fn operate(&mut self) {
        if self.settling {
            return;
        }
        let waits = |machine: &Machine| machine.broken || !machine.voter && !machine.gone;
        let needed = self.options.membership || self.machines.iter().any(waits);
        let pause = if needed { self.load.random.around(5 * SECOND) } else { 5 * SECOND };
        self.heap.plan(self.now + pause, Event::Operator);
        if self.operator_waits || !needed {
            return;
        }
        let Some(machine_index) = self.leader() else { return };
        self.ask_as_operator(machine_index, Ask::Members(pb::MemberListRequest { linearizable: true }));
    }

    pub(crate) fn ask_as_operator(&mut self, machine_index: usize, ask: Ask) {
        self.operator_waits = true;
        self.call(OPERATOR, machine_index, ask);
    }

    /// The member that the operator has called is gone.
    pub(crate) fn operator_lost(&mut self) {
        self.operator_waits = false;
    }

    /// Processes an answer for the operator.
    pub(crate) fn on_operator_reply(&mut self, machine_index: usize, outcome: &Outcome) {
        self.operator_waits = false;
        if matches!(outcome, Err(node::Error::Unhealthy)) {
            // The request was refused before it was proposed, so it has not removed any member.
            self.machines
                .iter_mut()
                .filter(|machine| !machine.gone)
                .for_each(|machine| machine.leaving = false);
        }
        if let Ok(Answer::Members(list)) = outcome
            && !self.settling
        {
            let cluster = list.header.as_ref().map_or(0, |header| header.cluster_id);
            self.follow(&list.members);
            let started = self.start_added(cluster, &list.members);
            if !started && !self.replace_in_place(machine_index, cluster, &list.members) {
                self.next_step(machine_index, &list.members);
            }
        }
    }

    /// Removes the machines of former members.
    fn follow(&mut self, members: &[pb::Member]) {
        for machine_index in 0..self.machines.len() {
            let machine = &mut self.machines[machine_index];
            let votes = members.iter().any(|member| member.id == machine.id.0 && !member.is_learner);
            if votes && !machine.voter {
                machine.voter = true;
                self.end_replacement(machine_index);
            }
            let machine = &mut self.machines[machine_index];
            let known = members.iter().any(|member| member.id == machine.id.0);
            if machine.id.0 != 0 && !known && machine.leaving {
                machine.gone = true;
                self.kill(machine_index);
            }
        }
    }

    /// Creates machines for members that were never started. Returns whether there were any.
    fn start_added(&mut self, cluster: u64, members: &[pb::Member]) -> bool {
        let mut any = false;
        for member in members {
            let Some(url) = member.peer_ur_ls.first() else { continue };
            if self.machines.iter().any(|machine| peer_url(&machine.name) == *url) {
                continue;
            }
            let name = name_in(url);
            let mut machine = self.joining(name, cluster, members);
            machine.id = MemberId(member.id);
            self.machines.push(machine);
            let machine_index = self.machines.len() - 1;
            self.trace.note(self.now, "join", &[machine_index as u64, member.id]);
            self.heap.plan(self.now + SECOND, Event::Start { machine_index });
            any = true;
        }
        any
    }

    pub(crate) fn joining(&mut self, name: String, cluster: u64, members: &[pb::Member]) -> Machine {
        let address =
            |member: &pb::Member| PeerAddress { id: MemberId(member.id), urls: member.peer_ur_ls.clone() };
        let pair = |member: &pb::Member| {
            // Members that were never started have no name.
            format!("{}={}", name_in(&member.peer_ur_ls[0]), member.peer_ur_ls[0])
        };
        let initial: Vec<String> = members.iter().map(pair).collect();
        let running = RunningCluster {
            id: ClusterId(cluster),
            members: members.iter().map(address).collect(),
            started: Vec::new(),
            origin: None,
        };
        let names = [name];
        let mut machine = Machine::new(0, &names, &self.options);
        machine.config = Config {
            initial_cluster: initial.join(","),
            join_existing: true,
            running_cluster: Some(running),
            ..machine.config
        };
        machine.voter = false;
        let drift = self.options.drift;
        machine.drift = self.chance.between(0, 2 * drift) as i64 - drift as i64;
        machine
    }

    fn next_step(&mut self, machine_index: usize, members: &[pb::Member]) {
        let broken = |member: &&pb::Member| {
            let left = |machine: &Machine| machine.broken && !machine.replaces_itself;
            self.machines.iter().any(|machine| left(machine) && machine.id.0 == member.id)
        };
        if let Some(id) = members.iter().find(broken).map(|member| member.id) {
            self.count("hurt member replaced");
            let ask = self.removal(id);
            return self.ask_as_operator(machine_index, ask);
        }
        let whole = members.len() >= self.options.members && members.iter().all(|member| !member.is_learner);
        if whole && !self.options.membership {
            return;
        }
        if let Some(learner) = members.iter().find(|member| member.is_learner) {
            let id = learner.id;
            let ask = if self.options.membership && self.load.random.one_in(8) {
                self.removal(id)
            } else {
                Ask::Promote(pb::MemberPromoteRequest { id })
            };
            return self.ask_as_operator(machine_index, ask);
        }
        let max = self.options.members + MEMBERS_MORE;
        let add = members.len() < 3 || !self.options.membership || self.load.random.one_in(2);
        let ask = if members.len() < max && add {
            let url = peer_url(&format!("m{}", self.machines.len()));
            // Small clusters add only learners. A voter that is never started could cost them the quorum, and
            // the operator could then not remove it again.
            let is_learner = members.len() < 3 || !self.options.membership || !self.load.random.one_in(4);
            Ask::Add(pb::MemberAddRequest { peer_ur_ls: vec![url], is_learner })
        } else if members.len() > 1 {
            let id = self.load.random.pick(members).id;
            self.removal(id)
        } else {
            return;
        };
        self.ask_as_operator(machine_index, ask);
    }

    fn removal(&mut self, id: u64) -> Ask {
        if let Some(machine) = self.machines.iter_mut().find(|machine| machine.id.0 == id) {
            machine.leaving = true;
        }
        Ask::Remove(pb::MemberRemoveRequest { id })
    }
}
