//! Admission: plugins, policies and webhooks can change or refuse a write that the user is authorized to
//! make.

mod conditions;
mod derived;
mod lookup;
mod matching;
mod mutations;
mod plugins;
mod policies;
mod review;
mod rounds;
mod seen;
mod validations;
mod webhooks;

use std::borrow::Cow;

use serde_json::{Value, json};
use tokio::sync::OnceCell;

use rounds::Rounds;

use crate::{
    catalog::{Resource, Schema},
    codec::Validation,
    defaults,
    engine::{Call, scale_of},
    object::{self, number, set},
    shared::Shared,
    status::Result,
};

pub(crate) use derived::Derived;
pub(crate) use lookup::one;
pub(crate) use plugins::{Charge, FINALIZERS, Turns, hard, is_known, used};
pub(crate) use policies::Policies;
pub(crate) use webhooks::Hooks;

/// The API group of policies and webhooks.
const GROUP: &str = "admissionregistration.k8s.io";

/// The operation that a rule can match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Create,
    Update,
    Delete,
}

impl Operation {
    /// The name of the operation in rules.
    fn word(self) -> &'static str {
        match self {
            Operation::Create => "CREATE",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
        }
    }
}

/// A write that is checked by admission.
struct Asked<'a> {
    call: &'a Call<'a>,
    operation: Operation,
    name: &'a str,
    /// For a namespace, this is its own name.
    namespace: &'a str,
    /// Read from the store when it is first needed.
    namespace_object: OnceCell<Value>,
    dry_run: bool,
    /// `CreateOptions`, `UpdateOptions` or `DeleteOptions`.
    options: Value,
}

impl<'a> Asked<'a> {
    fn new(call: &'a Call<'a>, operation: Operation, name: &'a str) -> Asked<'a> {
        let kind = if operation == Operation::Create { "CreateOptions" } else { "UpdateOptions" };
        let validation = match call.validation {
            Validation::Strict => "Strict",
            Validation::Warn => "Warn",
            Validation::Ignore => "Ignore",
        };
        let mut options =
            json!({"kind": kind, "apiVersion": "meta.k8s.io/v1", "fieldValidation": validation});
        if let Some(manager) = call.query.get("fieldManager") {
            options["fieldManager"] = manager.into();
        }
        if call.dry_run {
            options["dryRun"] = json!(["All"]);
        }
        Asked { options, ..Asked::deletion(call, operation, name, call.dry_run) }
    }

    fn deletion(call: &'a Call<'a>, operation: Operation, name: &'a str, dry_run: bool) -> Asked<'a> {
        let namespace = if call.is_of_namespaces() { name } else { call.namespace() };
        let namespace_object = OnceCell::new();
        Asked { call, operation, name, namespace, namespace_object, dry_run, options: Value::Null }
    }

    fn resource(&self) -> &'a Resource {
        self.call.resource
    }

    /// Webhooks do not apply to webhooks and policies. Otherwise, one that refuses everything could not be deleted.
    fn is_exempt_from_webhooks(&self) -> bool {
        self.resource().group == GROUP
    }

    /// For the same reason, policies do not apply to policies and their bindings. They can protect webhooks.
    fn is_exempt_from_policies(&self) -> bool {
        self.resource().group == GROUP && !self.resource().plural.ends_with("webhookconfigurations")
    }

    fn subresource(&self) -> &'a str {
        &self.call.target.subresource
    }
}

/// Whether this write is the result of a request to a subresource, such as an eviction. [`part`] has already
/// checked that request.
fn is_inner(call: &Call<'_>) -> bool {
    call.target.verb == "create" && !call.target.subresource.is_empty()
}

/// The object that plugins and webhooks get. For a write to `scale`, this is only the `Scale`.
fn shown<'v>(call: &Call<'_>, object: &'v Value) -> Cow<'v, Value> {
    match &call.resource.scale {
        Some(paths) if call.target.subresource == "scale" => Cow::Owned(scale_of(paths, object)),
        _ => Cow::Borrowed(object),
    }
}

