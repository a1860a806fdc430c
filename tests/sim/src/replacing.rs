//! Members that replace themselves after losing their log, as with `--replace-lost-member`: the same machine
//! rejoins with a new id. The product decides on each step (`node::replace`).

use std::io;

use node::replace::{Note, Step, next_step, set_aside};
use proto::etcdserverpb as pb;
use types::MemberId;
use vfs::Fault;

use crate::{
    call::Ask,
    machine::peer_url,
    options::SECOND,
    world::{Event, World},
};

/// Maximum number of disk operations in one step.
const STEP_IOS_MAX: u64 = 8;

impl World {
    /// Runs the next step for a member that is being replaced. `machine_index` is the member that is asked.
    pub(crate) fn replace_in_place(
        &mut self,
        machine_index: usize,
        cluster: u64,
        members: &[pb::Member],
    ) -> bool {
        let waits = self.machines.iter().position(|machine| machine.broken && machine.replaces_itself);
        let Some(lost) = waits else { return false };
        if self.chance.one_in(4) {
            let io = self.chance.below(STEP_IOS_MAX);
            let disk = &self.machines[lost].disk;
            disk.fail_at(disk.io_count() + io, Fault::Crash);
        }
        self.take_step(lost, machine_index, cluster, members).unwrap_or_else(|_| {
            // The process dies, and the next process resumes from the recorded progress.
            self.count("replacement interrupted");
            if self.machines[lost].disk.power_lost() {
                self.power_lost(lost);
            } else {
                self.ended(lost, None);
            }
            true
        })
    }

    /// Whether there was a step to run.
    fn take_step(
        &mut self,
        lost: usize,
        machine_index: usize,
        cluster: u64,
        members: &[pb::Member],
    ) -> io::Result<bool> {
        let machine = &self.machines[lost];
        let note = Note::of(&machine.config, &machine.disk);
        match next_step(&machine.config, &note.ids()?, members, |_| false) {
            Step::Remove(id) => {
                note.add(id)?;
                self.ask_as_operator(machine_index, Ask::Remove(pb::MemberRemoveRequest { id: id.0 }));
            }
            Step::Add => {
                let urls = vec![peer_url(&machine.name)];
                let request = pb::MemberAddRequest { peer_ur_ls: urls, is_learner: true };
                self.ask_as_operator(machine_index, Ask::Add(request));
            }
            Step::Join(id) => {
                set_aside(&machine.config, &machine.disk)?;
                self.begin_anew(lost, id, cluster, members);
            }
            Step::Wait(_) => return Ok(false),
            Step::Refuse(_) => self.machines[lost].replaces_itself = false,
        }
        Ok(true)
    }

    fn begin_anew(&mut self, machine_index: usize, id: MemberId, cluster: u64, members: &[pb::Member]) {
        self.count("member began anew");
        self.trace.note(self.now, "begin anew", &[machine_index as u64, id.0]);
        let joining = self.joining(self.machines[machine_index].name.clone(), cluster, members);
        let machine = &mut self.machines[machine_index];
        // Only the start that creates the log gets the flag for joining. The configured flags remain
        // unchanged.
        let flags = std::mem::replace(&mut machine.config, joining.config);
        machine.flags.get_or_insert(flags);
        machine.damages.clear();
        (machine.id, machine.hurt, machine.broken) = (id, None, false);
        (machine.voter, machine.published) = (false, false);
        self.heap.plan(self.now + SECOND, Event::Start { machine_index });
    }

    /// Whether a re-added member exited after its id was recorded but before its log existed.
    pub(crate) fn had_not_begun(&self, machine_index: usize) -> bool {
        let machine = &self.machines[machine_index];
        let noted = Note::of(&machine.config, &machine.disk).ids().is_ok_and(|ids| ids.contains(&machine.id));
        noted && node::is_new(&machine.config, &machine.disk).is_ok_and(|new| new)
    }

    /// Replaces a member again after it exited before its log existed, because its new id already counts as used.
    pub(crate) fn begin_again(&mut self, machine_index: usize) {
        self.count("member did not get to begin");
        self.machines[machine_index].broken = true;
        self.ended(machine_index, None);
    }

    /// A member has become a voter. If it was being replaced, that is finished.
    pub(crate) fn end_replacement(&mut self, machine_index: usize) {
        let machine = &self.machines[machine_index];
        let note = Note::of(&machine.config, &machine.disk);
        if note.ids().is_ok_and(|had| !had.is_empty()) && note.end().is_ok() {
            self.count("member replaced itself");
        }
    }
}
