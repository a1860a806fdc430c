//! `NodeRestriction`: a kubelet may only write what describes its own node and its own pods.

mod pods;
mod tokens;

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::{
        certificates_v1::CertificateSigningRequest,
        core_v1::{Node, PersistentVolumeClaim},
    },
    object::{meta, text},
    status::Result,
    view::View,
};

use super::certificates::{self, REQUESTS};
use crate::{
    admission::attributes::{Attributes, Operation},
    cluster::BuiltIn,
    subjects::node_of,
};

pub(super) const RESOURCES: [BuiltIn; 9] = [
    BuiltIn::PODS,
    BuiltIn::NODES,
    BuiltIn::VOLUME_CLAIMS,
    BuiltIn::SERVICE_ACCOUNTS,
    BuiltIn::LEASES,
    BuiltIn::CSI_NODES,
    BuiltIn::SLICES,
    BuiltIn::POD_CERTIFICATES,
    REQUESTS,
];
/// The Kubernetes labels that a kubelet may set, in addition to the labels of two allowed domains.
const KUBELET_LABELS: [&str; 10] = [
    "kubernetes.io/hostname",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/os",
    "beta.kubernetes.io/instance-type",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];
/// The fields of a claim's status that a kubelet reports.
const CLAIM_STATUS: [&str; 5] = [
    "status.capacity",
    "status.conditions",
    "status.allocatedResources",
    "status.allocatedResourceStatuses",
    "status.healthStatus",
];

/// `object` is null for a deletion.
pub(super) fn restrict(attributes: &Attributes<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    let Some(node) = node_of(attributes.user) else { return Ok(()) };
    if node.is_empty() {
        return Err(attributes
            .forbidden(&format!("could not determine node from user {}", quote(&attributes.user.name))));
    }
    let object = &*object;
    let old = old.unwrap_or(&Value::Null);
    let is_own =
        if attributes.operation == Operation::Delete { meta(old) } else { meta(object) }.name() == node;
    let check = |is_met: bool, why: &str| attributes.demand(is_met, || why.to_owned());
    match RESOURCES.into_iter().find(|resource| resource.is(attributes.resource)) {
        Some(BuiltIn::PODS) => pods::check(attributes, node, object, old),
        Some(BuiltIn::NODES) => check_node(attributes, node, Node::of(object), Node::of(old)),
        Some(BuiltIn::VOLUME_CLAIMS) => check_claim(attributes, node, object, old),
        Some(BuiltIn::SERVICE_ACCOUNTS) if attributes.subresource() == "token" => {
            tokens::check(attributes, node, object)
        }
        Some(BuiltIn::POD_CERTIFICATES) => tokens::check_certificate(attributes, node, object),
        Some(BuiltIn::LEASES) => {
            check(
                attributes.namespace == "kube-node-lease",
                r#"can only access leases in the "kube-node-lease" system namespace"#,
            )?;
            check(is_own, "can only access node lease with the same name as the requesting node")
        }
        Some(BuiltIn::CSI_NODES) => {
            check(is_own, "can only access CSINode with the same name as the requesting node")
        }
        Some(BuiltIn::SLICES) => {
            // Updates need no check, because a slice's node is immutable.
            let (verb, slice) = match attributes.operation {
                Operation::Create => ("create", object),
                Operation::Delete => ("delete", old),
                _ => return Ok(()),
            };
            let why =
                || format!("can only {verb} ResourceSlice with the same NodeName as the requesting node");
            attributes.demand(text(slice, "spec.nodeName") == node, why)
        }
        Some(REQUESTS) if attributes.creates() => {
            check_request(attributes, CertificateSigningRequest::of(object))
        }
        _ => Ok(()),
    }
}

/// Taints and most Kubernetes labels are reserved for administrators: a node could use them to attract pods and their
/// secrets.
fn check_node(attributes: &Attributes<'_>, node: &str, new: Node<'_>, old: Node<'_>) -> Result<()> {
    let check = |is_met: bool, what: &str| {
        attributes.demand(is_met, || format!("node {} is not allowed to {what}", quote(node)))
    };
    check(attributes.name == node, &format!("modify node {}", quote(attributes.name)))?;
    let labels = new.metadata().labels();
    let before = old.metadata().labels();
    let is_changed = |key: &&str| {
        labels.get(key).get() != before.get(key).get() || labels.contains(key) != before.contains(key)
    };
    let mut reserved: Vec<&str> =
        labels.keys().chain(before.keys()).filter(is_changed).filter(|key| is_reserved(key)).collect();
    reserved.sort_unstable();
    reserved.dedup();
    let source = new.spec().config_source();
    let reserved = reserved.join(", ");
    match attributes.operation {
        Operation::Create => {
            check(!source.is_set(), "create pods with a non-nil configSource")?;
            check(reserved.is_empty(), &format!("set the following labels: {reserved}"))
        }
        Operation::Update => {
            check(
                !source.is_set() || source.same(old.spec().config_source()),
                "update configSource to a new non-nil configSource",
            )?;
            check(new.spec().taints().same(old.spec().taints()), "modify taints")?;
            check(
                new.metadata().owner_references().same(old.metadata().owner_references()),
                "modify ownerReferences",
            )?;
            attributes.demand(reserved.is_empty(), || format!("is not allowed to modify labels: {reserved}"))
        }
        _ => Ok(()),
    }
}

fn is_reserved(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    let is_within =
        |outer: &str| domain.strip_suffix(outer).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    let is_of_kubelets = is_within("kubelet.kubernetes.io")
        || is_within("node.kubernetes.io")
        || KUBELET_LABELS.contains(&label);
    (is_within("kubernetes.io") || is_within("k8s.io")) && !is_of_kubelets
}

fn check_claim(attributes: &Attributes<'_>, node: &str, new: &Value, old: &Value) -> Result<()> {
    attributes.demand(attributes.subresource() == "status", || "may only update PVC status".to_owned())?;
    let free = [&CLAIM_STATUS[..], &["metadata.resourceVersion", "metadata.managedFields"]].concat();
    attributes.demand(PersistentVolumeClaim::of(new).same_but(PersistentVolumeClaim::of(old), &free), || {
        format!(
            "node {} is not allowed to update fields other than status.quantity and status.conditions",
            quote(node)
        )
    })
}

/// A node must not get another node's certificate.
fn check_request(attributes: &Attributes<'_>, request: CertificateSigningRequest<'_>) -> Result<()> {
    let signers = ["kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet"];
    if !request.spec().signer_name().is_any(&signers) {
        return Ok(());
    }
    let names = certificates::subject_texts(&request.spec().request().get(), certificates::COMMON_NAME);
    let names = names.ok_or_else(|| {
        attributes.forbidden("unable to parse csr: PEM block type must be CERTIFICATE REQUEST")
    })?;
    let own = &attributes.user.name;
    attributes.demand(names == [own.as_bytes()], || format!("can only create a node CSR with CN={own}"))
}
