//! `ServiceAccount`: sets the service account of new pods, and mounts its token at the usual path. It also
//! limits the secrets that a pod can refer to.

use std::collections::BTreeSet;

use golang::quote;
use kube_json::{Value, json};
use kube_model::{
    api::core_v1::{Container, ContainerMut, Pod, PodMut, PodSpec, PodSpecMut, ServiceAccount},
    random::generated,
    status::Result,
    view::{View, ViewMut},
};

use crate::{
    admission::attributes::Attributes,
    cluster::BuiltIn,
    references::{self, MIRROR},
};

const MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const VOLUME: &str = "kube-api-access-";
/// Lifetime of the token, in seconds.
const TIME: i64 = 3607;

pub(super) fn mutate(attributes: &Attributes<'_>, object: &mut Value, _: Option<&Value>) -> Result<()> {
    if !attributes.creates() {
        return Ok(());
    }
    let pod = Pod::of(object);
    if pod.metadata().annotations().contains(MIRROR) {
        return validate(attributes, object, None);
    }
    let name = pod
        .spec()
        .service_account_name()
        .opt()
        .or(pod.spec().service_account().opt())
        .unwrap_or("default")
        .to_owned();
    let account = account(attributes, &name)?;
    let account = ServiceAccount::of(&account);
    let mut pod = PodMut::of(object);
    let mut spec = pod.spec();
    spec.service_account_name().set(&name);
    spec.service_account().set(&name);
    if spec.read().automount_service_account_token().opt().or(account.automount_service_account_token().opt())
        != Some(false)
    {
        mount(spec.reborrow())?;
    }
    if !spec.image_pull_secrets().is_set() {
        spec.image_pull_secrets().copy_from(account.image_pull_secrets());
    }
    check_mountable(spec.read(), account).map_err(|why| attributes.forbidden(&why))
}

/// Checks what a pod refers to, after all mutations.
pub(super) fn validate(attributes: &Attributes<'_>, pod: &Value, _: Option<&Value>) -> Result<()> {
    let spec = Pod::of(pod).spec();
    let is_mirror = Pod::of(pod).metadata().annotations().contains(MIRROR);
    let name = spec.service_account_name().get();
    let checked = if attributes.subresource() == "ephemeralcontainers" {
        let known = BuiltIn::SERVICE_ACCOUNTS
            .one(attributes.cluster, attributes.namespace, name)?
            .unwrap_or_default();
        check_mountable(
            PodSpec::of(&json!({"ephemeralContainers": spec.ephemeral_containers().json()})),
            ServiceAccount::of(&known),
        )
    } else if !attributes.creates() {
        Ok(())
    } else if is_mirror {
        check_mirror(spec).map_err(str::to_owned)
    } else {
        check_mountable(spec, ServiceAccount::of(&account(attributes, name)?))
    };
    checked.map_err(|why| attributes.forbidden(&why))
}

/// A service account in the namespace of the write.
fn account(attributes: &Attributes<'_>, name: &str) -> Result<Value> {
    let namespace = attributes.namespace;
    // This server creates the account `default` itself, shortly after the namespace.
    let coming = (name == "default" && attributes.settings.has_controllers).then_some(Value::Null);
    BuiltIn::SERVICE_ACCOUNTS.one(attributes.cluster, namespace, name)?.or(coming).ok_or_else(|| {
        attributes.forbidden(&format!(
            "error looking up service account {namespace}/{name}: serviceaccount {} not found",
            quote(name)
        ))
    })
}

