//! Crash loops: one member's process dies soon after each start, and a supervisor restarts it. Messages
//! to it may be delayed until after a restart.

use crate::{
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// The affected member, and the end of the loop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CrashLoop {
    machine_index: usize,
    until: u64,
}

/// Share of the messages to a crash-looping member that are delayed, in parts per million.
const LATE: u64 = 150_000;

impl World {
    /// Whether any member is in a crash loop.
    pub(crate) fn has_loop(&self) -> bool {
        self.now < self.crash_loop.until && !self.settling
    }

    pub(crate) fn is_looping(&self, machine_index: usize) -> bool {
        self.has_loop() && self.crash_loop.machine_index == machine_index
    }

    pub(crate) fn begin_loop(&mut self, machine_index: usize) {
        let until = self.now + self.chance.around(10 * SECOND);
        self.crash_loop = CrashLoop { machine_index, until };
        self.network.make_late(machine_index, LATE, until);
        if self.chance.one_in(2) {
            // The extra delay is about as long as the process lives, but too short to trigger an election.
            let more = self.chance.below(self.options.election_timeout() / 2);
            self.network.make_far(machine_index, more, until);
        }
        self.kill(machine_index);
    }

    /// Schedules the next crash of a crash-looping process that has just started.
    pub(crate) fn loop_on(&mut self, machine_index: usize) {
        if self.is_looping(machine_index)
            && let Some(life) = &self.machines[machine_index].life
        {
            let life = life.number;
            let soon = self.chance.between(20 * MILLIS, 2 * self.options.election_timeout());
            self.heap.plan(self.now + soon, Event::Looped { machine_index, life });
            if self.chance.one_in(2) {
                // The member's connections come back one after the other: it knows the leader, but not yet the entries
                // that it missed.
                self.network.hold_appends(machine_index, self.now + soon);
            }
        }
    }

    pub(crate) fn looped(&mut self, machine_index: usize, life: u64) {
        if self.is_looping(machine_index)
            && self.machines[machine_index].life.as_ref().is_some_and(|now| now.number == life)
        {
            self.count("killed in a loop");
            self.kill(machine_index);
        }
    }
}
