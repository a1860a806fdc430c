//! The scopes of a quota, which restrict it to some pods or volume claims.

use kube_json::Value;
use kube_model::{
    api::core_v1::{PersistentVolumeClaim, Pod, PodSpec, ResourceQuota, ScopedResourceSelectorRequirement},
    catalog::Resource,
    view::View,
};

use crate::{cluster::BuiltIn, pods::is_best_effort};

/// A term of `scopeSelector`; `None` for an entry of `scopes`, which acts like the operator `Exists`.
type Term<'a> = Option<ScopedResourceSelectorRequirement<'a>>;

/// Whether a quota applies to an object.
pub fn covers(quota: &Value, resource: &Resource, object: &Value) -> bool {
    let spec = ResourceQuota::of(quota).spec();
    let terms =
        spec.scope_selector().match_expressions().iter().map(|term| (term.scope_name().get(), Some(term)));
    spec.scopes().texts().map(|scope| (scope, None)).chain(terms).all(|(scope, term)| {
        if BuiltIn::PODS.is(resource) {
            return has_scope(Pod::of(object).spec(), scope, term);
        }
        BuiltIn::VOLUME_CLAIMS.is(resource)
            && scope == "VolumeAttributesClass"
            && has_class(PersistentVolumeClaim::of(object), term)
    })
}

fn has_scope(spec: PodSpec<'_>, scope: &str, term: Term<'_>) -> bool {
    match scope {
        "Terminating" => spec.active_deadline_seconds().is_set(),
        "NotTerminating" => !spec.active_deadline_seconds().is_set(),
        "BestEffort" => is_best_effort(spec),
        "NotBestEffort" => !is_best_effort(spec),
        "PriorityClass" => selects(term, spec.priority_class_name().get()),
        "CrossNamespacePodAffinity" => crosses_namespaces(spec),
        _ => false,
    }
}

fn crosses_namespaces(spec: PodSpec<'_>) -> bool {
    let near = spec.affinity().pod_affinity();
    let far = spec.affinity().pod_anti_affinity();
    let required = [
        near.required_during_scheduling_ignored_during_execution(),
        far.required_during_scheduling_ignored_during_execution(),
    ];
    let preferred = [
        near.preferred_during_scheduling_ignored_during_execution(),
        far.preferred_during_scheduling_ignored_during_execution(),
    ];
    let mut terms = required
        .into_iter()
        .flatten()
        .chain(preferred.into_iter().flatten().map(|own| own.pod_affinity_term()));
    terms.any(|term| !term.namespaces().is_empty() || term.namespace_selector().is_set())
}

/// While a volume is modified, it has several classes.
fn has_class(claim: PersistentVolumeClaim<'_>, term: Term<'_>) -> bool {
    let classes = [
        claim.spec().volume_attributes_class_name().get(),
        claim.status().current_volume_attributes_class_name().get(),
        claim.status().modify_volume_status().target_volume_attributes_class_name().get(),
    ];
    let has_none = classes.iter().all(|class| class.is_empty());
    classes.iter().any(|class| (has_none || !class.is_empty()) && selects(term, class))
}

/// Whether a term matches a class name. `class` is empty if the object has no class.
fn selects(term: Term<'_>, class: &str) -> bool {
    match term.map(|term| (term.operator().get(), term.values().contains(class))) {
        Some(("In", is_in)) => is_in,
        Some(("NotIn", is_in)) => !is_in,
        Some(("DoesNotExist", _)) => class.is_empty(),
        _ => !class.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::testing::resource;

    #[test]
    fn scopes_restrict_quotas_to_some_objects() {
        let pods = resource("", "pods");
        let maps = resource("", "configmaps");
        let quota = |scope: &str| json!({"spec": {"scopes": [scope]}});
        let pod =
            json!({"spec": {"activeDeadlineSeconds": 5, "priorityClassName": "high", "containers": [{}]}});
        let scopes = [
            "Terminating",
            "NotTerminating",
            "BestEffort",
            "NotBestEffort",
            "PriorityClass",
            "CrossNamespacePodAffinity",
        ];
        assert_eq!(
            scopes.map(|scope| covers(&quota(scope), pods, &pod)),
            [true, false, true, false, true, false]
        );
        assert!(!covers(&quota("BestEffort"), maps, &json!({})) && covers(&json!({}), maps, &json!({})));
        let term = json!({"scopeName": "VolumeAttributesClass", "operator": "In", "values": ["fast"]});
        let quota = json!({"spec": {"scopeSelector": {"matchExpressions": [term]}}});
        let claims = resource("", "persistentvolumeclaims");
        let covered = ["fast", "slow", ""]
            .map(|class| covers(&quota, claims, &json!({"spec": {"volumeAttributesClassName": class}})));
        assert_eq!(covered, [true, false, false]);
    }
}
