//! Supplies a member's lost data from the disks of reachable members. The transfer happens between two simulation
//! events.

use std::{fmt, path::Path, sync::Arc};

use node::{Config, Donors, EntryName, RepairRequest, Repairs, find_entries};
use types::raft::Entry;
use vfs::{Disk, OpenMode};

use crate::{check::violation, machine::Machine, world::World};

/// Size of the pieces that are copied, in bytes.
const PIECE: usize = 1 << 20;

/// The members that a starting member can reach.
pub(crate) struct Givers {
    others: Vec<(Config, Arc<dyn Disk>)>,
    /// The disk to which databases are written.
    receiver: Arc<dyn Disk>,
}

impl fmt::Debug for Givers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} givers", self.others.len())
    }
}

impl Donors for Givers {
    fn entries(&self, _: &RepairRequest, named: &[EntryName]) -> Result<Vec<Entry>, String> {
        let found: Vec<_> = self
            .others
            .iter()
            .map(|(config, disk)| find_entries(config, &**disk, named, usize::MAX))
            .collect();
        if found.is_empty() {
            return Err("no member can be reached".into());
        }
        Ok(found.into_iter().flatten().flatten().collect())
    }

    fn database(
        &self,
        _: &RepairRequest,
        to: &Path,
        judge: &mut dyn FnMut() -> Result<(), String>,
    ) -> Result<(), String> {
        let mut why = "no member can be reached".to_string();
        for (config, disk) in &self.others {
            match self.copy(config, disk, to).and_then(|()| judge()) {
                Ok(()) => return Ok(()),
                Err(error) => why = error,
            }
        }
        Err(why)
    }
}

impl Givers {
    fn copy(&self, config: &Config, disk: &Arc<dyn Disk>, to: &Path) -> Result<(), String> {
        let options = bolt::Options {
            read_only: true,
            lock: bolt::Lock::Unlocked,
            side_dir: Some(config.data_dir.join("member/mainstay")),
            ..bolt::Options::default()
        };
        let text = |error: bolt::BoltError| error.to_string();
        let db = bolt::Db::open(Arc::clone(disk), &config.snap_dir().join("db"), options).map_err(text)?;
        let image = db.snapshot().image();
        let failed = |error: std::io::Error| error.to_string();
        self.receiver.open(to, OpenMode::Create).and_then(|file| file.set_len(0)).map_err(failed)?;
        let file = cipher::open(&*self.receiver, to, OpenMode::ReadWrite).map_err(failed)?;
        let mut piece = vec![0; PIECE];
        let mut at = 0;
        while at < image.len() {
            let read = image.read_at(at, &mut piece).map_err(text)?;
            file.write_all_at(&piece[..read], at).map_err(failed)?;
            at += read as u64;
        }
        file.sync_data().map_err(failed)
    }
}

impl World {
    /// Before a machine starts, lets it request data from the reachable members. Returns how many are reachable.
    pub(crate) fn bring_givers(&mut self, machine_index: usize) -> usize {
        let in_reach = |other: &usize| {
            let machine = &self.machines[*other];
            *other != machine_index
                && machine.life.is_some()
                && machine.published
                && machine.paused_until <= self.now
                && !self.network.is_cut(machine_index, *other)
                && !self.network.is_cut(*other, machine_index)
        };
        let giver = |machine: &Machine| (machine.config.clone(), Arc::clone(&machine.opened));
        let others: Vec<_> =
            (0..self.machines.len()).filter(in_reach).map(|other| giver(&self.machines[other])).collect();
        let count = others.len();
        let receiver = Arc::clone(&self.machines[machine_index].opened);
        self.machines[machine_index].config.donors = Some(Arc::new(Givers { others, receiver }));
        count
    }

    /// Counts the data that a member received from others at startup. The member is healthy again.
    pub(crate) fn repaired(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let repairs = machine.life.as_ref().map(|life| life.stepped.repairs()).unwrap_or_default();
        let is_resumed = std::mem::take(&mut machine.repair_interrupted);
        let began_at_checkpoint =
            machine.life.as_ref().is_some_and(|life| life.stepped.began_at_checkpoint());
        // A repair must not hide that a member damages its own files.
        if is_new_repair(repairs, is_resumed) && !machine.was_hurt && !machine.may_fail {
            let what = format!("{} was repaired, although its disk has had no fault", machine.name);
            self.judge(violation(what));
        }
        if began_at_checkpoint {
            self.count("started from a checkpoint");
        }
        if repairs.records > 0 {
            self.machines[machine_index].hurt = None;
            self.count("log repaired from others");
        }
        if repairs.databases > 0 {
            self.machines[machine_index].hurt = None;
            self.count("database repaired from others");
        }
    }
}

/// Whether a start has repaired more than the one database that an interrupted start had set aside.
fn is_new_repair(repairs: Repairs, is_resumed: bool) -> bool {
    repairs.records > 0 || repairs.databases > usize::from(is_resumed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_repair_explains_only_one_database() {
        for (records, databases, is_resumed, is_new) in [
            (0, 0, false, false),
            (0, 1, true, false),
            (0, 1, false, true),
            (0, 2, true, true),
            (1, 1, true, true),
        ] {
            let repairs = Repairs { records, databases };
            assert_eq!(is_new_repair(repairs, is_resumed), is_new, "{repairs:?}, {is_resumed}");
        }
    }
}
