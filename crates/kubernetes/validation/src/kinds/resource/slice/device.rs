//! One device of a slice.

use kube_json::Value;
use kube_model::api::{
    core_v1::NodeSelector,
    resource_v1::{Counter, Device, DeviceAttribute},
};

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

const TAINTS_MAX: usize = 16;
const CONSUMED_SETS_MAX: usize = 2;
const VALUE_BYTES_MAX: usize = 64;

pub(super) fn validate(device: Device<'_>, e: &mut Errors) {
    e.check(device.name()).format(Format::DnsLabel);
    let count = device.attributes().len() + device.capacity().len();
    if count > ENTRIES_MAX {
        let why = format!("the total number of attributes and capacities must not exceed {ENTRIES_MAX}");
        e.invalid_value(device, Value::from(count), why);
    }
    for (name, value) in device.attributes() {
        names::attribute(&device.attributes().field_path(), name, e);
        attribute(value, e);
    }
    bounded(device.taints(), TAINTS_MAX, e).for_each(|taint| parts::taint(taint, e));
    let consumed = bounded(device.consumes_counters(), CONSUMED_SETS_MAX, e);
    distinct(consumed.clone(), |one| one.counter_set().get(), e);
    consumed.for_each(|one| counters(one.counter_set(), one.counters(), e));
    parts::binding_conditions(device.binding_conditions(), device.binding_failure_conditions(), e);
}

fn attribute(attribute: DeviceAttribute<'_>, e: &mut Errors) {
    const KINDS: &str = "`int`, `bool`, `string`, `version`, `ints`, `bools`, `strings`, `versions`";
    let version = attribute.version();
    e.check(attribute.string()).max_bytes(VALUE_BYTES_MAX);
    e.check(version)
        .that(is_semantic_version(version.get()), "must be a string compatible with semver.org spec 2.0.0")
        .max_bytes(VALUE_BYTES_MAX);
    let given: Vec<&str> = attribute.members().map(|field| field.field_name()).collect();
    match given.len() {
        0 => e.invalid_value(attribute, "", format!("must specify one of: {KINDS}")),
        1 => {}
        _ => e.invalid_value(
            attribute,
            format!("{{{}}}", given.join(", ")),
            format!("must specify exactly one of: {KINDS}"),
        ),
    }
}

fn is_semantic_version(text: &str) -> bool {
    semver::Version::parse(text).is_ok()
}

/// A named set of counters that a pool offers or a device consumes from.
pub(super) fn counters<'a>(set: Text<'a>, counters: Map<'a, Counter<'a>>, e: &mut Errors) {
    e.check(set).required().format(Format::DnsLabel);
    e.check(counters).required().max_items(ENTRIES_MAX);
    counters.keys().for_each(|name| e.format(counters, name, Format::DnsLabel));
}

/// A device names its nodes if and only if its slice uses per-device node selection.
pub(super) fn nodes(device: Device<'_>, is_per_device: bool, e: &mut Errors) {
    const WHEN: &str = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec";
    let name = device.node_name();
    let selector = device.node_selector();
    let all = device.all_nodes();
    if !is_per_device {
        if name.is_set() || selector.is_set() || all.is_set() {
            e.invalid_value(
                device,
                Value::Null,
                format!("`nodeName`, `nodeSelector` and `allNodes` can only be set if {WHEN}"),
            );
        }
        return;
    }
    let why = format!("exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {WHEN}");
    match &node_choices(name, "must not be empty", selector, &[all], e)[..] {
        [] => e.required(device, why),
        [_] => {}
        chosen => e.invalid_value(device, listed(chosen), why),
    }
}

/// Validates the fields that choose nodes, and returns the names of those that are in use. `empty_name` is the error for `""`.
pub(super) fn node_choices(
    name: Text<'_>,
    empty_name: &str,
    selector: NodeSelector<'_>,
    flags: &[Bool<'_>],
    e: &mut Errors,
) -> Vec<&'static str> {
    let mut chosen = Vec::new();
    if e.check(name).that(!name.is_empty(), empty_name).ok() && name.is_set() {
        e.check(name).format(Format::DnsSubdomain);
        chosen.push(name.field_name());
    }
    if selector.is_set() {
        node_selector::validate(selector, e);
        chosen.push(selector.field_name());
    }
    for flag in flags {
        e.check(*flag).that(flag.get(), "must be either unset or set to true");
        chosen.extend(flag.get().then(|| flag.field_name()));
    }
    chosen
}

pub(super) fn listed(fields: &[&str]) -> String {
    format!("{{`{}`}}", fields.join("`, `"))
}
