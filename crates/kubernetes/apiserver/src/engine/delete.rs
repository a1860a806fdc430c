//! Deletes objects: immediately, after a grace period, or once all finalizers are removed.

mod unreadable;

use std::pin::pin;

use kube_json::{Value, json};
use kube_model::{
    catalog::Schema,
    clock::Moment,
    object::{is_deleting, meta, meta_mut},
    status::{Cause, Details, Named, Result, Status},
};
use kube_validation::{Rules, Write};

use super::{
    Call, Written, commit, hooks, in_time,
    list::{Take, select},
    options::{Deletion, Propagation},
};
use crate::{engine::admission, list_options::limit_of};

/// The finalizer of deletions that keep the dependents.
pub(crate) const ORPHAN: &str = "orphan";
/// The finalizer of deletions that delete the dependents first.
pub(crate) const FOREGROUND: &str = "foregroundDeletion";
/// Longest grace period, in seconds. Clients could not parse the deletion time of a much longer period.
const GRACE_MAX: i64 = 1 << 32;

/// Deletes the object of the request, and returns the response.
pub(crate) async fn delete(call: &Call<'_>, deletion: &Deletion) -> Result<Written> {
    if deletion.is_unsafe() {
        in_time(pin!(unreadable::remove(call, deletion))).await?;
        return Ok(success(call, ""));
    }
    let rules = Rules::of(call.resource);
    warn_of_default_policy(call, deletion);
    let (object, is_gone) = in_time(pin!(remove(call, &call.target.name, deletion))).await?;
    if !is_gone && deletion.view().orphan_dependents().opt() == Some(false) {
        return Ok(Written::accepted(object));
    }
    if !is_gone || rules.returned {
        return Ok(Written::changed(object));
    }
    Ok(success(call, meta(&object).uid().get()))
}

/// The response for an object that was removed.
fn success(call: &Call<'_>, uid: &str) -> Written {
    let details = Details {
        name: call.target.name.clone(),
        group: call.resource.group.clone(),
        kind: call.resource.plural.clone(),
        uid: uid.to_owned(),
        ..Details::default()
    };
    let details = details.to_json();
    Written::changed(
        json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}),
    )
}

/// Deletes the objects that the request selects, up to its limit. `take` receives each object as it was before the
/// deletion. Returns the list metadata.
pub(crate) async fn delete_collection(
    call: &Call<'_>,
    deletion: &Deletion,
    take: &mut Take<'_>,
) -> Result<Value> {
    if deletion.is_unsafe() {
        let why = "is not allowed with DELETECOLLECTION, try again after removing the option";
        let cause = Cause::invalid("ignoreStoreReadErrorWithClusterBreakingPotential", &true.into(), why);
        return Err(Status::invalid(Named { group: "meta.k8s.io", kind: "DeleteOptions" }, "", vec![cause]));
    }
    warn_of_default_policy(call, deletion);
    let (names, revision) = select(call, limit_of(call.query)?, take).await?;
    for name in &names {
        match in_time(pin!(remove(call, name, deletion))).await {
            Err(status) if status.code != 404 => return Err(status),
            _ => {}
        }
    }
    let mut metadata = json!({"resourceVersion": revision.to_string()});
    if matches!(call.resource.schema, Schema::Custom(_)) {
        metadata["continue"] = "".into();
    }
    Ok(metadata)
}

fn warn_of_default_policy(call: &Call<'_>, deletion: &Deletion) {
    let warning = Rules::of(call.resource).deletion_warning;
    if deletion.propagation().is_none() && !warning.is_empty() {
        call.warn(warning);
    }
}

/// Deletes an object. The second value says whether it was removed, rather than only marked for deletion.
pub(super) async fn remove(call: &Call<'_>, name: &str, deletion: &Deletion) -> Result<(Value, bool)> {
    hooks::check_deletion(call, name)?;
    let strategy = call.strategy_of("")?;
    let dry_run = deletion.is_dry_run();
    // Once this request has marked the object, it has had an effect, and nothing may refuse it any more.
    let mut own: Option<Value> = None;
    // Each conflict means that another write has succeeded. The timeout of the write ends the attempts.
    loop {
        let old = match (call.read(name).await?, &own) {
            (Some(old), None) => deletion.check(call, &old).map(|()| old)?,
            (None, None) => return Err(Status::not_found(call.named(), name)),
            (Some(old), Some(own)) if meta(&old).uid() == meta(own).uid().get() => old,
            (_, Some(own)) => return Ok((own.clone(), true)),
        };
        let Some(Plan { marked, removes }) = plan(call, &strategy, deletion, &old) else {
            return Ok((old, false));
        };
        if own.is_none() {
            admission::delete(call, &old, dry_run, deletion.view().json().clone()).await?;
        }
        let is_marked = marked.is_some();
        let object = match marked {
            Some(marked) => commit::replace(call, marked, &old, dry_run).await?,
            None => Some(old),
        };
        let Some(mut object) = object else { continue };
        if !removes {
            return Ok((object, false));
        }
        if let Some(revision) = commit::remove(call, &object, dry_run).await? {
            meta_mut(&mut object).resource_version().set(&revision.to_string());
            return Ok((object, true));
        }
        own = own.or(is_marked.then_some(object));
    }
}

