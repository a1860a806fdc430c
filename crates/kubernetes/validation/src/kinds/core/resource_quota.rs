//! Resource quotas.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{ResourceQuota, ResourceQuotaMut, ResourceQuotaSpec};

use super::resources;
use crate::prelude::*;

/// The quota resources that pods consume, apart from ephemeral storage and huge pages.
const OF_PODS: &[&str] =
    &["pods", "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"];
const OF_CLAIMS: &[&str] = &["persistentvolumeclaims", "requests.storage"];
const OTHERS: &[&str] = &[
    "ephemeral-storage",
    "requests.ephemeral-storage",
    "limits.ephemeral-storage",
    "configmaps",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
];

/// Each scope, the standard resources that it can limit, and whether a selector may use operators other than `Exists`.
const SCOPES: [(&str, &[&str], bool); 7] = [
    ("Terminating", OF_PODS, false),
    ("NotTerminating", OF_PODS, false),
    ("BestEffort", &["pods"], false),
    ("NotBestEffort", OF_PODS, false),
    ("CrossNamespacePodAffinity", OF_PODS, false),
    ("PriorityClass", OF_PODS, true),
    ("VolumeAttributesClass", OF_CLAIMS, true),
];

pub(super) struct ResourceQuotas;

impl Strategy for ResourceQuotas {
    type Object<'a> = ResourceQuota<'a>;
    type Mut<'a> = ResourceQuotaMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .loose_prefix()
        .resets(&["status"])
        .returned();

    fn defaults(mut quota: ResourceQuotaMut<'_>) {
        resources::round_up(quota.spec().hard());
        resources::round_up(quota.status().hard());
        resources::round_up(quota.status().used());
    }

    fn validate_create(quota: ResourceQuota<'_>, _: &Context<'_>, e: &mut Errors) {
        amounts(quota.spec().hard(), e);
        scopes(quota.spec(), e);
        scope_selector(quota.spec(), e);
    }

    fn validate_update(quota: ResourceQuota<'_>, old: ResourceQuota<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(quota, cx, e);
        let scopes = quota.spec().scopes();
        let before = old.spec().scopes();
        let are_same = scopes.texts().collect::<BTreeSet<_>>() == before.texts().collect();
        e.check(scopes).that(are_same, "field is immutable");
    }

    fn warnings(quota: ResourceQuota<'_>, old: Option<ResourceQuota<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let hard = quota.spec().hard();
        for name in ["cpu", "memory", "storage", "ephemeral-storage"].into_iter().filter(|_| old.is_none()) {
            let long_name = format!("requests.{name}");
            let limit_name = format!("limits.{name}");
            let request_name =
                if hard.contains(&long_name) || !OF_PODS.contains(&name) { &long_name } else { name };
            let request = hard.get(request_name);
            let limit = hard.get(&limit_name);
            if request.is_set() && limit.is_set() && request.get() > limit.get() {
                let request = request.text();
                let limit = limit.text();
                w.add(format!(
                    "ResourceQuota {request_name} ({request}) should be less than {limit_name} ({limit})"
                ));
            }
        }
    }
}

fn is_standard(name: &str) -> bool {
    [OF_PODS, OF_CLAIMS, OTHERS].iter().any(|names| names.contains(&name))
        || name.strip_prefix("requests.").unwrap_or(name).starts_with("hugepages-")
}

fn amounts(list: Map<'_, Quantity<'_>>, e: &mut Errors) {
    for (name, amount) in list {
        resources::name(&amount.field_path(), name, e);
        if !name.contains('/') && !is_standard(name) {
            e.invalid_value(amount, name, "must be a standard resource for quota");
        }
        resources::amount(name, amount, e);
    }
}

/// The scopes that do not apply to at least one of the standard resources that the quota limits.
fn misfits(spec: ResourceQuotaSpec<'_>) -> BTreeSet<&'static str> {
    let misfits = SCOPES
        .iter()
        .filter(|(_, names, _)| spec.hard().keys().any(|name| is_standard(name) && !names.contains(&name)));
    misfits.map(|(scope, ..)| *scope).collect()
}

fn is_known(scope: &str) -> bool {
    SCOPES.iter().any(|(known, ..)| *known == scope)
}

/// Whether the scopes exclude each other, so that no object can match all of them.
fn conflict(scopes: &BTreeSet<&str>) -> bool {
    scopes
        .iter()
        .any(|scope| is_known(scope) && scope.strip_prefix("Not").is_some_and(|other| scopes.contains(other)))
}

fn scopes(spec: ResourceQuotaSpec<'_>, e: &mut Errors) {
    let list = spec.scopes();
    let misfits = misfits(spec);
    let scopes: BTreeSet<&str> = list.texts().collect();
    e.check(list)
        .that(scopes.iter().all(|scope| is_known(scope)), "unsupported scope")
        .that(scopes.is_disjoint(&misfits), "unsupported scope applied to resource")
        .that(!conflict(&scopes), "conflicting scopes");
}

fn scope_selector(spec: ResourceQuotaSpec<'_>, e: &mut Errors) {
    let list = spec.scope_selector().match_expressions();
    let misfits = misfits(spec);
    let scopes: BTreeSet<&str> = list.iter().map(|requirement| requirement.scope_name().get()).collect();
    if !scopes.is_disjoint(&misfits) {
        e.invalid_shown(list, &go_struct(spec.scope_selector()), "unsupported scope applied to resource");
    }
    let path = list.field_path();
    for requirement in list.iter().map(|requirement| requirement.at(&path)) {
        let scope = requirement.scope_name();
        let operator = requirement.operator();
        let values = requirement.values();
        e.check(scope).that(is_known(scope.get()), "unsupported scope");
        if SCOPES.iter().any(|(known, _, has_values)| scope == *known && !has_values) {
            e.check(operator).that(operator == "Exists", "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity");
        }
        match operator.get() {
            "In" | "NotIn" if values.is_empty() => {
                e.required(
                    values,
                    "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
                );
            }
            "Exists" | "DoesNotExist" if values.is_set() => {
                e.invalid(
                    values,
                    "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector",
                );
            }
            "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
            _ => e.invalid(operator, "not a valid selector operator"),
        }
    }
    if conflict(&scopes) {
        e.invalid_value(list, spec.scopes(), "conflicting scopes");
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = ResourceQuota<'a>;
    type Mut<'a> = ResourceQuotaMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(quota: ResourceQuota<'_>, _: ResourceQuota<'_>, _: &Context<'_>, e: &mut Errors) {
        amounts(quota.status().hard(), e);
        amounts(quota.status().used(), e);
    }
}
