//! `OwnerReferencesPermissionEnforcement`: the garbage collector acts on owner references with its own rights. So a user
//! who changes them must be allowed to delete the object, and a user who blocks the deletion of an owner must be allowed
//! to set the owner's finalizers.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::{
    api::meta_v1::OwnerReference,
    catalog::split_api_version,
    object::meta,
    request::{Target, Verb},
    status::Result,
};

use crate::{admission::attributes::Attributes, authorization::Decision, cluster::BuiltIn};

pub(in crate::admission) const NAME: &str = "OwnerReferencesPermissionEnforcement";

pub(super) fn check(attributes: &Attributes<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    let owners = meta(object).owner_references();
    let before = meta(old.unwrap_or(&Value::Null)).owner_references();
    // A write to the status of a pod keeps the stored owners.
    let is_pod_status = BuiltIn::PODS.is(attributes.resource) && attributes.subresource() == "status";
    if is_pod_status || owners.same(before) {
        return Ok(());
    }
    if old.is_some() {
        let right = Target {
            verb: Verb::Delete,
            namespace: attributes.namespace.to_owned(),
            name: attributes.name.to_owned(),
            ..attributes.target.clone()
        };
        require(attributes, &right, "cannot set an ownerRef on a resource you can't delete")?;
    }
    let blocks = |owner: &OwnerReference<'_>| owner.block_owner_deletion().get();
    let blocked: BTreeSet<&str> = before.iter().filter(blocks).map(|owner| owner.uid().get()).collect();
    let added: Vec<OwnerReference<'_>> =
        owners.iter().filter(blocks).filter(|owner| !blocked.contains(owner.uid().get())).collect();
    // This right also covers owners whose kind is unknown.
    if added.is_empty() || attributes.authorizers.allows(attributes.user, &finalizers("*", "*", "*", "*")) {
        return Ok(());
    }
    added.into_iter().try_for_each(|owner| check_blocking(attributes, owner))
}

fn check_blocking(attributes: &Attributes<'_>, owner: OwnerReference<'_>) -> Result<()> {
    let (group, version) = split_api_version(owner.api_version().get());
    let kind = owner.kind().get();
    let catalog = attributes.cluster.catalog();
    let resource = catalog.of_kind(group, version, kind).ok_or_else(|| {
        let version = owner.api_version().get();
        attributes.forbidden(&format!(
            "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion {version} Kind {kind}: no matches for kind {kind:?} in version {version:?}"
        ))
    })?;
    let mut right = finalizers(group, version, &resource.plural, owner.name().get());
    if resource.namespaced {
        attributes.namespace.clone_into(&mut right.namespace);
    }
    let why =
        "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on";
    require(attributes, &right, why)
}

fn finalizers(group: &str, version: &str, resource: &str, name: &str) -> Target {
    Target {
        subresource: "finalizers".to_owned(),
        name: name.to_owned(),
        ..Target::of_resource(Verb::Update, group, version, resource)
    }
}

/// As in Kubernetes, the message ends with the authorizer's reason and its error.
fn require(attributes: &Attributes<'_>, right: &Target, why: &str) -> Result<()> {
    let detail = match attributes.authorizers.decide(attributes.user, right) {
        Decision::Allow(_) => return Ok(()),
        Decision::Deny(reason) | Decision::NoOpinion(reason) => format!("{reason}, <nil>"),
        Decision::Aborted(error) | Decision::Failed(error) => format!(", {error}"),
    };
    Err(attributes.forbidden(&format!("{why}: {detail}")))
}
