//! Tells members that a peer refuses connections, either truthfully, because its process has exited, or
//! falsely, as an injected fault.

use node::PeerInput;

use crate::{
    options::SECOND,
    world::{Event, World},
};

impl World {
    /// A member's process has exited on a machine that is still up. Members that can reach it notice this after its
    /// last messages have arrived.
    pub(crate) fn close_connections(&mut self, machine_index: usize) {
        for other in 0..self.machines.len() {
            if !self.network.is_cut(machine_index, other) && !self.network.is_cut(other, machine_index) {
                self.report_refusal(other, machine_index, self.now);
            }
        }
    }

    /// Some or all members are wrongly told that a member refuses connections. That member may be cut off
    /// from then on, so that a leader does not learn of its successor.
    pub(crate) fn slander(&mut self, machine_index: usize) {
        let by_all = self.chance.one_in(2);
        for other in 0..self.machines.len() {
            if by_all || self.chance.one_in(2) {
                self.report_refusal(other, machine_index, self.now);
            }
        }
        if self.chance.one_in(2) {
            let lasts = self.chance.around(5 * self.options.election_timeout());
            self.isolate(machine_index, lasts);
        }
    }

    /// Delays proposals so that they reach the leader only after all other members have given up on that leader.
    pub(crate) fn delay_proposals(&mut self) {
        let lasts = self.chance.around(2 * SECOND);
        self.network.hold_proposals(self.now + lasts);
        let Some(leader) = self.leader() else { return };
        let at = self.now + self.chance.between(lasts / 2, lasts);
        (0..self.machines.len()).for_each(|other| self.report_refusal(other, leader, at));
    }

    /// Tells the member at `machine_index` that the one at `about` has refused connections since `at`.
    pub(crate) fn report_refusal(&mut self, machine_index: usize, about: usize, at: u64) {
        if machine_index != about {
            let at = at + self.chance.between(self.options.delay + 1, 3 * self.options.delay);
            self.heap.plan(
                at,
                Event::PeerInput { machine_index, input: PeerInput::Refused(self.machines[about].id) },
            );
        }
    }
}
