//! A property test that draws situations: what happens to machines, mounts and clocks around a backup. A model cluster
//! feeds the real writer, and the real inspection, retention and restore work on what it stores. Every green answer must
//! mean that another machine can restore the cluster's keys, with room for writes.
//!
//! `BACKUP_CASES` is the number of cases, and `BACKUP_SEED` the first seed. `tests/interop/suite/backup` has the same
//! situations with real processes, and with the lock.

mod cluster;
mod disk;

use std::collections::BTreeSet;

use self::{
    cluster::{Cluster, QUOTA, Random},
    disk::Disk,
};
use crate::{
    Archive, Coverage, Depth, Inspector, Lineage, MemberAnswer, Retention, Target, Time, Verdict, database,
    decide::time::{DAY, MINUTE},
    error::Result,
    restore::{self, fit},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Situation {
    Calm,
    /// Changes of users cause many full backups.
    ManyFulls,
    /// The writer misses a compaction, and begins a new lineage.
    NewLineage,
    ClockJumps,
    /// Many updates of few keys, which together exceed the quota.
    Churn,
    /// A copy of the cluster starts at the same moment, and writes too.
    Clone,
    /// The machine is rolled back with its backup, of which a copy is kept without deleting.
    Rollback,
    /// The location is replaced by an empty directory, or comes back.
    MountChanges,
    /// Only the writer's mount changes.
    MountsDiffer,
    /// Root has written an object that the members cannot read.
    RootWrites,
    ObjectRemoved,
}

const SITUATIONS: [Situation; 11] = [
    Situation::Calm,
    Situation::ManyFulls,
    Situation::NewLineage,
    Situation::ClockJumps,
    Situation::Churn,
    Situation::Clone,
    Situation::Rollback,
    Situation::MountChanges,
    Situation::MountsDiffer,
    Situation::RootWrites,
    Situation::ObjectRemoved,
];

/// A defence that is switched off. The test must notice each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutant {
    /// The cluster remembers nothing.
    Forgetful,
    /// Only the writer's answer counts.
    OwnWitness,
    /// Forks change neither the verdict nor what the writer does.
    BlindToForks,
    /// Retention keeps only the full backups that its numbers name.
    CountsOnly,
    /// Retention removes the full backups that the clock calls older than a day.
    TrustsClock,
    /// The restored database keeps its history.
    Bloated,
    /// The time of the last state does not matter.
    Timeless,
    /// What cannot be read counts as damaged.
    UnreadableIsDamaged,
}

type Checked = std::result::Result<(), String>;

