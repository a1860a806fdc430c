//! Administrative access to devices, which only namespaces with a label allow. This check cannot be disabled.

use serde_json::Value;

use super::Asked;
use crate::{
    object::{at, list},
    status::{Cause, Result, Status},
};

/// The resources that request devices, with the path of the requests.
const REQUESTS: [(&str, &str); 2] =
    [("resourceclaims", "spec.devices.requests"), ("resourceclaimtemplates", "spec.spec.devices.requests")];
const LABEL: &str = "resource.kubernetes.io/admin-access";

pub(super) async fn check_admin_access(asked: &Asked<'_>, claim: &Value, old: Option<&Value>) -> Result<()> {
    let Some((_, path)) = REQUESTS.into_iter().find(|(plural, _)| asked.is_for("resource.k8s.io", plural))
    else {
        return Ok(());
    };
    let index = list(claim, path).iter().position(|request| request["exactly"]["adminAccess"] == true);
    let Some(index) = index.filter(|_| old.is_none_or(|old| at(old, path) != at(claim, path))) else {
        return Ok(());
    };
    if asked.namespace_object().await?["metadata"]["labels"][LABEL] == "true" {
        return Ok(());
    }
    let why =
        format!("admin access to devices requires the `{LABEL}: true` label on the containing namespace");
    let cause = Cause::forbidden(format!("spec.devices.requests[{index}].adminAccess"), &why);
    Err(Status::invalid(asked.resource().named_kind(), asked.name, vec![cause]))
}
