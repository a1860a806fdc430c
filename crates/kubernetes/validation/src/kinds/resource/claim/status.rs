//! The status of a claim: its allocation, its consumers, and what drivers report about its devices.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::api::resource_v1::{
    AllocatedDeviceStatus, AllocationResult, NetworkDeviceData, ResourceClaim, ResourceClaimMut,
    ResourceClaimStatus,
};

use super::RequestNames;
use crate::{
    kinds::{
        core::node_selector,
        resource::{
            names,
            parts::{self, ENTRIES_MAX, bounded, distinct},
        },
    },
    prelude::*,
};

const CONSUMERS_MAX: usize = 256;
const CONFIGURATIONS_MAX: usize = 2 * ENTRIES_MAX;
const ADDRESSES_MAX: usize = 16;
const INTERFACE_BYTES_MAX: usize = 256;
const HARDWARE_ADDRESS_BYTES_MAX: usize = 128;

/// Driver, pool, device and share.
type DeviceId<'a> = [&'a str; 4];

pub(in crate::kinds) struct Status;

impl Subresource for Status {
    type Object<'a> = ResourceClaim<'a>;
    type Mut<'a> = ResourceClaimMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn prepare(mut claim: ResourceClaimMut<'_>, old: ResourceClaim<'_>, _: &Context<'_>) {
        let mut status = claim.status();
        if !status.read().allocation().same(old.status().allocation()) {
            // The feature for skipping node operations is disabled by default.
            status
                .allocation()
                .devices()
                .results()
                .into_iter()
                .for_each(|mut result| result.skip_node_operations().clear());
        }
        // The scheduler releases devices without clearing the status that their drivers reported, so that status is
        // dropped here.
        let kept = allocated(status.read());
        let released: BTreeSet<DeviceId<'_>> =
            allocated(old.status()).into_iter().filter(|id| !kept.contains(id)).collect();
        status.devices().retain(|device| !released.contains(&id_of(device)));
    }

    fn validate(claim: ResourceClaim<'_>, old: ResourceClaim<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = claim.status();
        let before = old.status();
        consumers(status, e);
        let is_deleted = claim.metadata().deletion_timestamp().is_set();
        if is_deleted && status.reserved_for().is_set() {
            let known: BTreeSet<&str> =
                before.reserved_for().iter().map(|consumer| consumer.uid().get()).collect();
            if status.reserved_for().iter().any(|consumer| !known.contains(consumer.uid().get())) {
                let why = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set";
                e.forbidden(status.reserved_for(), why);
            }
        }
        let allocated = allocated(status);
        status.devices().iter().for_each(|one| device(one, &allocated, e));
        distinct(status.devices().iter(), id_of, e);
        let Some(given) = status.allocation().given() else { return };
        if !before.allocation().is_set() {
            allocation(given, &RequestNames::of(claim.spec().devices()), e);
        } else if !given.same(before.allocation()) {
            e.invalid_value(given, Value::Null, "field cannot be modified once set");
        }
    }
}

fn id_of(device: AllocatedDeviceStatus<'_>) -> DeviceId<'_> {
    [device.driver(), device.pool(), device.device(), device.share_id()].map(Text::get)
}

fn allocated(status: ResourceClaimStatus<'_>) -> BTreeSet<DeviceId<'_>> {
    let results = status.allocation().devices().results().iter();
    results
        .map(|result| [result.driver(), result.pool(), result.device(), result.share_id()].map(Text::get))
        .collect()
}

fn consumers(status: ResourceClaimStatus<'_>, e: &mut Errors) {
    let consumers = bounded(status.reserved_for(), CONSUMERS_MAX, e);
    for field in consumers.clone().flat_map(|consumer| [consumer.resource(), consumer.name(), consumer.uid()])
    {
        e.check(field).required();
    }
    distinct(consumers, |consumer| consumer.uid().get(), e);
    if !status.allocation().is_set() {
        e.check(status.reserved_for()).forbidden("may not be specified when `allocated` is not set");
    }
}

fn allocation(allocation: AllocationResult<'_>, requests: &RequestNames<'_>, e: &mut Errors) {
    for result in bounded(allocation.devices().results(), ENTRIES_MAX, e) {
        requests.check(result.request(), e);
        e.check(result.device()).format(Format::DnsLabel);
        names::configured_driver(result.driver(), e);
        names::allocated_pool(result.pool(), e);
        if release::is_at_least(35) {
            result.tolerations().iter().for_each(|one| parts::toleration(one, e));
        }
        parts::binding_conditions(result.binding_conditions(), result.binding_failure_conditions(), e);
        names::share(result.share_id(), e);
    }
    for configuration in bounded(allocation.devices().config(), CONFIGURATIONS_MAX, e) {
        requests.check_all(configuration.requests(), e);
        parts::configuration(configuration.opaque(), e);
        e.check(configuration.source()).required().one_of(&["FromClaim", "FromClass"]);
    }
    if let Some(selector) = allocation.node_selector().given() {
        node_selector::validate(selector, e);
    }
}

fn device(device: AllocatedDeviceStatus<'_>, allocated: &BTreeSet<DeviceId<'_>>, e: &mut Errors) {
    names::driver(device.driver(), e);
    names::pool(device.pool(), e);
    e.check(device.device()).format(Format::DnsLabel);
    if !allocated.contains(&id_of(device)) {
        let [driver, pool, name, share] = id_of(device).map(Value::from);
        let shown = format!(r#"{{"Driver":{driver},"Pool":{pool},"Device":{name},"ShareID":{share}}}"#);
        e.invalid_shown(device, &shown, "must be an allocated device in the claim");
    }
    names::share(device.share_id(), e);
    parts::conditions(device.conditions(), e);
    parts::driver_data(device.data(), e);
    network(device.network_data(), e);
}

fn network(data: NetworkDeviceData<'_>, e: &mut Errors) {
    e.check(data.interface_name()).max_bytes(INTERFACE_BYTES_MAX);
    e.check(data.hardware_address()).max_bytes(HARDWARE_ADDRESS_BYTES_MAX);
    let addresses = bounded(data.ips(), ADDRESSES_MAX, e);
    for address in addresses.clone() {
        match Cidr::parse(address.get()).map(|parsed| parsed.to_string()) {
            None => e.invalid(
                address,
                "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)",
            ),
            Some(canonical) if canonical != address.get() => {
                e.invalid(address, format!("must be in canonical form ({canonical:?})"));
            }
            Some(_) => {}
        }
    }
    e.unique(addresses);
}
