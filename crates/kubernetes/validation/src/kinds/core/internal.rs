//! Errors that show a struct. Kubernetes prints its internal form: all fields, under their Go names.

use std::time::Duration;

use kube_json::Value;
use kube_model::types::{Field, Kind, TYPES, Type};
use similar::TextDiff;

use crate::prelude::*;

/// Words that Go writes in capitals at the start of a name.
const ACRONYMS: [&str; 22] = [
    "api", "aws", "csi", "dns", "fc", "fs", "gce", "gmsa", "grpc", "http", "ip", "iqn", "iscsi", "nfs", "os",
    "pd", "rbd", "se", "ssl", "tcp", "tty", "uid",
];
/// Go declares fields in the order of their protobuf numbers, except for these. Each entry has the type, the
/// field, and the field that precedes it.
const MOVED: [(&str, &str, &str); 29] = [
    ("PodSpec", "initContainers", "volumes"),
    ("PodSpec", "ephemeralContainers", "containers"),
    ("PodSpec", "automountServiceAccountToken", "serviceAccount"),
    ("PodSpec", "shareProcessNamespace", "hostIPC"),
    ("Container", "envFrom", "ports"),
    ("Container", "resizePolicy", "resources"),
    ("Container", "restartPolicy", "resizePolicy"),
    ("Container", "restartPolicyRules", "restartPolicy"),
    ("Container", "volumeDevices", "volumeMounts"),
    ("Container", "startupProbe", "readinessProbe"),
    ("Container", "terminationMessagePolicy", "terminationMessagePath"),
    ("ISCSIVolumeSource", "chapAuthSession", "chapAuthDiscovery"),
    ("ISCSIPersistentVolumeSource", "chapAuthSession", "chapAuthDiscovery"),
    ("VolumeSource", "projected", "photonPersistentDisk"),
    ("VolumeMount", "recursiveReadOnly", "readOnly"),
    ("PodSecurityContext", "windowsOptions", "seLinuxOptions"),
    ("PodSecurityContext", "runAsGroup", "runAsUser"),
    ("PodSecurityContext", "supplementalGroupsPolicy", "supplementalGroups"),
    ("SecurityContext", "windowsOptions", "seLinuxOptions"),
    ("SecurityContext", "runAsGroup", "runAsUser"),
    ("PersistentVolumeClaimSpec", "selector", "accessModes"),
    ("ClusterTrustBundleProjection", "optional", "labelSelector"),
    ("EphemeralContainerCommon", "envFrom", "ports"),
    ("EphemeralContainerCommon", "resizePolicy", "resources"),
    ("EphemeralContainerCommon", "restartPolicy", "resizePolicy"),
    ("EphemeralContainerCommon", "restartPolicyRules", "restartPolicy"),
    ("EphemeralContainerCommon", "volumeDevices", "volumeMounts"),
    ("EphemeralContainerCommon", "startupProbe", "readinessProbe"),
    ("EphemeralContainerCommon", "terminationMessagePolicy", "terminationMessagePath"),
];
/// Fields whose Go names cannot be derived from their JSON names: type name prefix, field, and Go name.
const RENAMED: [(&str, &str, &str); 13] = [
    ("PodSpec", "serviceAccount", "DeprecatedServiceAccount"),
    ("", "cephfs", "CephFS"),
    ("", "storageos", "StorageOS"),
    ("ISCSI", "chapAuthDiscovery", "DiscoveryCHAPAuth"),
    ("ISCSI", "chapAuthSession", "SessionCHAPAuth"),
    ("Glusterfs", "endpoints", "EndpointsName"),
    ("RBD", "monitors", "CephMonitors"),
    ("RBD", "image", "RBDImage"),
    ("RBD", "pool", "RBDPool"),
    ("RBD", "user", "RadosUser"),
    ("FC", "wwids", "WWIDs"),
    ("AzureDisk", "diskURI", "DataDiskURI"),
    ("Photon", "pdID", "PdID"),
];
/// Timeout for finding the shortest diff. After it, the diff is completed with an approximation.
const DIFF_TIME_MAX: Duration = Duration::from_millis(200);

pub(crate) fn invalid<'a>(e: &mut Errors, view: impl View<'a>, detail: &str) {
    let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
    push(e, view.node(), "FieldValueInvalid", "Invalid value", &detail);
}

pub(crate) fn duplicate<'a>(e: &mut Errors, view: impl View<'a>) {
    push(e, view.node(), "FieldValueDuplicate", "Duplicate value", "");
}

pub(crate) fn unsupported<'a>(e: &mut Errors, view: impl View<'a>, known: &[&str]) {
    let detail = format!(": supported values: \"{}\"", known.join("\", \""));
    push(e, view.node(), "FieldValueNotSupported", "Unsupported value", &detail);
}

pub(crate) fn immutable<'a, 'b>(e: &mut Errors, new: impl View<'a>, old: impl View<'b>) {
    if !new.node().same(old) {
        invalid(e, new, "field is immutable");
    }
}

