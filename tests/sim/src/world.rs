//! The simulated world: machines, network, clients, and the queue of events. Only this module advances the
//! time.

use std::{collections::BTreeMap, sync::Arc};

use consensus::Message;
use node::{PeerInput, stepping::Part};

use crate::{
    backups::Backups,
    check::{
        Checked, Violation,
        fates::{FateChecks, WriteId},
        history::History,
        leases::LeaseChecks,
        locks::LockChecks,
        raft::RaftChecks,
        violation,
    },
    encryption::Secrets,
    load::Load,
    lockers::Locker,
    machine::Machine,
    network::Network,
    options::{MILLIS, Options, SECOND},
    random::Random,
    trace::Trace,
    watchers::Watcher,
};

/// An event.
pub(crate) enum Event {
    /// A worker has finished its jobs.
    Work { machine_index: usize, life: u64, part: Part },
    /// A message arrives.
    Message { from: usize, to: usize, message: Message },
    /// A database arrives, with its message.
    Snapshot { from: usize, to: usize, message: Message, file: Vec<u8>, sum: u64 },
    /// A member learns that a peer is unreachable.
    PeerInput { machine_index: usize, input: PeerInput },
    /// A member starts.
    Start { machine_index: usize },
    /// A client makes its next call.
    Client { client: usize },
    /// A client stops waiting for this write, if it still does.
    Leave { machine_index: usize, write: WriteId },
    /// Slow clients of a member read their replies.
    Readers { machine_index: usize },
    /// A watcher without a stream opens one, or a slow watcher reads its frames.
    Watcher { watcher: usize },
    /// The process that keeps the backup reads what has arrived.
    Backup,
    /// The operator checks the members.
    Operator,
    /// A member gets a new data key.
    Rotate,
    /// The members exchange their standings.
    Standings,
    /// The best member fails once more.
    Flicker,
    /// The service is checked.
    Service,
    /// A fault occurs.
    Strike,
    /// An additional fault occurs, outside of the regular interval.
    Accident,
    /// A member checks its disk space.
    Tend { machine_index: usize, life: u64 },
    /// Another process starts or stops filling a disk.
    Hog { machine_index: usize },
    /// A marked leader is lost.
    Hunted { machine_index: usize, life: u64 },
    /// The process of a member in a crash loop dies.
    Looped { machine_index: usize, life: u64 },
    /// An unstable partition changes.
    Flap { number: u64 },
    /// A network fault ends.
    Mend { number: u64 },
}

/// The complete state of a simulation.
pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) options: Options,
    /// Time since the beginning in nanoseconds.
    pub(crate) now: u64,
    pub(crate) heap: crate::heap::Heap<Event>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) network: Network,
    /// Random numbers for faults.
    pub(crate) chance: Random,
    /// Random numbers for the duration of disk operations.
    disk_time: Random,
    /// Random numbers for readers of caches.
    pub(crate) cache_chance: Random,
    /// Random numbers for events that affect encryption keys.
    pub(crate) key_chance: Random,
    pub(crate) secrets: Arc<Secrets>,
    pub(crate) load: Load,
    pub(crate) watchers: Vec<Watcher>,
    pub(crate) raft: RaftChecks,
    pub(crate) history: History,
    pub(crate) leases: LeaseChecks,
    pub(crate) locks: LockChecks,
    pub(crate) fates: FateChecks,
    pub(crate) lockers: Vec<Locker>,
    pub(crate) backups: Option<Backups>,
    pub(crate) quotas: crate::quotas::Quotas,
    pub(crate) trace: Trace,
    pub(crate) counters: BTreeMap<&'static str, u64>,
    /// Number of network faults so far.
    pub(crate) disturbances: u64,
    /// Calls that clients make next.
    pub(crate) next_calls: BTreeMap<usize, crate::call::Ask>,
    pub(crate) calm: crate::service::Calm,
    pub(crate) hunt: crate::hunt::Hunt,
    pub(crate) hand_overs: crate::sites::HandOvers,
    pub(crate) crash_loop: crate::loops::CrashLoop,
    /// Whether the operator waits for an answer.
    pub(crate) operator_waits: bool,
    /// Whether the next database will be damaged in transit.
    pub(crate) damage_next: bool,
    /// Whether the final phase has begun, without new faults and calls.
    pub(crate) settling: bool,
    /// Answers to the simulator's own calls, by machine.
    pub(crate) probed: BTreeMap<usize, crate::call::Outcome>,
    /// Whether probes ask to be refused by a member without a leader, as with `hasleader`.
    pub(crate) probes_fail_fast: bool,
    /// Whether the only copy of the data is damaged, so that the run cannot continue.
    pub(crate) over: bool,
    pub(crate) violation: Option<Violation>,
}

