//! `PodNodeSelector`: keeps the pods of a namespace on the nodes that its annotation, or the server's settings, select.

use std::collections::BTreeMap;

use kube_json::Value;
use kube_model::{
    api::core_v1::{Pod, PodMut},
    object::{meta, name},
    status::{Result, Status},
    view::{View, ViewMut},
};

use crate::admission::{attributes::Attributes, settings::parse_labels};

const ANNOTATION: &str = "scheduler.alpha.kubernetes.io/node-selector";

fn required(attributes: &Attributes<'_>) -> Result<BTreeMap<String, String>> {
    let annotations = meta(attributes.namespace_object()?).annotations();
    // An empty annotation lifts the cluster's default.
    if annotations.contains(ANNOTATION) {
        parse_labels(annotations.get(ANNOTATION).get()).map_err(Status::unclassified)
    } else {
        Ok(attributes.settings.node_selectors.cluster_default())
    }
}

pub(super) fn mutate(attributes: &Attributes<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !attributes.creates() {
        return Ok(());
    }
    for (key, value) in required(attributes)? {
        if !Pod::of(pod).spec().node_selector().contains(&key) {
            PodMut::of(pod).spec().node_selector().insert(&key, &value);
        }
    }
    validate(attributes, pod, None)
}

pub(super) fn validate(attributes: &Attributes<'_>, pod: &Value, _: Option<&Value>) -> Result<()> {
    if !attributes.creates() {
        return Ok(());
    }
    let required = required(attributes)?;
    let selector = Pod::of(pod).spec().node_selector();
    let refuse = |why| Err(Status::forbidden(attributes.resource.named(), name(pod), why));
    if selector.iter().any(|(key, value)| required.get(key).is_some_and(|wanted| wanted != value.get())) {
        return refuse("pod node label selector conflicts with its namespace node label selector");
    }
    if let Some(allowed) = attributes.settings.node_selectors.allowed(attributes.namespace)
        && selector.iter().any(|(key, value)| allowed.get(key).is_none_or(|wanted| wanted != value.get()))
    {
        return refuse("pod node label selector labels conflict with its namespace whitelist");
    }
    Ok(())
}
