//! `ServiceAccount`: sets the service account of new pods, and mounts its token at the usual path. It also
//! limits the secrets that a pod can refer to.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Asked;
use crate::{
    engine::generated,
    kinds::{MIRROR, all_containers, volume_sources},
    object::{at, list, set, text},
    settings::{Program, boolean},
    status::Result,
};

const MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const VOLUME: &str = "kube-api-access-";
/// Lifetime of the token, in seconds.
const TIME: i64 = 3607;

pub(super) fn mutate(asked: &Asked<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !asked.creates("", "pods") || is_mirror(pod) {
        return Ok(());
    }
    let old_name = text(pod, "spec.serviceAccount");
    let wanted = match (text(pod, "spec.serviceAccountName"), old_name) {
        ("", "") => "default",
        ("", name) | (name, _) => name,
    };
    let wanted = wanted.to_owned();
    let account = account(asked, &wanted)?;
    for path in ["spec.serviceAccountName", "spec.serviceAccount"] {
        set(pod, path, wanted.as_str());
    }
    let says = |holder: &Value, path: &str| at(holder, path).and_then(Value::as_bool);
    let mounts = says(pod, "spec.automountServiceAccountToken")
        .or_else(|| says(&account, "automountServiceAccountToken"))
        .unwrap_or(true);
    if mounts {
        mount(pod)?;
    }
    let secrets = list(&account, "imagePullSecrets");
    if list(pod, "spec.imagePullSecrets").is_empty() && !secrets.is_empty() {
        set(pod, "spec.imagePullSecrets", secrets.to_vec());
    }
    Ok(())
}

fn is_mirror(pod: &Value) -> bool {
    pod["metadata"]["annotations"].get(MIRROR).is_some()
}

/// Checks what a pod refers to, after all mutations.
pub(super) fn validate(asked: &Asked<'_>, pod: &Value, _: Option<&Value>) -> Result<()> {
    let adds_containers = asked.resource().group.is_empty() && asked.subresource() == "ephemeralcontainers";
    if !asked.creates("", "pods") && !adds_containers {
        return Ok(());
    }
    let (spec, name) = (&pod["spec"], text(pod, "spec.serviceAccountName"));
    let checked = if adds_containers {
        let known = asked.one("", "serviceaccounts", asked.namespace, name).unwrap_or_default();
        check_mountable(&json!({"ephemeralContainers": spec["ephemeralContainers"]}), &known)
    } else if is_mirror(pod) {
        check_mirror(spec).map_err(str::to_owned)
    } else {
        check_mountable(spec, &account(asked, name)?)
    };
    checked.map_err(|why| asked.refusal(&why))
}

/// A service account in the namespace of the write.
fn account(asked: &Asked<'_>, name: &str) -> Result<Value> {
    let namespace = asked.namespace;
    // This server creates the account `default` itself, shortly after the namespace.
    let comes = name == "default" && asked.call.shared.settings.program == Program::Mainstay;
    asked.one("", "serviceaccounts", namespace, name).or_else(|| comes.then(|| json!({}))).ok_or_else(|| {
        asked.refusal(&format!(
            "error looking up service account {namespace}/{name}: serviceaccount {name:?} not found"
        ))
    })
}

/// A kubelet may read what its pods refer to, and may create mirror pods. So these must not refer to credentials.
fn check_mirror(spec: &Value) -> std::result::Result<(), &'static str> {
    let volumes = list(spec, "volumes");
    let projected = |kind: &str| {
        volumes
            .iter()
            .flat_map(|volume| list(volume, "projected.sources"))
            .any(|source| at(source, kind).is_some())
    };
    let has_credentials = |volume: &Value| {
        let names_secret = |source: &str| {
            ["secretName", "secretRef", "nodePublishSecretRef"]
                .iter()
                .any(|field| at(&volume[source], field).is_some())
        };
        volume_sources(volume).any(names_secret)
    };
    let in_variables = all_containers(spec).any(|container| variable_secrets(container).next().is_some());
    if !text(spec, "serviceAccountName").is_empty() {
        Err("a mirror pod may not reference service accounts")
    } else if in_variables
        || projected("secret")
        || volumes.iter().any(has_credentials)
        || !list(spec, "imagePullSecrets").is_empty()
    {
        Err("a mirror pod may not reference secrets")
    } else if projected("serviceAccountToken") {
        Err("a mirror pod may not use ServiceAccountToken volume projections")
    } else {
        Ok(())
    }
}