/// Minimum duration of a turn in nanoseconds, so that time advances even if a member runs turns without a
/// pause.
const TURN_MIN: u64 = 1_000;
/// Maximum number of consecutive turns without any input or passage of time.
const SPINS_MAX: u32 = 1_000;
/// Maximum delay before a core begins a turn, in nanoseconds.
const TURN_DELAY_MAX: u64 = 50_000;
/// Interval at which a write that waits for disk space is retried.
const SPACE_PAUSE: u64 = 100 * MILLIS;

impl World {
    pub(crate) fn new(seed: u64, options: Options) -> World {
        let names: Vec<String> =
            (0..options.members).map(|machine_index| format!("m{machine_index}")).collect();
        let mut chance = Random::stream(seed, "faults");
        let mut machines: Vec<Machine> =
            (0..options.members).map(|machine_index| Machine::new(machine_index, &names, &options)).collect();
        for machine in &mut machines {
            machine.drift = chance.between(0, 2 * options.drift) as i64 - options.drift as i64;
        }
        let mut world = World {
            seed,
            now: 0,
            heap: crate::heap::Heap::new(),
            machines,
            network: Network::new(seed, &options),
            chance,
            disk_time: Random::stream(seed, "disk"),
            cache_chance: Random::stream(seed, "caches"),
            key_chance: Random::stream(seed, "keys"),
            secrets: Secrets::new(seed, options.encryption),
            load: Load::new(seed, &options),
            watchers: Vec::new(),
            raft: RaftChecks::default(),
            history: History::new(),
            leases: LeaseChecks::new(options.drift),
            locks: LockChecks::default(),
            fates: FateChecks::default(),
            lockers: Vec::new(),
            backups: None,
            quotas: crate::quotas::Quotas::new(seed),
            trace: Trace::default(),
            counters: BTreeMap::new(),
            disturbances: 0,
            next_calls: BTreeMap::new(),
            calm: crate::service::Calm::default(),
            hunt: crate::hunt::Hunt::default(),
            hand_overs: crate::sites::HandOvers::default(),
            crash_loop: crate::loops::CrashLoop::default(),
            operator_waits: false,
            damage_next: false,
            settling: false,
            probed: BTreeMap::new(),
            probes_fail_fast: false,
            over: false,
            violation: None,
            options,
        };
        for machine_index in 0..world.machines.len() {
            let at = world.chance.below(SECOND);
            world.heap.plan(at, Event::Start { machine_index });
        }
        world.plan_clients();
        world.plan_lockers();
        world.plan_backups();
        world.plan_rotation();
        world.plan_sites();
        world.heap.plan(SECOND, Event::Service);
        world.heap.plan(10 * SECOND, Event::Strike);
        if world.options.membership || world.options.members > 2 {
            world.heap.plan(12 * SECOND, Event::Operator);
        }
        world
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        *self.counters.entry(what).or_default() += 1;
    }

    /// Advances the time to `until`, or to the first violation.
    pub(crate) fn run_until(&mut self, until: u64) -> Checked {
        while self.now < until && !self.over {
            let next = self.heap.next_at();
            match self.next_turn() {
                Some((at, machine_index)) if next.is_none_or(|next| at < next) => {
                    self.now = at;
                    self.turn(machine_index);
                }
                _ => {
                    let Some((at, event)) = self.heap.next() else {
                        return violation("nothing happens any more");
                    };
                    self.now = at;
                    self.happen(event);
                }
            }
            if let Some(violation) = self.violation.take() {
                return Err(violation);
            }
        }
        Ok(())
    }

    /// The time of the next turn, and the position of the core that runs it. Half of all events are turns, and most are
    /// rescheduled once. Checking the few members is faster than a heap with outdated entries.
    fn next_turn(&self) -> Option<(u64, usize)> {
        let turns = self.machines.iter().enumerate();
        turns
            .filter_map(|(machine_index, machine)| Some((machine.life.as_ref()?.turn_at?, machine_index)))
            .min()
    }

    /// Records a violation. The first one is kept.
    pub(crate) fn judge(&mut self, checked: Checked) {
        if let Err(violation) = checked {
            self.violation.get_or_insert(violation);
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Work { machine_index, life, part } => self.work(machine_index, life, part),
            Event::Message { from, to, message } => self.message(from, to, message),
            Event::Snapshot { from, to, message, file, sum } => self.snapshot(from, to, message, file, sum),
            Event::PeerInput { machine_index, input } => self.push_input(machine_index, input),
            Event::Start { machine_index } => self.start(machine_index),
            Event::Client { client } => self.client(client),
            Event::Leave { machine_index, write } => self.leave(machine_index, write),
            Event::Readers { machine_index } => self.release_readers(machine_index),
            Event::Watcher { watcher } => self.watcher(watcher),
            Event::Service => {
                let checked = self.check_service();
                self.judge(checked);
            }
            Event::Backup => self.backup(),
            Event::Operator => self.operate(),
            Event::Strike | Event::Accident | Event::Rotate | Event::Flicker if self.settling => {}
            Event::Standings => self.exchange_standings(),
            Event::Flicker => self.flicker(),
            Event::Rotate => self.rotate(),
            Event::Accident => self.accident(),
            Event::Strike => {
                self.strike();
                let gap = self.chance.around(self.options.fault_gap);
                self.heap.plan(self.now + gap, Event::Strike);
            }
            Event::Tend { machine_index, life } => self.tend(machine_index, life),
            Event::Hog { machine_index } => self.hog(machine_index),
            Event::Hunted { machine_index, life } => self.hunted(machine_index, life),
            Event::Looped { machine_index, life } => self.looped(machine_index, life),
            Event::Flap { number } => self.flap(number),
            Event::Mend { number } => self.mend(number),
        }
    }

