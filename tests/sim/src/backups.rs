//! A process that keeps a backup of the cluster, using the product's own code for all decisions. The
//! simulator injects faults: the watch breaks, the backup target fails, lagging members send their databases,
//! the process is killed and restarted, and stored objects are damaged. Every revision that the backup offers
//! must be restored exactly as in the model, and the process must repair the damage.

mod answer;
mod bucket;
mod keeper;

use std::{path::Path, sync::Arc};

use backup::{Target, Time, simulated};
use bolt::{Db, Options as DbOptions};
use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use vfs::{Disk, OpenMode, SimDisk};

use self::{bucket::Bucket, keeper::Keeper};
use crate::{
    call::{Ask, Outcome},
    check::Checked,
    options::{MILLIS, SECOND},
    random::Random,
    world::{Event, World},
};

/// The client id of the keeper's calls.
pub(crate) const BACKUP: usize = usize::MAX - 2;
/// Interval at which the backup process handles its pending input.
const STEP: u64 = 200 * MILLIS;
/// Interval at which a state is restored and checked.
const RESTORE: u64 = 15 * SECOND;
/// Wall clock at the beginning of the simulation, in milliseconds since 1970.
const BEGIN: u64 = 1_760_000_000_000;

/// The state of the backup process and its target.
pub(crate) struct Backups {
    target: Target,
    bucket: Arc<Bucket>,
    chance: Random,
    keeper: Option<Keeper>,
    /// Whether the cluster was asked for its current revision, which the next keeper needs before it can start.
    starting: bool,
    /// Whether the last lineage cannot be continued.
    ended: bool,
    /// Whether the next keeper must take a full backup, because objects were lost.
    repairs: bool,
    restored: u64,
    /// Whether objects are damaged in this run, and whether any has been damaged yet.
    is_harmful: bool,
    is_harmed: bool,
    /// The time of each check, with the newest revision at that time.
    revisions: Vec<(u64, i64)>,
}

/// Opens a database from the contents of its file.
fn open(file: &[u8]) -> Db {
    let disk = SimDisk::new();
    let path = Path::new("/db");
    let written = disk.open(path, OpenMode::Create).and_then(|copy| copy.write_all_at(file, 0));
    written.expect("a new disk takes what is written");
    Db::open(Arc::new(disk), path, DbOptions::default()).expect("a member's snapshot can be opened")
}

pub(crate) fn newest_of_all() -> Ask {
    let key = Bytes::from_static(b"\0");
    Ask::Range(RangeRequest { key, count_only: true, ..RangeRequest::default() })
}

impl World {
    pub(crate) fn plan_backups(&mut self) {
        if !self.options.backup {
            return;
        }
        let bucket = Arc::new(Bucket::new(self.seed));
        self.backups = Some(Backups {
            target: simulated::owned(Target::new("simulated".to_owned(), bucket.clone()), "this cluster"),
            bucket,
            chance: Random::stream(self.seed, "backups"),
            keeper: None,
            starting: false,
            ended: false,
            repairs: false,
            restored: 0,
            is_harmful: Random::stream(self.seed, "harm to backups").one_in(2),
            is_harmed: false,
            revisions: Vec::new(),
        });
        self.heap.plan(3 * SECOND, Event::Backup);
    }

    /// The time on the keeper's clock.
    pub(crate) fn backup_time(&self) -> Time {
        Time(BEGIN + self.now / MILLIS)
    }

    /// Runs one step of the backup process: may kill it, starts it if necessary, and sometimes checks a
    /// restored state.
    pub(crate) fn backup(&mut self) {
        self.heap.plan(self.now + STEP, Event::Backup);
        let settling = self.settling;
        let now = self.now;
        let Some(backups) = &mut self.backups else { return };
        if settling {
            backups.bucket.calm(true);
        } else if backups.chance.one_in(300) {
            backups.keeper = None;
            self.count("backup killed");
        } else if backups.is_harmful && backups.chance.one_in(100) {
            backups.is_harmed = true;
            backups.bucket.harm();
            self.count("backup harmed");
        }
        let Some(backups) = &mut self.backups else { return };
        if backups.keeper.is_some() {
            self.keep();
        } else if !std::mem::replace(&mut backups.starting, true) {
            match self.any_machine() {
                Some(machine_index) => self.call(BACKUP, machine_index, newest_of_all()),
                None => self.backup_lost(),
            }
        }
        let Some(backups) = &mut self.backups else { return };
        if now >= backups.restored + RESTORE && !settling {
            backups.restored = now;
            backups.revisions.push((now, self.history.model.revision));
            let checked = self.check_backup();
            self.judge(checked);
        }
    }

    /// A randomly chosen running member, whatever its state.
    ///
    /// In the final phase of a run, which has deadlines, new calls avoid removed members, just as the real client
    /// avoids members without a leader. Otherwise each attempt at a full backup could get a stale database, which is
    /// refused.
    fn any_machine(&mut self) -> Option<usize> {
        let mut running = if self.settling { self.staying() } else { (0..self.machines.len()).collect() };
        running.retain(|machine_index| self.machines[*machine_index].life.is_some());
        let backups = self.backups.as_mut()?;
        (!running.is_empty()).then(|| *backups.chance.pick(&running))
    }

    /// A call of the keeper will never be answered, because the member has exited.
    pub(crate) fn backup_lost(&mut self) {
        let Some(backups) = &mut self.backups else { return };
        backups.starting = false;
        if let Some(keeper) = &mut backups.keeper {
            keeper.unanswered(self.now);
        }
    }

    pub(crate) fn on_backup_reply(&mut self, ask: &Ask, outcome: &Outcome) {
        let time = self.backup_time();
        let now = self.now;
        let Some(backups) = &mut self.backups else { return };
        let Some(keeper) = &mut backups.keeper else {
            backups.starting = false;
            if let (Ask::Range(_), Ok(answer)) = (ask, outcome) {
                let revision = answer.revision();
                // This fails if the target fails. The next step tries again.
                let begun =
                    Keeper::begin(&backups.target, revision, (backups.ended, backups.repairs), (time, now));
                backups.keeper = begun.ok();
                backups.ended = false;
                backups.repairs &= backups.keeper.is_none();
            }
            return;
        };
        if keeper.record(ask, outcome, time, now).is_err() {
            backups.keeper = None;
        }
    }

    /// Whether the newest revision can be restored. This must hold once all faults have ended.
    pub(crate) fn is_backed_up(&self) -> bool {
        let Some(backups) = &self.backups else { return true };
        // Reading everything is slow, so check the listing first.
        let listed = backup::Archive::read(&backups.target)
            .ok()
            .and_then(|archive| archive.catalogue.lineages.last().and_then(|history| history.newest()));
        let newest = self.history.model.revision;
        listed >= Some(newest)
            && self.backup_answer().is_some_and(|answer| {
                !answer.verdict.loses_writes()
                    && answer.ranges.last().is_some_and(|range| range.last >= newest)
            })
    }

    /// Checks the backup at the end of a run.
    pub(crate) fn compare_backup(&mut self) -> Checked {
        for _ in 0..3 {
            self.check_backup()?;
        }
        Ok(())
    }
}