struct World {
    random: Random,
    mutant: Option<Mutant>,
    now: Time,
    cluster: Cluster,
    /// Clones and rolled back clusters.
    others: Vec<Cluster>,
    /// The location as the writer sees it, as the other members see it, and a mount that is away.
    writers: Disk,
    readers: Disk,
    away: Disk,
    offsite: Disk,
    /// States that a green answer has covered.
    promised: Vec<(Lineage, i64)>,
    jumps: u32,
    greens: usize,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>) -> World {
        let disk = Disk::default();
        World {
            random: Random::new(seed),
            mutant,
            now: Time(20_000 * DAY),
            cluster: Cluster::default(),
            others: Vec::new(),
            writers: disk.clone(),
            readers: disk,
            away: Disk::default(),
            offsite: Disk::default(),
            promised: Vec::new(),
            jumps: 0,
            greens: 0,
        }
    }

    fn work(&mut self, fulls: usize, value_bytes: usize) {
        let load = cluster::Load { fulls, value_bytes, mutant: self.mutant };
        self.cluster.back_up(&self.writers.target(), load, &mut self.now, &mut self.random);
        if self.mutant == Some(Mutant::Forgetful) {
            self.cluster.memory = Default::default();
        }
    }

    fn happen(&mut self, situation: Situation) {
        match situation {
            Situation::Calm => {}
            Situation::ManyFulls => self.work(6, 8),
            Situation::NewLineage => self.cluster.write_and_compact(&mut self.random),
            // Retention passes what is more than five hours of full backups ago, so there are few jumps.
            Situation::ClockJumps if self.jumps == 2 => {}
            Situation::ClockJumps => {
                self.jumps += 1;
                self.now = Time(self.now.0 + DAY * self.random.below(5) - 2 * DAY);
            }
            Situation::Churn => self.work(0, QUOTA / 10),
            Situation::Clone => {
                let mut clone = self.cluster.clone();
                let theirs = self.writers.copy();
                let load = cluster::Load { fulls: 0, value_bytes: 8, mutant: None };
                clone.back_up(&theirs.target(), load, &mut self.now, &mut self.random);
                self.work(0, 8);
                self.writers.add(&theirs);
                self.others.push(clone);
            }
            Situation::Rollback => {
                let cluster = self.cluster.clone();
                let disk = self.writers.copy();
                let fulls = self.random.below(2) as usize;
                self.work(fulls, 8);
                if self.random.below(2) == 0 {
                    self.cluster.write_and_compact(&mut self.random);
                }
                self.work(0, 8);
                self.offsite.add(&self.writers);
                self.others.push(std::mem::replace(&mut self.cluster, cluster));
                self.writers.replace(&disk);
                self.now = Time(self.now.0 + MINUTE);
            }
            Situation::MountChanges => {
                let here = self.writers.copy();
                self.writers.replace(&self.away);
                self.away = here;
            }
            Situation::MountsDiffer => {
                self.writers = self.writers.copy();
                self.now = Time(self.now.0 + MINUTE);
            }
            Situation::RootWrites => self.writers.write_as_root(self.now),
            Situation::ObjectRemoved => self.writers.remove_any(&mut self.random),
        }
        self.work(0, 8);
        self.offsite.add(&self.writers);
    }

    fn inspect(&self, disk: &Disk, is_member: bool) -> Coverage {
        let mut inspector = Inspector::new(&disk.target());
        if is_member {
            inspector.remember(self.cluster.memory.fulls.clone(), Retention::default());
        }
        let mut found = inspector.answer(Depth::Newest, None, self.now).coverage;
        found.verdict = match (self.mutant, found.verdict) {
            (Some(Mutant::BlindToForks), Verdict::Forked) | (Some(Mutant::Timeless), Verdict::Late) => {
                Verdict::Current
            }
            (Some(Mutant::UnreadableIsDamaged), Verdict::Unreadable) => Verdict::Damaged,
            (_, verdict) => verdict,
        };
        found
    }

    fn verdict_of_cluster(&self) -> Verdict {
        let answer = |disk, writes: bool| {
            let summary = self.inspect(disk, true).summary();
            MemberAnswer { writes, member: writes.to_string(), location_id: None, summary }
        };
        let reader = (self.mutant != Some(Mutant::OwnWitness)).then(|| answer(&self.readers, false));
        MemberAnswer::of_cluster(reader.into_iter().chain([answer(&self.writers, true)])).unwrap().verdict
    }

    /// The rows of the newest state, and the size of the restored file.
    fn restore(&self, target: Target) -> Result<(i64, Vec<Vec<u8>>, u64)> {
        let staging = tempfile::tempdir().unwrap();
        let (staged, revision) = restore::newest(target, staging.path())?;
        let db = if self.mutant == Some(Mutant::Bloated) {
            staged.db
        } else {
            fit::fit(staged, revision, fit::OldRevisions::Kept, Some(QUOTA as i64), &|_| {})?.db
        };
        Ok((revision, database::served_rows(&db)?.iter().map(|row| row.to_vec()).collect(), db.size()))
    }

    /// A green answer restores the cluster's newest state. Any other restore fails, or gives a state that has existed.
    fn check_restore(&self, disk: &Disk, is_green: bool) -> Checked {
        for side in [None, Some(1), Some(2)] {
            let (revision, rows, bytes) = match self.restore(disk.target().on_side(side)) {
                Err(error) if is_green => return Err(format!("a green backup is not restored: {error}")),
                Err(error) if side.is_none() && error.to_string().contains("--side 2") => continue,
                Err(_) => break,
                Ok(restored) => restored,
            };
            if is_green && (revision != self.cluster.revision() || rows != self.cluster.rows_at(revision)) {
                return Err(format!("a green backup gives other keys, of revision {revision}"));
            }
            if !self.others.iter().chain([&self.cluster]).any(|cluster| rows == cluster.rows_at(revision)) {
                return Err(format!("side {side:?} gives a state of revision {revision} that never existed"));
            }
            if bytes >= QUOTA as u64 {
                return Err(format!("the database has {bytes} bytes, and takes no writes"));
            }
            if side.is_none() {
                break;
            }
        }
        Ok(())
    }

    fn check(&mut self, past: &[Situation]) -> Checked {
        let verdict = self.verdict_of_cluster();
        let is_green = verdict == Verdict::Current;
        let harmless = [
            Situation::Calm,
            Situation::ManyFulls,
            Situation::NewLineage,
            Situation::ClockJumps,
            Situation::Churn,
        ];
        let harms = Vec::from_iter(past.iter().filter(|situation| !harmless.contains(situation)));
        let is_false_alarm = match harms[..] {
            [] | [Situation::Rollback] => !is_green,
            [Situation::RootWrites] => ![Verdict::Current, Verdict::Unreadable].contains(&verdict),
            _ => false,
        };
        if is_false_alarm {
            return Err(format!("a false alarm: {:?}", self.inspect(&self.writers, true)));
        }
        self.check_restore(&self.readers, is_green)?;
        if harms.contains(&&Situation::Rollback) {
            self.check_restore(
                &self.offsite,
                self.inspect(&self.offsite, false).verdict == Verdict::Current,
            )?;
        }
        if !is_green {
            return Ok(());
        }
        self.greens += 1;
        let archive = Archive::read(&self.readers.target()).unwrap();
        for (lineage, revision) in &self.promised {
            let history = archive.catalogue.history(*lineage);
            if history.and_then(|history| history.choose(*revision)).is_none() {
                return Err(format!(
                    "revision {revision} of {lineage} has vanished, and the answer is green"
                ));
            }
        }
        let newest = archive.catalogue.restorable().unwrap();
        self.promised.push((newest.lineage, self.cluster.revision()));
        Ok(())
    }
}

