//! The objects that a pod or a volume refers to, and that its node therefore needs.

use kube_model::{
    api::core_v1::{PersistentVolume, Pod, PodSpec, SecretReference, Volume},
    view::{Node, View},
};

use crate::{cluster::BuiltIn, pods::containers};

/// The annotation that marks a mirror pod: the API object that stands in for a node's static pod.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";

/// The fields of a pod that say which objects it uses and which node it runs on. These fields are decoded for all pods
/// at startup.
pub(crate) const POD_PARTS: [&str; 16] = [
    "metadata.annotations",
    "metadata.name",
    "metadata.namespace",
    "spec.containers.env.valueFrom",
    "spec.containers.envFrom",
    "spec.ephemeralContainers.env.valueFrom",
    "spec.ephemeralContainers.envFrom",
    "spec.imagePullSecrets",
    "spec.initContainers.env.valueFrom",
    "spec.initContainers.envFrom",
    "spec.nodeName",
    "spec.resourceClaims",
    "spec.serviceAccountName",
    "spec.volumes",
    "status.extendedResourceClaimStatus",
    "status.resourceClaimStatuses",
];

/// The names of the secrets that a pod uses.
pub(crate) fn secrets(spec: PodSpec<'_>) -> Vec<&str> {
    let mut names: Vec<&str> = spec.image_pull_secrets().iter().map(|own| own.name().get()).collect();
    for container in containers(spec) {
        names.extend(
            container.env_from().iter().filter_map(|own| Some(own.secret_ref().given()?.name().get())),
        );
        let single = container.env().iter().filter_map(|own| own.value_from().secret_key_ref().given());
        names.extend(single.map(|own| own.name().get()));
    }
    for volume in spec.volumes() {
        let projected = volume.projected().sources().iter().filter_map(|own| own.secret().given());
        names.extend(projected.map(|own| own.name().get()).chain(secret_of(volume)));
    }
    names
}

/// All kinds of volumes name their secret in one of these fields.
fn secret_of(volume: Volume<'_>) -> impl Iterator<Item = &str> {
    let fields = volume.as_volume_source().members().flat_map(|source| source.members());
    fields.filter_map(|field| match field.field_name() {
        "secretName" => field.json().as_str(),
        "secretRef" | "nodePublishSecretRef" => Some(field.cast::<SecretReference>().name().get()),
        _ => None,
    })
}

/// The names of the config maps that a pod uses.
pub(crate) fn config_maps(spec: PodSpec<'_>) -> Vec<&str> {
    let mut names = Vec::new();
    for container in containers(spec) {
        names.extend(
            container.env_from().iter().filter_map(|own| Some(own.config_map_ref().given()?.name().get())),
        );
        let single = container.env().iter().filter_map(|own| own.value_from().config_map_key_ref().given());
        names.extend(single.map(|own| own.name().get()));
    }
    for volume in spec.volumes() {
        let projected = volume.projected().sources().iter().filter_map(|own| own.config_map().given());
        names.extend(projected.map(|own| own.name().get()));
        names.extend(volume.config_map().given().map(|own| own.name().get()));
    }
    names
}

/// All objects in its namespace that a pod uses.
pub(crate) fn of_pod(pod: Pod<'_>) -> Vec<(BuiltIn, String)> {
    let spec = pod.spec();
    let status = pod.status();
    let mut used = vec![(BuiltIn::SERVICE_ACCOUNTS, spec.service_account_name().to_string())];
    used.extend(secrets(spec).into_iter().map(|name| (BuiltIn::SECRETS, name.to_owned())));
    used.extend(config_maps(spec).into_iter().map(|name| (BuiltIn::CONFIG_MAPS, name.to_owned())));
    used.extend(spec.volumes().iter().map(|volume| (BuiltIn::VOLUME_CLAIMS, claim_of(pod, volume))));
    for claim in spec.resource_claims() {
        // The name of a claim that is made from a template is only in the status.
        let made = status.resource_claim_statuses().iter().find(|own| own.name() == claim.name());
        let name = claim.resource_claim_name().opt().or_else(|| made?.resource_claim_name().opt());
        used.extend(name.map(|name| (BuiltIn::RESOURCE_CLAIMS, name.to_owned())));
    }
    used.push((
        BuiltIn::RESOURCE_CLAIMS,
        status.extended_resource_claim_status().resource_claim_name().to_string(),
    ));
    used.retain(|(_, name)| !name.is_empty());
    used
}

/// The name of the claim behind a volume of a pod; empty if there is none.
pub(crate) fn claim_of(pod: Pod<'_>, volume: Volume<'_>) -> String {
    if volume.ephemeral().is_set() {
        format!("{}-{}", pod.metadata().name(), volume.name())
    } else {
        volume.persistent_volume_claim().claim_name().to_string()
    }
}

/// Namespace and name of the secrets that a node needs to mount a persistent volume. Secrets that only controllers need
/// are omitted. A secret without a namespace defaults to the claim's namespace.
pub(crate) fn of_volume(volume: PersistentVolume<'_>) -> Vec<(&str, &str)> {
    let spec = volume.spec();
    let mut secrets = Vec::new();
    let share = spec.azure_file();
    secrets.push((share.secret_namespace().get(), share.secret_name().get()));
    let is_for_nodes = |field: &Node<'_>| {
        ["secretRef", "nodePublishSecretRef", "nodeStageSecretRef", "nodeExpandSecretRef"]
            .contains(&field.field_name())
    };
    let fields = spec.as_persistent_volume_source().members().flat_map(|source| source.members());
    for secret in fields.filter(is_for_nodes).map(View::cast::<SecretReference>) {
        secrets.push((secret.namespace().get(), secret.name().get()));
    }
    secrets.retain(|(_, name)| !name.is_empty());
    for (namespace, _) in secrets.iter_mut().filter(|(namespace, _)| namespace.is_empty()) {
        *namespace = spec.claim_ref().namespace().get();
    }
    secrets
}

#[cfg(test)]
mod tests {
    use kube_json::Value;
    use kube_model::{
        protobuf::{Mask, decode, encode},
        types::{Kind, TYPES},
    };

    use super::*;

    /// A value with every struct, list and string filled in. Each string holds its own path.
    fn complete(kind: &Kind, path: &str) -> Option<Value> {
        Some(match kind {
            Kind::Text => path.into(),
            Kind::List(element) => vec![complete(element, path)?].into(),
            Kind::Struct(id) => {
                let fields = TYPES.get(*id).flat.values();
                fields
                    .filter_map(|own| Some((own.name, complete(&own.kind, &format!("{path}.{}", own.name))?)))
                    .collect()
            }
            _ => return None,
        })
    }

    #[test]
    fn the_parts_of_a_pod_have_all_its_references() {
        let id = TYPES.named("core.v1.Pod").unwrap();
        let whole = complete(&Kind::Struct(id), "").unwrap();
        let used = |paths: &[&str]| {
            let part = Mask::new(id, paths).apply(&encode(id, &whole)).unwrap();
            of_pod(Pod::of(&decode(id, &part).unwrap()))
        };
        assert_eq!(used(&POD_PARTS), of_pod(Pod::of(&whole)));
        assert_ne!(used(&POD_PARTS[4..]), used(&POD_PARTS));
    }
}
