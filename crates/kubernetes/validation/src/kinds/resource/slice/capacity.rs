//! The capacities of a device, and the policies that say which parts of them a claim can ask for.

use std::collections::BTreeSet;

use kube_model::api::resource_v1::{CapacityRequestPolicy, CapacityRequestPolicyRange, Device};

use crate::{
    kinds::resource::{names, parts::bounded},
    prelude::*,
};

const VALUES_MAX: usize = 10;

pub(super) fn validate(device: Device<'_>, e: &mut Errors) {
    for (name, value) in device.capacity() {
        names::attribute(&device.capacity().field_path(), name, e);
        if !device.allow_multiple_allocations().get() {
            e.check(value.request_policy()).forbidden("allowMultipleAllocations must be true");
        } else if value.request_policy().is_set() {
            request_policy(value.request_policy(), value.value(), e);
        }
    }
}

fn request_policy(policy: CapacityRequestPolicy<'_>, capacity: Quantity<'_>, e: &mut Errors) {
    let values = policy.valid_values();
    let range = policy.valid_range();
    if values.is_set() && range.is_set() {
        let why = "exactly one policy can be specified, cannot specify \"validValues\" and \"validRange\" at the same time";
        return e.forbidden(policy, why);
    }
    let Some(kind) = [values.node(), range.node()].into_iter().find(|field| field.is_set()) else { return };
    if !e
        .check(policy.default())
        .required_because(format!("required when {} is defined", kind.field_name()))
        .ok()
    {
        return;
    }
    if range.is_set() {
        valid_range(range, policy.default(), capacity, e);
    } else {
        valid_values(values, policy.default(), capacity, e);
    }
}

/// Fractional amounts are disabled by default, so amounts are rounded away from zero to whole units.
fn units(amount: Quantity<'_>) -> i128 {
    (amount.get() + amount.get().signum() * (quantity::ONE - 1)) / quantity::ONE
}

fn within(amount: Quantity<'_>, what: &str, capacity: Quantity<'_>, e: &mut Errors) {
    e.check(amount).that(
        amount.get() <= capacity.get(),
        format!("{what} is larger than capacity value: {}", capacity.text()),
    );
}

fn valid_values<'a>(
    list: List<'a, Quantity<'a>>,
    default: Quantity<'_>,
    capacity: Quantity<'_>,
    e: &mut Errors,
) {
    for (before, value) in list.iter().zip(list.iter().skip(1)) {
        e.check(value).that(before.get() <= value.get(), "values must be sorted in ascending order");
    }
    let mut seen = BTreeSet::new();
    let mut has_default = false;
    for value in bounded(list, VALUES_MAX, e) {
        within(value, "option", capacity, e);
        if !seen.insert(units(value)) {
            e.duplicate_value(value, units(value).to_string());
        }
        has_default |= value.get() == default.get();
    }
    if !has_default {
        e.invalid_value(list, default, "default value is not valid according to the requestPolicy");
    }
}

fn valid_range(
    range: CapacityRequestPolicyRange<'_>,
    default: Quantity<'_>,
    capacity: Quantity<'_>,
    e: &mut Errors,
) {
    let min = range.min();
    let max = range.max();
    let step = range.step();
    if !e.check(min).required_because("required when validRange is defined").ok() {
        return;
    }
    let path = range.field_path().child(default.field_name());
    let default = default.at(&path);
    within(min, "min", capacity, e);
    e.check(default).that(default.get() >= min.get(), format!("default is less than min: {}", min.text()));
    if max.is_set() {
        if min.get() > max.get() {
            e.invalid_value(max, min, format!("min is larger than max: {}", max.text()));
        }
        within(max, "max", capacity, e);
        e.check(default)
            .that(default.get() <= max.get(), format!("default is more than max: {}", max.text()));
    }
    if !step.is_set() || !e.check(step).positive().ok() {
        return;
    }
    let second = min.get().saturating_add(step.get());
    if second > capacity.get() {
        let second = quantity::written(second, min.text());
        e.invalid(step, format!("one step {second} is larger than capacity value: {}", capacity.text()));
    }
    let errors_before = e.len();
    for amount in [default, min, max, step] {
        e.check(amount).not_negative().at_most(i64::MAX);
    }
    if e.len() > errors_before {
        return;
    }
    for value in [default, max]
        .into_iter()
        .filter(|value| value.is_set() && (units(*value) - units(min)) % units(step) != 0)
    {
        e.invalid_value(
            step,
            value,
            format!("value is not a multiple of a given step ({}) from ({})", step.text(), min.text()),
        );
    }
}
