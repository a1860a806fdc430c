//! Tracks which cluster IPs and node ports are in use. It follows the cache, so an allocation reads only what has
//! changed.

use std::{collections::BTreeMap, net::IpAddr};

use kube_json::Value;
use kube_model::{
    api::{core_v1::Service, networking_v1::IPAddress},
    catalog::Resource,
    codec,
    net::parse_ip,
    status::Result,
    view::View,
};
use kube_storage::{Objects, Snapshot, raw};

use super::{node_ports, records};
use crate::engine::Call;

#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The services and the records that are counted below.
    counted: [Objects; 2],
    /// The number of holders of each value. An address can have two: a service, and a user-created record.
    addresses: BTreeMap<IpAddr, isize>,
    ports: BTreeMap<i64, isize>,
    /// The last IPv4 and IPv6 addresses that this server allocated. The next search starts after them.
    latest: [Option<IpAddr>; 2],
}

impl Usage {
    pub(super) fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.contains_key(&address)
    }

    pub(super) fn has_port(&self, port: i64) -> bool {
        self.ports.contains_key(&port)
    }

    pub(super) fn ports(&self) -> impl Iterator<Item = i64> {
        self.ports.keys().copied()
    }

    pub(super) fn latest(&self, is_ipv6: bool) -> Option<IpAddr> {
        self.latest[usize::from(is_ipv6)]
    }

    pub(super) fn remember(&mut self, address: IpAddr) {
        self.latest[usize::from(address.is_ipv6())] = Some(address);
    }

    /// Updates the counts to match a state of the store.
    pub(super) fn follow(&mut self, call: &Call<'_>, state: &Snapshot) -> Result<()> {
        let catalog = call.engine.registry.catalog();
        let records = records::resource(&catalog)?;
        let now = [call.resource, records]
            .map(|resource| state.objects(call.engine.store.prefix_of(&resource.storage, "")));
        // Everything is decoded first, so that an unreadable object leaves the counts as they were.
        let services = changes(call.resource, &now[0], &self.counted[0])?;
        let records = changes(records, &now[1], &self.counted[1])?;
        for (service, step) in &services {
            let spec = Service::of(service).spec();
            let mut addresses: Vec<IpAddr> =
                spec.cluster_ips().texts().chain(spec.cluster_ip().opt()).filter_map(parse_ip).collect();
            addresses.sort();
            addresses.dedup();
            addresses.into_iter().for_each(|address| count(&mut self.addresses, address, *step));
            node_ports::held(spec).into_iter().for_each(|port| count(&mut self.ports, port, *step));
        }
        for (record, step) in &records {
            // A service's record can outlive the service, so such records are not counted. All other records are
            // reservations made by users.
            let record = IPAddress::of(record);
            if record.spec().parent_ref().resource() != "services"
                && let Some(address) = parse_ip(record.metadata().name().get())
            {
                count(&mut self.addresses, address, *step);
            }
        }
        self.counted = now;
        Ok(())
    }
}

/// The changed objects, each with -1 if it was removed or 1 if it was added.
fn changes(resource: &Resource, now: &Objects, before: &Objects) -> Result<Vec<(Value, isize)>> {
    let mut changed = Vec::new();
    now.changes_since(before, |old, new| changed.extend([(old, -1), (new, 1)]));
    let objects = changed.into_iter().filter_map(|(object, step)| Some((object?, step)));
    objects
        .map(|(entry, step)| Ok((codec::glance(resource, raw(entry), &["metadata", "spec"])?, step)))
        .collect()
}

fn count<K: Ord + Copy>(holders: &mut BTreeMap<K, isize>, key: K, step: isize) {
    let count = holders.entry(key).or_default();
    *count += step;
    if *count == 0 {
        holders.remove(&key);
    }
}
