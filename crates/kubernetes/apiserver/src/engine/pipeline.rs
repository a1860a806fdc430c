//! The steps of every creation and update, in the same order as Kubernetes:
//!
//! 1. [`decode`] and set defaults
//! 2. the field manager (`owners`)
//! 3. [`mutate`]: mutating admission
//! 4. [`store`]: prepare, validate, validating admission, and the transaction
//!
//! A patch replaces the first step, and server-side apply replaces the first two. Kind-specific behaviour is in the
//! kind's strategy (`kube_validation`), or in `hooks` if it needs the store.
//!
//! The futures of admission are boxed. They are large, and would be copied into the stack frame of each caller.

use kube_access::authorization::Submission;
use kube_json::Value;
use kube_model::{
    catalog::Schema,
    clock::Moment,
    codec::{Body, BodyKind},
    fields::unreadable_owners,
    gated,
    object::{check_depth, is_deleting, kind_of, meta, meta_mut},
    status::{Cause, Named, Result, Status},
    view::View,
};
use kube_validation::Write;

use super::{
    Call, addresses,
    commit::{self, Extras, Reads, Stored},
    hooks, new_uid,
};
use crate::engine::admission;

/// Converts a body to the kind that the request is about, with its defaults and its namespace.
pub(super) fn decode(call: &Call<'_>, body: Body, stored: Option<&Value>) -> Result<Value> {
    let kind = BodyKind { stored, ..BodyKind::of(call.resource, &call.target.subresource) };
    let (mut object, warnings) = kind.shape(body, call.validation)?;
    warnings.iter().for_each(|warning| call.warn(warning));
    call.strategy()?.default(&mut object);
    call.charge(&object)?;
    // Only now is the body known to be of the kind that the audit policy has selected.
    if let Some(record) = call.record {
        record.name(meta(&object).name().get());
        record.sent(&object);
    }
    set_namespace(call, &mut object).map(|()| object)
}

/// Sets an object's namespace from the request.
pub(super) fn set_namespace(call: &Call<'_>, object: &mut Value) -> Result<()> {
    let given = meta(object).namespace().get();
    let wanted = call.namespace();
    if call.resource.namespaced && wanted.is_empty() {
        return Err(Status::bad_request("an empty namespace may not be set during creation"));
    }
    if call.resource.namespaced && !given.is_empty() && given != wanted {
        let why = "the namespace of the provided object does not match the namespace sent on the request";
        return Err(Status::bad_request(why));
    }
    if given != wanted {
        meta_mut(object).namespace().set(wanted);
    }
    Ok(())
}

/// Checks that an object has the name in the path. The user was authorized for that name.
pub(super) fn check_name(call: &Call<'_>, object: &Value) -> Result<()> {
    let wanted = &call.target.name;
    Err(Status::bad_request(match meta(object).name().get() {
        given if given == wanted => return Ok(()),
        "" => format!(
            "the name of the object ({wanted} based on URL) was undeterminable: name must be provided"
        ),
        given => format!("the name of the object ({given}) does not match the name on the URL ({wanted})"),
    }))
}

/// Removes the metadata that only the server sets in a new object.
pub(super) fn clear_system_fields(object: &mut Value) {
    let mut metadata = meta_mut(object);
    metadata.uid().clear();
    metadata.creation_timestamp().clear();
    metadata.deletion_timestamp().clear();
    metadata.deletion_grace_period_seconds().clear();
    metadata.self_link().clear();
}

/// Lets admission change an object that has its defaults. `old` is the object that it replaces.
pub(super) async fn mutate(
    call: &Call<'_>,
    strategy: &Write<'_>,
    object: &mut Value,
    old: Option<&Value>,
) -> Result<()> {
    // The object now has the owners of its fields.
    call.charge(object)?;
    if old.is_none() {
        hooks::check_container(call, object, Reads::Cache).await?;
    }
    Write::drop_repeated_owners(object).inspect(|warning| call.warn(warning));
    let before = Box::pin(admission::mutate(call, object, old)).await?;
    if before.is_none() && !admission::has_mutating_plugins(call) {
        return set_namespace(call, object);
    }
    if let Some(mut before) = before
        && let owners = meta_mut(&mut before).managed_fields().take()
        && *meta(object).managed_fields().json() != owners
        && let Some(why) = unreadable_owners(object)
    {
        call.warn(&format!(
            ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating admission controller; please fix your requests: {why}"
        ));
        meta_mut(object).managed_fields().set_json(owners);
    }
    Write::drop_repeated_owners(object).inspect(|warning| call.warn(warning));
    strategy.default(object);
    call.charge(object)?;
    set_namespace(call, object)
}

