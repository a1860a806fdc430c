//! The fields of a live object that may be changed back. A kind or a field is listed only if the API server accepts any
//! change of it between two valid objects, and no controller destroys anything but replaceable Pods because of it. An
//! object is changed back as a whole or not at all, so the result is valid as it was before.

use crate::{
    difference::{Field, LAST_APPLIED},
    objects::{NAMESPACES, Object, SERVICES},
};

/// By the paths of the resources. Their labels and annotations may be changed back, too.
const FIELDS: [(&str, &[&str]); 17] = [
    // Only programs read these. `immutable` can never be taken back, so an immutable object stays as it is.
    ("configmaps", &["data", "binaryData"]),
    ("secrets", &["data"]),
    // These start a rollout. A lower limit of a history would delete old revisions and Jobs.
    (
        "deployments",
        &["spec.template", "spec.replicas", "spec.strategy", "spec.paused", "spec.minReadySeconds"],
    ),
    ("statefulsets", &["spec.template", "spec.replicas", "spec.updateStrategy", "spec.minReadySeconds"]),
    ("daemonsets", &["spec.template", "spec.updateStrategy", "spec.minReadySeconds"]),
    // These affect only later Jobs.
    ("cronjobs", &["spec.jobTemplate", "spec.schedule", "spec.timeZone", "spec.suspend"]),
    ("horizontalpodautoscalers", &["spec.minReplicas", "spec.maxReplicas", "spec.metrics", "spec.behavior"]),
    // These only steer traffic. The type and the addresses of a Service, and the class of an Ingress, hold resources.
    (SERVICES, &["spec.selector", "spec.ports"]),
    ("ingress", &["spec.rules", "spec.tls", "spec.defaultBackend"]),
    // These are only read when a request or a connection is checked. The role of a binding is immutable.
    ("networkpolicies", &["spec"]),
    ("poddisruptionbudgets", &["spec"]),
    ("roles", &["rules"]),
    ("clusterroles", &["rules"]),
    ("rolebindings", &["subjects"]),
    ("clusterrolebindings", &["subjects"]),
    ("serviceaccounts", &["imagePullSecrets", "automountServiceAccountToken"]),
    (NAMESPACES, &[]),
];

/// The types of Secrets that no controller of Kubernetes deletes for their content, as it does with tokens.
const SECRET_TYPES: [&str; 7] = [
    "Opaque",
    "kubernetes.io/tls",
    "kubernetes.io/basic-auth",
    "kubernetes.io/ssh-auth",
    "kubernetes.io/dockercfg",
    "kubernetes.io/dockerconfigjson",
    "helm.sh/release.v1",
];

/// Whether users write the objects of a resource.
pub(crate) fn is_listed(path: &str) -> bool {
    FIELDS.iter().any(|(own, _)| *own == path)
}

pub(crate) fn allows(earlier: &Object, live: &Object, field: &Field) -> bool {
    let Some((_, paths)) = FIELDS.iter().find(|(own, _)| *own == live.path()) else { return false };
    let replicas = |object: &Object| object.tree["spec"]["replicas"].as_i64();
    let is_harmless = match live.path() {
        "secrets" => SECRET_TYPES.contains(&live.text("type")),
        // Scaling down may delete claims, and an autoscaler may scale down.
        "statefulsets" if field.is_in("spec.replicas") => {
            live.text("spec.persistentVolumeClaimRetentionPolicy.whenScaled") != "Delete"
                || replicas(earlier) > replicas(live)
        }
        "horizontalpodautoscalers" => live.text("spec.scaleTargetRef.kind") == "Deployment",
        // A controller keeps the rules of an aggregated role.
        "clusterroles" if field.is_in("rules") => live.tree["aggregationRule"].is_null(),
        // Only the API server allocates node ports.
        SERVICES if field.is_in("spec.ports") => earlier.node_ports() == live.node_ports(),
        // A cloud may replace its load balancer because of an annotation.
        SERVICES if field.is_in("metadata.annotations") => {
            live.text("spec.type") != "LoadBalancer" || field.path == LAST_APPLIED
        }
        _ => true,
    };
    is_harmless
        && paths.iter().chain(&["metadata.labels", "metadata.annotations"]).any(|path| field.is_in(path))
}
