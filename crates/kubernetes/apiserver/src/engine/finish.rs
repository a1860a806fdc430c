//! Completes a write: sets the fields that the server manages, restores fields that clients cannot change,
//! and validates the object.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Call, scale, with_node};
use crate::{
    auth::may_grant,
    catalog::Schema,
    clock::Moment,
    defaults, fields, kinds, names,
    object::{at, check_depth, copy, list, number, remove, set, text},
    rules::Generation,
    status::{Cause, Result, Status},
    types::TYPES,
};

/// Metadata that only the server sets. An update keeps the stored values.
const SERVERS: [&str; 4] = ["creationTimestamp", "deletionTimestamp", "generation", "uid"];

/// Completes and validates a new object.
pub(super) fn creation(call: &Call<'_>, object: &mut Value, applied: bool) -> Result<()> {
    let now = Moment::now().text();
    for part in
        ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink", "generation", "resourceVersion"]
    {
        remove(object, &format!("metadata.{part}"));
    }
    set(object, "metadata.uid", new_uid()?);
    set(object, "metadata.creationTimestamp", now.as_str());
    let rules = &call.resource.rules;
    if rules.generation != Generation::Never {
        set(object, "metadata.generation", 1);
    }
    if rules.reset.contains(&"status") && !rules.reported {
        // The status of a new object has the zero values of its type.
        let zero = match &call.resource.schema {
            Schema::BuiltIn(id) => TYPES.get(*id).zero.get("status").cloned(),
            Schema::Custom(_) => None,
        };
        match zero {
            Some(zero) => set(object, "status", zero),
            None => drop(remove(object, "status")),
        }
    }
    complete(call, object, None)?;
    if !applied {
        let base = match &call.resource.schema {
            Schema::BuiltIn(id) => Value::Object(TYPES.get(*id).zero.clone()),
            Schema::Custom(_) => fields::nothing(),
        };
        own(call, &base, object, &now);
    }
    check_depth(object).map_err(Status::bad_request)
}

/// Completes and validates an update of an object or of a subresource.
pub(super) fn update(call: &Call<'_>, object: &mut Value, old: &Value, applied: bool) -> Result<()> {
    for part in SERVERS {
        copy(old, object, &format!("metadata.{part}"));
    }
    if at(object, "metadata.deletionGracePeriodSeconds").is_none() {
        copy(old, object, "metadata.deletionGracePeriodSeconds");
    }
    remove(object, "metadata.selfLink");
    let rules = &call.resource.rules;
    match (call.target.subresource.as_str(), &call.resource.schema) {
        ("status", Schema::Custom(_)) => {
            let managed = at(object, "metadata.managedFields").cloned();
            let status = remove(object, "status");
            let revision = text(object, "metadata.resourceVersion").to_owned();
            *object = old.clone();
            set(object, "metadata.resourceVersion", revision);
            match status {
                Some(status) => set(object, "status", status),
                None => drop(remove(object, "status")),
            }
            if let Some(managed) = managed {
                set(object, "metadata.managedFields", managed);
            }
        }
        ("ephemeralcontainers" | "resize", _) => part_of_pod(&call.target.subresource, old, object),
        // A binding is a change that the server makes itself.
        ("binding", _) => {}
        ("status", Schema::BuiltIn(_)) => rules.status_reset.iter().for_each(|path| keep(old, object, path)),
        (part, _) => {
            let own =
                call.resource.subresource(part).map(|part| &part.reset).filter(|reset| !reset.is_empty());
            own.unwrap_or(&rules.reset).iter().for_each(|path| keep(old, object, path));
        }
    }
    complete(call, object, Some(old))?;
    if is_changed(&rules.generation, object, old) {
        set(object, "metadata.generation", number(old, "metadata.generation").unwrap_or_default() + 1);
    }
    if !applied {
        own(call, old, object, &Moment::now().text());
    }
    check_depth(object).map_err(Status::bad_request)
}

/// Applies only the part of a pod that the subresource covers. The right to write a subresource does not
/// include other fields.
fn part_of_pod(subresource: &str, old: &Value, pod: &mut Value) {
    let given = std::mem::replace(pod, old.clone());
    ["metadata.managedFields", "metadata.resourceVersion"].iter().for_each(|path| copy(&given, pod, path));
    if subresource == "ephemeralcontainers" {
        return copy(&given, pod, "spec.ephemeralContainers");
    }
    for kind in ["containers", "initContainers"] {
        let own = pod.pointer_mut(&format!("/spec/{kind}")).and_then(Value::as_array_mut);
        let wanted = list(&given, &format!("spec.{kind}"));
        let pairs = own.into_iter().flatten().zip(wanted);
        pairs.for_each(|(container, wanted)| copy(wanted, container, "resources"));
    }
    kinds::request_limits(&mut pod["spec"]);
}

/// Restores a field from the stored object. For `metadata` as a whole, the fields that every write changes
/// keep their new values.
fn keep(old: &Value, object: &mut Value, path: &str) {
    if path != "metadata" {
        return copy(old, object, path);
    }
    let changing = ["metadata.managedFields", "metadata.resourceVersion"];
    let values = changing.map(|path| at(object, path).cloned());
    copy(old, object, "metadata");
    for (path, value) in changing.into_iter().zip(values) {
        match value {
            Some(value) => set(object, path, value),
            None => drop(remove(object, path)),
        }
    }
}

