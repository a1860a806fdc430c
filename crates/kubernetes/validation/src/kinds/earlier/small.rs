//! Kinds with few rules.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{Kind, fixed};
use kube_model::{
    object::{at, list, remove, set, text},
    status::Cause,
};

/// Maximum size of the data in a secret or config map, in bytes.
const DATA_MAX: usize = 1 << 20;

pub(super) const SECRETS: Kind = Kind {
    prepare: |secret, _| {
        // `stringData` is only for writes. The values are stored in `data`, in base64.
        if let Some(Value::Object(texts)) = remove(secret, "stringData") {
            let mut data = at(secret, "data").and_then(Value::as_object).cloned().unwrap_or_default();
            data.extend(
                texts
                    .into_iter()
                    .map(|(name, text)| (name, STANDARD.encode(text.as_str().unwrap_or_default()).into())),
            );
            set(secret, "data", data);
        }
    },
    check: |secret, old, causes| {
        check_data(secret, old, &["data"], causes);
        fixed(secret, old, "type", causes);
        let required: &[&str] = match text(secret, "type") {
            "kubernetes.io/tls" => &["tls.crt", "tls.key"],
            "kubernetes.io/dockerconfigjson" => &[".dockerconfigjson"],
            "kubernetes.io/ssh-auth" => &["ssh-privatekey"],
            _ => &[],
        };
        for key in required.iter().filter(|key| at(secret, "data").and_then(|data| data.get(**key)).is_none())
        {
            causes.push(Cause::required(format!("data[{key}]"), ""));
        }
    },
    ..Kind::PLAIN
};

pub(super) const CONFIG_MAPS: Kind =
    Kind { check: |map, old, causes| check_data(map, old, &["data", "binaryData"], causes), ..Kind::PLAIN };

fn check_data(object: &Value, old: Option<&Value>, parts: &[&str], causes: &mut Vec<Cause>) {
    let mut size = 0;
    for part in parts {
        for (key, value) in at(object, part).and_then(Value::as_object).into_iter().flatten() {
            let fits = !key.is_empty()
                && key.len() <= 253
                && !matches!(key.as_str(), "." | "..")
                && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
            if !fits {
                let why = "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')";
                causes.push(Cause::invalid(format!("{part}[{key}]"), &key.as_str().into(), why));
            }
            size += value.as_str().unwrap_or_default().len();
        }
    }
    if size > DATA_MAX {
        causes.push(Cause::too_long(parts.first().copied().unwrap_or_default(), DATA_MAX));
    }
    let Some(old) = old.filter(|old| at(old, "immutable") == Some(&json!(true))) else { return };
    if at(object, "immutable") != Some(&json!(true)) {
        causes.push(Cause::forbidden("immutable", "field is immutable when `immutable` is set"));
    }
    for part in parts.iter().filter(|part| at(object, part) != at(old, part)) {
        causes.push(Cause::forbidden(*part, "field is immutable when `immutable` is set"));
    }
}

/// Keeps a deleted namespace until its objects are deleted.
pub const FINALIZER: &str = "kubernetes";

pub(super) const NAMESPACES: Kind = Kind {
    prepare: |namespace, old| match old {
        Some(old) => {
            kube_model::object::copy(old, namespace, "spec.finalizers");
            kube_model::object::copy(old, namespace, "status");
        }
        None => {
            let mut finalizers = list(namespace, "spec.finalizers").to_vec();
            if !finalizers.contains(&json!(FINALIZER)) {
                finalizers.push(FINALIZER.into());
            }
            set(namespace, "spec.finalizers", finalizers);
            set(namespace, "status", json!({"phase": "Active"}));
        }
    },
    ..Kind::PLAIN
};

pub(super) const NODES: Kind = Kind {
    prepare: |node, _| {
        let first = text(node, "spec.podCIDR").to_owned();
        if !first.is_empty() && list(node, "spec.podCIDRs").is_empty() {
            set(node, "spec.podCIDRs", json!([first]));
        }
        if at(node, "status.allocatable").is_none()
            && let Some(capacity) = at(node, "status.capacity").cloned()
        {
            set(node, "status.allocatable", capacity);
        }
    },
    ..Kind::PLAIN
};

pub(super) const STORAGE_CLASSES: Kind = Kind {
    check: |class, old, causes| {
        if text(class, "provisioner").is_empty() {
            causes.push(Cause::required("provisioner", ""));
        }
        for part in ["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"] {
            fixed(class, old, part, causes);
        }
    },
    ..Kind::PLAIN
};

pub(super) const LEASES: Kind = Kind {
    check: |lease, _, causes| {
        for path in ["spec.leaseDurationSeconds", "spec.leaseTransitions"] {
            let least = i64::from(path.ends_with("Seconds"));
            if let Some(value) =
                at(lease, path).filter(|value| value.as_i64().is_some_and(|number| number < least))
            {
                let why =
                    if least == 1 { "must be greater than 0" } else { "must be greater than or equal to 0" };
                causes.push(Cause::invalid(path, value, why));
            }
        }
    },
    ..Kind::PLAIN
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_keep_bytes() {
        let mut secret = json!({"type": "Opaque", "data": {"a": "AA=="}, "stringData": {"b": "text"}});
        (SECRETS.prepare)(&mut secret, None);
        assert_eq!(secret, json!({"type": "Opaque", "data": {"a": "AA==", "b": "dGV4dA=="}}));
        let mut causes = Vec::new();
        let old = json!({"type": "Opaque", "immutable": true, "data": {}});
        (SECRETS.check)(&secret, Some(&old), &mut causes);
        assert_eq!(
            causes.iter().map(|cause| cause.field.as_str()).collect::<Vec<_>>(),
            ["immutable", "data"]
        );
    }

    #[test]
    fn namespaces_are_kept_until_they_are_empty() {
        let mut namespace = json!({"metadata": {"name": "n"}});
        (NAMESPACES.prepare)(&mut namespace, None);
        assert_eq!(namespace["spec"]["finalizers"], json!(["kubernetes"]));
    }
}
