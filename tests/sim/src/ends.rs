//! Starts members and terminates them: by power loss, kill, graceful shutdown or failure.

use node::stepping::Part;
use vfs::CrashPlan;

use crate::{
    check::violation,
    damage::Hurt,
    fault_kind::FaultKind,
    machine::Life,
    options::SECOND,
    world::{Event, World},
};

/// Maximum number of turns for workers to reach their stop job.
const LAST_TURNS_MAX: usize = 10_000;
/// Part of the error text for a full disk.
const NO_SPACE: &str = "No space left on device";

impl World {
    /// A machine starts its member, if that is allowed.
    pub(crate) fn start(&mut self, machine_index: usize) {
        let down_until = self.machines[machine_index].down_until;
        if down_until > self.now {
            return self.heap.plan(down_until, Event::Start { machine_index });
        }
        let life_seed = self.chance.next();
        let machine = &mut self.machines[machine_index];
        if machine.life.is_some()
            || machine.gone
            || !self.may_start(machine_index)
            || !self.prepare_keys(machine_index)
        {
            return;
        }
        let opened = self.machines[machine_index].open_disk();
        let givers = self.bring_givers(machine_index);
        let machine = &mut self.machines[machine_index];
        machine.config.leader_priority = self.options.sites.map_or(0, |sites| sites.priority(machine_index));
        self.trace.note(self.now, "start", &[machine_index as u64]);
        if self.options.faults.contains(&FaultKind::ClockJump) && life_seed.is_multiple_of(4) {
            machine.reset_wall_clock(self.now);
        }
        match opened.and_then(|()| machine.start(self.now, life_seed)) {
            Ok(()) => {
                machine.damages.clear();
                self.repaired(machine_index);
                let machine = &mut self.machines[machine_index];
                let figures = machine.life.as_ref().and_then(|life| life.stepped.figures());
                let id = machine.id.0;
                if let Some(figures) = figures {
                    let checked =
                        self.raft.started(id, &figures).and_then(|()| self.check_start_memory(machine_index));
                    self.judge(checked);
                }
                self.reach_changed();
                self.begin_tending(machine_index);
                self.loop_on(machine_index);
                self.after_step(machine_index);
            }
            Err(_) if machine.disk.power_lost() => self.power_lost(machine_index),
            // A removed member may know of its removal.
            Err(_) if machine.may_fail || machine.leaving => self.ended(machine_index, None),
            // Without a reserve from an earlier run, a full disk prevents the start.
            Err(_) if machine.filled && !machine.published => self.ended(machine_index, None),
            Err(error) if error.has_lost_log() && self.had_not_begun(machine_index) => {
                self.begin_again(machine_index);
            }
            Err(error) if self.machines[machine_index].hurt.is_some() => {
                self.refused(machine_index, &error, givers);
            }
            Err(error) => {
                let what = format!("{} does not start: {error}", self.machines[machine_index].name);
                self.judge(violation(what));
            }
        }
    }

    /// Cuts the power of a machine.
    pub(crate) fn lose_power(&mut self, machine_index: usize) {
        if self.machines[machine_index].life.is_some() {
            self.power_lost(machine_index);
        }
    }

    /// Handles a machine that has lost power, now or since its last I/O.
    pub(crate) fn power_lost(&mut self, machine_index: usize) {
        self.count("crash");
        self.count_fired(machine_index);
        let plan = self.crash_plan();
        let machine = &mut self.machines[machine_index];
        // The side file of the log is synced later than the log. If a disk loses a write and then loses power before the
        // next such sync, nothing remains that could reveal the lost write (RELIABILITY.md, P3).
        let plan = if machine.hurt == Some(Hurt::Write) { CrashPlan::KeepUnsynced } else { plan };
        let image = machine.disk.crash(plan);
        // Anything that the member writes while it is being dropped is lost.
        let life = machine.life.take();
        machine.disk = image;
        self.ended(machine_index, life);
    }

    /// The process is killed, but its writes remain visible to the next process.
    pub(crate) fn kill(&mut self, machine_index: usize) {
        self.count_fired(machine_index);
        let machine = &mut self.machines[machine_index];
        if machine.life.is_some() {
            let image = machine.disk.kill();
            let life = machine.life.take();
            machine.disk = image;
            self.ended(machine_index, life);
            self.close_connections(machine_index);
        }
    }

    pub(crate) fn ended(&mut self, machine_index: usize, life: Option<Life>) {
        self.trace.note(self.now, "ended", &[machine_index as u64]);
        self.count_fired(machine_index);
        self.look_at_writes(machine_index);
        let checked = self.check_markers(machine_index).and_then(|()| self.check_nonces());
        self.judge(checked);
        let machine = &mut self.machines[machine_index];
        machine.disk.clear_faults();
        machine.may_fail = false;
        machine.stops = false;
        if node::is_new(&machine.config, &machine.disk).is_ok_and(|new| !new)
            && let Some(flags) = machine.flags.take()
        {
            machine.config = flags;
        }
        machine.stalled_until = 0;
        machine.paused_until = 0;
        self.raft.ended(machine.id.0);
        if let Some(life) = life {
            self.abandon(life);
        }
        self.reach_changed();
        let down = if self.settling { SECOND } else { self.time_down(machine_index, 4 * SECOND) };
        self.heap.plan(self.now + down, Event::Start { machine_index });
    }

    /// Handles a member that has exited by itself, either on request or because of a failure.
    pub(crate) fn check_ended(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let may_give_up = machine.may_give_up();
        let Some(life) = &mut machine.life else { return };
        let Some(result) = life.stepped.ended() else { return };
        let gave_up = result.is_err() && !machine.may_fail && machine.hurt.is_some();
        // A stopping member does not wait for disk space.
        let stopped = |reason: &str| machine.stops && reason.contains(NO_SPACE);
        if let Err(reason) = result
            && !may_give_up
            && !stopped(reason)
        {
            let what = format!("{} has stopped: {reason}", machine.name);
            return self.judge(violation(what));
        }
        let mut turns = 0;
        for part in Part::ALL {
            while life.stepped.take_jobs(part) && turns < LAST_TURNS_MAX {
                // The member is exiting, so its workers no longer wait for disk space.
                _ = life.stepped.work(part, false);
                turns += 1;
            }
        }
        if machine.disk.power_lost() {
            return self.power_lost(machine_index);
        }
        let life = machine.life.take();
        self.ended(machine_index, life);
        self.close_connections(machine_index);
        if gave_up && self.machines[machine_index].hurt.is_some() {
            self.count("hurt member stopped");
            self.take_care(machine_index);
        }
    }
}