/// Sets defaults, applies the rules of the kind, and validates.
fn complete(call: &Call<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    // Writes of a subresource can set fields that are immutable in writes of the object.
    let is_whole = matches!(call.target.subresource.as_str(), "" | "scale");
    let kind = kinds::of(call.resource);
    if let Schema::BuiltIn(id) = &call.resource.schema {
        defaults::fill_in(*id, object);
    }
    if is_whole {
        (kind.prepare)(object, old);
        if old.is_none() {
            (kind.sign)(object, call.user);
        }
    }
    let mut causes = names::check(call.resource, object);
    if let Some(old) = old {
        causes.extend(names::check_update(object, old));
    }
    match &call.resource.schema {
        Schema::BuiltIn(_) => {
            if is_whole {
                causes.extend(new_faults(kind, object, old));
            }
            if !call.shared.settings.allow_privileged {
                kinds::check_unprivileged(call.resource, object, old, &mut causes);
            }
            if let Some(old) = old {
                (kind.guard)(object, old, &call.target.subresource, &mut causes);
            }
        }
        Schema::Custom(schema) => {
            causes.extend(schema.validator.validate(&schema.root, object, old));
            causes.extend(call.resource.scale.iter().flat_map(|paths| scale::check(paths, object)));
        }
    }
    if causes.is_empty() {
        // Checked here because the result of a patch is not known earlier.
        return may_grant(call.shared, call.user, call.target, object, old);
    }
    Err(Status::invalid(call.resource.named_kind(), text(object, "metadata.name"), causes))
}

/// The faults that a write brings into an object. Objects from earlier releases may violate newer rules, and can still be
/// changed in their other fields: otherwise, for example, their finalizers could not be removed.
fn new_faults(kind: kinds::Kind, object: &Value, old: Option<&Value>) -> Vec<Cause> {
    let mut causes = Vec::new();
    if old.is_none_or(|old| has_new_content(object, old)) {
        (kind.check)(object, old, &mut causes);
    }
    if let Some(old) = old.filter(|_| !causes.is_empty()) {
        let mut before = Vec::new();
        (kind.check)(old, Some(old), &mut before);
        let before: BTreeSet<_> = before.iter().map(|cause| (&cause.field, &cause.message)).collect();
        causes.retain(|cause| !before.contains(&(&cause.field, &cause.message)));
    }
    causes
}

/// Whether more than metadata and status differs.
fn has_new_content(object: &Value, old: &Value) -> bool {
    let parts = |object: &Value| object.as_object().map_or(0, serde_json::Map::len);
    let content = object.as_object().into_iter().flatten();
    let mut content = content.filter(|(part, _)| !matches!(part.as_str(), "metadata" | "status"));
    parts(object) != parts(old) || content.any(|(part, value)| old.get(part) != Some(value))
}

fn own(call: &Call<'_>, old: &Value, object: &mut Value, now: &str) {
    let version = call.resource.api_version();
    with_node(call.resource, |node| fields::update(node, old, object, &call.writer(&version, now)));
}

/// Whether an update increases `metadata.generation`.
fn is_changed(generation: &Generation, object: &Value, old: &Value) -> bool {
    match generation {
        Generation::Never | Generation::One => false,
        Generation::With(parts) => parts.iter().any(|part| {
            let path = match *part {
                "labels" => "metadata.labels",
                "annotations" => "metadata.annotations",
                part => part,
            };
            at(object, path) != at(old, path)
        }),
        Generation::Content { status } => {
            let content = |object: &Value| {
                let mut object = object.clone();
                remove(&mut object, "metadata");
                if *status {
                    remove(&mut object, "status");
                }
                object
            };
            content(object) != content(old)
        }
    }
}

/// Whether a write changes nothing except timestamps of managed fields.
pub(super) fn is_same(object: &Value, old: &Value) -> bool {
    let bare = |object: &Value| {
        let mut object = object.clone();
        remove(&mut object, "metadata.resourceVersion");
        let owners = object.pointer_mut("/metadata/managedFields").and_then(Value::as_array_mut);
        for owner in owners.into_iter().flatten() {
            owner["time"] = json!(null);
        }
        object
    };
    bare(object) == bare(old)
}

/// A random identifier (RFC 9562, version 4).
pub(crate) fn new_uid() -> Result<String> {
    let mut bytes = random::<16>()?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]))
}

pub(super) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes);
    filled.map(|()| bytes).map_err(|_| Status::internal("the system has no random numbers"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subresources_of_pods_change_only_their_fields() {
        let old = json!({"metadata": {"name": "a", "resourceVersion": "5"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        let given = json!({"metadata": {"name": "a", "resourceVersion": "4", "labels": {"x": "y"}}, "spec": {"hostNetwork": true,
            "containers": [{"name": "c", "image": "j", "resources": {"limits": {"cpu": "1"}}}], "ephemeralContainers": [{"name": "e"}]}});
        let mut pod = given.clone();
        part_of_pod("resize", &old, &mut pod);
        assert_eq!(
            pod,
            json!({"metadata": {"name": "a", "resourceVersion": "4"},
                "spec": {"containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "1"}, "requests": {"cpu": "1"}}}]}})
        );
        let mut pod = given;
        part_of_pod("ephemeralcontainers", &old, &mut pod);
        assert_eq!(
            pod["spec"],
            json!({"containers": [{"name": "c", "image": "i"}], "ephemeralContainers": [{"name": "e"}]})
        );
    }

    #[test]
    fn a_stored_fault_does_not_prevent_other_changes() {
        let kind = kinds::of(crate::catalog::Catalog::built_in().resource("", "v1", "pods").unwrap());
        let pod = |image: &str| {
            json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": image}],
                "volumes": [{"name": "v", "emptyDir": {}, "nfs": {}}]}})
        };
        let fields = |image: &str, old: Option<&Value>| {
            new_faults(kind, &pod(image), old).into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert_eq!(fields("a", None), ["spec.volumes[0].nfs"]);
        assert!(fields("b", Some(&pod("a"))).is_empty());
        assert_eq!(fields("", Some(&pod("a"))), ["spec.containers[0].image"]);
    }
}
