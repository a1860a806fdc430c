//! Faulty disks: flipped bits, bad sectors, bad writes, and lost disks.
//!
//! A member on such a disk is *hurt*. It may refuse to start, stop, or refuse an answer, but must never give a wrong
//! answer, which the checkers verify as always. There are never more hurt members than the cluster can tolerate. If the
//! product cannot repair the member, the simulated operator acts: either the disk works again (as after replacing a
//! cable), and the member must return with all its data, or the member is removed and another one is added.

use std::path::{Path, PathBuf};

use node::{BootError, PeerAddress, RunningCluster};
use types::ClusterId;
use vfs::{Fault, SimDisk};

use crate::{
    fault_kind::FaultKind,
    machine::{Machine, peer_url},
    options::SECOND,
    world::{Event, World},
};

/// The kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hurt {
    /// Stored bytes are read incorrectly.
    Bytes,
    /// A write was lost, or stored in another place.
    Write,
    /// The disk was replaced by an empty one.
    Disk,
}

/// Bytes on a disk that a fault has changed.
#[derive(Clone, Debug)]
pub(crate) struct Damage {
    path: PathBuf,
    offset: u64,
    stored: Vec<u8>,
    read: Vec<u8>,
}

const SECTOR: u64 = 512;
/// A planned write fault happens within this many I/Os.
const WRITES_MAX: u64 = 200;

impl Damage {
    /// Restores the original bytes. Returns `false` if that is impossible, for example because they were overwritten.
    fn undo(&self, disk: &SimDisk) -> bool {
        let found = disk.peek(&self.path, self.offset, self.read.len());
        found.is_ok_and(|found| found == self.read)
            && disk.poke(&self.path, self.offset, &self.stored).is_ok()
    }
}

impl World {
    /// Damages data that a member has stored, or will store next.
    pub(crate) fn damage(&mut self, kind: FaultKind, machine_index: usize) {
        if !self.can_do_without(machine_index) {
            return;
        }
        self.count("member hurt");
        self.machines[machine_index].was_hurt = true;
        match kind {
            FaultKind::LostDisk => {
                self.kill(machine_index);
                self.count(kind.name());
                self.machines[machine_index].disk = SimDisk::new();
                self.machines[machine_index].hurt = Some(Hurt::Disk);
            }
            FaultKind::LostWrite | FaultKind::MisdirectedWrite => {
                let machine = &mut self.machines[machine_index];
                machine.hurt = Some(Hurt::Write);
                let forward = SECTOR << self.chance.below(6);
                let lost = kind == FaultKind::LostWrite;
                let fault = if lost { Fault::LostWrite } else { Fault::MisdirectedWrite { forward } };
                machine.disk.fail_at(machine.disk.io_count() + self.chance.below(WRITES_MAX), fault);
            }
            _ => {
                // Half of the time the member is killed first; otherwise the damage hits it while it runs.
                if self.chance.one_in(2) {
                    self.kill(machine_index);
                }
                let damages = self.draw_damage(kind, machine_index);
                if !damages.is_empty() {
                    self.count(kind.name());
                }
                for damage in &damages {
                    self.trace.note(self.now, "stored bytes change", &[machine_index as u64, damage.offset]);
                }
                let machine = &mut self.machines[machine_index];
                damages.iter().for_each(|damage| {
                    let poked = machine.disk.poke(&damage.path, damage.offset, &damage.read);
                    debug_assert!(poked.is_ok(), "the file was there a moment ago");
                });
                machine.hurt = (!damages.is_empty()).then_some(Hurt::Bytes);
                // A running member may overwrite the damaged bytes, so that the fault cannot be undone.
                machine.damages = if machine.life.is_none() { damages } else { Vec::new() };
            }
        }
    }

    /// Whether a quorum of healthy members remains without this member, and this member is itself healthy.
    fn can_do_without(&self, machine_index: usize) -> bool {
        let known = self.machines.iter().filter(|machine| !machine.gone).count();
        let well = self.machines.iter().filter(|machine| machine.is_well()).count();
        let alone = self.options.members == 1;
        self.machines[machine_index].is_well() && (alone || well > known / 2 + 1) && !self.options.membership
    }

    fn draw_damage(&mut self, kind: FaultKind, machine_index: usize) -> Vec<Damage> {
        let disk = self.machines[machine_index].disk.clone();
        let Some(path) = self.draw_file(&disk) else { return Vec::new() };
        let end = disk.stored_end(&path).unwrap_or(0);
        let sectors = end / SECTOR;
        if sectors == 0 {
            return Vec::new();
        }
        let sector = self.chance.below(sectors);
        let other = self.chance.below(sectors);
        let bit = self.chance.below(SECTOR * 8);
        let change = |sector: u64, change: &dyn Fn(&mut Vec<u8>)| {
            let stored = disk.peek(&path, sector * SECTOR, SECTOR as usize).ok()?;
            let mut read = stored.clone();
            change(&mut read);
            (read != stored).then(|| Damage { path: path.clone(), offset: sector * SECTOR, stored, read })
        };
        let bytes = |sector: u64| disk.peek(&path, sector * SECTOR, SECTOR as usize).unwrap_or_default();
        let damages = match kind {
            FaultKind::ZeroedSector => vec![change(sector, &|read| read.fill(0))],
            FaultKind::SwappedSectors => {
                let one = bytes(sector);
                let two = bytes(other);
                vec![change(sector, &|read| *read = two.clone()), change(other, &|read| *read = one.clone())]
            }
            _ => vec![change(sector, &|read| read[(bit / 8) as usize] ^= 1 << (bit % 8))],
        };
        damages.into_iter().flatten().collect()
    }

