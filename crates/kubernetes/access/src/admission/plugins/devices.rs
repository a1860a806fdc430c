//! Administrative access to devices, which is allowed only in namespaces with a specific label. This check cannot be
//! disabled.

use kube_json::Value;
use kube_model::{
    api::{
        core_v1::Namespace,
        resource_v1::{ResourceClaim, ResourceClaimTemplate},
    },
    status::{Cause, Result, Status},
    view::View,
};

use crate::{admission::attributes::Attributes, cluster::BuiltIn};

const TEMPLATES: BuiltIn = BuiltIn("resource.k8s.io", "resourceclaimtemplates");
const LABEL: &str = "resource.kubernetes.io/admin-access";

pub(in crate::admission) async fn check_admin_access(
    attributes: &Attributes<'_>,
    object: &Value,
    old: Option<&Value>,
) -> Result<()> {
    if !BuiltIn::RESOURCE_CLAIMS.is(attributes.resource) && !TEMPLATES.is(attributes.resource) {
        return Ok(());
    }
    let is_new = old.is_none_or(|old| admin_access(attributes, old).is_none());
    let Some(field) = admin_access(attributes, object).filter(|_| is_new) else { return Ok(()) };
    let namespace = Namespace::of(attributes.load_namespace().await.namespace_object()?);
    if namespace.metadata().labels().get(LABEL) == "true" {
        return Ok(());
    }
    let why =
        format!("admin access to devices requires the `{LABEL}: true` label on the containing namespace");
    Err(Status::invalid(
        attributes.resource.named_kind(),
        attributes.name,
        vec![Cause::forbidden(field, &why)],
    ))
}

/// The first field that asks for administrative access, in the part that the write can change.
fn admin_access(attributes: &Attributes<'_>, object: &Value) -> Option<String> {
    let claim = ResourceClaim::of(object);
    if attributes.subresource() == "status" {
        let index = claim
            .status()
            .allocation()
            .devices()
            .results()
            .iter()
            .position(|result| result.admin_access().get())?;
        return Some(format!("status.allocation.devices.results[{index}].adminAccess"));
    }
    let spec = if TEMPLATES.is(attributes.resource) {
        ResourceClaimTemplate::of(object).spec().spec()
    } else {
        claim.spec()
    };
    let index =
        spec.devices().requests().iter().position(|request| request.exactly().admin_access().get())?;
    Some(format!("spec.devices.requests[{index}].adminAccess"))
}
