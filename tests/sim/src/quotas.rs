//! Root sets, changes and removes limits among the other calls. The members' figures of space are compared with the
//! model all the while.

use std::collections::BTreeMap;

use proto::etcdserverpb as pb;

use crate::{
    call::Ask,
    check::{
        Checked,
        space::{self, LIMITS, SCANNED},
    },
    options::SECOND,
    random::Random,
    world::World,
};

/// One call in this many changes a limit.
const CALLS_PER_CHANGE: u64 = 15;
/// Minimum time between two comparisons for a member, each of which reads the whole model.
const COMPARE_INTERVAL: u64 = 3 * SECOND;
/// With more keys than this, the comparisons would take most of the run's time.
const KEYS_MAX: u64 = 1_000;
/// They overlap, and leave out the keys that the simulator itself needs to write.
const TARGETS: [&str; 4] = ["prefix/key-", "prefix/key-00000", "prefix/key-000001", "each/key-"];

/// The state of this part of the simulation.
pub(crate) struct Quotas {
    random: Random,
    /// Number of limits that were set.
    changes: u64,
    /// When each machine is compared next.
    due: BTreeMap<usize, u64>,
}

impl Quotas {
    pub(crate) fn new(seed: u64) -> Quotas {
        Quotas { random: Random::stream(seed, "quotas"), changes: 0, due: BTreeMap::new() }
    }
}

/// Whether a call is from [`World::change_of_limit`].
pub(crate) fn changes_limit(ask: &Ask) -> bool {
    match ask {
        Ask::Put(pb::PutRequest { key, .. }) | Ask::Delete(pb::DeleteRangeRequest { key, .. }) => {
            key.starts_with(LIMITS.as_bytes())
        }
        _ => false,
    }
}

impl World {
    /// Sometimes, a call that changes a limit.
    pub(crate) fn change_of_limit(&mut self) -> Option<Ask> {
        let random = &mut self.quotas.random;
        if !self.options.quotas || !random.one_in(CALLS_PER_CHANGE) {
            return None;
        }
        let key = format!("{LIMITS}{}", random.pick(&TARGETS)).into();
        if random.one_in(4) {
            return Some(Ask::Delete(pb::DeleteRangeRequest { key, ..Default::default() }));
        }
        // The check of refused writes tells them apart by the beginning of their values.
        self.quotas.changes += 1;
        let bytes = format!("{}.{:06}kB", random.pick(&[1, 100, 10_000]), self.quotas.changes);
        let rate = *random.pick(&[100, 1_000_000]);
        let keys = *random.pick(&[2, 20, 100_000]);
        let value = format!("bytes={bytes} write-rate={rate} keys={keys}").into();
        Some(Ask::Put(pb::PutRequest { key, value, ..Default::default() }))
    }

    /// Compares the space and the limits of a member with the model, if that is due.
    pub(crate) fn compare_space(&mut self, machine_index: usize) -> Checked {
        if !self.options.quotas || self.options.keys > KEYS_MAX {
            return Ok(());
        }
        let due = self.quotas.due.entry(machine_index).or_default();
        let life = self.machines[machine_index].life.as_mut().filter(|_| self.now >= *due);
        let Some(figures) = life.and_then(|life| life.stepped.space_figures(SCANNED.as_bytes())) else {
            return Ok(());
        };
        *due = self.now + COMPARE_INTERVAL;
        self.count(if figures.report.rules.is_empty() { "space compared" } else { "limits compared" });
        space::check(&self.history.model, &figures)
    }
}
