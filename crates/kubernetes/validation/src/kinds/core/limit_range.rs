//! Limit ranges.

use std::collections::BTreeSet;

use kube_model::{
    api::core_v1::{LimitRange, LimitRangeItem, LimitRangeItemMut, LimitRangeMut},
    quantity::ONE,
};

use super::resources;
use crate::prelude::*;

pub(super) struct LimitRanges;

impl Strategy for LimitRanges {
    type Object<'a> = LimitRange<'a>;
    type Mut<'a> = LimitRangeMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers().upsert();

    fn defaults(mut range: LimitRangeMut<'_>) {
        range.spec().limits().into_iter().for_each(defaults);
    }

    /// A limit range needs no name.
    fn prepare_create(mut range: LimitRangeMut<'_>, _: &Context<'_>) {
        let uid = range.read().metadata().uid().get().to_owned();
        range.metadata().name().set_default(&uid);
    }

    fn validate_create(range: LimitRange<'_>, _: &Context<'_>, e: &mut Errors) {
        e.unique(range.spec().limits().iter().map(LimitRangeItem::r#type));
        range.spec().limits().iter().for_each(|one| item(one, e));
    }

    fn validate_update(range: LimitRange<'_>, _: LimitRange<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(range, cx, e);
    }
}

/// A container's limit defaults to the maximum, and its request to that limit or else to the minimum.
fn defaults(mut item: LimitRangeItemMut<'_>) {
    if item.read().r#type() == "Container" {
        for (name, amount) in missing(item.read().default(), item.read().max()) {
            item.default().entry(&name).set(&amount);
        }
        let read = item.read();
        let amounts = [read.min(), read.default()].map(|source| missing(read.default_request(), source));
        for (name, amount) in amounts.concat() {
            item.default_request().entry(&name).set(&amount);
        }
    }
    resources::round_up(item.max());
    resources::round_up(item.min());
    resources::round_up(item.default());
    resources::round_up(item.default_request());
    resources::round_up(item.max_limit_request_ratio());
}

/// The entries of `source` that `list` lacks.
fn missing(list: Map<'_, Quantity<'_>>, source: Map<'_, Quantity<'_>>) -> Vec<(String, String)> {
    let missing = source.iter().filter(|(name, _)| !list.contains(name));
    missing.map(|(name, amount)| (name.to_owned(), amount.text().to_owned())).collect()
}

fn item(item: LimitRangeItem<'_>, e: &mut Errors) {
    let kind = item.r#type();
    if e.check(kind).format(Format::QualifiedName).ok() {
        let is_known =
            kind.get().contains('/') || kind.is_any(&["Pod", "Container", "PersistentVolumeClaim"]);
        e.check(kind).that(is_known, "must be a standard limit type or fully qualified");
    }
    let mut lists = vec![item.max(), item.min(), item.max_limit_request_ratio()];
    for list in [item.default(), item.default_request()] {
        if kind == "Pod" {
            e.check(list).forbidden("may not be specified when `type` is 'Pod'");
        } else {
            lists.push(list);
        }
    }
    if kind == "PersistentVolumeClaim" && !item.min().contains("storage") && !item.max().contains("storage") {
        let why = "either minimum or maximum storage value is required, but neither was provided";
        e.required(item.field_path().child("limits"), why);
    }
    let mut names = BTreeSet::new();
    for (name, amount) in lists.into_iter().flatten() {
        if kind.is_any(&["Pod", "Container"]) {
            resources::container_name(&amount.field_path(), name, e);
        } else {
            resources::name(&amount.field_path(), name, e);
        }
        names.insert(name);
    }
    for name in names {
        ordered(item, name, e);
        ratio(item, name, e);
    }
}

/// The minimum, the default request, the default limit and the maximum of a resource must be in ascending order.
fn ordered(item: LimitRangeItem<'_>, name: &str, e: &mut Errors) {
    let [min, request, limit, max] =
        [item.min(), item.default_request(), item.default(), item.max()].map(|list| list.get(name));
    let has_defaults = item.r#type() != "Pod";
    // Each entry has the lower and the higher amount with their names, then the field and the value to show in the
    // error.
    let pairs = [
        (min, "min", max, "max", min, min),
        (min, "min", request, "default request", request, request),
        (request, "default request", max, "max", request, request),
        (request, "default request", limit, "default limit", request, request),
        (min, "min", limit, "default", limit, min),
        (limit, "default", max, "max", limit, max),
    ];
    for (low, low_name, high, high_name, field, shown) in
        pairs.into_iter().take(if has_defaults { 6 } else { 1 })
    {
        if low.is_set() && high.is_set() && low.get() > high.get() {
            let why =
                format!("{low_name} value {} is greater than {high_name} value {}", low.text(), high.text());
            e.invalid_value(field, shown, why);
        }
    }
    let differ = limit.is_set() && request.is_set() && limit.get() != request.get();
    if has_defaults && differ && !resources::can_overcommit(name) {
        let limit = limit.text();
        let amount = request.text();
        e.invalid(
            request,
            format!("default value {limit} must equal to defaultRequest value {amount} in {name}"),
        );
    }
}

#[allow(clippy::cast_precision_loss, reason = "the real server compares these in floating point, too")]
fn ratio(item: LimitRangeItem<'_>, name: &str, e: &mut Errors) {
    let Some(ratio) = item.max_limit_request_ratio().get(name).given() else { return };
    e.check(ratio).that(ratio.get() >= ONE, format!("ratio {} is less than 1", ratio.text()));
    if let (Some(min), Some(max)) = (item.min().get(name).opt(), item.max().get(name).opt()) {
        let spread = max as f64 / min as f64;
        // kube-apiserver's comparison overflows beyond 63 bits, and then accepts the ratio. Quantities with binary
        // units are capped first, so they do not overflow.
        let overflows = ratio.get() / ONE >= i64::MAX.into() && ratio.text() != i64::MAX.to_string();
        if !overflows && ratio.get() as f64 / ONE as f64 > spread {
            e.invalid(ratio, format!("ratio {} is greater than max/min = {spread:.6}", ratio.text()));
        }
    }
}
