//! Evicts pods. A pod is deleted if its disruption budget allows one more disruption, which is then recorded
//! in the budget.

use kube_json::Value;
use kube_model::{
    api::{
        core_v1::{Pod, PodMut},
        policy_v1::{Eviction, PodDisruptionBudget, PodDisruptionBudgetMut},
    },
    catalog::Resource,
    clock::Moment,
    codec,
    object::{is_deleting, meta},
    selector::Selector,
    status::{Cause, Details, Named, Result, Status},
    view::{View, ViewMut},
};
use kube_storage::{At, Error, raw};

use super::{Call, binding::set_condition, commit, delete::remove, options::Deletion, revision_of};

/// Maximum number of attempts to update a budget or delete a pod when other writes conflict.
const TRIES: usize = 20;
/// Maximum number of disrupted pods that a budget records.
const PODS_MAX: usize = 2000;
const CANNOT: &str = "Cannot evict pod as it would violate the pod's disruption budget.";
/// The condition that says whether a budget allows disruptions, and if not, why.
const ALLOWED: &str = "DisruptionAllowed";

/// Deletes the pod of the request.
pub(super) async fn evict(call: &Call<'_>, eviction: &Value) -> Result<()> {
    let sent = Eviction::of(eviction).delete_options();
    let is_unsafe = sent.ignore_store_read_error_with_cluster_breaking_potential();
    if is_unsafe.get() {
        let why = "can not be set for pod eviction, try after removing the option";
        let cause = Cause::invalid(is_unsafe.field_path(), is_unsafe.json(), why);
        return Err(Status::invalid(
            Named { group: "policy", kind: "Eviction" },
            &call.target.name,
            vec![cause],
        ));
    }
    let of_query = call.query.all("dryRun").collect::<Vec<_>>();
    let of_body = sent.dry_run().texts().collect::<Vec<_>>();
    if !of_query.is_empty() && !of_body.is_empty() && of_query != of_body {
        let query = of_query.join(" ");
        let body = of_body.join(" ");
        return Err(Status::unclassified(format!(
            "Non-matching dry-run options in request and content: [{query}] and [{body}]"
        )));
    }
    let mut options = Deletion::of_tree(call, sent.given().map(|options| options.json()))?;
    let name = call.target.name.as_str();
    let dry_run = options.is_dry_run();
    let mut is_charged = false;
    for _ in 0..TRIES {
        let old = call.read(name).await?.ok_or_else(|| call.not_found())?;
        options.check(call, &old)?;
        // A pod that is not running, or is being deleted, does not count towards its budget.
        let is_free =
            is_deleting(&old) || Pod::of(&old).status().phase().is_any(&["Succeeded", "Failed", "Pending"]);
        is_charged = is_charged || (!is_free && charge(call, &old, dry_run).await?);
        // The condition tells controllers, such as the job controller, that the pod did not fail on its own.
        let mut pod = old.clone();
        set_condition(
            PodMut::of(&mut pod),
            "DisruptionTarget",
            "EvictionByEvictionAPI",
            "Eviction API: evicting",
        );
        let Some(pod) = commit::replace(call, pod, &old, dry_run).await? else { continue };
        if options.view().preconditions().resource_version().is_set() {
            options.change().preconditions().resource_version().copy_from(meta(&pod).resource_version());
        }
        // If the budget was not charged, the pod is deleted only if it is unchanged: it may have become ready.
        let exact = if is_charged { options.clone() } else { options.clone().unchanged(&pod) };
        match remove(call, name, &exact).await {
            Err(status) if status.code == 409 && exact != options => {}
            deleted => return deleted.map(drop),
        }
    }
    Err(Status::stale(call.named(), name))
}

