//! An index from a checkpoint and the rows after it equals the index from all rows.

use std::collections::BTreeMap;

use proptest::prelude::*;
use types::{LeaseId, bucket};

use super::{
    harness::Harness,
    random::{Act, Held, act, cases, run},
};
use crate::{Checkpoint, CheckpointName, CheckpointStep, CompactStep, Restored, Store};

/// A store whose checkpoint is kept as a member keeps it.
struct Member {
    harness: Harness,
    held: Held,
    checkpoint: Checkpoint,
    files: BTreeMap<u64, Vec<u8>>,
    /// The name in the backend.
    named: Option<CheckpointName>,
    next_id: u64,
}

impl Member {
    fn new() -> Member {
        Member {
            harness: Harness::new(),
            held: Held::default(),
            checkpoint: Checkpoint::default(),
            files: BTreeMap::new(),
            named: None,
            next_id: 0,
        }
    }

    fn step(&mut self, max: usize, is_due: bool) -> CheckpointStep {
        let Harness { store, model, .. } = &self.harness;
        self.next_id += 1;
        self.checkpoint.begin(store, self.next_id, is_due);
        let lease_of = |key: &[u8]| model.pair(key, model.revision).map(|row| LeaseId(row.pair.lease));
        let step = self.checkpoint.step(store, max, 12 * max, lease_of);
        if let CheckpointStep::Write(frame) = &step {
            let file = self.files.entry(frame.name.id).or_default();
            file.truncate(frame.offset() as usize);
            file.extend(&frame.bytes);
            self.named = if frame.is_last { Some(frame.name) } else { self.named };
        }
        step
    }

    /// Brings the checkpoint up to date, as far as a running compaction allows.
    fn finish(&mut self) {
        for _ in 0..10_000 {
            match self.step(3, true) {
                CheckpointStep::Idle => return,
                CheckpointStep::AwaitingCommit => self.harness.commit(),
                CheckpointStep::Working | CheckpointStep::Write(_) => {}
            }
        }
        panic!("the checkpoint does not end");
    }

    fn load(&self, name: CheckpointName, file: &[u8]) -> Option<(Checkpoint, Restored)> {
        let read = |len: usize, offset: u64| file.get(offset as usize..)?.get(..len).map(<[u8]>::to_vec);
        Checkpoint::load(name, &self.harness.db.snapshot(), read)
    }

    fn load_named(&self) -> (Checkpoint, Restored) {
        self.named.map(|name| self.load(name, &self.files[&name.id]).unwrap()).unwrap_or_default()
    }

    fn crash(&mut self) {
        self.held = Held::default();
        let (checkpoint, restored) = self.load_named();
        self.checkpoint = checkpoint;
        // This also compares the leases with the model.
        self.harness.crash_with(restored);
        self.harness.check_all();
        let snapshot = self.harness.db.snapshot();
        let (mut short, _) = Store::open_from(snapshot.clone(), self.load_named().1).unwrap();
        let (mut full, _) = Store::open(snapshot).unwrap();
        // A checkpoint still has the changes that an interrupted compaction has deleted, and they are deleted again.
        if full.compaction_finished() < full.compacted() {
            let known = short.index.contents();
            for (key, records) in full.index.contents() {
                let (_, all) = known.iter().find(|(other, _)| *other == key).unwrap();
                assert!(records.iter().all(|record| all.contains(record)), "{records:?} in {all:?}");
            }
            for store in [&mut short, &mut full] {
                while !matches!(store.compact_step(100).unwrap(), CompactStep::Idle) {}
            }
        }
        assert_eq!(short.index.contents(), full.index.contents());
    }

    /// Runs steps of a compaction, as far as the checkpoint allows.
    fn compact_on(&mut self, steps: usize, max: usize) {
        for _ in 0..steps {
            if self.checkpoint.holds_compaction(&self.harness.store) {
                return;
            }
            match self.harness.step(max) {
                CompactStep::AwaitingCommit { .. } => self.harness.commit(),
                CompactStep::AwaitingHash => self.harness.run_job(),
                _ => {}
            }
        }
    }

