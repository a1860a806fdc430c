//! A model of a cluster, which drives the real writer.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bolt::{Db, Options};
use mvcc::KeyValue;
use types::{ClusterId, Revision, Write, bucket, bucket::meta};
use vfs::SimDisk;

use super::Mutant;
use crate::{
    Archive, Depth, Full, History, Inspector, Lineage, Retention, Row, Schedule, Target, Time,
    decide::{
        follow::{RevisionSum, Whole},
        memory::Memory,
        names::Name,
        time::DAY,
        writer::{Answer, Begin, Work, Writer},
    },
    full::write_document,
    simulated,
};

pub(super) const QUOTA: usize = 256 << 10;
const ID: ClusterId = ClusterId(7);
const KEYS: u64 = 4;

/// A linear congruential generator.
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

/// What happens during one run of a writer.
#[derive(Clone, Copy)]
pub(super) struct Load {
    /// Number of full backups beside those that the writer asks for.
    pub(super) fulls: usize,
    pub(super) value_bytes: usize,
    pub(super) mutant: Option<Mutant>,
}

#[derive(Clone, Default)]
pub(super) struct Cluster {
    /// From revision 2 on. Each has one put.
    history: Vec<Arc<Whole>>,
    compacted: i64,
    pub(super) memory: Memory,
}

impl Cluster {
    pub(super) fn revision(&self) -> i64 {
        self.history.len() as i64 + 1
    }

    fn newest_at(&self, revision: i64) -> BTreeMap<&[u8], &Whole> {
        let until = self.history.iter().take_while(|whole| whole.0 <= revision);
        until.map(|whole| (KeyValue::decode(&whole.1[0].row).unwrap().key, &**whole)).collect()
    }

    pub(super) fn rows_at(&self, revision: i64) -> Vec<Vec<u8>> {
        self.newest_at(revision).values().map(|whole| whole.1[0].row.clone()).collect()
    }

    fn put(&mut self, value_bytes: usize, random: &mut Random) {
        let key = [b'a' + random.below(KEYS) as u8];
        let revision = self.revision() + 1;
        let mut value = random.below(1 << 30).to_le_bytes().to_vec();
        value.resize(value_bytes, 0);
        let newest = self.newest_at(revision);
        let before = newest.get(&key[..]).and_then(|whole| KeyValue::decode(&whole.1[0].row));
        let (create_revision, version) =
            before.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
        let mut row = Vec::new();
        KeyValue { key: &key, create_revision, mod_revision: revision, version, value: &value, lease: 0 }
            .encode(&mut row);
        self.history.push(Arc::new((revision, vec![Row { tombstone: false, row }])));
    }

    /// Makes changes that no writer can store.
    pub(super) fn write_and_compact(&mut self, random: &mut Random) {
        (0..3).for_each(|_| self.put(8, random));
        self.compacted = self.revision() - 1;
    }

    fn take_full(
        &self,
        target: &Target,
        writer: &Writer,
        order: (Lineage, Option<(i64, i64)>),
        time: Time,
    ) -> Full {
        let mut db = Db::open(Arc::new(SimDisk::new()), Path::new("/db"), Options::default()).unwrap();
        bucket::ALL.into_iter().for_each(|name| db.create_bucket(name).unwrap());
        let later = self.history.iter().map(|whole| &**whole).filter(|whole| whole.0 > self.compacted);
        for (revision, rows) in self.newest_at(self.compacted).into_values().chain(later) {
            let key = Revision::new(*revision, 0).encode().to_vec();
            db.apply(&Write::put(bucket::KEY, key, rows[0].row.clone())).unwrap();
        }
        if self.compacted > 0 {
            let revision = Revision::new(self.compacted, 0).encode().to_vec();
            db.apply(&Write::put(bucket::META, meta::FINISHED_COMPACT, revision)).unwrap();
        }
        db.commit().unwrap();
        let image = db.snapshot().image();
        let mut file = vec![0; image.len() as usize];
        image.read_at(0, &mut file).unwrap();
        let mut full = simulated::store_full(target, order, self.revision(), time, &db, &file).unwrap();
        full.seal.link = writer.link();
        write_document(target, &Name::Seal(full.name), &full.seal).unwrap();
        full
    }

    /// The newest revision of a lineage, if this cluster can continue it.
    fn continues(&self, archive: &Archive, history: &History) -> Option<i64> {
        let newest = history.newest().filter(|newest| (self.compacted..=self.revision()).contains(newest))?;
        let is_own = |sum: &RevisionSum| RevisionSum::from(&*self.history[sum.revision as usize - 2]) == *sum;
        let sums = archive.last_sums(history, newest).ok()?;
        (!sums.is_empty() && sums.iter().all(is_own)).then_some(newest)
    }

