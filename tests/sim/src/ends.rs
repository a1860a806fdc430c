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
    pub(crate) fn start(&mut self, place: usize) {
        let life_seed = self.chance.next();
        let machine = &mut self.machines[place];
        if machine.life.is_some() || machine.gone || !self.may_start(place) || !self.prepare_keys(place) {
            return;
        }
        let opened = self.machines[place].open_disk();
        let givers = self.bring_givers(place);
        let machine = &mut self.machines[place];
        self.trace.note(self.now, "start", &[place as u64]);
        if self.options.faults.contains(&FaultKind::ClockJump) && life_seed.is_multiple_of(4) {
            machine.reset_wall_clock(self.now);
        }
        match opened.and_then(|()| machine.start(self.now, life_seed)) {
            Ok(()) => {
                machine.damages.clear();
                self.repaired(place);
                let machine = &mut self.machines[place];
                let figures = machine.life.as_ref().and_then(|life| life.stepped.figures());
                let id = machine.id.0;
                if let Some(figures) = figures {
                    let checked = self.raft.started(id, &figures);
                    self.judge(checked);
                }
                self.reach_changed();
                self.begin_tending(place);
                self.loop_on(place);
                self.after_step(place);
            }
            Err(_) if machine.disk.power_lost() => self.power_lost(place),
            // A removed member may know of its removal.
            Err(_) if machine.may_fail || machine.leaving => self.ended(place, None),
            // Without a reserve from an earlier run, a full disk prevents the start.
            Err(_) if machine.filled && !machine.published => self.ended(place, None),
            Err(error) if error.has_lost_log() && self.had_not_begun(place) => self.begin_again(place),
            Err(error) if self.machines[place].hurt.is_some() => self.refused(place, &error, givers),
            Err(error) => {
                let what = format!("{} does not start: {error}", self.machines[place].name);
                self.judge(violation(what));
            }
        }
    }

    /// Cuts the power of a machine.
    pub(crate) fn lose_power(&mut self, place: usize) {
        if self.machines[place].life.is_some() {
            self.power_lost(place);
        }
    }

    /// Handles a machine that has lost power, now or since its last I/O.
    pub(crate) fn power_lost(&mut self, place: usize) {
        self.count("crash");
        self.count_fired(place);
        let plan = self.crash_plan();
        let machine = &mut self.machines[place];
        // The side file of the log is synced twice a second. If a disk loses a write and then loses power before the
        // next such sync, nothing remains that could reveal the lost write (RELIABILITY.md, P3).
        let plan = if machine.hurt == Some(Hurt::Write) { CrashPlan::KeepUnsynced } else { plan };
        let image = machine.disk.crash(plan);
        // Anything that the member writes while it is being dropped is lost.
        let life = machine.life.take();
        machine.disk = image;
        self.ended(place, life);
    }

    /// The process is killed, but its writes remain visible to the next process.
    pub(crate) fn kill(&mut self, place: usize) {
        self.count_fired(place);
        let machine = &mut self.machines[place];
        if machine.life.is_some() {
            let image = machine.disk.kill();
            let life = machine.life.take();
            machine.disk = image;
            self.ended(place, life);
            self.close_connections(place);
        }
    }

    pub(crate) fn ended(&mut self, place: usize, life: Option<Life>) {
        self.trace.note(self.now, "ended", &[place as u64]);
        self.count_fired(place);
        self.look_at_writes(place);
        let checked = self.check_markers(place).and_then(|()| self.check_nonces());
        self.judge(checked);
        let machine = &mut self.machines[place];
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
        let down = if self.settling { SECOND } else { self.time_down(place, 4 * SECOND) };
        self.heap.plan(self.now + down, Event::Start { place });
    }

    /// Handles a member that has exited by itself, either on request or because of a failure.
    pub(crate) fn check_ended(&mut self, place: usize) {
        let machine = &mut self.machines[place];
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
            return self.power_lost(place);
        }
        let life = machine.life.take();
        self.ended(place, life);
        self.close_connections(place);
        if gave_up && self.machines[place].hurt.is_some() {
            self.count("hurt member stopped");
            self.take_care(place);
        }
    }
}