/// Runs one case. Returns the number of green answers.
fn case(seed: u64, mutant: Option<Mutant>, kinds: &[Situation]) -> std::result::Result<usize, String> {
    let mut world = World::new(seed, mutant);
    let mut past = Vec::new();
    for step in 0..4 {
        let drawn = kinds[world.random.below(kinds.len() as u64) as usize];
        past.push(if step == 0 { Situation::Calm } else { drawn });
        world.happen(past[step]);
        world.check(&past).map_err(|what| format!("seed {seed}, after {past:?}: {what}"))?;
    }
    Ok(world.greens)
}

fn number(variable: &str, usual: u64) -> u64 {
    std::env::var(variable).map_or(usual, |text| text.parse().unwrap())
}

#[test]
fn a_green_answer_means_that_another_machine_restores_the_keys() {
    let first = number("BACKUP_SEED", 0);
    let cases = number("BACKUP_CASES", 20);
    let greens: BTreeSet<usize> =
        (first..first + cases).map(|seed| case(seed, None, &SITUATIONS).unwrap()).collect();
    assert!(cases < 20 || greens.len() > 1, "the cases are too alike: {greens:?}");
}

/// The objects in which the histories differ are older than those that an inspection of a bucket reads.
#[test]
fn a_fork_among_old_objects_is_not_green() {
    case(20_838, None, &SITUATIONS).unwrap();
}

