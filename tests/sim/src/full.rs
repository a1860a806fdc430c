//! Full disks: another process fills the disk of a machine for a while. The member continues with its
//! reserve. Once there is space again, it must accept the requests that it was refusing.

use crate::{
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// How often a member checks its disk space.
const TEND: u64 = 500 * MILLIS;
/// Requests may be refused for this long after a disk was full, because the reserve grows first.
const AFTERMATH: u64 = 20 * SECOND;

impl World {
    /// Starts the periodic check of a member's disk space.
    pub(crate) fn begin_tending(&mut self, machine_index: usize) {
        if self.options.reserve_bytes > 0
            && let Some(life) = &self.machines[machine_index].life
        {
            let life = life.number;
            self.heap.plan(self.now + TEND, Event::Tend { machine_index, life });
        }
    }

    pub(crate) fn tend(&mut self, machine_index: usize, life: u64) {
        let machine = &mut self.machines[machine_index];
        let Some(alive) = machine.life.as_mut().filter(|alive| alive.number == life) else { return };
        if machine.paused_until <= self.now {
            alive.stepped.tend_space();
        }
        self.heap.plan(self.now + TEND, Event::Tend { machine_index, life });
        if self.machines[machine_index].disk.power_lost() {
            self.power_lost(machine_index);
        }
    }

    /// Another process begins to fill the disk.
    pub(crate) fn fill(&mut self, machine_index: usize) {
        let until = self.now + self.chance.around(10 * SECOND);
        let begun = self.machines[machine_index].full_until > self.now;
        self.machines[machine_index].full_until = until;
        if !begun {
            self.count("disk filled");
            self.hog(machine_index);
        }
    }

    pub(crate) fn hog(&mut self, machine_index: usize) {
        let full = self.machines[machine_index].full_until > self.now;
        let spare = self.chance.below(64 << 10);
        self.machines[machine_index].filled = full;
        let disk = &self.machines[machine_index].disk;
        // This runs repeatedly, so the other process soon also takes any space that the member frees.
        disk.set_capacity(full.then(|| disk.used() + spare));
        if !full {
            self.count("disk freed");
        }
        if full {
            let soon = self.chance.between(50, 500) * MILLIS;
            self.heap.plan(self.now + soon, Event::Hog { machine_index });
        }
    }

    /// Whether any disk was full shortly before `at`, or since.
    pub(crate) fn was_full(&self, at: u64) -> bool {
        self.machines.iter().any(|machine| machine.full_until > 0 && machine.full_until + AFTERMATH > at)
    }

    /// All disks have space again.
    pub(crate) fn end_hogs(&mut self) {
        for machine in &mut self.machines {
            machine.full_until = machine.full_until.min(self.now);
            machine.filled = false;
            machine.disk.set_capacity(None);
        }
    }
}
