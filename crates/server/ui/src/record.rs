//! What the member remembers beside its events: since when it does, and a coarse history of its figures.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use incidents::{EventKind, Record, Sample};
use node::Summary;
use os::IgnorePoison;
use webpage::data::unix_ms;

/// See the module.
#[derive(Debug)]
pub(crate) struct Memory {
    summary: Arc<Summary>,
    /// Without the events, which the core owns.
    rest: Mutex<Record>,
}

impl Memory {
    pub(crate) fn new(summary: Arc<Summary>) -> Memory {
        let rest = Mutex::new(Record { member: summary.member_id, since_ms: unix_ms(), ..Record::default() });
        Memory { summary, rest }
    }

    fn rest(&self) -> MutexGuard<'_, Record> {
        self.rest.lock().ignore_poison()
    }

    pub(crate) fn record(&self) -> Record {
        let events = self.summary.events().with(|log| log.events().to_vec());
        let mut record = Record { unix_ms: unix_ms(), events, ..self.rest().clone() };
        let removals = record.events.iter().filter(|event| event.kind == EventKind::Removed);
        let removed: Vec<String> = removals.map(|event| event.member.to_string()).collect();
        record.names.retain(|id, _| removed.contains(id));
        record
    }

    pub(crate) fn remember_names(&self, names: &BTreeMap<String, String>) {
        self.rest().names.extend(names.clone());
    }

    pub(crate) fn version(&self) -> (u64, u64) {
        let sampled = self.rest().history.last().map_or(0, |(unix_ms, _)| *unix_ms);
        self.summary.events().with(|log| (log.added().wrapping_add(sampled), log.changes()))
    }

    /// Continues the record of the previous run. That of another member, as in a copied directory, is dropped.
    pub(crate) fn resume(&self, mut earlier: Record, written_ms: u64) {
        let mut rest = self.rest();
        if earlier.member == rest.member {
            earlier.resume(rest.since_ms, written_ms);
            earlier.names.append(&mut rest.names);
            self.summary.events().with(|log| log.prepend(std::mem::take(&mut earlier.events)));
            *rest = earlier;
        }
    }

    pub(crate) fn add_sample(&self, sample: Sample) {
        self.rest().add_sample(sample);
    }
}
