//! Chooses faults and applies them, determined by the seed.

use node::stepping::Part;
use vfs::{CrashPlan, Fault};

use crate::{
    fault_kind::FaultKind,
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// A planned power loss happens within this many I/Os.
const CRASH_IOS_MAX: u64 = 300;
/// A planned read error happens within this many reads, which is about the number of reads at startup.
const START_READS: u64 = 60;
/// How many times an unstable partition changes.
const FLAPS: u64 = 8;

impl World {
    /// Applies one of the faults that the seed has enabled.
    pub(crate) fn strike(&mut self) {
        let kinds = self.options.faults.clone();
        if kinds.is_empty() {
            return;
        }
        let kind = *self.chance.pick(&kinds);
        self.strike_with(kind);
    }

    /// Terminates a member, if the seed has such faults. Everything that it has just done must be there after its
    /// restart.
    pub(crate) fn accident(&mut self) {
        let mut kinds = self.options.faults.clone();
        kinds.retain(|kind| kind.ends_members());
        if !kinds.is_empty() {
            let kind = *self.chance.pick(&kinds);
            self.strike_with(kind);
        }
    }

    /// Leaders are chosen more often than others.
    fn victim(&mut self) -> usize {
        let any = self.chance.below(self.machines.len() as u64) as usize;
        if self.chance.one_in(2) { self.leader().unwrap_or(any) } else { any }
    }

    fn strike_with(&mut self, kind: FaultKind) {
        let machine_index = self.victim();
        self.end_calm();
        self.hand_overs = crate::sites::HandOvers::default();
        if kind.happens_at_once() && (kind.is_of_network() || self.machines[machine_index].life.is_some()) {
            self.count(kind.name());
        }
        self.trace.note(self.now, kind.name(), &[machine_index as u64]);
        match kind {
            FaultKind::PowerLoss => self.lose_power(machine_index),
            FaultKind::PowerLossAtIo => self.lose_power_soon(machine_index),
            FaultKind::Blackout => {
                (0..self.machines.len()).for_each(|machine_index| self.lose_power(machine_index));
            }
            FaultKind::Kill => self.kill(machine_index),
            FaultKind::Stop => {
                let machine = &mut self.machines[machine_index];
                if let Some(life) = &machine.life {
                    machine.stops = true;
                    life.stepped.stop();
                }
                self.touch(machine_index);
            }
            FaultKind::Pause => {
                let until = self.now + self.chance.around(3 * SECOND);
                self.machines[machine_index].paused_until = until;
            }
            FaultKind::DiskStall => {
                // The log and the database may be on different disks. A stall of the database takes longer to show.
                let (parts, lasts): (&[Part], _) = match self.chance.below(4) {
                    0 => (&[Part::Log], 3 * SECOND),
                    1 => (&[Part::Backend, Part::Side], 10 * SECOND),
                    _ => (&[Part::Log, Part::Segments, Part::Side, Part::Backend], 3 * SECOND),
                };
                let machine = &mut self.machines[machine_index];
                (machine.stalled_parts, machine.stalled_until) =
                    (parts, self.now + self.chance.around(lasts));
            }
            FaultKind::SlowDisk => {
                let until = self.now + self.chance.around(10 * SECOND);
                self.machines[machine_index].slow_disk = (self.chance.around(200 * MILLIS), until);
                if self.chance.one_in(2) {
                    self.lose_power_soon(machine_index);
                }
            }
            FaultKind::FalseEvidence => self.slander(machine_index),
            FaultKind::LateProposals => self.delay_proposals(),
            FaultKind::StuckAppends => {
                let until = self.now + self.chance.around(3 * SECOND);
                self.network.hold_appends(machine_index, until);
            }
            FaultKind::WriteFails => self.fail_io(machine_index, Fault::Eio),
            FaultKind::SyncFails => self.fail_io(machine_index, Fault::SyncFails),
            FaultKind::DamagedDatabase => self.damage_next = true,
            FaultKind::Hunt => {
                let lasts = self.chance.around(30 * self.options.election_timeout());
                let with_rivals = self.chance.one_in(2);
                self.hunt = self.hunt.until(self.now + lasts, with_rivals);
            }
            FaultKind::BitRot
            | FaultKind::ZeroedSector
            | FaultKind::SwappedSectors
            | FaultKind::LostWrite
            | FaultKind::MisdirectedWrite
            | FaultKind::LostDisk => self.damage(kind, machine_index),
            FaultKind::FullDisk => self.fill(machine_index),
            FaultKind::CrashLoop => self.begin_loop(machine_index),
            FaultKind::BadRead => self.read_badly(machine_index),
            FaultKind::ClockJump => {
                let jump = self.chance.between(0, 7_200_000) as i64 - 3_600_000;
                self.machines[machine_index].wall_off += jump;
            }
            FaultKind::Drift => self.change_pace(machine_index),
            FaultKind::Partition
            | FaultKind::Isolation
            | FaultKind::OneWay
            | FaultKind::Ring
            | FaultKind::Flapping
            | FaultKind::Loss => self.disturb(kind, machine_index),
        }
    }

    /// The power fails at one of the next I/Os.
    fn lose_power_soon(&mut self, machine_index: usize) {
        let disk = &self.machines[machine_index].disk;
        let at = disk.io_count() + self.chance.below(CRASH_IOS_MAX);
        disk.fail_at(at, Fault::Crash);
    }

    /// One of the next I/Os fails. The member stops because of that, and starts again.
    fn fail_io(&mut self, machine_index: usize, fault: Fault) {
        let machine = &mut self.machines[machine_index];
        machine.may_fail = true;
        let at = machine.disk.io_count() + self.chance.below(CRASH_IOS_MAX);
        machine.disk.fail_at(at, fault);
    }

    /// One read fails or returns a wrong bit, while a member runs or starts.
    fn read_badly(&mut self, machine_index: usize) {
        let fault = match self.chance.below(3) {
            0 => Fault::ReadEio,
            1 => Fault::ReadBitFlip { bit: self.chance.next() },
            _ => Fault::ShortRead { bytes: self.chance.between(1, 4096) as usize },
        };
        if self.chance.one_in(2) {
            self.kill(machine_index);
        }
        let machine = &mut self.machines[machine_index];
        machine.may_fail = true;
        machine.disk.fail_read_at(machine.disk.read_count() + self.chance.below(START_READS), fault);
    }

    /// Counts the faults of a disk since the last call.
    pub(crate) fn count_fired(&mut self, machine_index: usize) {
        for fault in self.machines[machine_index].disk.take_fired() {
            self.trace.note(
                self.now,
                "disk fault",
                &[machine_index as u64, self.machines[machine_index].disk.io_count()],
            );
            self.count(match fault {
                Fault::Crash => FaultKind::PowerLossAtIo.name(),
                Fault::Eio => FaultKind::WriteFails.name(),
                Fault::SyncFails => FaultKind::SyncFails.name(),
                Fault::LostWrite => FaultKind::LostWrite.name(),
                Fault::MisdirectedWrite { .. } => FaultKind::MisdirectedWrite.name(),
                Fault::ReadEio => "failed read",
                Fault::ReadBitFlip { .. } => "read of a wrong bit",
                Fault::ShortRead { .. } => "short read",
                Fault::Enospc | Fault::BitFlip { .. } => "another fault of a disk",
            });
        }
    }

    /// Chooses which unsynced data survives a power loss.
    pub(crate) fn crash_plan(&mut self) -> CrashPlan {
        let seed = self.chance.next();
        match self.chance.below(5) {
            0 => CrashPlan::LoseUnsynced,
            1 => CrashPlan::KeepUnsynced,
            2 => CrashPlan::TearLast { seed },
            _ => CrashPlan::Seeded { seed },
        }
    }

    fn change_pace(&mut self, machine_index: usize) {
        // A clock must not go back, so the member is restarted when its clock changes speed.
        let drift = self.options.drift;
        self.machines[machine_index].drift = self.chance.between(0, 2 * drift) as i64 - drift as i64;
        self.kill(machine_index);
    }

    fn disturb(&mut self, kind: FaultKind, machine_index: usize) {
        self.network.mend();
        self.disturbances += 1;
        let members = self.machines.len();
        let lasts = self.chance.around(8 * SECOND);
        match kind {
            FaultKind::Partition => self.split(),
            FaultKind::Isolation => self.cut_between(|one, _| one == machine_index),
            FaultKind::OneWay => {
                let other = (machine_index + 1 + self.chance.below(members as u64 - 1) as usize) % members;
                self.network.cut(machine_index, other);
                // Sometimes all outgoing or all incoming connections of the member are cut too.
                match self.chance.below(3) {
                    0 => {}
                    1 => (0..members).for_each(|other| self.network.cut(machine_index, other)),
                    _ => (0..members).for_each(|other| self.network.cut(other, machine_index)),
                }
            }
            FaultKind::Ring => self.cut_between(|one, other| {
                let apart = one.abs_diff(other);
                apart > 1 && apart < members - 1
            }),
            FaultKind::Flapping => {
                self.split();
                for flap in 1..=FLAPS {
                    let number = self.disturbances;
                    self.heap.plan(self.now + lasts / FLAPS * flap, Event::Flap { number });
                }
            }
            FaultKind::Loss => {
                for (one, other) in pairs(members) {
                    let loss = *self.chance.pick(&[0, 50_000, 300_000, 700_000]);
                    self.network.make_lossy(one, other, loss);
                }
            }
            _ => unreachable!("{kind:?} does not disturb the network"),
        }
        self.mend_after(lasts);
    }

    /// Disconnects one member from all others for a while.
    pub(crate) fn isolate(&mut self, machine_index: usize, lasts: u64) {
        self.network.mend();
        self.disturbances += 1;
        self.cut_between(|one, _| one == machine_index);
        self.mend_after(lasts);
    }

    fn mend_after(&mut self, lasts: u64) {
        self.reach_changed();
        let number = self.disturbances;
        self.heap.plan(self.now + lasts + MILLIS, Event::Mend { number });
    }

    /// An unstable partition appears or disappears.
    pub(crate) fn flap(&mut self, number: u64) {
        if number == self.disturbances {
            self.network.mend();
            if self.chance.one_in(2) {
                self.split();
            }
            self.reach_changed();
        }
    }

    /// Ends a network fault, unless another one has begun since.
    pub(crate) fn mend(&mut self, number: u64) {
        if number == self.disturbances {
            self.network.mend();
            self.reach_changed();
        }
    }

    fn split(&mut self) {
        let side: Vec<bool> = self.machines.iter().map(|_| self.chance.one_in(2)).collect();
        self.cut_between(|one, other| side[one] != side[other]);
    }

    /// Cuts both directions between all pairs for which `apart` is true in either order.
    fn cut_between(&mut self, apart: impl Fn(usize, usize) -> bool) {
        for (one, other) in pairs(self.machines.len()) {
            if apart(one, other) || apart(other, one) {
                self.network.cut(one, other);
            }
        }
    }
}

/// All ordered pairs of two different positions.
pub(crate) fn pairs(members: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..members).flat_map(move |one| (0..members).map(move |other| (one, other))).filter(|(a, b)| a != b)
}
