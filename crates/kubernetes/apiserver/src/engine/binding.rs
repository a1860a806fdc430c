//! Assigns pods to nodes.

use kube_json::Value;
use kube_model::{
    api::core_v1::{Binding, Pod, PodConditionMut, PodMut},
    clock::Moment,
    object::{is_deleting, meta},
    request::Target,
    status::{Named, Result, Status},
    view::{View, ViewMut},
};

use super::{Call, commit, update::check_precondition};

/// Assigns the pod named in a valid binding. The binding was sent to the pod's `binding` subresource, or to `bindings`.
pub(super) async fn bind(call: &Call<'_>, binding: &Value) -> Result<()> {
    let binding = Binding::of(binding);
    let catalog = call.engine.registry.catalog();
    let sent = binding.metadata();
    let name = binding.metadata().name().get();
    let pods = catalog.resource("", "v1", "pods").ok_or_else(Status::unknown_path)?;
    let target = Target { name: name.to_owned(), ..call.target.clone() };
    let call = &Call::new(call.engine, pods, &target, call.query, call.user, "")?;
    // Each conflict means that another write has succeeded. The timeout of the write ends the attempts.
    loop {
        let old = call.read(name).await?.ok_or_else(|| call.not_found())?;
        // The binding applies to the pod that the scheduler saw, not to a later pod with the same name.
        check_precondition(call, "UID", sent.uid().get(), meta(&old).uid().get())?;
        check_precondition(
            call,
            "ResourceVersion",
            sent.resource_version().get(),
            meta(&old).resource_version().get(),
        )?;
        if let Some(why) = obstacle(&old) {
            return Err(Status::conflict(
                Named { group: "", kind: "pods/binding" },
                name,
                &format!("pod {name} {why}"),
            ));
        }
        let mut pod = old.clone();
        assign(PodMut::of(&mut pod), binding);
        if commit::replace(call, pod, &old, call.dry_run).await?.is_some() {
            return Ok(());
        }
    }
}

fn obstacle(pod: &Value) -> Option<String> {
    let spec = Pod::of(pod).spec();
    match spec.node_name().opt() {
        _ if is_deleting(pod) => Some("is being deleted, cannot be assigned to a host".to_owned()),
        Some(node) => Some(format!("is already assigned to node {node:?}")),
        None => spec.scheduling_gates().given().map(|_| "has non-empty .spec.schedulingGates".to_owned()),
    }
}

fn assign(mut pod: PodMut<'_>, binding: Binding<'_>) {
    pod.spec().node_name().copy_from(binding.target().name());
    if kube_model::release::is_on("ClearingNominatedNodeNameAfterBinding") {
        pod.status().nominated_node_name().clear();
    }
    for (key, value) in binding.metadata().labels() {
        pod.metadata().labels().insert(key, value.get());
    }
    for (key, value) in binding.metadata().annotations() {
        pod.metadata().annotations().insert(key, value.get());
    }
    set_condition(pod, "PodScheduled", "", "");
}

/// Sets a pod condition to true. A condition that is already true keeps its last transition time.
pub(super) fn set_condition(mut pod: PodMut<'_>, name: &str, reason: &str, message: &str) {
    let mut status = pod.status();
    let known = status.read().conditions().iter().position(|condition| condition.r#type() == name);
    let mut fill = |mut condition: PodConditionMut<'_>| {
        let since =
            condition.read().last_transition_time().opt().filter(|_| condition.read().status() == "True");
        condition.r#type().set(name);
        condition.status().set("True");
        condition.observed_generation().clear();
        condition.last_probe_time().clear();
        condition.last_transition_time().set(since.unwrap_or_else(Moment::now));
        condition.reason().set(reason);
        condition.message().set(message);
    };
    match known {
        Some(at) => status.conditions().get(at).into_iter().for_each(&mut fill),
        None => fill(status.conditions().push()),
    }
}