/// Completes, validates and stores an object that has passed mutating admission. In an update, `object` carries the
/// revision of `old`.
pub(super) async fn store(
    call: &Call<'_>,
    strategy: &Write<'_>,
    mut object: Value,
    old: Option<&Value>,
    reads: Reads,
) -> Result<Stored> {
    let containers = if old.is_none() {
        hooks::check_container(call, &object, reads).await?
    } else {
        hooks::Containers::default()
    };
    call.engine.access.authorizers.may_grant(call.user, call.target, &object, old)?;
    let allocation = call.engine.addresses.give(call, &mut object, old).await?;
    complete(call, strategy, &mut object, old)?;
    let Call { engine, user, target, resource, .. } = *call;
    let submission = Submission { cluster: &engine.cluster, user, target, resource, object: &object, old };
    engine.access.authorizers.may_submit(&submission).await?;
    if let Some(old) = old.filter(|old| is_released(strategy, &object, old)) {
        Box::pin(admission::validate(call, &object, Some(old))).await?;
        return Ok(commit::remove(call, old, call.dry_run)
            .await?
            .map_or(Stored::Changed, |_| Stored::Written(object)));
    }
    let encoded = commit::encode(call, &object).await?;
    Box::pin(admission::validate(call, &object, old)).await?;
    let extras = Extras { containers, allocation: allocation.as_ref(), is_charged: true };
    let stored = commit::put(call, object, encoded, old, extras, call.dry_run).await?;
    drop(allocation);
    if let (Stored::Written(object), false) = (&stored, call.dry_run) {
        if let Some(old) = old {
            addresses::release(call, old, Some(object)).await;
        }
        hooks::after_write(call, object).await;
    }
    Ok(stored)
}

/// Sets the server-managed metadata, and applies the strategy.
pub(super) fn complete(
    call: &Call<'_>,
    strategy: &Write<'_>,
    object: &mut Value,
    old: Option<&Value>,
) -> Result<()> {
    let options = call.rule_options();
    let cx = call.context(&options);
    match old {
        Some(old) => keep_system_fields(object, old),
        None => {
            clear_system_fields(object);
            meta_mut(object).uid().set(&new_uid()?);
            meta_mut(object).creation_timestamp().set(Moment::now());
        }
    }
    // Kubernetes drops the self link only when it stores an update.
    if !call.dry_run {
        meta_mut(object).self_link().clear();
    }
    if let Schema::BuiltIn(id) = call.resource.schema {
        gated::drop_fields(id, object, old).iter().for_each(|warning| call.warn(warning));
    }
    strategy.prepare(object, old, &cx);
    let mut causes = strategy.validate(object, old, &cx);
    // Decoding checks the kind only for built-in objects.
    if kind_of(object) != call.resource.kind && causes.iter().all(|cause| cause.field != "kind") {
        causes.push(Cause::invalid(
            "kind",
            &kind_of(object).into(),
            &format!("must be {}", call.resource.kind),
        ));
    }
    if !causes.is_empty() {
        let kind = Named { group: &call.resource.group, kind: kind_of(object) };
        return Err(Status::invalid(kind, meta(object).name().get(), causes));
    }
    strategy.warnings(object, old, &cx).iter().for_each(|warning| call.warn(warning));
    strategy.canonicalize(object);
    check_depth(object).map_err(Status::bad_request)
}

/// Clients may omit server-managed metadata. Some of the values that they do send are kept here, so that validation can
/// reject a change.
fn keep_system_fields(object: &mut Value, old: &Value) {
    let mut new = meta_mut(object);
    let old = meta(old);
    new.generation().copy_from(old.generation());
    new.creation_timestamp().copy_from(old.creation_timestamp());
    new.uid().set_default(old.uid().get());
    if let Some(timestamp) = old.deletion_timestamp().given() {
        new.deletion_timestamp().copy_from(timestamp);
    }
    if let Some(seconds) = old.deletion_grace_period_seconds().opt() {
        new.deletion_grace_period_seconds().set_default(seconds);
    }
}

/// Whether an update removes the last obstacle to removing a deleted object.
fn is_released(strategy: &Write<'_>, object: &Value, old: &Value) -> bool {
    is_deleting(old)
        && meta(old).deletion_grace_period_seconds().get() == 0
        && meta(object).finalizers().is_empty()
        && !strategy.holds_deletion(object)
}
