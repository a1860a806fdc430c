//! What a Kubernetes cluster stores, and how often it writes each kind (tests/bench/README.md).

use std::{cell::Cell, time::Duration};

use bytes::Bytes;

use super::Plan;

/// So many events share a lease.
const EVENTS_PER_LEASE: u64 = 1000;
const EVENT_SECONDS: u64 = 3600;
/// A pod is created, updated four times, and deleted.
const WRITES_PER_POD: u64 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Lease,
    Node,
    Pod,
    Event,
}

/// The objects of one kind.
pub(super) struct Objects {
    pub(super) kind: Kind,
    pub(super) resource: &'static str,
    /// How many exist at a time.
    pub(super) count: u64,
    /// Writes a second.
    pub(super) rate: f64,
    bytes: usize,
    /// The revision that each object is known to have. Numbers share a place only after the earlier object is gone.
    revisions: Vec<Cell<i64>>,
    /// The newest lease that has been granted.
    pub(super) granted: tokio::sync::Mutex<i64>,
}

/// A write of the object with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Write {
    Put(u64),
    Delete(u64),
}

/// The kinds that the plan writes, the nodes' leases first.
pub(super) fn all(plan: &Plan) -> Vec<Objects> {
    let nodes = plan.nodes as f64;
    let (new_pods, stored) = (nodes / 200.0, plan.stored_percent as f64 / 100.0);
    let kinds = [
        (Kind::Lease, "leases", nodes, nodes / 10.0, 500),
        (Kind::Node, "minions", nodes, nodes / 300.0, 5_000),
        (Kind::Pod, "pods", 9.0 * nodes * stored, WRITES_PER_POD as f64 * new_pods, 10_000),
        (Kind::Event, "events", 4.0 * new_pods * EVENT_SECONDS as f64 * stored, 4.0 * new_pods, 500),
    ];
    let objects = |(kind, resource, count, rate, bytes): (_, _, f64, _, _)| {
        let count = count.ceil() as u64;
        let places = if kind == Kind::Event { 0 } else { 2 * count as usize };
        (count > 0).then(|| Objects {
            kind,
            resource,
            count,
            rate,
            bytes,
            revisions: vec![Cell::new(0); places],
            granted: Default::default(),
        })
    };
    kinds.into_iter().filter_map(objects).collect()
}

/// All writes of a second.
pub(super) fn rate(plan: &Plan) -> f64 {
    all(plan).iter().map(|objects| objects.rate).sum()
}

/// About the size of a database with two intervals of history. Large rows take whole pages.
pub(super) fn database_bytes(plan: &Plan) -> u64 {
    let rows = |objects: &Objects| objects.count + (objects.rate * 2.0 * plan.compaction_secs as f64) as u64;
    all(plan).iter().map(|objects| rows(objects) * objects.bytes as u64 * 3 / 2).sum()
}

/// The keys of a resource, or all keys for an empty name.
pub(super) fn range(resource: &str) -> (Bytes, Bytes) {
    let stem = format!("/registry/{resource}");
    let stem = stem.trim_end_matches('/');
    (format!("{stem}/").into(), format!("{stem}0").into())
}

/// When the write of a value was due; `None` if it was written before the measured load, or deleted.
pub(super) fn due(value: &[u8]) -> Option<Duration> {
    Some(Duration::from_micros(u64::from_be_bytes(*value.first_chunk()?).checked_sub(1)?))
}

impl Objects {
    /// Real names are random, so neighbours in time are far apart in the index.
    pub(super) fn key(&self, number: u64) -> Bytes {
        let name = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        format!("/registry/{}/namespace-{:03}/object-{name:016x}", self.resource, name >> 54).into()
    }

    /// A value from which watchers read [`due`].
    pub(super) fn value(&self, due: Option<Duration>) -> Bytes {
        let mut value = vec![b'v'; self.bytes];
        value[..8].copy_from_slice(&due.map_or(0, |due| due.as_micros() as u64 + 1).to_be_bytes());
        value.into()
    }

    /// `None` for events, which are written once.
    pub(super) fn revision(&self, number: u64) -> Option<&Cell<i64>> {
        self.revisions.get((number as usize).checked_rem(self.revisions.len())?)
    }

    /// The write with this number, counted from the time when the first `count` objects exist.
    pub(super) fn write(&self, number: u64) -> Write {
        match self.kind {
            Kind::Lease | Kind::Node => Write::Put(number % self.count),
            Kind::Event => Write::Put(self.count + number),
            Kind::Pod => {
                let (oldest, step) = (number / WRITES_PER_POD, number % WRITES_PER_POD);
                // The updates of a new pod are a second apart.
                let apart =
                    ((self.rate / WRITES_PER_POD as f64).ceil() as u64).min(self.count / WRITES_PER_POD);
                if step + 1 == WRITES_PER_POD {
                    Write::Delete(oldest)
                } else {
                    Write::Put(oldest + self.count - step * apart)
                }
            }
        }
    }

    /// The lease of an object; 0 for none.
    pub(super) fn lease(&self, number: u64) -> i64 {
        if self.kind == Kind::Event { 1 + (number / EVENTS_PER_LEASE) as i64 } else { 0 }
    }

    /// The TTL for the lease of an event. Those that exist at first expire at the rate at which new ones are written.
    pub(super) fn ttl(&self, number: u64) -> i64 {
        // A lease must outlast the writes of its events, even if a fault delays them.
        30 + ((number.min(self.count) + 2 * EVENTS_PER_LEASE) as f64 / self.rate) as i64
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_hundred_thousand_nodes_have_the_documented_load() {
        let plan = Plan::default();
        assert_eq!(rate(&plan).round(), 15_333.0);
        assert_eq!(all(&plan).iter().map(|objects| objects.count).sum::<u64>(), 8_300_000);
        assert_eq!(rate(&Plan { nodes: 1_000_000, stored_percent: 0, ..plan }).round(), 103_333.0);
    }

    #[test]
    fn a_pod_is_put_five_times_and_then_deleted() {
        let pods = all(&Plan { nodes: 1000, stored_percent: 1, ..Plan::default() }).remove(2);
        let mut puts = BTreeMap::from_iter((0..pods.count).map(|pod| (pod, 0)));
        for number in 0..3 * WRITES_PER_POD * pods.count {
            match pods.write(number) {
                Write::Put(pod) => *puts.entry(pod).or_default() += 1,
                Write::Delete(pod) => {
                    assert!(puts.remove(&pod).is_some_and(|puts| puts == 5 || pod < pods.count));
                }
            }
        }
        assert_eq!(puts.len() as u64, pods.count);
        let time = Duration::from_micros(7);
        assert_eq!([Some(time), None].map(|time| due(&pods.value(time))), [Some(time), None]);
    }
}