/// The writes that a deletion makes: marking the object, removing it, or both. With a zero grace period both are made,
/// so that watchers see the deletion timestamp.
struct Plan {
    /// The state to store.
    marked: Option<Value>,
    removes: bool,
}

/// `None` if the object is in a grace period that this deletion does not shorten.
fn plan(call: &Call<'_>, strategy: &Write<'_>, deletion: &Deletion, old: &Value) -> Option<Plan> {
    let now = Moment::now().seconds;
    let mut marked = old.clone();
    let granted = meta(old).deletion_grace_period_seconds().get();
    let deadline = meta(old).deletion_timestamp().opt().map(|time| time.seconds);
    // The new deadline with its grace period, if the deletion is graceful.
    let graceful = match deadline {
        Some(deadline) if granted > 0 => {
            let shorter = deletion.grace().filter(|seconds| *seconds < granted)?;
            Some(((deadline - granted + shorter).max(now), shorter))
        }
        Some(_) if strategy.holds_deletion(old) => return Some(Plan { marked: None, removes: false }),
        Some(_) => None,
        None => {
            let seconds =
                strategy.grace_period(old, deletion.grace()).map(|seconds| seconds.clamp(0, GRACE_MAX));
            strategy.prepare_delete(&mut marked, &call.context(&call.rule_options()));
            seconds.map(|seconds| (now + seconds, seconds))
        }
    };
    // If the strategy has marked the object, the object contains others (as a namespace does), and its controller
    // deletes those first.
    let is_container = marked != *old;
    if deadline.is_some() || hooks::takes_policy(call) {
        // Except in the first deletion of a namespace, the legacy `orphanDependents: false` means background deletion.
        let waits = call.is_of_namespaces()
            && deadline.is_none()
            && deletion.view().orphan_dependents().opt() == Some(false);
        let policy = if waits { Some(Propagation::Foreground) } else { deletion.propagation() };
        propagate(&mut marked, strategy.rules(), policy);
    }
    if let Some(finalizer) =
        hooks::protection(call).filter(|own| deadline.is_none() && !meta(old).finalizers().contains(own))
    {
        meta_mut(&mut marked).finalizers().push_text(finalizer);
    }
    let (ends, seconds) = graceful.unwrap_or((deadline.unwrap_or(now).min(now), 0));
    let removes = seconds == 0 && meta(&marked).finalizers().is_empty() && !strategy.holds_deletion(&marked);
    if removes && graceful.is_none() {
        return Some(Plan { marked: None, removes });
    }
    let generation = meta(old).generation().get();
    let mut metadata = meta_mut(&mut marked);
    metadata.deletion_timestamp().set(Moment { seconds: ends, nanos: 0 });
    if !is_container {
        metadata.deletion_grace_period_seconds().set(seconds);
        metadata.generation().set(generation.saturating_add((generation > 0 && !is_deleting(old)).into()));
    }
    Some(Plan { marked: Some(marked), removes })
}

/// Adds the finalizer that tells the garbage collector the propagation policy. If the request has no policy, an
/// existing finalizer applies, or else the kind's default.
fn propagate(object: &mut Value, rules: Rules, asked: Option<Propagation>) {
    if rules.ungarbaged {
        return;
    }
    let own = meta(object)
        .finalizers()
        .texts()
        .find_map(|name| [ORPHAN, FOREGROUND].into_iter().find(|own| *own == name));
    let wanted = match asked {
        Some(Propagation::Orphan) => Some(ORPHAN),
        Some(Propagation::Foreground) => Some(FOREGROUND),
        Some(Propagation::Background) => None,
        None => own.or(rules.orphans.then_some(ORPHAN)),
    };
    let is_missing = wanted.filter(|wanted| !meta(object).finalizers().contains(wanted));
    let mut metadata = meta_mut(object);
    metadata.finalizers().retain(|name| !name.is_any(&[ORPHAN, FOREGROUND]) || Some(name.get()) == wanted);
    if let Some(finalizer) = is_missing {
        metadata.finalizers().push_text(finalizer);
    }
}
