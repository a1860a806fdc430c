//! Passes the writes of the engine to the admission chain.

use std::{borrow::Cow, time::Duration};

use kube_access::{
    admission::{Notes, Operation, Request},
    quota,
};
use kube_json::{Value, json};
use kube_model::{
    object::{self, number, set},
    request::Verb,
    status::Result,
    types::{Kind, TYPES},
};
use os::IgnorePoison;

use super::{Call, Engine, scale_of};
pub(crate) use crate::quota::Charge;

impl Notes for Call<'_> {
    fn warn(&self, warning: &str) {
        Call::warn(self, warning);
    }

    fn waited_for_webhooks(&self, time: Duration) {
        self.webhook_time.inspect(|total| *total.lock().ignore_poison() += time);
    }

    fn annotate(&self, key: &str, value: &str) {
        self.record.inspect(|record| record.annotate(key, value));
    }
}

fn request<'a>(
    call: &'a Call<'_>,
    operation: Operation,
    name: &'a str,
    options: &'a dyn Fn() -> Value,
) -> Request<'a> {
    let Call { engine, user, target, resource, dry_run, effort, .. } = *call;
    let authorizers = &engine.access.authorizers;
    Request {
        cluster: &engine.cluster,
        authorizers,
        notes: call,
        user,
        target,
        resource,
        operation,
        name,
        dry_run,
        options,
        effort,
    }
}

fn operation_of(old: Option<&Value>) -> Operation {
    if old.is_some() { Operation::Update } else { Operation::Create }
}

/// The `CreateOptions` or `UpdateOptions` of a request.
fn options_of(call: &Call<'_>, operation: Operation) -> Value {
    let kind = if operation == Operation::Create { "CreateOptions" } else { "UpdateOptions" };
    let mut options = json!({"kind": kind, "apiVersion": "meta.k8s.io/v1"});
    for name in ["fieldManager", "fieldValidation"] {
        if let Some(value) = call.query.get(name) {
            options[name] = value.into();
        }
    }
    if call.dry_run {
        options["dryRun"] = json!(["All"]);
    }
    options
}

/// Whether this write is the result of a request to a subresource, such as an eviction. [`part`] has already
/// checked that request.
fn is_inner(call: &Call<'_>) -> bool {
    call.target.verb == Verb::Create && !call.target.subresource.is_empty()
}

/// The object that plugins and webhooks get. For a write to `scale`, this is only the `Scale`.
fn shown<'v>(call: &Call<'_>, object: &'v Value) -> Cow<'v, Value> {
    match &call.resource.scale {
        Some(paths) if call.target.subresource == "scale" => Cow::Owned(scale_of(paths, object)),
        _ => Cow::Borrowed(object),
    }
}

/// Lets plugins, policies and webhooks change an object before it is completed and validated. `old` is the object that
/// it replaces. If a policy or a webhook changes the object, returns the object as it was before their first change.
///
/// # Errors
/// When one of them refuses it, or a required webhook fails.
pub(crate) async fn mutate(
    call: &Call<'_>,
    object: &mut Value,
    old: Option<&Value>,
) -> Result<Option<Value>> {
    if is_inner(call) {
        return Ok(None);
    }
    let name = object::name(object).to_owned();
    let options = || options_of(call, operation_of(old));
    let request = request(call, operation_of(old), &name, &options);
    let old = old.map(|old| shown(call, old));
    let chain = &call.engine.access.admission;
    let Some(paths) = call.resource.scale.as_ref().filter(|_| call.target.subresource == "scale") else {
        return chain.mutate(&request, object, old.as_deref()).await;
    };
    let mut scale = scale_of(paths, object);
    chain.mutate(&request, &mut scale, old.as_deref()).await?;
    set(object, &paths.wanted, number(&scale, "spec.replicas").unwrap_or_default());
    Ok(None)
}

/// Whether a built-in plugin may change the part of the object that the write stores.
pub(crate) fn has_mutating_plugins(call: &Call<'_>) -> bool {
    call.target.subresource != "status" && call.engine.access.admission.has_mutating_plugins(call.resource)
}

