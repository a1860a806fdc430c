//! What a node may do to pods: create mirror pods, evict and delete its own pods, and update their status.

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::core_v1::{Pod, PodSpec, Volume},
    object::meta,
    status::{Named, Result, Status},
    view::View,
};

use crate::{
    admission::attributes::{Attributes, Operation},
    cluster::BuiltIn,
    references::{self, MIRROR},
};

pub(super) fn check(attributes: &Attributes<'_>, node: &str, new: &Value, old: &Value) -> Result<()> {
    let pod = Pod::of(new);
    let old = Pod::of(old);
    let check =
        |is_met: bool, what: &str| attributes.demand(is_met, || format!("node {} {what}", quote(node)));
    match (attributes.subresource(), attributes.operation) {
        ("", Operation::Create) => check_mirror(attributes, node, pod),
        ("", Operation::Delete) => {
            check(old.spec().node_name() == node, "can only delete pods with spec.nodeName set to itself")
        }
        ("", operation) => Err(attributes.forbidden(&format!(
            "unexpected operation {:?}, node {node:?} can only create and delete mirror pods",
            operation.word()
        ))),
        ("status", _) => {
            let status = pod.status();
            let before = old.status();
            check(
                old.spec().node_name() == node,
                "can only update pod status for pods with spec.nodeName set to itself",
            )?;
            check(
                pod.metadata().labels().same(old.metadata().labels()),
                "cannot update labels through pod status",
            )?;
            // A node may read the claims that the pod status names, so it must not change those names.
            check(
                status.resource_claim_statuses().same(before.resource_claim_statuses()),
                "cannot update resource claim statues",
            )?;
            check(
                status.extended_resource_claim_status().same(before.extended_resource_claim_status()),
                "cannot update extended resource claim status",
            )?;
            check(
                status
                    .node_allocatable_resource_claim_statuses()
                    .same(before.node_allocatable_resource_claim_statuses()),
                "cannot update node allocatable resource claim statuses",
            )
        }
        ("eviction", _) => {
            let evicted = existing(attributes, BuiltIn::PODS, attributes.namespace, attributes.name)?;
            let why = || format!("node {node} can only evict pods with spec.nodeName set to itself");
            attributes.demand(Pod::of(&evicted).spec().node_name() == node, why)
        }
        (other, _) => Err(attributes.forbidden(&format!(
            "unexpected pod subresource {}, only 'status' and 'eviction' are allowed",
            quote(other)
        ))),
    }
}

pub(super) fn existing(
    attributes: &Attributes<'_>,
    resource: BuiltIn,
    namespace: &str,
    name: &str,
) -> Result<Value> {
    let found = resource.one(attributes.cluster, namespace, name)?;
    found.ok_or_else(|| {
        Status::not_found(Named { group: resource.0, kind: resource.1.trim_end_matches('s') }, name)
    })
}

fn check_mirror(attributes: &Attributes<'_>, node: &str, pod: Pod<'_>) -> Result<()> {
    let check =
        |is_met: bool, what: &str| attributes.demand(is_met, || format!("node {} {what}", quote(node)));
    attributes.demand(pod.metadata().annotations().contains(MIRROR), || {
        format!("pod does not have {MIRROR:?} annotation, node {} can only create mirror pods", quote(node))
    })?;
    check(pod.spec().node_name() == node, "can only create pods with spec.nodeName set to itself")?;
    let owners = pod.metadata().owner_references();
    let owner = owners.first();
    check(owners.len() <= 1, "can only create pods with a single owner reference set to itself")?;
    let is_node = owner.api_version() == "v1" && owner.kind() == "Node" && owner.name() == node;
    check(is_node, "can only create pods with an owner reference set to itself")?;
    check(owner.controller().get(), "can only create pods with a controller owner reference set to itself")?;
    check(!owner.block_owner_deletion().get(), "must not set blockOwnerDeletion on an owner reference")?;
    let stored = existing(attributes, BuiltIn::NODES, "", node)?;
    let given = owner.uid();
    let uid = meta(&stored).uid();
    attributes.demand(given == uid, || format!("node {node} UID mismatch: expected {given} got {uid}"))?;
    referred_to(pod.spec())
        .map_or(Ok(()), |what| check(false, &format!("can not create pods that reference {what}")))
}

/// The first kind of API objects that a pod refers to.
fn referred_to(spec: PodSpec<'_>) -> Option<&'static str> {
    let kinds = [
        (spec.service_account_name().is_set(), "serviceaccounts"),
        (!references::secrets(spec).is_empty(), "secrets"),
        (!references::config_maps(spec).is_empty(), "configmaps"),
        (!spec.resource_claims().is_empty(), "resourceclaims"),
    ];
    let first = kinds.into_iter().find_map(|(is_used, kind)| is_used.then_some(kind));
    first.or_else(|| spec.volumes().iter().find_map(referred_to_by))
}

fn referred_to_by(volume: Volume<'_>) -> Option<&'static str> {
    let projected = volume.projected().sources().iter().flat_map(|source| source.members());
    volume.as_volume_source().members().chain(projected).find_map(|source| match source.field_name() {
        "csi" => Some("csidrivers (via CSI volumes)"),
        "glusterfs" => Some("endpoints (via glusterFS volumes)"),
        "persistentVolumeClaim" => Some("persistentvolumeclaims"),
        "ephemeral" => Some("persistentvolumeclaims (via ephemeral volumes)"),
        "serviceAccountToken" => Some("serviceaccounts (via projected volumes)"),
        "clusterTrustBundle" => Some("clustertrustbundles"),
        "podCertificate" => Some("podcertificates"),
        _ => None,
    })
}