/// The secrets in the environment of a container: what refers to each, and its name.
fn variable_secrets(container: &Value) -> impl Iterator<Item = (String, &str)> {
    let single = list(container, "env").iter().filter_map(|variable| {
        Some((
            format!("envVar {}", text(variable, "name")),
            text(at(variable, "valueFrom.secretKeyRef")?, "name"),
        ))
    });
    let whole = list(container, "envFrom")
        .iter()
        .filter_map(|source| Some(("envFrom".to_owned(), text(at(source, "secretRef")?, "name"))));
    single.chain(whole)
}

/// With an annotation, an account limits its pods to the secrets that it lists.
fn check_mountable(spec: &Value, account: &Value) -> std::result::Result<(), String> {
    let annotation = account["metadata"]["annotations"]["kubernetes.io/enforce-mountable-secrets"].as_str();
    if annotation.and_then(boolean) != Some(true) {
        return Ok(());
    }
    let [secrets, pull_secrets] = ["secrets", "imagePullSecrets"]
        .map(|part| list(account, part).iter().map(|one| text(one, "name")).collect::<BTreeSet<_>>());
    let refusal = |what: String, kind: &str| {
        Err(format!(
            "{what} is not allowed because service account {} does not reference that {kind}",
            text(account, "metadata.name")
        ))
    };
    let mut mounted =
        list(spec, "volumes").iter().filter_map(|volume| Some(text(at(volume, "secret")?, "secretName")));
    if let Some(name) = mounted.find(|name| !secrets.contains(name)) {
        return refusal(format!("volume with secret.secretName={name:?}"), "secret");
    }
    for (kind, word) in
        [("initContainers", "init "), ("containers", ""), ("ephemeralContainers", "ephemeral ")]
    {
        for container in list(spec, kind) {
            if let Some((place, name)) = variable_secrets(container).find(|(_, name)| !secrets.contains(name))
            {
                return refusal(
                    format!(
                        "{word}container {} with {place} referencing secret.secretName={name:?}",
                        text(container, "name")
                    ),
                    "secret",
                );
            }
        }
    }
    let mut pulled = list(spec, "imagePullSecrets").iter().map(|one| text(one, "name")).enumerate();
    match pulled.find(|(_, name)| !pull_secrets.contains(name)) {
        Some((index, name)) => refusal(format!("imagePullSecrets[{index}].name={name:?}"), "imagePullSecret"),
        None => Ok(()),
    }
}

/// Mounts the token in containers that have no other mount at its path.
fn mount(pod: &mut Value) -> Result<()> {
    let volumes = list(pod, "spec.volumes");
    let known = volumes.iter().map(|volume| text(volume, "name")).find(|name| name.starts_with(VOLUME));
    let (name, is_new) = match known {
        Some(name) => (name.to_owned(), false),
        None => (generated(VOLUME)?, true),
    };
    let mut used = false;
    for kind in ["initContainers", "containers"] {
        let containers = pod["spec"].get_mut(kind).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let mut mounts = list(container, "volumeMounts").to_vec();
            if !mounts.iter().any(|mount| mount["mountPath"] == MOUNT) {
                mounts.push(json!({"name": name, "readOnly": true, "mountPath": MOUNT}));
                set(container, "volumeMounts", mounts);
                used = true;
            }
        }
    }
    if used && is_new {
        let mut volumes = list(pod, "spec.volumes").to_vec();
        volumes.push(json!({"name": name, "projected": {"defaultMode": 420, "sources": [
            {"serviceAccountToken": {"expirationSeconds": TIME, "path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]}},
        ]}}));
        set(pod, "spec.volumes", volumes);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_mounted_once() {
        let mut pod = json!({"spec": {"containers": [{"name": "a"}, {"name": "b", "volumeMounts": [{"name": "own", "mountPath": MOUNT}]}]}});
        mount(&mut pod).unwrap();
        let name = text(&pod["spec"]["containers"][0]["volumeMounts"][0], "name").to_owned();
        assert!(name.starts_with(VOLUME) && pod["spec"]["volumes"][0]["name"] == *name);
        assert_eq!(pod["spec"]["containers"][1]["volumeMounts"].as_array().unwrap().len(), 1);
        let before = pod.clone();
        mount(&mut pod).unwrap();
        assert_eq!(pod, before);
    }
}