/// Validates an object in its final form. `old` is the object that it replaces.
///
/// # Errors
/// When a plugin, a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn validate(call: &Call<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    if is_inner(call) {
        return Ok(());
    }
    let options = || options_of(call, operation_of(old));
    let request = request(call, operation_of(old), object::name(object), &options);
    let before = old.map(|old| shown(call, old));
    call.engine.access.admission.validate(&request, Some(&shown(call, object)), before.as_deref()).await
}

/// The quotas that a write is charged to. The caller writes them in the same transaction as the object, and holds the
/// result until that transaction has finished.
///
/// # Errors
/// When a quota refuses the write.
pub(crate) async fn charge<'a>(
    call: &Call<'a>,
    object: &Value,
    old: Option<&Value>,
) -> Result<Option<Charge<'a>>> {
    if is_inner(call)
        || !quota::is_charged(call.resource, &call.target.subresource)
        || !call.engine.access.admission.is_on(quota::PLUGIN)
    {
        return Ok(None);
    }
    call.engine.quotas.charge(call.resource, call.namespace(), object, old).await
}

/// Checks whether an object may be deleted. `options` are `DeleteOptions`.
///
/// # Errors
/// When a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn delete(call: &Call<'_>, old: &Value, dry_run: bool, options: Value) -> Result<()> {
    if is_inner(call) {
        return Ok(());
    }
    // As in Kubernetes, the admission request carries no name when a collection is deleted, although each object is
    // checked separately.
    let name = if call.target.verb == Verb::DeleteCollection { "" } else { object::name(old) };
    let options = || options.clone();
    let request = Request { dry_run, ..request(call, Operation::Delete, name, &options) };
    let chain = &call.engine.access.admission;
    chain.mutate(&request, &mut Value::Null, Some(old)).await?;
    chain.validate(&request, None, Some(old)).await
}

/// Whether validating webhooks are called for writes.
pub(crate) fn may_take_long(engine: &Engine) -> bool {
    engine.access.admission.may_take_long(&engine.cluster)
}

/// Checks an object that is created but not stored, such as an eviction.
///
/// # Errors
/// When a plugin, a policy or a webhook refuses it, or a required webhook fails.
pub(crate) async fn part(call: &Call<'_>, object: &mut Value) -> Result<()> {
    let name = if call.target.name.is_empty() { object::name(object) } else { &call.target.name }.to_owned();
    admit(
        &request(call, Operation::Create, &name, &|| options_of(call, Operation::Create)),
        call.engine,
        object,
    )
    .await
}

/// Checks a request for a connection, such as `exec`. The admitted object holds the options from the query, or the
/// `path` of a proxy request.
///
/// # Errors
/// When a policy or a webhook refuses it, or a required webhook fails.
pub(super) async fn connect(call: &Call<'_>, path: &str) -> Result<()> {
    let kind = call.resource.subresource(&call.target.subresource).map_or("", |part| &part.kind);
    let Some(id) = TYPES.of_kind("", "v1", kind).filter(|_| kind.ends_with("Options")) else { return Ok(()) };
    let mut object = json!({"kind": kind, "apiVersion": "v1"});
    for field in &TYPES.get(id).fields {
        let name: &str = field.name;
        let values = || call.query.all(name);
        object[name] = match &field.kind {
            _ if name == "path" && !path.is_empty() => path.into(),
            _ if name == "path" || !call.query.has(name) || object.get(name).is_some() => continue,
            Kind::Bool => call.query.flag(name).into(),
            Kind::List(_) if name == "ports" => {
                values().flat_map(|own| own.split(',')).filter_map(|own| own.parse::<u16>().ok()).collect()
            }
            Kind::List(_) => values().collect(),
            _ => call.query.get(name).into(),
        };
    }
    let request =
        Request { dry_run: false, ..request(call, Operation::Connect, &call.target.name, &|| Value::Null) };
    admit(&request, call.engine, &mut object).await
}

async fn admit(request: &Request<'_>, engine: &Engine, object: &mut Value) -> Result<()> {
    engine.access.admission.mutate(request, object, None).await?;
    engine.access.admission.validate(request, Some(object), None).await
}