/// Refuses a change without showing the value, like Kubernetes' declarative validation.
pub(crate) fn immutable_unshown<'a, 'b>(e: &mut Errors, new: impl View<'a>, old: impl View<'b>) {
    if !new.node().same(old) {
        e.invalid_value(new, Value::Null, "field is immutable");
    }
}

/// An invalid field whose error has no value.
pub(crate) fn invalid_unshown(e: &mut Errors, at: impl Located, detail: &str) {
    e.push(Cause {
        reason: "FieldValueInvalid",
        field: at.location().into(),
        message: format!("Invalid value: {detail}"),
    });
}

fn push(e: &mut Errors, node: Node<'_>, reason: &'static str, kind: &str, detail: &str) {
    let message = format!("{kind}: {}{detail}", kube_json::go::shortened(&written(node, None)));
    e.push(Cause { reason, field: node.field_path().into(), message });
}

/// A unified diff of two values.
pub(crate) fn diff<'a, 'b>(old: impl View<'a>, new: impl View<'b>) -> String {
    let [old, new] = [written(old.node(), Some(0)) + "\n", written(new.node(), Some(0)) + "\n"];
    let diff = TextDiff::configure().timeout(DIFF_TIME_MAX).diff_lines(&old, &new).unified_diff().to_string();
    kube_json::go::shortened(&diff).into_owned()
}

/// Formats a value on one line if `depth` is `None`, and otherwise indented, starting at that depth.
fn written(node: Node<'_>, depth: Option<usize>) -> String {
    value(node.field_kind(), &node.shown(), depth)
}

fn value(kind: &Kind, tree: &Value, depth: Option<usize>) -> String {
    let deeper = depth.map(|depth| depth + 1);
    let colon = if depth.is_some() { ": " } else { ":" };
    let member = |name: &str, kind: &Kind, tree: &Value| {
        format!("{}{colon}{}", Value::from(name), value(kind, tree, deeper))
    };
    let (open, parts, close): (char, Vec<String>, char) = match (kind, tree) {
        (Kind::Struct(id), Value::Object(_)) => {
            let mut members = Vec::new();
            add_members(TYPES.get(*id), tree, &mut |name, kind, tree| members.push(member(name, kind, tree)));
            ('{', members, '}')
        }
        (Kind::Map(kind), Value::Object(map)) => {
            ('{', map.iter().map(|(key, tree)| member(key, kind, tree)).collect(), '}')
        }
        (Kind::List(kind), Value::Array(list)) => {
            ('[', list.iter().map(|tree| value(kind, tree, deeper)).collect(), ']')
        }
        _ => return kube_json::go::json(tree),
    };
    match depth.filter(|_| !parts.is_empty()).map(|depth| " ".repeat(depth)) {
        Some(indent) => format!("{open}\n {indent}{}\n{indent}{close}", parts.join(&format!(",\n {indent}"))),
        None => format!("{open}{}{close}", parts.join(",")),
    }
}

fn add_members(ty: &'static Type, tree: &Value, add: &mut dyn FnMut(&str, &Kind, &Value)) {
    // The types of metadata have no internal form.
    let is_public = ty.name.starts_with("meta.");
    for field in declared(ty) {
        let given = &tree[field.name];
        match &field.kind {
            _ if field.number == 0 || (is_public && given.is_null()) => {}
            Kind::Struct(id) if field.inline => add_members(TYPES.get(*id), tree, add),
            Kind::Struct(id) if TYPES.get(*id).name == "meta.v1.ObjectMeta" => {
                add_members(TYPES.get(*id), given, add);
            }
            kind if is_public => add(field.name, kind, given),
            kind if given.is_null() && !field.pointer => {
                add(&go_name(ty, field.name), kind, &TYPES.zero_value(kind));
            }
            kind => add(&go_name(ty, field.name), kind, given),
        }
    }
}

fn declared(ty: &'static Type) -> Vec<&'static Field> {
    let mut fields: Vec<&Field> = ty.fields.iter().collect();
    for (_, name, before) in MOVED.iter().filter(|(of, ..)| *of == ty.short_name()) {
        let index = |fields: &[&Field], name: &str| fields.iter().position(|field| field.name == name);
        if let (Some(from), Some(before)) = (index(&fields, name), index(&fields, before)) {
            let field = fields.remove(from);
            fields.insert(before + usize::from(before < from), field);
        }
    }
    fields
}

fn go_name(ty: &Type, name: &str) -> String {
    if let Some((.., own)) =
        RENAMED.iter().find(|(of, field, _)| *field == name && ty.short_name().starts_with(of))
    {
        return (*own).to_owned();
    }
    let word = name.split(|c: char| !c.is_ascii_lowercase()).next().unwrap_or(name);
    let (capitals, rest) =
        name.split_at(if ACRONYMS.contains(&word) { word.len() } else { name.len().min(1) });
    capitals.to_uppercase() + rest
}
