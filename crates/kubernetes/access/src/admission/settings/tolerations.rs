//! The settings of `PodTolerationRestriction`.

use kube_json::{Value, json};
use kube_model::{api::core_v1::Toleration, names::Format, object::list, typed, types::TYPES, view::View};

use crate::admission::config::check_type;

/// What applies to the namespaces that have no annotation of their own.
#[derive(Debug, Default)]
pub(in crate::admission) struct TolerationSettings {
    /// New pods get these.
    pub(in crate::admission) defaults: Vec<Value>,
    /// Pods may have only these; empty for any.
    pub(in crate::admission) allowed: Vec<Value>,
}

impl TolerationSettings {
    pub(super) fn read(content: &Value) -> Result<TolerationSettings, String> {
        let versions = ["podtolerationrestriction.admission.k8s.io/v1alpha1"];
        check_type(content, "Configuration", &versions, &["default", "whitelist"])?;
        let read = |field: &str| {
            let all = read_tolerations(&content[field]).map_err(|why| format!("{field}: {why}"))?;
            match all.iter().enumerate().find_map(|(index, own)| Some((index, problem(Toleration::of(own))?)))
            {
                Some((index, why)) => Err(format!("{field}[{index}]: {why}")),
                None => Ok(all),
            }
        };
        Ok(TolerationSettings { defaults: read("default")?, allowed: read("whitelist")? })
    }
}

/// Decodes a list of tolerations as in a pod, without unknown fields.
pub(in crate::admission) fn read_tolerations(given: &Value) -> Result<Vec<Value>, String> {
    let id = TYPES.of_kind("", "v1", "Pod").ok_or("pods are not served")?;
    let pod = typed::read(id, json!({"spec": {"tolerations": given}}), &mut Vec::new())?;
    Ok(list(&pod, "spec.tolerations").to_vec())
}

fn problem(own: Toleration<'_>) -> Option<&'static str> {
    let any_value = own.operator() == "Exists";
    let rules = [
        (own.operator().is_any(&["", "Equal", "Exists"]), "operator must be Equal or Exists"),
        (
            own.effect().is_any(&["", "NoSchedule", "PreferNoSchedule", "NoExecute"]),
            "effect must be NoSchedule, PreferNoSchedule or NoExecute",
        ),
        (
            if own.key().is_empty() { any_value } else { Format::QualifiedName.fits(own.key().get()) },
            "key must be a label's key, or empty with the operator Exists",
        ),
        (
            if any_value { own.value().is_empty() } else { Format::LabelValue.fits(own.value().get()) },
            "value must be a label's value, or empty with the operator Exists",
        ),
        (
            own.toleration_seconds().opt().is_none() || own.effect() == "NoExecute",
            "tolerationSeconds needs the effect NoExecute",
        ),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map(|(_, why)| why)
}