#[test]
fn each_mutant_is_found() {
    for (mutant, kinds) in [
        (Mutant::Forgetful, &[Situation::MountChanges][..]),
        (Mutant::OwnWitness, &[Situation::MountsDiffer]),
        (Mutant::BlindToForks, &[Situation::Rollback]),
        (Mutant::BlindToForks, &[Situation::Clone]),
        (Mutant::CountsOnly, &[Situation::NewLineage, Situation::ManyFulls]),
        (Mutant::TrustsClock, &[Situation::ClockJumps, Situation::ManyFulls]),
        (Mutant::Bloated, &[Situation::Churn]),
        (Mutant::Timeless, &[Situation::Rollback, Situation::MountsDiffer, Situation::ClockJumps]),
        (Mutant::UnreadableIsDamaged, &[Situation::RootWrites]),
    ] {
        let seed = (0..20).find(|seed| case(*seed, Some(mutant), kinds).is_err());
        let seed = seed.unwrap_or_else(|| panic!("{mutant:?} is not found in {kinds:?}"));
        case(seed, None, kinds).unwrap();
    }
}

#[test]
fn a_loss_stays_until_it_returns_or_is_accepted_or_retention_passes_it() {
    let vanished = || {
        let mut world = World::new(1, None);
        world.happen(Situation::Calm);
        world.happen(Situation::MountChanges);
        assert_eq!(world.verdict_of_cluster(), Verdict::Damaged);
        assert!(!world.inspect(&world.readers, false).is_intact(), "commands know it too");
        world
    };
    let mut returned = vanished();
    returned.writers.add(&returned.away);
    returned.happen(Situation::Calm);
    assert_eq!(returned.verdict_of_cluster(), Verdict::Current);

    let mut accepted = vanished();
    let archive = Archive::read(&accepted.writers.target()).unwrap();
    archive.prune(&archive.accepting_loss(&accepted.inspect(&accepted.writers, false)).unwrap()).unwrap();
    accepted.happen(Situation::Calm);
    assert_eq!(accepted.verdict_of_cluster(), Verdict::Current);

    let mut passed = vanished();
    let days = (1..20).find(|_| {
        passed.now = Time(passed.now.0 + DAY);
        passed.work(1, 8);
        passed.verdict_of_cluster() == Verdict::Current
    });
    assert_eq!(days, Some(5), "the fifth full backup after the one of the first hour");
    assert!(passed.inspect(&passed.readers, false).is_intact());
}

#[test]
fn each_side_of_a_fork_is_restored_and_one_can_be_kept() {
    let mut world = World::new(1, None);
    world.happen(Situation::Calm);
    let mut first = world.cluster.clone();
    let copy = world.writers.copy();
    let load = cluster::Load { fulls: 1, value_bytes: 8, mutant: None };
    first.back_up(&copy.target(), load, &mut world.now, &mut world.random);
    world.work(0, 8);
    copy.add(&world.writers);
    assert_eq!(world.inspect(&copy, false).verdict, Verdict::Forked);
    let asked = world.restore(copy.target()).unwrap_err().to_string();
    assert!(asked.contains("--side 1") && asked.contains("--side 2"), "{asked}");
    for (side, cluster) in [(1, &first), (2, &world.cluster)] {
        let (revision, rows, _) = world.restore(copy.target().on_side(Some(side))).unwrap();
        assert_eq!((revision, rows), (cluster.revision(), cluster.rows_at(revision)), "side {side}");
    }
    world.restore(copy.target().on_side(Some(3))).unwrap_err();
    let archive = Archive::read(&copy.target()).unwrap();
    archive.prune(&archive.keeping_side(2).unwrap()).unwrap();
    assert!(world.inspect(&copy, false).is_intact());
    world.check_restore(&copy, true).unwrap();
}