    /// Starts a writer as `run::resume` does. Returns it with its lineage, and the last revision that is stored.
    fn begin(&self, target: &Target, time: Time, mutant: Option<Mutant>) -> (Writer, Lineage, i64) {
        let found = Inspector::new(target).answer(Depth::Newest, None, time);
        let forks = if mutant == Some(Mutant::BlindToForks) { Vec::new() } else { found.coverage.forks };
        let archive = found.archive.unwrap();
        let last = archive.catalogue.lineages.last();
        let sound = last.filter(|last| forks.iter().all(|fork| fork.lineage != last.lineage));
        let resumed = sound.and_then(|history| Some((history, self.continues(&archive, history)?)));
        let known = self.memory.fulls.iter().map(|full| full.lineage).chain(last.map(|last| last.lineage));
        let number = known.map(|lineage| lineage.number).max().unwrap_or(0) + 1;
        let (lineage, stored) = resumed
            .map_or((Lineage { number, cluster: ID }, self.revision()), |(history, newest)| {
                (history.lineage, newest)
            });
        let begin = Begin {
            lineage,
            next: stored + 1,
            full: resumed.and_then(|(history, _)| history.fulls.last().cloned()),
            repairs: false,
            state: resumed.and_then(|(history, _)| history.state),
            schedule: Schedule::Every(u64::MAX),
            check_every: u64::MAX / 2,
            time,
        };
        let link = resumed.and_then(|(history, newest)| archive.last_link(history, newest));
        (Writer::new(begin, 0).resuming(target.chain(stored + 1, link), 0, None), lineage, stored)
    }

    /// Runs a writer for some seconds while clients write, and lets the cluster remember the result.
    pub(super) fn back_up(&mut self, target: &Target, load: Load, now: &mut Time, random: &mut Random) {
        let (mut writer, lineage, mut sent) = self.begin(target, *now, load.mutant);
        for second in 0..6 {
            *now = Time(now.0 + 1000);
            (0..=random.below(4)).for_each(|_| self.put(load.value_bytes, random));
            for whole in &self.history[sent as usize - 1..] {
                writer.revision(whole, Vec::new(), 0);
            }
            sent = self.revision();
            writer.tick(0);
            while let Some(work) = writer.take_work() {
                match work {
                    Work::Ask(question) => {
                        let leases = Vec::new();
                        let next = question.next;
                        let answer =
                            Answer { time: *now, revision: sent, cluster: ID, next, leases, users: None };
                        writer.answered(Some(answer), 0).unwrap();
                    }
                    Work::Store(job) => writer.stored(job.run(target).is_ok(), 0),
                    Work::Full(follows) => {
                        let full = self.take_full(target, &writer, (lineage, follows), *now);
                        writer.full(Some(full), 0);
                    }
                    _ => {}
                }
            }
            if second < load.fulls {
                self.take_full(target, &writer, (lineage, None), Time(now.0 + 1));
            }
        }
        // The cluster compacts regularly, so its own database stays small.
        self.compacted = self.compacted.max(self.revision() - 2);
        self.remember(target, *now);
        prune(target, *now, load.mutant);
        self.remember(target, *now);
    }

    fn remember(&mut self, target: &Target, now: Time) {
        let mut inspector = Inspector::new(target);
        inspector.remember(self.memory.fulls.clone(), Retention::default());
        let found = inspector.answer(Depth::Newest, None, now);
        inspector.note_loss(&found).unwrap();
        self.memory = Memory::new(String::new(), &found.archive.unwrap().catalogue, &found.coverage.ranges);
    }
}

fn prune(target: &Target, now: Time, mutant: Option<Mutant>) {
    let archive = Archive::read(target).unwrap();
    let retention = Retention::default();
    let mut pruning = archive.pruning(retention, now).unwrap();
    let kept = retention.kept(&Vec::from_iter(archive.catalogue.fulls().map(Full::time)));
    for (index, full) in archive.catalogue.fulls().enumerate() {
        let is_removed = match mutant {
            Some(Mutant::CountsOnly) => !kept.contains(&index),
            Some(Mutant::TrustsClock) => full.time().0 + DAY < now.0,
            _ => false,
        };
        if is_removed {
            pruning.names.extend([Name::Seal(full.name), full.object()]);
        }
    }
    archive.prune(&pruning).unwrap();
}