/// Runs the checks that cannot change the object. Webhooks come last, since they take longest.
async fn judge(asked: &Asked<'_>, object: Option<&Value>, old: Option<&Value>) -> Result<()> {
    if let Some(object) = object {
        plugins::validate(asked, object, old).await?;
    }
    if !asked.is_exempt_from_policies() {
        validations::validate(asked, object, old).await?;
    }
    if asked.is_exempt_from_webhooks() { Ok(()) } else { webhooks::validate(asked, object, old).await }
}

/// Runs the mutating plugins, policies and webhooks, in this order. `object` is null for a deletion. After a policy or a
/// webhook has changed the object, there is a second round for those with `reinvocationPolicy: IfNeeded`.
async fn change(asked: &Asked<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    let (mut policies, mut hooks) = (Rounds::default(), Rounds::default());
    for _ in 0..2 {
        if !object.is_null() {
            plugins::mutate(asked, object, old)?;
        }
        let by_policy =
            !asked.is_exempt_from_policies() && mutations::mutate(asked, object, old, &mut policies).await?;
        let by_hook =
            !asked.is_exempt_from_webhooks() && webhooks::mutate(asked, object, old, &mut hooks).await?;
        if !by_policy && !by_hook {
            break;
        }
    }
    Ok(())
}

/// Lets plugins, policies and webhooks change an object before it is completed and validated. `old` is the object that it replaces.
///
/// # Errors
/// When one of them refuses it, or a required webhook fails.
pub(crate) async fn mutate(call: &Call<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    if is_inner(call) {
        return Ok(());
    }
    if let Schema::BuiltIn(id) = &call.resource.schema {
        defaults::fill_in(*id, object);
    }
    let operation = if old.is_some() { Operation::Update } else { Operation::Create };
    let name = object::name(object).to_owned();
    let asked = Asked::new(call, operation, &name);
    let old = old.map(|old| shown(call, old));
    let Some(paths) = call.resource.scale.as_ref().filter(|_| call.target.subresource == "scale") else {
        return change(&asked, object, old.as_deref()).await;
    };
    let mut scale = scale_of(paths, object);
    change(&asked, &mut scale, old.as_deref()).await?;
    set(object, &paths.wanted, number(&scale, "spec.replicas").unwrap_or_default());
    Ok(())
}

/// Validates an object in its final form. `old` is the object that it replaces. The result contains the
/// quotas that the write is charged to. The caller writes them in the same transaction, and holds the result until then.
///
/// # Errors
/// When a plugin, a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn validate<'a>(
    call: &Call<'a>,
    object: &Value,
    old: Option<&Value>,
) -> Result<Option<Charge<'a>>> {
    if is_inner(call) {
        return Ok(None);
    }
    let operation = if old.is_some() { Operation::Update } else { Operation::Create };
    let asked = Asked::new(call, operation, object::name(object));
    let old = old.map(|old| shown(call, old));
    let object = shown(call, object);
    judge(&asked, Some(&object), old.as_deref()).await?;
    plugins::charge(call.shared, &asked, &object, old.as_deref()).await
}

/// Checks whether an object may be deleted. `options` are `DeleteOptions`.
///
/// # Errors
/// When a plugin, a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn delete(call: &Call<'_>, old: &Value, dry_run: bool, options: Value) -> Result<()> {
    if is_inner(call) {
        return Ok(());
    }
    let asked = Asked::deletion(call, Operation::Delete, object::name(old), dry_run);
    let asked = Asked { options, ..asked };
    // Mutating webhooks are also called, since they can refuse the deletion.
    change(&asked, &mut Value::Null, Some(old)).await?;
    judge(&asked, None, Some(old)).await
}

/// Whether webhooks are called for writes. Locks that other requests need should not be held during such
/// calls.
pub(crate) fn may_take_long(shared: &Shared) -> bool {
    webhooks::judge_anything(shared)
}

/// Checks an object that is created through a subresource, such as an eviction.
///
/// # Errors
/// When a plugin, a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn part(call: &Call<'_>, object: &mut Value) -> Result<()> {
    let asked = Asked::new(call, Operation::Create, &call.target.name);
    change(&asked, object, None).await?;
    judge(&asked, Some(object), None).await
}
