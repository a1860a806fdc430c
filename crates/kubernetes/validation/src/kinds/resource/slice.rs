//! Resource slices: the devices that a driver offers.

mod capacity;
mod device;

use std::collections::BTreeMap;

use kube_model::api::resource_v1::{Device, ResourceSlice, ResourceSliceMut, ResourceSliceSpec};

use super::{
    names,
    parts::{bounded, distinct},
};
use crate::prelude::*;

const DEVICES_MAX: usize = 128;
/// The limit if any device has taints or consumes counters.
const LARGE_DEVICES_MAX: usize = 64;
const COUNTER_SETS_MAX: usize = 8;

pub(super) struct Slices;

impl Strategy for Slices {
    type Object<'a> = ResourceSlice<'a>;
    type Mut<'a> = ResourceSliceMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .loose_prefix()
        .generation(&["spec"])
        .returned();

    fn defaults(mut slice: ResourceSliceMut<'_>) {
        let now = Moment::now();
        for mut device in slice.spec().devices() {
            device.taints().into_iter().for_each(|mut taint| taint.time_added().set_default(now));
        }
    }

    fn prepare_create(slice: ResourceSliceMut<'_>, _: &Context<'_>) {
        drop_disabled(slice);
    }

    fn prepare_update(mut slice: ResourceSliceMut<'_>, old: ResourceSlice<'_>, _: &Context<'_>) {
        if !slice.read().spec().same(old.spec()) {
            // The generation is incremented even if the change affects only fields that are dropped.
            slice.metadata().generation().set(old.metadata().generation().get().saturating_add(1));
            drop_disabled(slice);
        }
    }

    fn validate_create(slice: ResourceSlice<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(slice.spec(), None, e);
    }

    fn validate_update(slice: ResourceSlice<'_>, old: ResourceSlice<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(slice.spec(), Some(old.spec()), e);
        let spec = slice.spec();
        let old = old.spec();
        e.check(spec.pool().name()).immutable(old.pool().name());
        e.check(spec.driver()).immutable(old.driver());
        e.check(spec.node_name()).immutable(old.node_name());
    }

    fn warnings(slice: ResourceSlice<'_>, _: Option<ResourceSlice<'_>>, _: &Context<'_>, w: &mut Warnings) {
        names::warn_of_capitals(slice.spec().driver(), w);
    }
}

fn validate(spec: ResourceSliceSpec<'_>, old: Option<ResourceSliceSpec<'_>>, e: &mut Errors) {
    let pool = spec.pool();
    names::driver(spec.driver(), e);
    names::pool(pool.name(), e);
    e.check(pool.resource_slice_count()).positive();
    e.check(pool.generation()).that(pool.generation().get() >= 0, "must be greater than or equal to zero");
    nodes(spec, e);
    if !spec.devices().is_nil() && !spec.shared_counters().is_nil() {
        e.invalid_value(spec, "", "only one of `sharedCounters` or `devices` is allowed");
    }
    devices(spec, old, e);
    let sets = bounded(spec.shared_counters(), COUNTER_SETS_MAX, e);
    distinct(sets.clone(), |set| set.name().get(), e);
    sets.for_each(|set| device::counters(set.name(), set.counters(), e));
}

/// Removes the fields of features that are off by default.
fn drop_disabled(mut slice: ResourceSliceMut<'_>) {
    let mut spec = slice.spec();
    spec.partition_type_attribute().clear();
    spec.skip_node_operations().clear();
    for mut device in spec.devices() {
        device.node_allocatable_resources().clear();
        device
            .consumes_counters()
            .into_iter()
            .for_each(|mut consumed| consumed.compatibility_groups().clear());
        for (_, mut attribute) in device.attributes() {
            attribute.ints().clear();
            attribute.bools().clear();
            attribute.strings().clear();
            attribute.versions().clear();
        }
    }
}

/// A slice must specify in exactly one way which nodes can use its devices.
fn nodes(spec: ResourceSliceSpec<'_>, e: &mut Errors) {
    const ONE: &str =
        "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
    let flags = [spec.all_nodes(), spec.per_device_node_selection()];
    let empty_name = "must be either unset or set to a non-empty string";
    let chosen = device::node_choices(spec.node_name(), empty_name, spec.node_selector(), &flags, e);
    let terms = spec.node_selector().node_selector_terms();
    if spec.node_selector().is_set() && terms.len() != 1 {
        e.invalid_shown(terms, &go_struct(terms), "must have exactly one node selector term");
    }
    match chosen.len() {
        0 => e.required(spec, ONE),
        1 => {}
        _ => e.invalid_value(spec, device::listed(&chosen), format!("{ONE}, but multiple fields are set")),
    }
}

fn devices(spec: ResourceSliceSpec<'_>, old: Option<ResourceSliceSpec<'_>>, e: &mut Errors) {
    let is_large = |device: Device<'_>| device.taints().is_set() || device.consumes_counters().is_set();
    let max = if spec.devices().iter().any(is_large) { LARGE_DEVICES_MAX } else { DEVICES_MAX };
    let devices = bounded(spec.devices(), max, e);
    let stored: BTreeMap<&str, Device<'_>> = old
        .into_iter()
        .flat_map(ResourceSliceSpec::devices)
        .map(|device| (device.name().get(), device))
        .collect();
    for one in devices.clone() {
        device::validate(one, e);
        if !stored.get(one.name().get()).is_some_and(|stored| one.capacity().same(stored.capacity())) {
            capacity::validate(one, e);
        }
        device::nodes(one, spec.per_device_node_selection().get(), e);
    }
    e.unique_by(devices, |device| device.name().get());
}
