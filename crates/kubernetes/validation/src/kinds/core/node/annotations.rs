//! Two annotations of nodes that hold JSON for the scheduler.

use kube_json::Value;
use kube_model::api::{core_v1::Taint, meta_v1::OwnerReference};

use crate::{kinds::core::embedded_json, prelude::*};

const TAINTS: &str = "scheduler.alpha.kubernetes.io/taints";
const AVOIDED_PODS: &str = "scheduler.alpha.kubernetes.io/preferAvoidPods";

/// `taints` is the rule for a list of taints.
pub(super) fn validate(
    annotations: Map<'_, Text<'_>>,
    taints: fn(List<'_, Taint<'_>>, &mut Errors),
    e: &mut Errors,
) {
    let path = annotations.field_path();
    match parsed(annotations.get(TAINTS), "array", "[]v1.Taint") {
        Ok(list) => {
            let holder = kube_json::json!({ "taints": list });
            taints(kube_model::api::core_v1::NodeSpec::of(&holder).taints().at(&path.child(TAINTS)), e);
        }
        Err(why) => e.invalid_value(&path, TAINTS, why),
    }
    match parsed(annotations.get(AVOIDED_PODS), "object", "v1.AvoidPods") {
        Ok(avoided) => avoided_pods(&avoided, &path.child(AVOIDED_PODS), e),
        Err(why) => e.invalid_value(path.child("AvoidPods"), AVOIDED_PODS, why),
    }
}

fn parsed(annotation: Text<'_>, kind: &str, go_type: &str) -> Result<Value, String> {
    match annotation.get() {
        "" => Ok(Value::Null),
        text => embedded_json::parse(text.as_bytes(), kind, go_type),
    }
}

/// Each entry names the controller of the pods to avoid. These types are not part of the API, so they have no views.
fn avoided_pods(avoided: &Value, path: &Path, e: &mut Errors) {
    for (index, entry) in avoided["preferAvoidPods"].as_array().into_iter().flatten().enumerate() {
        let owner = &entry["podSignature"]["podController"];
        let owner_path = path.index(index).child("PodSignature");
        if owner.is_null() {
            e.required(owner_path, "");
        } else if !OwnerReference::of(owner).controller().get() {
            e.invalid_value(
                owner_path.child("PodController.Controller"),
                false,
                "must point to a controller",
            );
        }
    }
}