/// Charges the disruption budget of a pod. Returns `false` if there is none, or if it does not protect the pod now.
async fn charge(call: &Call<'_>, pod: &Value, dry_run: bool) -> Result<bool> {
    let catalog = call.engine.registry.catalog();
    let store = &call.engine.store;
    let resource =
        catalog.resource("policy", "v1", "poddisruptionbudgets").ok_or_else(Status::unknown_path)?;
    for _ in 0..TRIES {
        let budget = budget_of(call, resource, pod).await?;
        let Some(mut budget) =
            budget.filter(|budget| protects(PodDisruptionBudget::of(budget), Pod::of(pod)))
        else {
            return Ok(false);
        };
        check(PodDisruptionBudget::of(&budget))?;
        if dry_run {
            return Ok(true);
        }
        take(PodDisruptionBudgetMut::of(&mut budget), meta(pod).name().get());
        let key = store.key(&resource.storage, call.namespace(), meta(&budget).name().get());
        let value = codec::store(resource, &key, &budget)?;
        call.note_write();
        match store.update_if(key, revision_of(&budget)?.unwrap_or_default(), value).await {
            Ok(_) => return Ok(true),
            Err(Error::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(refusal(10, "couldn't update PodDisruptionBudget due to conflicts".to_owned()))
}

async fn budget_of(call: &Call<'_>, resource: &Resource, pod: &Value) -> Result<Option<Value>> {
    let state = call.engine.store.state(At::Latest).await?;
    let prefix = call.engine.store.prefix_of(&resource.storage, call.namespace());
    let mut found = None;
    for entry in state.prefix(&prefix) {
        let budget = codec::load(resource, raw(entry))?;
        let selector = PodDisruptionBudget::of(&budget).spec().selector().given();
        if !selector
            .and_then(|selector| Selector::of_object(selector.json()))
            .is_some_and(|selector| selector.fits(pod))
        {
            continue;
        }
        if found.replace(budget).is_some() {
            return Err(Status::unclassified(
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
            ));
        }
    }
    Ok(found)
}

/// A pod that is not ready is protected only if the budget's policy is not `AlwaysAllow` and too few pods are healthy.
fn protects(budget: PodDisruptionBudget<'_>, pod: Pod<'_>) -> bool {
    let is_ready = pod.status().conditions().iter().any(|it| it.r#type() == "Ready" && it.status() == "True");
    let healthy = budget.status().current_healthy().get();
    let wanted = budget.status().desired_healthy().get();
    let is_disrupted = wanted <= 0 || healthy < wanted;
    is_ready || (budget.spec().unhealthy_pod_eviction_policy() != "AlwaysAllow" && is_disrupted)
}

/// Checks that a budget allows another disruption.
fn check(budget: PodDisruptionBudget<'_>) -> Result<()> {
    let name = budget.metadata().name();
    let status = budget.status();
    if status.observed_generation().get() < budget.metadata().generation().get() {
        return Err(refusal(
            10,
            format!("The disruption budget {name} is still being processed by the server."),
        ));
    }
    if status.disrupted_pods().len() > PODS_MAX {
        let why = "DisruptedPods map too big - too many evictions not confirmed by PDB controller";
        return Err(Status::forbidden(
            Named { group: "policy", kind: "poddisruptionbudget" },
            name.get(),
            why,
        ));
    }
    if status.disruptions_allowed().get() > 0 {
        return Ok(());
    }
    let healthy = status.current_healthy().get();
    let wanted = status.desired_healthy().get();
    let refuses = "does not allow evicting pods currently";
    let why = match status.conditions().iter().find(|it| it.r#type() == ALLOWED && it.status() == "False") {
        Some(it) if it.reason() == "SyncFailed" => {
            format!("{refuses} because it failed sync: {}", it.message())
        }
        _ if healthy <= wanted => format!("needs {wanted} healthy pods and has {healthy} currently"),
        Some(it) if it.message().is_set() => format!("{refuses} ({}): {}", it.reason(), it.message()),
        _ => refuses.to_owned(),
    };
    Err(refusal(0, format!("The disruption budget {name} {why}")))
}

/// Records the disruption of a pod in its budget.
fn take(mut budget: PodDisruptionBudgetMut<'_>, pod: &str) {
    let mut status = budget.status();
    let left = status.read().disruptions_allowed().get() - 1;
    let generation = status.read().observed_generation().get();
    status.disruptions_allowed().set(left);
    status.disrupted_pods().entry(pod).set(Moment::now());
    if left > 0 {
        return;
    }
    if status.read().conditions().iter().all(|it| it.r#type() != ALLOWED) {
        status.conditions().push().r#type().set(ALLOWED);
    }
    for mut condition in status.conditions().into_iter().filter(|it| it.read().r#type() == ALLOWED) {
        if condition.read().status() != "False" {
            condition.last_transition_time().set(Moment::now());
        }
        condition.status().set("False");
        condition.reason().set("InsufficientPods");
        condition.message().set("");
        condition.observed_generation().set(generation);
    }
}

fn refusal(after: u32, why: String) -> Status {
    let cause = Cause { reason: "DisruptionBudget", field: String::new(), message: why };
    let details = Details { causes: vec![cause], retry_after: after, ..Details::default() };
    Status {
        code: 429,
        reason: "TooManyRequests",
        message: CANNOT.to_owned(),
        details: Some(Box::new(details)),
    }
}
