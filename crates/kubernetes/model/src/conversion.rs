//! Conversions between the versions of built-in kinds.

mod autoscalers;
pub(crate) mod older;

pub use autoscalers::ANNOTATIONS as AUTOSCALER_ANNOTATIONS;
use kube_json::{Map, Value, json};

use crate::object::{at, remove, set};

/// Fields of events in the core group, with their names in `events.k8s.io`.
const OF_EVENTS: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
    ("reportingComponent", "reportingController"),
];

/// Converts an object to another version. Most kinds are the same in all versions.
pub fn convert(kind: &str, from: &str, to: &str, object: &mut Value) {
    if kind == "StatefulSet" {
        name_claims(object);
    }
    match (kind, from, to) {
        (_, from, to) if from == to => {}
        ("Event", "v1", "events.k8s.io/v1") => {
            rename(object, OF_EVENTS);
            for part in ["reportingController", "reportingInstance"] {
                if at(object, part) == Some(&json!("")) {
                    remove(object, part);
                }
            }
            // Only the core group leaves out a count of 0.
            if let Some(Value::Object(series)) = object.get_mut("series") {
                series.entry("count").or_insert(json!(0));
            }
        }
        ("Event", "events.k8s.io/v1", "v1") => {
            rename(object, OF_EVENTS.map(|(core, other)| (other, core)));
            for part in ["reportingComponent", "reportingInstance"] {
                if at(object, part).is_none() {
                    set(object, part, "");
                }
            }
            if at(object, "series.count") == Some(&json!(0)) {
                remove(object, "series.count");
            }
        }
        ("CustomResourceDefinition", "apiextensions.k8s.io/v1beta1", "apiextensions.k8s.io/v1") => {
            definition_to_v1(object);
        }
        ("HorizontalPodAutoscaler", "autoscaling/v2", "autoscaling/v1") => autoscalers::to_v1(object),
        ("HorizontalPodAutoscaler", "autoscaling/v1", "autoscaling/v2") => autoscalers::to_v2(object),
        _ => {}
    }
}

/// The paths that a conversion from another version always sets, even if the original object lacked them.
pub fn converted_fields(kind: &str, api_version: &str) -> &'static [&'static str] {
    match (kind, api_version) {
        ("HorizontalPodAutoscaler", "autoscaling/v1") => {
            &["spec.scaleTargetRef", "spec.maxReplicas", "spec.targetCPUUtilizationPercentage"]
        }
        ("HorizontalPodAutoscaler", "autoscaling/v2") => &[
            "spec.scaleTargetRef.apiVersion",
            "spec.scaleTargetRef.kind",
            "spec.scaleTargetRef.name",
            "spec.maxReplicas",
            "spec.metrics",
        ],
        _ => &[],
    }
}

/// The volume claim templates of a stateful set are embedded objects, whose kind is not stored in protobuf.
fn name_claims(set: &mut Value) {
    let claims = set.pointer_mut("/spec/volumeClaimTemplates").and_then(Value::as_array_mut);
    for claim in claims.into_iter().flatten().filter_map(Value::as_object_mut) {
        claim.insert("kind".to_owned(), "PersistentVolumeClaim".into());
        claim.insert("apiVersion".to_owned(), "v1".into());
    }
}

fn rename<const N: usize>(object: &mut Value, names: [(&str, &str); N]) {
    let Value::Object(map) = object else { return };
    let taken: Vec<(&str, Value)> =
        names.iter().filter_map(|(from, to)| Some((*to, map.remove(from)?))).collect();
    map.extend(taken.into_iter().map(|(name, value)| (name.to_owned(), value)));
}

/// CRD fields that `v1beta1` sets once for all versions and `v1` sets per version, as pairs of the `v1beta1` name and
/// the `v1` name. kube-apiserver stores CRDs as `v1beta1`.
const OF_VERSIONS: [(&str, &str); 4] = [
    ("validation", "schema"),
    ("subresources", "subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns"),
    ("selectableFields", "selectableFields"),
];

fn definition_to_v1(definition: &mut Value) {
    let Some(Value::Object(spec)) = definition.get_mut("spec") else { return };
    let only = spec.remove("version").unwrap_or_default();
    let shared = OF_VERSIONS.map(|(from, to)| (to, spec.remove(from)));
    let versions = spec.entry("versions").or_insert_with(|| json!([]));
    if versions.as_array().is_none_or(Vec::is_empty) {
        *versions = json!([{"name": only, "served": true, "storage": true}]);
    }
    for version in versions.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
        for (name, value) in &shared {
            if let Some(value) = value {
                version.entry(*name).or_insert_with(|| value.clone());
            }
        }
        let columns = version.get_mut("additionalPrinterColumns").and_then(Value::as_array_mut);
        for column in columns.into_iter().flatten() {
            rename(column, [("JSONPath", "jsonPath")]);
        }
    }
    // The two versions have opposite defaults.
    if *spec.entry("preserveUnknownFields").or_insert(json!(true)) == false {
        spec.remove("preserveUnknownFields");
    }
    if let Some(Value::Object(conversion)) = spec.get_mut("conversion") {
        let mut webhook = Map::new();
        for (from, to) in [
            ("webhookClientConfig", "clientConfig"),
            ("conversionReviewVersions", "conversionReviewVersions"),
        ] {
            webhook.extend(conversion.remove(from).map(|value| (to.to_owned(), value)));
        }
        if conversion.get("strategy") == Some(&json!("Webhook")) {
            conversion.insert("webhook".to_owned(), webhook.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(kind: &str, from: &str, to: &str, object: &Value) -> Value {
        let mut converted = object.clone();
        convert(kind, from, to, &mut converted);
        let other = converted.clone();
        convert(kind, to, from, &mut converted);
        assert_eq!(converted, *object);
        other
    }

    #[test]
    fn definitions_of_old_form_have_their_schemas() {
        let mut definition = json!({"spec": {
            "version": "v1", "versions": [{"name": "v1", "served": true, "storage": true}],
            "validation": {"openAPIV3Schema": {"type": "object"}}, "subresources": {"status": {}},
            "additionalPrinterColumns": [{"name": "A", "JSONPath": ".a"}], "preserveUnknownFields": false,
            "conversion": {"strategy": "Webhook", "webhookClientConfig": {"url": "https://a"}, "conversionReviewVersions": ["v1"]},
        }});
        convert(
            "CustomResourceDefinition",
            "apiextensions.k8s.io/v1beta1",
            "apiextensions.k8s.io/v1",
            &mut definition,
        );
        let version = json!({
            "name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}},
            "subresources": {"status": {}}, "additionalPrinterColumns": [{"name": "A", "jsonPath": ".a"}],
        });
        let webhook = json!({"clientConfig": {"url": "https://a"}, "conversionReviewVersions": ["v1"]});
        assert_eq!(
            definition["spec"],
            json!({"versions": [version], "conversion": {"strategy": "Webhook", "webhook": webhook}})
        );
    }

    #[test]
    fn events_have_two_forms() {
        let event = json!({"metadata": {"name": "e"}, "involvedObject": {"kind": "Pod"}, "message": "m", "reason": "r", "count": 2,
            "reportingComponent": "", "reportingInstance": ""});
        let other = round_trip("Event", "v1", "events.k8s.io/v1", &event);
        assert_eq!((&other["note"], &other["deprecatedCount"]), (&json!("m"), &json!(2)));
        assert!(other.get("reportingInstance").is_none());
    }
}
