//! Makes the reservations agree with the services, after a server has died between two writes, or a user has deleted one.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::status::Result;
use kube_storage::{Error, Revision, Snapshot, Write};

use super::{Bitmap, Held, Usage, cluster_ips, records};
use crate::engine::Engine;

/// For this long, a reservation without a service may belong to a request that another server is still working on.
const GRACE_SECONDS: i64 = 90;

#[derive(Debug, Default)]
pub(crate) struct Repair {
    /// The reserved ports without a service, and since when they have been seen so.
    unused: BTreeMap<i64, i64>,
}

impl Repair {
    /// One round. `now` is in seconds since the epoch. Returns what no repair can mend: values that several services have.
    /// A write that loses against another server's is left to the next round.
    pub(crate) async fn run(&mut self, engine: &Engine, now: i64) -> Result<Vec<String>> {
        let mut usage = engine.addresses.usage.lock().await;
        let (state, bitmap) = usage.refresh(engine).await?;
        let mut writes = missing_records(engine, &usage, &state)?;
        writes.extend(self.ports(engine, &usage, bitmap, now)?);
        let leaked = usage.records.iter().filter(|(address, record)| {
            record.is_managed
                && now - record.created > GRACE_SECONDS
                && !usage.holders.contains_key(&Held::Address(**address))
        });
        let leaked: Vec<_> = leaked.map(|(_, record)| record.seen.clone()).collect();
        let shared = usage.shared();
        drop(usage);
        for write in writes {
            engine.store.commit(write).await?;
        }
        for (key, revision) in leaked {
            match engine.store.delete_if(key, revision).await {
                Ok(_) | Err(Error::Conflict { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(shared)
    }

    fn ports(
        &mut self,
        engine: &Engine,
        usage: &Usage,
        mut bitmap: Bitmap,
        now: i64,
    ) -> Result<Option<Write>> {
        let range = engine.settings.node_ports;
        let mut wanted: BTreeSet<i64> = usage.ports().filter(|port| range.contains(*port)).collect();
        // A server with another range may have reserved more. That alone is no reason to write.
        bitmap.ports.retain(|port| range.contains(*port));
        let unused = bitmap.ports.difference(&wanted);
        self.unused = unused.map(|port| (*port, self.unused.get(port).copied().unwrap_or(now))).collect();
        self.unused.retain(|_, since| now - *since <= GRACE_SECONDS);
        wanted.extend(self.unused.keys());
        let is_wrong = wanted != bitmap.ports || bitmap.range.is_none();
        bitmap.ports = wanted;
        is_wrong.then(|| bitmap.write(range)).transpose()
    }
}

/// The result of [`Repair::run`], without any write.
pub(crate) async fn shared_addresses(engine: &Engine) -> Result<Vec<String>> {
    let mut usage = engine.addresses.usage.lock().await;
    usage.refresh(engine).await.map(|_| usage.shared())
}

/// Writes a record for each address of a service that has none, or one that names another parent.
fn missing_records(engine: &Engine, usage: &Usage, state: &Snapshot) -> Result<Vec<Write>> {
    let networks = cluster_ips::networks(engine, state)?;
    let mut writes = Vec::new();
    for (value, holders) in &usage.holders {
        let (Some(address), Some((service, revision))) = (value.address(), holders.first()) else { continue };
        let record = usage.records.get(&address);
        if record.is_some_and(|record| holders.iter().any(|(own, _)| *own == record.service))
            || !networks.iter().any(|network| network.contains(address))
        {
            continue;
        }
        let (namespace, name) = service.split_once('/').unwrap_or_default();
        let (key, value) = records::record(engine, address, namespace, name)?;
        let others = vec![(engine.store.own_key(&format!("services/specs/{service}")), *revision)];
        writes
            .push(Write { others, ..Write::new((key, record.map_or(Revision(0), |own| own.seen.1)), value) });
    }
    Ok(writes)
}
