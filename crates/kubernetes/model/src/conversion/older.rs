//! Converts the alpha and beta versions that Kubernetes has stored to `v1`. Most of them differ only in their name.

use kube_json::{Value, json};

use crate::object::{at, list, number, remove, set, text};

/// `version` is the stored one, without its group.
pub(crate) fn to_v1(kind: &str, version: &str, object: &mut Value) {
    match (kind, version) {
        ("CertificateSigningRequest", _) => {
            each(object, "/status/conditions").for_each(|own| set_default(own, "status", "True"));
        }
        ("EndpointSlice", _) => each(object, "/endpoints").for_each(endpoint),
        ("Ingress", _) => ingress(object),
        ("PodDisruptionBudget", _) => budget(object),
        ("PriorityLevelConfiguration", _) => priority_level(object),
        ("ResourceClaim", "v1beta1") => each(object, "/spec/devices/requests").for_each(device_request),
        ("ResourceClaimTemplate", "v1beta1") => {
            each(object, "/spec/spec/devices/requests").for_each(device_request);
        }
        ("ResourceSlice", "v1beta1") => resource_slice(object),
        _ => {}
    }
}

/// Autoscalers were stored as `v1`, whose status cannot leave out the average value of a resource.
pub(crate) fn autoscaler_to_v2(autoscaler: &mut Value) {
    super::autoscalers::to_v2(autoscaler);
    set(autoscaler, "apiVersion", "autoscaling/v2");
    for metric in each(autoscaler, "/status/currentMetrics") {
        for source in ["resource", "containerResource"] {
            if let Some(source) = metric.get_mut(source) {
                set_default(source, "current.averageValue", "0");
            }
        }
    }
}

fn each<'a>(object: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> {
    object.pointer_mut(pointer).and_then(Value::as_array_mut).into_iter().flatten()
}

fn set_default(object: &mut Value, path: &str, value: &str) {
    if text(object, path).is_empty() {
        set(object, path, value);
    }
}

fn rename(object: &mut Value, from: &str, to: &str) {
    if let Some(value) = remove(object, from) {
        set(object, to, value);
    }
}

/// Two labels of the topology have become fields.
fn endpoint(endpoint: &mut Value) {
    const HOST: &str = "kubernetes.io/hostname";
    let Some(Value::Object(mut topology)) = remove(endpoint, "topology") else { return };
    if let Some(zone) = topology.remove("topology.kubernetes.io/zone") {
        set(endpoint, "zone", zone);
    }
    if topology.get(HOST) == endpoint.get("nodeName") {
        topology.remove(HOST);
    }
    set(endpoint, "deprecatedTopology", topology);
}

fn ingress(ingress: &mut Value) {
    rename(ingress, "spec.backend", "spec.defaultBackend");
    ingress.pointer_mut("/spec/defaultBackend").into_iter().for_each(backend);
    for path in each(ingress, "/spec/rules").flat_map(|rule| each(rule, "/http/paths")) {
        set_default(path, "pathType", "ImplementationSpecific");
        path.get_mut("backend").into_iter().for_each(backend);
    }
}

fn backend(backend: &mut Value) {
    rename(backend, "serviceName", "service.name");
    if let Some(port) = remove(backend, "servicePort").filter(|port| port.as_i64() != Some(0)) {
        set(backend, if port.is_string() { "service.port.name" } else { "service.port.number" }, port);
    }
}

/// An empty selector meant no pod, and means all pods in `v1`. Each version spells the other's meaning with a label that
/// no pod has.
fn budget(budget: &mut Value) {
    const NO_POD_HAS: &str = "pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match";
    let Some(selector) = budget.pointer_mut("/spec/selector").filter(|own| own.is_object()) else { return };
    let mut terms = list(selector, "matchExpressions").to_vec();
    if terms.is_empty() && at(selector, "matchLabels").is_none() {
        terms.push(json!({"key": NO_POD_HAS, "operator": "Exists"}));
    } else {
        terms.retain(|term| term["key"] != NO_POD_HAS);
    }
    set(selector, "matchExpressions", terms);
}

/// Zero shares stood for the default, unless an annotation said that they were meant.
fn priority_level(level: &mut Value) {
    const SHARES: &str = "spec.limited.nominalConcurrencyShares";
    const MEANT: &str = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";
    rename(level, "spec.limited.assuredConcurrencyShares", SHARES);
    let annotations = level.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
    if annotations.and_then(|all| all.remove(MEANT)).is_none() && number(level, SHARES) == Some(0) {
        remove(level, SHARES);
    }
}

/// The fields of a request without alternatives have moved into `exactly`.
fn device_request(request: &mut Value) {
    if !text(request, "deviceClassName").is_empty() {
        *request = json!({"name": request["name"].clone(), "exactly": request.clone()});
    }
}

fn resource_slice(slice: &mut Value) {
    for device in each(slice, "/spec/devices") {
        if let Some(Value::Object(mut basic)) = remove(device, "basic") {
            basic.insert("name", device["name"].clone());
            *device = basic.into();
        }
    }
}
