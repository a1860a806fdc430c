//! Removes each new leader before its log has been replicated, and brings it back soon afterwards. Terms then change
//! quickly, and the tails of the members' logs diverge.
//!
//! In half of the cases, leaders are lost after about the time that a few messages take. In the others, two
//! consecutive leaders are disconnected right after their first entry, so that they compete later. The third leader
//! is disconnected right after its first commit, before any other member has learned of it.

use crate::{
    options::MILLIS,
    world::{Event, World},
};

/// The state of the hunt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hunt {
    until: u64,
    /// The last term whose leader was seen.
    term: u64,
    /// Number of leaders that were disconnected on purpose; `None` when leaders are lost at random times instead.
    rivals: Option<u32>,
    /// The leader is disconnected when its commit index is higher than this.
    spared_up_to: Option<u64>,
}

impl Hunt {
    /// Starts a hunt that lasts until `until`.
    pub(crate) fn until(self, until: u64, with_rivals: bool) -> Hunt {
        Hunt { until, rivals: with_rivals.then_some(0), ..self }
    }
}

impl World {
    pub(crate) fn is_hunting(&self) -> bool {
        self.now < self.hunt.until && !self.settling
    }

    /// Called after a turn: marks a member that has become leader.
    pub(crate) fn mark_leader(&mut self, machine_index: usize) {
        if !self.is_hunting() {
            return;
        }
        let Some(life) = &self.machines[machine_index].life else { return };
        let Some(figures) = life.stepped.figures() else { return };
        if figures.leader != self.machines[machine_index].id.0 || figures.term < self.hunt.term {
            return;
        }
        let life = life.number;
        if figures.term == self.hunt.term {
            if self.hunt.spared_up_to.is_some_and(|commit| figures.commit > commit) {
                self.cut_off_on_purpose(machine_index);
            }
            return;
        }
        self.hunt.term = figures.term;
        self.hunt.spared_up_to = None;
        match self.hunt.rivals {
            Some(lost) if lost % 3 == 2 => self.hunt.spared_up_to = Some(figures.commit),
            Some(_) => self.cut_off_on_purpose(machine_index),
            None => {
                let soon = self.chance.below(6 * self.options.delay + 4 * self.options.disk_delay);
                self.heap.plan(self.now + soon, Event::Hunted { machine_index, life });
            }
        }
    }

    fn cut_off_on_purpose(&mut self, machine_index: usize) {
        self.hunt.spared_up_to = None;
        self.hunt.rivals = self.hunt.rivals.map(|lost| lost + 1);
        self.count("leader hunted down");
        self.cut_off(machine_index);
    }

    /// The marked leader is lost: either stopped, or disconnected with its newest entries.
    pub(crate) fn hunted(&mut self, machine_index: usize, life: u64) {
        if self.settling || self.machines[machine_index].life.as_ref().is_none_or(|now| now.number != life) {
            return;
        }
        self.count("leader hunted down");
        match self.chance.below(3) {
            0 => self.lose_power(machine_index),
            1 => self.kill(machine_index),
            _ => self.cut_off(machine_index),
        }
    }

    /// Disconnects a member for long enough that the others elect another leader.
    fn cut_off(&mut self, machine_index: usize) {
        let timeout = self.options.election_timeout();
        let lasts = timeout + self.chance.below(timeout) + MILLIS;
        self.isolate(machine_index, lasts);
    }

    /// How long a member is stopped.
    pub(crate) fn time_down(&mut self, machine_index: usize, usual: u64) -> u64 {
        let usual = if self.is_looping(machine_index) {
            usual / 20
        } else if self.is_hunting() {
            usual / 4
        } else {
            usual
        };
        self.chance.around(usual)
    }
}
