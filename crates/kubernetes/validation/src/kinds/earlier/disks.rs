//! Volumes and volume claims.

use serde_json::{Value, json};

use super::Kind;
use kube_model::{
    object::{at, copy, list, text},
    quantity::billionths,
    status::Cause,
};

const MODES: [&str; 4] = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
/// Fields of a volume's spec that do not specify the type of its storage.
const NOT_A_SOURCE: [&str; 9] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];

/// Validates the access modes. `what` is the error message if there are none.
fn check_modes(object: &Value, what: &str, causes: &mut Vec<Cause>) {
    let (path, modes) = ("spec.accessModes", list(object, "spec.accessModes"));
    if modes.is_empty() {
        causes.push(Cause::required(path, what));
    }
    let is_known = |mode: &Value| MODES.iter().any(|known| mode == known);
    let unknown = modes.iter().filter(|mode| !is_known(mode));
    causes.extend(unknown.map(|mode| Cause::unsupported(path, mode, &MODES)));
    let (alone, others): (Vec<_>, Vec<_>) =
        modes.iter().filter(|mode| is_known(mode)).partition(|mode| *mode == "ReadWriteOncePod");
    if !alone.is_empty() && !others.is_empty() {
        causes.push(Cause::forbidden(path, "may not use ReadWriteOncePod with other access modes"));
    }
}

pub(super) const CLAIMS: Kind = Kind {
    check: |claim, old, causes| {
        check_modes(claim, "at least 1 access mode is required", causes);
        let path = "spec.resources[storage]";
        match at(claim, "spec.resources.requests.storage") {
            None => causes.push(Cause::required(path, "")),
            Some(size) if size.as_str().and_then(billionths).is_none_or(|size| size <= 0) => {
                causes.push(Cause::invalid(path, size, "must be greater than zero"));
            }
            Some(_) => {}
        }
        let Some(old) = old else { return };
        let (mut now, mut before) = (claim.clone(), old.clone());
        // The volume can be set once.
        if text(old, "spec.volumeName").is_empty() {
            copy(claim, &mut before, "spec.volumeName");
        }
        // The class can also be set once, because claims without a class can get the default class later.
        if at(old, "spec.storageClassName").is_none() {
            copy(claim, &mut before, "spec.storageClassName");
        }
        if text(claim, "status.phase") == "Bound" {
            for part in ["spec.resources.requests.storage", "spec.volumeAttributesClassName"] {
                copy(old, &mut now, part);
            }
        }
        if now["spec"] != before["spec"] {
            let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims";
            causes.push(Cause::forbidden("spec", why));
        }
    },
    ..Kind::PLAIN
};

pub(super) const VOLUMES: Kind = Kind {
    check: |volume, old, causes| {
        check_modes(volume, "", causes);
        let capacity = at(volume, "spec.capacity").and_then(Value::as_object);
        if capacity.is_none_or(|capacity| capacity.is_empty()) {
            causes.push(Cause::required("spec.capacity", ""));
        }
        if capacity.is_none_or(|capacity| capacity.len() > 1 || !capacity.contains_key("storage")) {
            let given = capacity.map_or(Value::Null, |capacity| json!(capacity));
            causes.push(Cause::unsupported("spec.capacity", &given, &["storage"]));
        }
        let source = |volume: &Value| {
            let mut spec = volume["spec"].as_object().cloned().unwrap_or_default();
            spec.retain(|part, value| !NOT_A_SOURCE.contains(&part.as_str()) && !value.is_null());
            // This secret can be added later.
            if let Some(csi) = spec.get_mut("csi").and_then(Value::as_object_mut) {
                csi.remove("controllerExpandSecretRef");
            }
            spec
        };
        let own = source(volume);
        if own.is_empty() {
            causes.push(Cause::required("spec", "must specify a volume type"));
        }
        if old.is_some_and(|old| source(old) != own) {
            let why = "spec.persistentvolumesource is immutable after creation";
            causes.push(Cause::forbidden("spec.persistentvolumesource", why));
        }
    },
    ..Kind::PLAIN
};

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(kind: Kind, now: &Value, old: Option<&Value>) -> Vec<String> {
        let mut causes = Vec::new();
        (kind.check)(now, old, &mut causes);
        causes.into_iter().map(|cause| cause.field).collect()
    }

    #[test]
    fn claims_stay_as_they_are() {
        let claim = |size: &str, volume: &str, phase: &str| json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, "volumeName": volume}, "status": {"phase": phase}});
        let old = claim("1Gi", "", "Pending");
        assert!(fields(CLAIMS, &claim("1Gi", "disk", "Pending"), Some(&old)).is_empty());
        assert_eq!(fields(CLAIMS, &claim("2Gi", "", "Pending"), Some(&old)), ["spec"]);
        let bound = claim("1Gi", "disk", "Bound");
        assert!(fields(CLAIMS, &claim("2Gi", "disk", "Bound"), Some(&bound)).is_empty());
        assert_eq!(fields(CLAIMS, &claim("2Gi", "other", "Bound"), Some(&bound)), ["spec"]);
        assert_eq!(
            fields(CLAIMS, &json!({"spec": {}}), None),
            ["spec.accessModes", "spec.resources[storage]"]
        );
    }

    #[test]
    fn volumes_keep_their_disk() {
        let volume = |path: &str, size: &str| json!({"spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": size}, "hostPath": {"path": path}}});
        let old = volume("/a", "1Gi");
        assert!(fields(VOLUMES, &volume("/a", "2Gi"), Some(&old)).is_empty());
        assert_eq!(fields(VOLUMES, &volume("/b", "1Gi"), Some(&old)), ["spec.persistentvolumesource"]);
        let empty = json!({"spec": {"accessModes": ["x"]}});
        assert_eq!(
            fields(VOLUMES, &empty, None),
            ["spec.accessModes", "spec.capacity", "spec.capacity", "spec"]
        );
    }
}
