//! Evicts pods. A pod is deleted if its disruption budget allows one more disruption, which is then recorded
//! in the budget.

use kube_storage::At;
use serde_json::{Value, json};

use super::{
    Call,
    create::success,
    delete::{Deletion, delete},
    revision_of,
};
use crate::{
    catalog::Resource,
    clock::Moment,
    codec,
    object::{at, is_deleting, list, name, number, set, text},
    selector::Selector,
    status::{Cause, Details, Result, Status},
};

/// Attempts to update a budget, or to delete a pod, while other requests change it.
const TRIES: usize = 20;
/// Maximum number of disrupted pods that a budget records.
const PODS_MAX: usize = 2000;
const CANNOT: &str = "Cannot evict pod as it would violate the pod's disruption budget.";

/// Deletes the pod of the request.
pub(super) async fn evict(call: &Call<'_>, eviction: &Value) -> Result<Value> {
    let options = Deletion::read(call, at(eviction, "deleteOptions"))?;
    for _ in 0..TRIES {
        let pod = call.read(&call.target.name).await?.ok_or_else(|| call.not_found())?;
        options.check(call, &pod)?;
        let phase = text(&pod, "status.phase");
        // A pod that has ended or is being deleted does not count for its budget.
        let has_ended = is_deleting(&pod) || matches!(phase, "Succeeded" | "Failed");
        let is_free = !has_ended && (phase == "Pending" || charge(call, &pod, options.is_dry_run()).await?);
        // The budget was not charged. The pod may have become ready since then, so it is deleted only if it
        // is unchanged.
        let exact = if is_free { options.clone().unchanged(&pod) } else { options.clone() };
        match delete(call, &exact).await {
            Err(status) if status.code == 409 && exact != options => {}
            deleted => return deleted.map(|_| success()),
        }
    }
    Err(Status::stale(call.named(), &call.target.name))
}

/// Charges the disruption budget for the eviction. Returns `true` if the budget was not charged, because the
/// pod is not ready.
async fn charge(call: &Call<'_>, pod: &Value, dry_run: bool) -> Result<bool> {
    let catalog = call.shared.catalog();
    let resource =
        catalog.resource("policy", "v1", "poddisruptionbudgets").ok_or_else(Status::unknown_path)?;
    for _ in 0..TRIES {
        let Some(mut budget) = budget_of(call, resource, pod).await? else { return Ok(false) };
        if is_free(pod, &budget) {
            return Ok(true);
        }
        take(&mut budget, name(pod))?;
        if dry_run {
            return Ok(false);
        }
        let revision = revision_of(&budget)?.unwrap_or_default();
        let key = call.shared.store.key(&resource.storage, call.namespace(), name(&budget));
        let written = call.shared.store.update_if(key, revision, codec::store(resource, &budget)?).await;
        match written {
            Ok(_) => return Ok(false),
            Err(kube_storage::Error::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(refusal(10, "couldn't update PodDisruptionBudget due to conflicts".to_owned()))
}

async fn budget_of(call: &Call<'_>, resource: &Resource, pod: &Value) -> Result<Option<Value>> {
    let state = call.shared.store.state(At::Latest).await?;
    let prefix = call.shared.store.prefix_of(&resource.storage, call.namespace());
    let mut found = None;
    for entry in state.prefix(&prefix) {
        let budget = codec::load(resource, &entry.value, entry.mod_revision.0)?;
        let selects = at(&budget, "spec.selector").and_then(Selector::of_object);
        if !selects.is_some_and(|selector| selector.fits(pod)) {
            continue;
        }
        if found.replace(budget).is_some() {
            return Err(Status::internal(
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
            ));
        }
    }
    Ok(found)
}

/// Whether the pod can be evicted without charging the budget. This holds for a pod that is not ready, if the
/// policy of the budget allows it or enough other pods are healthy.
fn is_free(pod: &Value, budget: &Value) -> bool {
    let is_ready = list(pod, "status.conditions")
        .iter()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    let healthy = number(budget, "status.currentHealthy").unwrap_or_default();
    let wanted = number(budget, "status.desiredHealthy").unwrap_or_default();
    let always = text(budget, "spec.unhealthyPodEvictionPolicy") == "AlwaysAllow";
    !is_ready && (always || (wanted > 0 && healthy >= wanted))
}

/// Records the disruption of a pod in its budget.
fn take(budget: &mut Value, pod: &str) -> Result<()> {
    let of = |part: &str| number(budget, &format!("status.{part}")).unwrap_or_default();
    if of("observedGeneration") < number(budget, "metadata.generation").unwrap_or_default() {
        let why = format!("The disruption budget {} is still being processed by the server.", name(budget));
        return Err(refusal(10, why));
    }
    let allowed = of("disruptionsAllowed");
    if allowed <= 0 {
        let why = format!(
            "The disruption budget {} needs {} healthy pods and has {} currently",
            name(budget),
            of("desiredHealthy"),
            of("currentHealthy")
        );
        return Err(refusal(0, why));
    }
    let mut pods = at(budget, "status.disruptedPods").cloned().unwrap_or_else(|| json!({}));
    if pods.as_object().is_some_and(|pods| pods.len() > PODS_MAX) {
        let budgets = crate::status::Named { group: "policy", kind: "poddisruptionbudgets" };
        return Err(Status::forbidden(
            budgets,
            name(budget),
            "DisruptedPods map too big - too many evictions not confirmed by PDB controller",
        ));
    }
    pods[pod] = Moment::now().text().into();
    set(budget, "status.disruptedPods", pods);
    set(budget, "status.disruptionsAllowed", allowed - 1);
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evictions_use_up_the_budget() {
        let mut budget = json!({"metadata": {"name": "b", "generation": 1},
            "status": {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 3, "desiredHealthy": 2}});
        take(&mut budget, "a").unwrap();
        assert_eq!(budget["status"]["disruptionsAllowed"], 0);
        assert!(budget["status"]["disruptedPods"]["a"].is_string());
        let refused = take(&mut budget, "c").unwrap_err();
        assert_eq!((refused.code, refused.message.as_str()), (429, CANNOT));
        let why = "The disruption budget b needs 2 healthy pods and has 3 currently";
        assert_eq!(refused.details.unwrap().causes[0].message, why);
        budget["metadata"]["generation"] = 2.into();
        assert_eq!(take(&mut budget, "c").unwrap_err().details.unwrap().retry_after, 10);
    }

    #[test]
    fn budgets_do_not_protect_pods_that_are_not_ready() {
        let budget = |policy: &str, healthy: i64| json!({"spec": {"unhealthyPodEvictionPolicy": policy}, "status": {"currentHealthy": healthy, "desiredHealthy": 2}});
        let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        assert!(is_free(&json!({}), &budget("", 2)) && is_free(&json!({}), &budget("AlwaysAllow", 0)));
        assert!(!is_free(&json!({}), &budget("", 1)) && !is_free(&ready, &budget("AlwaysAllow", 5)));
    }
}