    /// A file of the member, usually the log or the database.
    fn draw_file(&mut self, disk: &SimDisk) -> Option<PathBuf> {
        let files = disk.files();
        let name = |path: &Path| path.to_string_lossy().into_owned();
        let of = |wanted: fn(&str) -> bool| -> Vec<PathBuf> {
            files.iter().filter(|path| wanted(&name(path))).cloned().collect()
        };
        let logs = of(|name| name.ends_with(".wal"));
        let databases = of(|name| name.ends_with("/db"));
        let choices = match self.chance.below(5) {
            0 | 1 => logs,
            2 | 3 => databases,
            _ => files,
        };
        if choices.is_empty() { None } else { Some(self.chance.pick(&choices).clone()) }
    }

    /// The cluster as the others describe it to a member without a log; `None` when none of them is
    /// available.
    pub(crate) fn running_cluster(&self, machine_index: usize) -> Option<RunningCluster> {
        let mut others = (0..self.machines.len()).filter(|other| *other != machine_index);
        let asked = others.find(|other| self.machines[*other].published && self.is_up(*other))?;
        let life = self.machines[asked].life.as_ref()?;
        let id: ClusterId = life.stepped.handle().summary().cluster_id;
        let known = || self.machines.iter().filter(|machine| machine.id.0 != 0 && !machine.gone);
        let address = |machine: &Machine| PeerAddress { id: machine.id, urls: vec![peer_url(&machine.name)] };
        let started = known().filter(|machine| machine.published).map(|machine| machine.id).collect();
        let origin = self.machines[asked].endpoint.claimed().and_then(node::FoundingClaim::origin);
        Some(RunningCluster { id, members: known().map(address).collect(), started, origin })
    }

    fn is_up(&self, machine_index: usize) -> bool {
        self.machines[machine_index].life.is_some() && self.machines[machine_index].paused_until <= self.now
    }

    /// A hurt member fails to start.
    pub(crate) fn refused(&mut self, machine_index: usize, error: &BootError, givers: usize) {
        self.count("hurt member refused to start");
        if error.to_string().is_empty() {
            self.judge(crate::check::violation("a refusal without a reason"));
        }
        self.ended(machine_index, None);
        if matches!(error, BootError::Unrepaired { .. }) {
            if givers == 0 && self.options.members > 1 && !self.settling {
                // It tries again, because no other member was available.
                return self.count("repair waits for others");
            }
            self.count("repair was not possible");
        }
        self.take_care(machine_index);
    }

    /// The operator handles a hurt member that has given up: either the damage is undone, or the member is marked for
    /// replacement.
    pub(crate) fn take_care(&mut self, machine_index: usize) {
        let mend = self.settling || self.options.members < 3 || self.chance.one_in(2);
        let machine = &mut self.machines[machine_index];
        let bytes = machine.hurt == Some(Hurt::Bytes) && !machine.damages.is_empty();
        if bytes && mend && machine.damages.iter().rev().all(|damage| damage.undo(&machine.disk)) {
            machine.damages.clear();
            machine.hurt = None;
            return self.count("damage went away");
        }
        machine.broken = true;
        machine.replaces_itself = self.options.replaces;
        if self.options.members == 1 {
            // No member has the lost data.
            self.count("cluster of one lost");
            self.over = true;
        }
    }

    /// Called after a member has exited. If the planned write fault never happened, the member is no longer
    /// considered hurt.
    pub(crate) fn look_at_writes(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let waits = |fault: &Fault| matches!(fault, Fault::LostWrite | Fault::MisdirectedWrite { .. });
        if machine.hurt == Some(Hurt::Write) && machine.disk.faults_left().iter().any(waits) {
            machine.hurt = None;
        }
    }

    /// Before the end of a run, undoes disk damage where possible, and marks members that are still hurt as broken.
    pub(crate) fn end_damage(&mut self) {
        for machine_index in 0..self.machines.len() {
            let machine = &self.machines[machine_index];
            if machine.hurt.is_none() || machine.broken {
                continue;
            }
            self.kill(machine_index);
            if self.machines[machine_index].hurt.is_some() {
                self.take_care(machine_index);
            }
        }
    }

    /// Whether a machine may start now. If its disk is empty and no other member is available, another start is
    /// scheduled.
    pub(crate) fn may_start(&mut self, machine_index: usize) -> bool {
        if self.machines[machine_index].broken {
            return false;
        }
        if self.machines[machine_index].hurt == Some(Hurt::Disk) {
            let Some(running) = self.running_cluster(machine_index) else {
                self.heap.plan(self.now + SECOND, Event::Start { machine_index });
                return false;
            };
            self.machines[machine_index].config.running_cluster = Some(running);
        }
        true
    }
}
