//! Tracks which cluster IPs and node ports are in use. It follows the cache, so an allocation reads only what has
//! changed.

use std::{collections::BTreeMap, fmt, net::IpAddr};

use kube_json::Value;
use kube_model::{
    api::{core_v1::Service, networking_v1::IPAddress},
    catalog::Resource,
    codec,
    net::parse_ip,
    object::{name, namespace},
    status::{Result, Status},
    view::View,
};
use kube_storage::{At, Entry, Objects, Revision, Seen, Snapshot, raw};

use super::{Bitmap, node_ports, records};
use crate::engine::Engine;

/// What only one service may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Held {
    Address(IpAddr),
    Port(i64),
}

impl Held {
    pub(super) fn address(self) -> Option<IpAddr> {
        if let Held::Address(address) = self { Some(address) } else { None }
    }

    pub(super) fn port(self) -> Option<i64> {
        if let Held::Port(port) = self { Some(port) } else { None }
    }
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Held::Address(address) => write!(f, "cluster IP {address}"),
            Held::Port(port) => write!(f, "node port {port}"),
        }
    }
}

/// The cluster IPs of a service, in their order, and its node ports.
pub(super) fn held_by(service: &Value) -> Vec<Held> {
    let spec = Service::of(service).spec();
    let addresses = spec.cluster_ips().texts().filter_map(parse_ip).map(Held::Address);
    addresses.chain(node_ports::held(spec).into_iter().map(Held::Port)).collect()
}

/// An `IPAddress`.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) seen: Seen,
    /// `NAMESPACE/NAME`; empty if the parent is not a service.
    pub(super) service: String,
    /// Whether an API server has made it, and not a user.
    pub(super) is_managed: bool,
    /// In seconds since the epoch.
    pub(super) created: i64,
}

#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The services and the records that are counted below.
    counted: [Objects; 2],
    /// The services that have each value, as `NAMESPACE/NAME`, with their revisions. Never empty.
    pub(super) holders: BTreeMap<Held, Vec<(String, Revision)>>,
    pub(super) records: BTreeMap<IpAddr, Record>,
    /// The last IPv4 and IPv6 addresses that this server allocated. The next search starts after them.
    latest: [Option<IpAddr>; 2],
}

impl Usage {
    /// Whether a service has the value, or it is reserved in the store.
    pub(super) fn is_taken(&self, value: Held, bitmap: &Bitmap) -> bool {
        self.holders.contains_key(&value)
            || match value {
                Held::Address(address) => self.records.contains_key(&address),
                Held::Port(port) => bitmap.ports.contains(&port),
            }
    }

    pub(super) fn ports(&self) -> impl Iterator<Item = i64> {
        self.holders.range(Held::Port(i64::MIN)..).filter_map(|(value, _)| value.port())
    }

    /// Describes each value that several services have.
    pub(super) fn shared(&self) -> Vec<String> {
        let shared = self.holders.iter().filter_map(|(value, holders)| match &holders[..] {
            [(first, _), (second, _), ..] => {
                Some(format!("the services {first} and {second} both have the {value}"))
            }
            _ => None,
        });
        shared.collect()
    }

    pub(super) fn latest(&self, is_ipv6: bool) -> Option<IpAddr> {
        self.latest[usize::from(is_ipv6)]
    }

    pub(super) fn remember(&mut self, address: IpAddr) {
        self.latest[usize::from(address.is_ipv6())] = Some(address);
    }

    /// Catches up with the store, and returns the state that it then reflects.
    pub(super) async fn refresh(&mut self, engine: &Engine) -> Result<(Snapshot, Bitmap)> {
        let state = engine.store.state(At::Latest).await?;
        let catalog = engine.registry.catalog();
        let services = &**catalog.resource("", "v1", "services").ok_or_else(Status::unknown_path)?;
        let records = records::resource(&catalog)?;
        let now = [services, records].map(|own| state.objects(engine.store.prefix_of(&own.storage, "")));
        // Everything is decoded first, so that an unreadable object leaves the maps as they were.
        let services = changes(services, &now[0], &self.counted[0], |entry, service| {
            (format!("{}/{}", namespace(service), name(service)), entry.mod_revision, held_by(service))
        })?;
        let records = changes(records, &now[1], &self.counted[1], record)?;
        for ((service, revision, values), is_new) in services {
            for value in values {
                let holders = self.holders.entry(value).or_default();
                holders.retain(|(other, _)| *other != service);
                holders.extend(is_new.then(|| (service.clone(), revision)));
                holders.sort();
                if holders.is_empty() {
                    self.holders.remove(&value);
                }
            }
        }
        for change in records {
            match change {
                (Some((address, record)), true) => drop(self.records.insert(address, record)),
                (Some((address, _)), false) => drop(self.records.remove(&address)),
                (None, _) => {}
            }
        }
        self.counted = now;
        let bitmap = Bitmap::read(engine, &state);
        Ok((state, bitmap))
    }
}

fn record(entry: &Entry, object: &Value) -> Option<(IpAddr, Record)> {
    let metadata = IPAddress::of(object).metadata();
    let parent = IPAddress::of(object).spec().parent_ref();
    let is_of_service = parent.resource() == "services" && parent.group().is_empty();
    let key = String::from_utf8_lossy(&entry.key).into_owned();
    let address = parse_ip(key.rsplit('/').next()?)?;
    let record = Record {
        seen: (key, entry.mod_revision),
        service: if is_of_service {
            format!("{}/{}", parent.namespace(), parent.name())
        } else {
            String::new()
        },
        is_managed: metadata.labels().get(records::MANAGED_BY) == records::ALLOCATOR,
        created: metadata.creation_timestamp().opt().map_or(0, |time| time.seconds),
    };
    Some((address, record))
}

/// The summaries of the changed objects, each with `true` if it was added, and `false` if it was removed.
fn changes<T>(
    resource: &Resource,
    now: &Objects,
    before: &Objects,
    summary: impl Fn(&Entry, &Value) -> T,
) -> Result<Vec<(T, bool)>> {
    let mut changed = Vec::new();
    now.changes_since(before, |old, new| changed.extend([(old, false), (new, true)]));
    let objects = changed.into_iter().filter_map(|(object, is_new)| Some((object?, is_new)));
    objects
        .map(|(entry, is_new)| {
            Ok((summary(entry, &codec::glance(resource, raw(entry), &["metadata", "spec"])?), is_new))
        })
        .collect()
}
