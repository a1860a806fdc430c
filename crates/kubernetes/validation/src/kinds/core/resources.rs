//! Names and amounts of resources, and the requests and limits of a container.

use kube_model::api::core_v1::{ResourceRequirements, ResourceRequirementsMut};

use crate::prelude::*;

pub(crate) type ResourceList<'a> = Map<'a, Quantity<'a>>;

pub(crate) const CPU_AND_MEMORY: [&str; 2] = ["cpu", "memory"];
const HUGE_PAGES: &str = "hugepages-";
const MILLI: i128 = quantity::ONE / 1000;

/// Resources without a domain that are measured.
const MEASURED: [&str; 11] = [
    "cpu",
    "memory",
    "ephemeral-storage",
    "storage",
    "requests.cpu",
    "requests.memory",
    "requests.ephemeral-storage",
    "requests.storage",
    "limits.cpu",
    "limits.memory",
    "limits.ephemeral-storage",
];
/// Resources without a domain that are counted.
const COUNTED: [&str; 9] = [
    "pods",
    "resourcequotas",
    "services",
    "replicationcontrollers",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "services.nodeports",
    "services.loadbalancers",
];

pub(crate) fn is_huge_pages(name: &str) -> bool {
    name.starts_with(HUGE_PAGES)
}

/// Whether Kubernetes itself defines a resource.
pub(crate) fn is_native(name: &str) -> bool {
    !name.contains('/') || name.contains("kubernetes.io/")
}

/// Whether this is an extended resource, such as a device plugin's. The name must stay valid with the prefix
/// `requests.`, which quotas add.
pub(crate) fn is_extended(name: &str) -> bool {
    !is_native(name)
        && !name.starts_with("requests.")
        && Format::QualifiedName.fits(&format!("requests.{name}"))
}

/// Whether a request may be less than its limit.
pub(crate) fn can_overcommit(name: &str) -> bool {
    is_native(name) && !is_huge_pages(name)
}

fn is_standard(name: &str) -> bool {
    MEASURED.contains(&name) || COUNTED.contains(&name) || is_huge_pages(name.trim_start_matches("requests."))
}

/// Validates the name of any resource.
pub(crate) fn name(at: &Path, name: &str, e: &mut Errors) {
    let problems = Format::QualifiedName.problems(name);
    if problems.is_empty() && !name.contains('/') && !is_standard(name) {
        e.invalid_value(at, name, "must be a standard resource type or fully qualified");
    }
    for problem in problems {
        e.invalid_value(at, name, problem);
    }
}

/// Validates the name of a resource that a container can ask for.
pub(crate) fn container_name(at: &Path, resource: &str, e: &mut Errors) {
    if matches!(resource, "cpu" | "memory" | "ephemeral-storage") {
        return;
    }
    name(at, resource, e);
    if !resource.contains('/') && !is_huge_pages(resource) {
        e.invalid_value(at, resource, "must be a standard resource for containers");
    } else if !is_native(resource) && !is_extended(resource) {
        e.invalid_value(at, resource, "doesn't follow extended resource name standard");
    }
}

pub(crate) fn amount(name: &str, amount: Quantity<'_>, e: &mut Errors) {
    e.check(amount).not_negative();
    // The amount is first rounded up to thousandths.
    let is_whole = rounded(amount.get()) % quantity::ONE == 0;
    e.check(amount).that(is_whole || !(COUNTED.contains(&name) || is_extended(name)), "must be an integer");
}

/// Refuses a negative size of a volume. The error shows it as a number.
pub(crate) fn size(size: Quantity<'_>, e: &mut Errors) {
    if size.get() < 0 {
        let units = i64::try_from(size.get().div_euclid(quantity::ONE)).unwrap_or(i64::MIN);
        e.invalid_value(size, units, "must be a valid resource quantity");
    }
}

/// Validates requests and limits, but not claims. `valid_name` decides which resources may occur.
pub(crate) fn requirements(
    resources: ResourceRequirements<'_>,
    valid_name: fn(&Path, &str, &mut Errors),
    e: &mut Errors,
) {
    let limits = resources.limits();
    let requests = resources.requests();
    for (name, limit) in limits {
        entry(name, limit, valid_name, e);
    }
    for (name, request) in requests {
        entry(name, request, valid_name, e);
        match (limits.get(name).given(), can_overcommit(name)) {
            (None, false) => e.required(limits, "Limit must be set for non overcommitable resources"),
            (Some(limit), false) if request.get() != limit.get() => {
                e.invalid_value(
                    requests,
                    request,
                    format!("must be equal to {name} limit of {}", limit.text()),
                );
            }
            (Some(limit), true) if request.get() > limit.get() => {
                let why = format!("must be less than or equal to {name} limit of {}", limit.text());
                e.invalid_value(requests, request, why);
            }
            _ => {}
        }
    }
    if has_only_huge_pages(&[limits, requests]) {
        e.forbidden(resources, "HugePages require cpu or memory");
    }
}

/// Validates a runtime's per-pod overhead. Errors report the amounts under `limits` of `holder`.
pub(crate) fn overhead(holder: &Path, amounts: ResourceList<'_>, e: &mut Errors) {
    for (name, amount) in amounts.at(&holder.child("limits")) {
        entry(name, amount, container_name, e);
    }
    if has_only_huge_pages(&[amounts]) {
        e.forbidden(holder, "HugePages require cpu or memory");
    }
}

fn has_only_huge_pages(lists: &[ResourceList<'_>]) -> bool {
    let names = || lists.iter().flat_map(|list| list.keys());
    names().any(is_huge_pages) && !names().any(|name| CPU_AND_MEMORY.contains(&name))
}

fn entry(name: &str, given: Quantity<'_>, valid_name: fn(&Path, &str, &mut Errors), e: &mut Errors) {
    if !CPU_AND_MEMORY.contains(&name) {
        valid_name(&given.field_path(), name, e);
    }
    amount(name, given, e);
    if let Some(page) = name.strip_prefix(HUGE_PAGES) {
        let page = quantity::billionths(page).filter(|page| *page > 0 && page % quantity::ONE == 0);
        let bytes = given.get().unsigned_abs().div_ceil(quantity::ONE.unsigned_abs());
        if page.is_none_or(|page| !bytes.is_multiple_of((page / quantity::ONE).unsigned_abs())) {
            e.invalid(given, format!("{} is not positive integer multiple of {name}", given.text()));
        }
    }
}

fn rounded(billionths: i128) -> i128 {
    match billionths % MILLI {
        0 => billionths,
        rest => (billionths - rest).saturating_add(MILLI * rest.signum()),
    }
}

/// Rounds amounts away from zero to thousandths, the smallest unit that is stored.
pub(crate) fn round_up(amounts: MapMut<'_, QuantityMut<'_>>) {
    for (_, mut amount) in amounts {
        // Only a fraction, an exponent or a unit below a thousandth can need it.
        if !amount.read().text().contains(['.', 'e', 'E', 'n', 'u']) {
            continue;
        }
        let given = amount.read().get();
        if rounded(given) != given {
            amount.set_billionths(rounded(given));
        }
    }
}

pub(crate) fn round_up_requirements(mut resources: ResourceRequirementsMut<'_>) {
    round_up(resources.limits());
    round_up(resources.requests());
}

/// Warns of a size such as `100m`, where `100M` was probably meant.
pub(crate) fn warn_of_fraction(bytes: Quantity<'_>, w: &mut Warnings) {
    if !bytes.is_whole() {
        w.at(bytes, format!("fractional byte value {:?} is invalid, must be an integer", bytes.text()));
    }
}
