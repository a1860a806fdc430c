//! The status of a resource claim. The scheduler and each driver write different parts of it, and each part has its own
//! right, on a subresource that exists only for authorization.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::{
    api::resource_v1::{AllocatedDeviceStatus, AllocationResult, ResourceClaim, ResourceClaimStatus},
    request::Target,
    status::Cause,
    view::View,
};

use super::Submission;
use crate::{authorization::Authorizers, subjects::node_of_account};

pub(super) fn check(authorizers: &Authorizers, write: &Submission<'_>) -> Vec<Cause> {
    let is_checked = kube_model::release::is_on("DRAResourceClaimGranularStatusAuthorization");
    let Some(old) = write.old.filter(|_| is_checked) else { return Vec::new() };
    let status = ResourceClaim::of(write.object).status();
    let before = ResourceClaim::of(old).status();
    let mut causes = Vec::new();
    if !status.allocation().same(before.allocation()) || !status.reserved_for().same(before.reserved_for()) {
        causes.extend(check_binding(authorizers, write));
    }
    // Releasing the devices also drops what their drivers have reported.
    if let Some(allocation) = status.allocation().given() {
        let verbs = driver_verbs(write, allocation);
        let drivers = changed_drivers(status, before).into_iter();
        causes.extend(drivers.filter_map(|driver| check_driver(authorizers, write, &verbs, driver)));
    }
    causes
}

/// Devices belong to the whole cluster, so a right in the claim's namespace is not enough to allocate them.
fn check_binding(authorizers: &Authorizers, write: &Submission<'_>) -> Option<Cause> {
    let right = Target {
        subresource: "binding".to_owned(),
        namespace: String::new(),
        name: String::new(),
        ..write.target.clone()
    };
    let refusal = authorizers.decide(write.user, &right).refusal(write.user, &right)?;
    let why = format!(
        "changing status.allocation or status.reservedFor requires resource=\"resourceclaims/binding\", verb=\"{}\" permission: {}",
        right.verb, refusal.message
    );
    Some(Cause::forbidden("status.allocation", &why))
}

/// Any of `verbs` is enough.
fn check_driver(
    authorizers: &Authorizers,
    write: &Submission<'_>,
    verbs: &[String],
    driver: &str,
) -> Option<Cause> {
    let mut refusals = Vec::new();
    for verb in verbs {
        let right = Target {
            verb: verb.as_str().into(),
            subresource: "driver".to_owned(),
            name: driver.to_owned(),
            ..write.target.clone()
        };
        refusals.push(authorizers.decide(write.user, &right).refusal(write.user, &right)?);
    }
    let why = format!(
        "changing status.devices requires resource=\"resourceclaims/driver\", verb=\"[{}]\" permission: {}",
        verbs.join(" "),
        refusals.first().map_or("", |refusal| &refusal.message)
    );
    Some(Cause::forbidden("status.devices", &why))
}

/// A driver that runs on the node of the devices needs only the narrower verb.
fn driver_verbs(write: &Submission<'_>, allocation: AllocationResult<'_>) -> Vec<String> {
    let verb = &write.target.verb;
    let mut verbs = Vec::new();
    if only_node(allocation).is_some_and(|node| node_of_account(write.user) == Some(node)) {
        verbs.push(format!("associated-node:{verb}"));
    }
    verbs.push(format!("arbitrary-node:{verb}"));
    verbs
}

/// The node of an allocation, if its selector consists of the name of one node.
fn only_node(allocation: AllocationResult<'_>) -> Option<&str> {
    let terms = allocation.node_selector().node_selector_terms();
    let fields = terms.first().match_fields();
    let field = fields.first();
    let is_single = terms.len() == 1 && terms.first().match_expressions().is_empty() && fields.len() == 1;
    let is_name = field.key() == "metadata.name" && field.operator() == "In" && field.values().len() == 1;
    (is_single && is_name).then(|| field.values().first().get())
}

/// The drivers of the entries that were added, changed or removed.
fn changed_drivers<'a>(
    status: ResourceClaimStatus<'a>,
    before: ResourceClaimStatus<'a>,
) -> BTreeSet<&'a str> {
    let id = |device: AllocatedDeviceStatus<'a>| {
        [device.driver().get(), device.pool().get(), device.device().get(), device.share_id().get()]
    };
    let mut earlier: BTreeMap<_, _> = before.devices().iter().map(|device| (id(device), device)).collect();
    let mut drivers = BTreeSet::new();
    for device in status.devices() {
        if !earlier.remove(&id(device)).is_some_and(|old| old.same(device)) {
            drivers.insert(device.driver().get());
        }
    }
    drivers.extend(earlier.into_values().map(|device| device.driver().get()));
    drivers
}