    /// Schedules the next events of a machine.
    pub(crate) fn touch(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let paused = machine.paused_until;
        let (stalled_parts, stalled_until) = (machine.stalled_parts, machine.stalled_until);
        let slow = if self.now < machine.slow_disk.1 { machine.slow_disk.0 } else { 0 };
        let due = match &machine.life {
            None => return,
            Some(life) if life.stepped.has_inputs() => Some(self.now + self.disk_time.below(TURN_DELAY_MAX)),
            Some(life) => life.stepped.next_wake().map(|moment| machine.world_time(moment)),
        };
        let Some(life) = &mut machine.life else { return };
        let spins = !life.stepped.has_inputs() && due.is_some_and(|due| due <= self.now);
        life.spins = if spins { life.spins + 1 } else { 0 };
        // In small steps, a member that catches up needs many turns for each entry.
        if life.spins > if machine.small_steps { 200 * SPINS_MAX } else { SPINS_MAX } {
            let what = format!("{} wants a turn at once, again and again", machine.name);
            return self.judge(violation(what));
        }
        let due = due.map(|due| due.max(self.now + TURN_MIN).max(paused));
        if let Some(due) = due {
            life.turn_at = Some(life.turn_at.map_or(due, |at| at.min(due)));
        }
        for part in Part::ALL {
            if !life.busy[part as usize] && life.stepped.take_jobs(part) {
                life.busy[part as usize] = true;
                let usual = self.options.disk_delay;
                let takes =
                    self.disk_time.between(usual / 4, usual).max(if part == Part::Reader { 0 } else { slow });
                let stalled = if stalled_parts.contains(&part) { stalled_until } else { 0 };
                let done = (self.now.max(stalled) + takes).max(paused);
                self.heap.plan(done, Event::Work { machine_index, life: life.number, part });
            }
        }
    }

    /// Whether the machine is paused. The event is then rescheduled for the end of the pause.
    fn is_paused(&mut self, machine_index: usize, again: impl FnOnce() -> Event) -> bool {
        let until = self.machines[machine_index].paused_until;
        let paused = until > self.now;
        if paused {
            self.heap.plan(until, again());
        }
        paused
    }

    /// Runs a turn of a core.
    fn turn(&mut self, machine_index: usize) {
        let now = self.now;
        let Some(life) = &mut self.machines[machine_index].life else { return };
        life.turn_at = None;
        if self.machines[machine_index].paused_until > now {
            return self.touch(machine_index);
        }
        self.machines[machine_index].set_clock(now);
        if let Some(life) = &mut self.machines[machine_index].life {
            life.stepped.turn();
        }
        self.after_step(machine_index);
    }

    fn work(&mut self, machine_index: usize, number: u64, part: Part) {
        let now = self.now;
        let stalled = self.machines[machine_index].stalled_until;
        if self.is_paused(machine_index, || Event::Work { machine_index, life: number, part }) {
            return;
        }
        let machine = &mut self.machines[machine_index];
        let Some(life) = machine.life.as_mut().filter(|life| life.number == number) else { return };
        if stalled > now && machine.stalled_parts.contains(&part) {
            return self.heap.plan(stalled, Event::Work { machine_index, life: number, part });
        }
        let waits = life.stepped.work(part, machine.filled);
        life.busy[part as usize] = waits;
        if waits {
            // The worker waits for disk space.
            self.heap.plan(now + SPACE_PAUSE, Event::Work { machine_index, life: number, part });
        }
        self.trace.note(now, "work", &[machine_index as u64, part as u64, machine.disk.io_count()]);
        if machine.disk.power_lost() {
            return self.power_lost(machine_index);
        }
        self.touch(machine_index);
    }

    /// After a turn of a core: checks its state, sends its messages, and passes answers to clients.
    pub(crate) fn after_step(&mut self, machine_index: usize) {
        if self.machines[machine_index].disk.power_lost() {
            return self.power_lost(machine_index);
        }
        let machine = &mut self.machines[machine_index];
        machine.published |= machine.life.as_ref().is_some_and(|life| life.stepped.take_published());
        let checked = self.absorb(machine_index);
        self.judge(checked);
        self.mark_leader(machine_index);
        self.send(machine_index);
        self.poll(machine_index);
        self.check_ended(machine_index);
        self.touch(machine_index);
    }
}