/// A kubelet may read what its pods refer to, and may create mirror pods. So mirror pods must not refer to credentials.
fn check_mirror(spec: PodSpec<'_>) -> std::result::Result<(), &'static str> {
    let projected = || spec.volumes().iter().flat_map(|volume| volume.projected().sources());
    if spec.service_account_name().is_set() {
        Err("a mirror pod may not reference service accounts")
    } else if !references::secrets(spec).is_empty() {
        Err("a mirror pod may not reference secrets")
    } else if projected().any(|source| source.service_account_token().is_set()) {
        Err("a mirror pod may not use ServiceAccountToken volume projections")
    } else {
        Ok(())
    }
}

/// The secrets in a container's environment, each as the kind of reference and the secret's name.
fn variable_secrets(container: Container<'_>) -> impl Iterator<Item = (String, &str)> {
    let single = container.env().iter().filter_map(|own| {
        Some((format!("envVar {}", own.name()), own.value_from().secret_key_ref().given()?.name().get()))
    });
    single.chain(
        container
            .env_from()
            .iter()
            .filter_map(|own| Some(("envFrom".to_owned(), own.secret_ref().given()?.name().get()))),
    )
}

/// A service account can use an annotation to restrict its pods to the secrets that the account lists.
fn check_mountable(spec: PodSpec<'_>, account: ServiceAccount<'_>) -> std::result::Result<(), String> {
    let annotation = account.metadata().annotations().get("kubernetes.io/enforce-mountable-secrets");
    if !annotation.is_any(&["1", "t", "T", "true", "TRUE", "True"]) {
        return Ok(());
    }
    let refusal = |what: String, kind: &str| {
        Err(format!(
            "{what} is not allowed because service account {} does not reference that {kind}",
            account.metadata().name()
        ))
    };
    let secrets: BTreeSet<&str> = account.secrets().iter().map(|secret| secret.name().get()).collect();
    let mut mounted =
        spec.volumes().iter().filter_map(|volume| Some(volume.secret().given()?.secret_name().get()));
    if let Some(name) = mounted.find(|name| !secrets.contains(name)) {
        return refusal(format!("volume with secret.secretName={}", quote(name)), "secret");
    }
    let first = spec.init_containers().iter().map(|own| ("init ", own));
    let last = spec.ephemeral_containers().iter().map(|own| ("ephemeral ", own.cast()));
    for (word, container) in first.chain(spec.containers().iter().map(|own| ("", own))).chain(last) {
        if let Some((usage, name)) = variable_secrets(container).find(|(_, name)| !secrets.contains(name)) {
            return refusal(
                format!(
                    "{word}container {} with {usage} referencing secret.secretName={}",
                    container.name(),
                    quote(name)
                ),
                "secret",
            );
        }
    }
    let known: BTreeSet<&str> =
        account.image_pull_secrets().iter().map(|secret| secret.name().get()).collect();
    match spec
        .image_pull_secrets()
        .iter()
        .map(|secret| secret.name().get())
        .enumerate()
        .find(|(_, name)| !known.contains(name))
    {
        Some((index, name)) => {
            refusal(format!("imagePullSecrets[{index}].name={}", quote(name)), "imagePullSecret")
        }
        None => Ok(()),
    }
}

/// Mounts the token in containers that have no other mount at the token's path.
fn mount(mut spec: PodSpecMut<'_>) -> Result<()> {
    let known = spec
        .read()
        .volumes()
        .iter()
        .map(|volume| volume.name().to_string())
        .find(|name| name.starts_with(VOLUME));
    let is_new = known.is_none();
    let name = known.map_or_else(|| generated(VOLUME), Ok)?;
    let mut is_used = false;
    let mut add = |mut container: ContainerMut<'_>| {
        if !container.read().volume_mounts().iter().any(|mount| mount.mount_path() == MOUNT) {
            container
                .volume_mounts()
                .push()
                .set_json(json!({"name": name, "readOnly": true, "mountPath": MOUNT}));
            is_used = true;
        }
    };
    spec.init_containers().into_iter().for_each(&mut add);
    spec.containers().into_iter().for_each(&mut add);
    if is_used && is_new {
        spec.volumes().push().set_json(json!({"name": name, "projected": {"defaultMode": 420, "sources": [
            {"serviceAccountToken": {"expirationSeconds": TIME, "path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]}},
        ]}}));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_mounted_once() {
        let mut spec = json!({"containers": [{"name": "a"}, {"name": "b", "volumeMounts": [{"name": "own", "mountPath": MOUNT}]}]});
        mount(PodSpecMut::of(&mut spec)).unwrap();
        let name = spec["containers"][0]["volumeMounts"][0]["name"].as_str().unwrap();
        assert!(name.starts_with(VOLUME) && spec["volumes"][0]["name"] == name);
        assert_eq!(spec["containers"][1]["volumeMounts"].as_array().unwrap().len(), 1);
        let before = spec.clone();
        mount(PodSpecMut::of(&mut spec)).unwrap();
        assert_eq!(spec, before);
    }
}
