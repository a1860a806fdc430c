//! The plugins about nodes: `TaintNodesByCondition`, `PodTopologyLabels`, `NodeDeclaredFeatureValidator` and
//! `PodResizeValidator`.

use golang::quote;
use kube_json::{Value, json};
use kube_model::{
    api::{
        core_v1::{Binding, Node, NodeMut, Pod},
        meta_v1::PartialObjectMetadataMut,
    },
    quantity::ONE,
    status::{Cause, Result},
    view::{View, ViewMut},
};

use crate::{
    admission::attributes::{Attributes, Operation},
    cluster::BuiltIn,
    pods::Part,
};

pub(super) const NOT_READY: &str = "node.kubernetes.io/not-ready";
/// The node labels that are copied to the node's pods.
const TOPOLOGY: [&str; 2] = ["topology.kubernetes.io/zone", "topology.kubernetes.io/region"];

/// Taints a new node, so that no pods are scheduled to it until it is ready.
pub(super) fn taint(attributes: &Attributes<'_>, node: &mut Value, _: Option<&Value>) -> Result<()> {
    let has_taint = Node::of(node)
        .spec()
        .taints()
        .iter()
        .any(|own| own.key() == NOT_READY && own.effect() == "NoSchedule");
    if attributes.creates() && !has_taint {
        NodeMut::of(node).spec().taints().push().set_json(json!({"key": NOT_READY, "effect": "NoSchedule"}));
    }
    Ok(())
}

/// Copies the topology labels to a new pod that names its node, or to a binding, which passes them on to its pod.
pub(super) fn copy_topology(
    attributes: &Attributes<'_>,
    object: &mut Value,
    _: Option<&Value>,
) -> Result<()> {
    let target = Binding::of(object).target();
    let name = match (attributes.operation, attributes.subresource()) {
        (Operation::Create, "") if BuiltIn::PODS.is(attributes.resource) => {
            Pod::of(object).spec().node_name().opt()
        }
        (Operation::Create, "" | "binding") if target.kind() == "Node" => target.name().opt(),
        _ => None,
    };
    let Some(name) = name.filter(|_| kube_model::release::is_on("PodTopologyLabelsAdmission")) else {
        return Ok(());
    };
    let Some(node) = BuiltIn::NODES.metadata(attributes.cluster, "", name)? else { return Ok(()) };
    for key in TOPOLOGY {
        if let Some(value) = Node::of(&node).metadata().labels().get(key).opt() {
            PartialObjectMetadataMut::of(object).metadata().labels().insert(key, value);
        }
    }
    Ok(())
}

/// The old pod, if the write changes its spec through `resize` and the pod is bound to a node.
fn resized<'a>(attributes: &Attributes<'_>, pod: Pod<'_>, old: Option<&'a Value>) -> Option<Pod<'a>> {
    let old = old.map(Pod::of).filter(|_| attributes.subresource() == "resize")?;
    (pod.spec().node_name().is_set() && !pod.spec().same(old.spec())).then_some(old)
}

fn node_of(attributes: &Attributes<'_>, pod: Pod<'_>) -> Result<Value> {
    let name = pod.spec().node_name().get();
    BuiltIn::NODES
        .one(attributes.cluster, "", name)?
        .ok_or_else(|| attributes.forbidden(&format!("node {} not found", quote(name))))
}

/// Some resizes need a kubelet that has declared a feature.
pub(super) fn check_features(attributes: &Attributes<'_>, pod: &Value, old: Option<&Value>) -> Result<()> {
    let pod = Pod::of(pod);
    let old = resized(attributes, pod, old).filter(|_| kube_model::release::is_on("NodeDeclaredFeatures"));
    let Some(old) = old else { return Ok(()) };
    let mut first = pod.spec().init_containers().iter().zip(old.spec().init_containers());
    let needed = [
        ("InPlacePodLevelResourcesVerticalScaling", !pod.spec().resources().same(old.spec().resources())),
        (
            "InPlacePodVerticalScalingInitContainers",
            first
                .any(|(new, old)| new.restart_policy() != "Always" && !new.resources().same(old.resources())),
        ),
    ];
    let mut needed: Vec<&str> =
        needed.into_iter().filter_map(|(name, is_needed)| is_needed.then_some(name)).collect();
    if !needed.is_empty() {
        let node = node_of(attributes, pod)?;
        needed.retain(|name| !Node::of(&node).status().declared_features().contains(name));
    }
    if needed.is_empty() {
        return Ok(());
    }
    let needed = needed.join(", ");
    let node = pod.spec().node_name().get();
    Err(attributes.forbidden(&format!(
        "pod update requires features {needed} which are not available on node {}",
        quote(node)
    )))
}

/// Refuses a resize that the node could never carry out.
pub(super) fn check_resize(attributes: &Attributes<'_>, pod: &Value, old: Option<&Value>) -> Result<()> {
    let pod = Pod::of(pod);
    if resized(attributes, pod, old).is_none() || !kube_model::release::binary_is_at_least(36) {
        return Ok(());
    }
    let node = node_of(attributes, pod)?;
    let node = Node::of(&node);
    let refusal = |reason: &'static str, why: String| {
        let mut status = attributes.forbidden(&why);
        if let Some(details) = &mut status.details {
            details.causes.push(Cause { reason, field: String::new(), message: String::new() });
        }
        Err(status)
    };
    if let Some(system) =
        node.metadata().labels().get("kubernetes.io/os").opt().filter(|system| *system != "linux")
    {
        let name = node.metadata().name().get();
        return refusal(
            "UnsupportedPlatform",
            format!("pod resize is only supported on linux nodes, node {} is {}", quote(name), quote(system)),
        );
    }
    let requests = Part::Requests.total_with_overhead(pod.spec());
    let mut lacking = Vec::new();
    for (name, unit) in [("cpu", ONE / 1000), ("memory", ONE)] {
        let amounts =
            [requests.get(name).copied().unwrap_or_default(), node.status().allocatable().get(name).get()];
        let [requested, allocatable] = amounts.map(|amount| (amount + unit - 1) / unit);
        if requested > allocatable {
            lacking.push(format!("{name}, requested: {requested}, allocatable: {allocatable}"));
        }
    }
    if lacking.is_empty() {
        Ok(())
    } else {
        refusal(
            "NodeCapacity",
            format!("node didn't have enough allocatable resources: {}", lacking.join("; ")),
        )
    }
}