    fn run(&mut self, event: Event) {
        match event {
            Event::Slice(max, is_due) => drop(self.step(max, is_due)),
            Event::Finish => self.finish(),
            Event::Discard => (self.checkpoint, self.named) = (Checkpoint::default(), None),
            Event::Store(Act::Crash) => self.crash(),
            Event::Store(Act::Step(max)) => self.compact_on(1, max),
            Event::CompactOn(steps, max) => self.compact_on(steps, max),
            Event::Store(act @ Act::HashAt(_)) => {
                // This finishes all compactions, so the checkpoint must not hold any of them.
                self.held = Held::default();
                self.settle();
                run(&mut self.harness, &mut self.held, act);
            }
            Event::Store(act) => run(&mut self.harness, &mut self.held, act),
        }
    }

    fn settle(&mut self) {
        self.finish();
        self.harness.settle();
    }
}

#[derive(Clone, Debug)]
enum Event {
    Store(Act),
    CompactOn(usize, usize),
    Slice(usize, bool),
    Finish,
    Discard,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        60 => act().prop_map(Event::Store),
        4 => (128..=255_u8).prop_map(|part| Event::Store(Act::Compact(part))),
        10 => (1..30_usize, 1..9_usize).prop_map(|(steps, max)| Event::CompactOn(steps, max)),
        4 => Just(Event::Store(Act::Release)),
        6 => Just(Event::Store(Act::Commit)),
        4 => Just(Event::Store(Act::Crash)),
        25 => (1..5_usize, any::<bool>()).prop_map(|(max, is_due)| Event::Slice(max, is_due)),
        3 => Just(Event::Finish),
        1 => Just(Event::Discard),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases()))]
    #[test]
    fn a_start_from_a_checkpoint_equals_one_from_all_rows(events in proptest::collection::vec(event(), 1..300)) {
        let mut member = Member::new();
        events.into_iter().for_each(|event| member.run(event));
        member.crash();
        member.settle();
        member.harness.check_settled();
        member.crash();
    }
}

/// A member with a base of 500 keys in several frames.
fn filled() -> Member {
    let mut member = Member::new();
    (0..500).for_each(|n| member.harness.store.txn().put(format!("key-{n}").as_bytes(), b"", LeaseId::NONE));
    member.finish();
    member
}

#[test]
fn a_file_that_is_not_exactly_the_named_one_is_refused() {
    let mut member = Member::new();
    for key in ["a", "b"] {
        member.harness.put(key, "value");
        member.finish();
    }
    let name = member.named.unwrap();
    let file = member.files[&name.id].clone();
    assert!(member.load(name, &file).is_some());
    for at in (0..file.len()).filter(|at| at % 4096 < 8 + file[at / 4096 * 4096] as usize) {
        let mut damaged = file.clone();
        damaged[at] ^= 1;
        assert!(member.load(name, &damaged).is_none(), "byte {at}");
    }
    assert!(member.load(name, &file[..4096]).is_none());
    assert!(member.load(CheckpointName { len: 4096, ..name }, &file).is_none());
    assert!(member.load(CheckpointName { len: 0, crc: 0, ..name }, &file).is_none());
    assert_eq!(CheckpointName::decode(&name.encode()), Some(name));
    assert_eq!(CheckpointName::decode(&bolt::Note::default()), None);
}

#[test]
fn a_quiet_store_writes_nothing_and_a_few_changes_one_block() {
    let mut member = filled();
    let base = member.named.unwrap();
    member.finish();
    assert_eq!(member.named, Some(base));
    member.harness.store.txn().put(b"key-7", b"", LeaseId::NONE);
    member.finish();
    assert_eq!(member.named.map(|name| (name.id, name.len)), Some((base.id, base.len + 4096)));
}

#[test]
fn a_file_does_not_grow_for_ever() {
    let mut member = filled();
    let base = member.named.unwrap();
    for _ in 0..20 {
        member.harness.store.txn().put(b"key-7", b"", LeaseId::NONE);
        member.finish();
    }
    assert_ne!(member.named.unwrap().id, base.id);
}

/// Such rows are in the index after a full scan, so that the next compaction deletes them.
#[test]
fn rows_that_an_earlier_compaction_has_left_stay_in_the_index() {
    let mut member = Member::new();
    let revision = ["1", "2"].map(|value| member.harness.put("a", value))[1];
    for key in [bucket::meta::SCHEDULED_COMPACT, bucket::meta::FINISHED_COMPACT] {
        member.harness.store.outbox.put_meta(key, revision);
    }
    member.harness.model.compactions.push(revision);
    member.harness.commit();
    member.harness.crash();
    member.finish();
    member.crash();
    assert_eq!(member.harness.store.index.contents()[0].1.len(), 2);
}
