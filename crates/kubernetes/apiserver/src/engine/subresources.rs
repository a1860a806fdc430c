//! Reads subresources, and creates through `binding`, `eviction` and `token`.

use serde_json::{Value, json};

use super::{Call, Written, create::success, eviction::evict, in_time, scale, update::Change};
use crate::{
    admission,
    clock::Moment,
    codec::Body,
    object::{is_deleting, list, number, set, text},
    status::{Result, Status},
};

/// Subresources that are answered by the kubelet of a pod's node.
const OF_NODES: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// Whether the request is for a kubelet.
pub(crate) fn is_of_node(call: &Call<'_>) -> bool {
    OF_NODES.contains(&call.target.subresource.as_str())
}

/// Answers a request for a kubelet. A pod that runs nowhere has an empty log, and everything else fails.
pub(crate) async fn ask_node(call: &Call<'_>) -> Result<()> {
    let (name, subresource) = (call.target.name.as_str(), call.target.subresource.as_str());
    let object = call.read(name).await?.ok_or_else(|| call.not_found())?;
    let runs = call.resource.plural != "pods" || !text(&object, "spec.nodeName").is_empty();
    match subresource {
        "log" if !runs => Ok(()),
        "attach" | "exec" | "portforward" if !runs => {
            Err(Status::bad_request(format!("pod {name} does not have a host assigned")))
        }
        _ => Err(Status::not_implemented(format!(
            "{subresource:?} is answered by the kubelet of a node, and this API server has no nodes"
        ))),
    }
}

/// Reads a subresource.
pub(crate) async fn get_below(call: &Call<'_>) -> Result<Value> {
    let object = call.read(&call.target.name).await?.ok_or_else(|| call.not_found())?;
    match call.target.subresource.as_str() {
        "status" | "ephemeralcontainers" | "resize" | "approval" => Ok(object),
        "scale" => {
            let paths = call.resource.scale.as_ref().ok_or_else(Status::unknown_path)?;
            Ok(scale::scale_of(paths, &object))
        }
        _ => Err(Status::unknown_path()),
    }
}

/// Creates through a subresource.
pub(crate) async fn create_below(call: &Call<'_>, mut body: Body) -> Result<Written> {
    // Admission sees the body, so it must be about the object that the request changes.
    for (part, wanted) in [("name", call.target.name.as_str()), ("namespace", call.namespace())] {
        let path = format!("metadata.{part}");
        if !["", wanted].contains(&text(&body.object, &path)) {
            let kind = text(&body.object, "kind");
            return Err(Status::bad_request(format!("{part} in URL does not match {part} in {kind} object")));
        }
        set(&mut body.object, &path, wanted);
    }
    admission::part(call, &mut body.object).await?;
    let object = match (call.resource.plural.as_str(), call.target.subresource.as_str()) {
        ("pods", "binding") => bind(call, &body.object).await?,
        ("pods", "eviction") => in_time(evict(call, &body.object)).await?,
        ("serviceaccounts", "token") => {
            let account = call.read(&call.target.name).await?.ok_or_else(|| call.not_found())?;
            let answer = call.shared.accounts.issue(call.shared, &account, &body.object).await?;
            let [asked, given] = [&body.object, &answer]
                .map(|request| number(request, "spec.expirationSeconds").unwrap_or_default());
            if asked > given {
                call.warn(&format!("requested expiration of {asked} seconds shortened to {given} seconds"));
            }
            answer
        }
        _ => return Err(Status::unknown_path()),
    };
    Ok(Written { object, created: true, warnings: Vec::new() })
}

/// Assigns a pod to a node.
async fn bind(call: &Call<'_>, binding: &Value) -> Result<Value> {
    let node = text(binding, "target.name");
    if node.is_empty() {
        return Err(Status::bad_request("a binding has a target with a name"));
    }
    let make = |old: Option<&Value>| {
        let mut pod = old.cloned().ok_or_else(|| call.not_found())?;
        let before = text(&pod, "spec.nodeName");
        let why = if is_deleting(&pod) {
            "is being deleted, cannot be assigned to a host".to_owned()
        } else if !before.is_empty() {
            format!("is already assigned to node {before:?}")
        } else if !list(&pod, "spec.schedulingGates").is_empty() {
            "has non-empty .spec.schedulingGates".to_owned()
        } else {
            String::new()
        };
        if !why.is_empty() {
            let why = format!("pod {} {why}", call.target.name);
            return Err(Status::conflict(call.named(), &call.target.name, &why));
        }
        // The UID and revision that the scheduler has seen. The write fails if a new pod has the same name.
        for path in ["metadata.uid", "metadata.resourceVersion"] {
            let seen = text(binding, path);
            if !seen.is_empty() {
                set(&mut pod, path, seen);
            }
        }
        set(&mut pod, "spec.nodeName", node);
        let mut conditions = list(&pod, "status.conditions").to_vec();
        conditions.retain(|condition| condition["type"] != "PodScheduled");
        conditions.push(
            json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": Moment::now().text()}),
        );
        set(&mut pod, "status.conditions", conditions);
        Ok(pod)
    };
    Change { upsert: false, conditional: false, applied: false }.make(call, &make).await?;
    Ok(success())
}
