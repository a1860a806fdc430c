//! Deletes the objects of deleted CRDs and namespaces. Creates the default service account in active namespaces.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use kube_json::{Value, json};
use kube_model::{api::core_v1::Namespace, view::View};
use kube_storage::{At, raw};

use super::{
    controllers::Next,
    remains::Remains,
    summaries,
    system::{self, itself},
};
use crate::engine::{self, Call, Deletion, Engine, PatchKind};
use kube_model::{
    catalog::{Catalog, Encoding, Resource},
    clock::Moment,
    codec,
    object::{is_deleting, meta},
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
};
use kube_validation::{
    definitions,
    kinds::{DEFINITION_FINALIZER, NAMESPACE_FINALIZER, established},
};

/// Minimum time between the deletion of a namespace and its removal, in seconds. Until then, a server that
/// has not seen the deletion can still create objects in it.
const SETTLED: i64 = 2;
/// How long to wait before remaining objects are counted again. Deletions are noticed immediately; the recount finds
/// objects that were created in the meantime.
const AGAIN: Duration = Duration::from_secs(2);

/// An object from the cache.
fn find(engine: &Engine, resource: &Resource, wanted: &str) -> Result<Option<Value>> {
    let state = engine.store.cache.any();
    let entry = state.get(engine.store.key(&resource.storage, "", wanted));
    entry.map(|entry| codec::load(resource, raw(entry))).transpose()
}

/// The `metadata` to put in a patch so that the patch applies only if the object is unchanged.
pub(super) fn exactly(object: &Value) -> Value {
    json!({"uid": meta(object).uid().get(), "resourceVersion": meta(object).resource_version().get()})
}

/// Marks a CRD as established. If the CRD is being deleted, deletes its objects and then removes its finalizer.
pub(super) async fn definition(engine: &Engine, wanted: &str) -> Result<Next> {
    let catalog = engine.registry.catalog();
    let resource = catalog
        .resource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
        .ok_or_else(Status::unknown_path)?;
    let is_due = |stored: Value| is_deleting(&stored) || established(&stored, Moment::now()).is_some();
    if !find(engine, resource, wanted)?.is_some_and(is_due) {
        return Ok(Next::Done);
    }
    engine::establish(engine, resource, wanted).await?;
    let definition = find(engine, resource, wanted)?.filter(is_deleting);
    let Some(definition) = definition else { return Ok(Next::Done) };
    let finalizers = meta(&definition).finalizers();
    if !finalizers.contains(DEFINITION_FINALIZER) {
        return Ok(Next::Done);
    }
    // Versions that are no longer served can still have objects.
    let mut served = definition.clone();
    for version in served["spec"]["versions"].as_array_mut().into_iter().flatten() {
        version["served"] = true.into();
        // The objects have to be deleted even if the schema is invalid.
        version["schema"] = Value::Null;
    }
    // The accepted name selects the keys, and clients can set it to the name of another CRD.
    served["status"]["acceptedNames"]["plural"] = definition["spec"]["names"]["plural"].clone();
    let mut own = definitions::resources(&served).unwrap_or_default();
    own.retain(|resource| !engine.registry.has_foreign_keys(resource));
    engine.registry.encrypt(&mut own);
    let stored = own.iter().find(|resource| resource.version == resource.storage.version).or(own.first());
    let mut remains = Remains::default();
    if let Some(stored) = stored {
        empty(engine, stored, "", &mut remains).await?;
    }
    if !remains.is_nothing() {
        return Ok(Next::After(AGAIN));
    }
    let kept: Vec<&str> = finalizers.texts().filter(|finalizer| *finalizer != DEFINITION_FINALIZER).collect();
    let target = target(Verb::Patch, resource, wanted);
    let mut metadata = exactly(&definition);
    metadata["finalizers"] = json!(kept);
    change(engine, resource, &target, &json!({ "metadata": metadata })).await?;
    Ok(Next::Done)
}

/// Creates the service account of a namespace. If the namespace is being deleted, deletes its objects
/// instead.
pub(super) async fn namespace(engine: &Engine, wanted: &str) -> Result<Next> {
    // This comes before the catalog is read, so that a CRD that becomes readable in between is not missed.
    let is_complete = engine.cluster.check_catalog(wanted);
    let catalog = engine.registry.catalog();
    let resource = catalog.resource("", "v1", "namespaces").ok_or_else(Status::unknown_path)?;
    let Some(namespace) = find(engine, resource, wanted)? else { return Ok(Next::Done) };
    if !is_deleting(&namespace) {
        // Pods and token requests use this account by default.
        return system::account(engine, wanted).await.map(|()| Next::Done);
    }
    let mut remains = Remains { undefined: is_complete.err(), ..Remains::default() };
    // Pods go first: network policies and other objects restrict them for as long as they run.
    let (pods, others): (Vec<_>, Vec<_>) = stored(&catalog)
        .filter(|resource| resource.namespaced)
        .partition(|resource| resource.group.is_empty() && resource.plural == "pods");
    for stage in [pods, others] {
        for resource in stage {
            // A webhook can refuse to delete objects of one kind, or fail to respond. Other kinds are still deleted.
            let refusal = empty(engine, resource, wanted, &mut remains).await.err();
            remains.refusals.extend(refusal);
        }
        if !remains.objects.is_empty() {
            break;
        }
    }
    let uid = meta(&namespace).uid().get();
    let with_conditions =
        |old: &Value| remains.applied_to(old, Moment::now()).filter(|_| meta(old).uid() == uid);
    if with_conditions(&namespace).is_some() {
        engine::write_status(engine, resource, wanted, with_conditions).await?;
    }
    if !remains.is_nothing() {
        return remains.failure().cloned().map_or(Ok(Next::After(AGAIN)), Err);
    }
    let since = meta(&namespace).deletion_timestamp().opt();
    let rest = since.map_or(0, |since| since.seconds + SETTLED - Moment::now().seconds);
    if rest > 0 {
        return Ok(Next::After(Duration::from_secs(rest.unsigned_abs())));
    }
    let finalizers = Namespace::of(&namespace).spec().finalizers().texts();
    let kept: Vec<&str> = finalizers.filter(|finalizer| *finalizer != NAMESPACE_FINALIZER).collect();
    let target = Target { subresource: "finalize".to_owned(), ..target(Verb::Patch, resource, wanted) };
    change(
        engine,
        resource,
        &target,
        &json!({"metadata": exactly(&namespace), "spec": {"finalizers": kept}}),
    )
    .await?;
    Ok(Next::Done)
}

/// The stored resources. Resources that share the same storage are returned only once.
fn stored(catalog: &Catalog) -> impl Iterator<Item = &Arc<Resource>> {
    let mut seen = BTreeSet::new();
    catalog.preferred().filter(move |resource| {
        resource.storage.encoding != Encoding::Nowhere && seen.insert(resource.storage.path.clone())
    })
}

/// Deletes all objects of a resource. Counts those that there were. Fails if an object is unreadable, after
/// the others are deleted: it would otherwise outlive its namespace or CRD.
async fn empty(engine: &Engine, resource: &Resource, namespace: &str, remains: &mut Remains) -> Result<()> {
    let prefix = engine.store.prefix_of(&resource.storage, namespace);
    if engine.store.is_elsewhere(&prefix) {
        // Having seen the namespace's deletion does not mean that another store's cache is up to date.
        engine.store.of(&prefix).state(At::Latest).await?;
    }
    let objects = summaries(engine, resource, namespace, |object| {
        let own = meta(&object);
        let identity = [own.namespace().get(), own.name().get(), own.uid().get()].map(str::to_owned);
        let finalizers: Vec<String> = own.finalizers().texts().map(str::to_owned).collect();
        ((!is_deleting(&object)).then_some(identity), finalizers)
    });
    if !objects.is_empty() {
        remains.objects.insert(format!("{}.{}", resource.plural, resource.group), objects.len());
    }
    for finalizer in objects.iter().flatten().flat_map(|(_, finalizers)| finalizers) {
        *remains.finalizers.entry(finalizer.clone()).or_default() += 1;
    }
    for [namespace, name, uid] in objects.iter().flatten().filter_map(|(identity, _)| identity.as_ref()) {
        // The UID precondition protects new objects: another server may have removed the namespace, and it may have
        // been recreated since.
        let deletion = Deletion::exact(uid, "Background");
        delete(engine, resource, namespace, name, &deletion).await?;
    }
    Ok(objects.into_iter().try_for_each(|object| object.map(drop))?)
}

/// Deletes an object. Succeeds if the object does not exist.
pub(super) async fn delete(
    engine: &Engine,
    resource: &Resource,
    namespace: &str,
    name: &str,
    deletion: &Deletion,
) -> Result<()> {
    let target = Target { namespace: namespace.to_owned(), ..target(Verb::Delete, resource, name) };
    let user = itself();
    let query = Query::default();
    let call = Call::new(engine, resource, &target, &query, &user, "kube-apiserver")?;
    match engine::delete(&call, deletion).await {
        Err(status) if status.code != 404 => Err(status),
        _ => Ok(()),
    }
}

pub(super) fn target(verb: Verb, resource: &Resource, name: &str) -> Target {
    Target {
        verb,
        is_resource: true,
        group: resource.group.clone(),
        version: resource.version.clone(),
        resource: resource.plural.clone(),
        name: name.to_owned(),
        ..Target::default()
    }
}

/// Patches an object on behalf of this server. Succeeds if the object does not exist.
pub(super) async fn change(
    engine: &Engine,
    resource: &Resource,
    target: &Target,
    change: &Value,
) -> Result<()> {
    let user = itself();
    let query = Query::default();
    patch(&Call::new(engine, resource, target, &query, &user, "kube-apiserver")?, change).await
}

/// Patches an object. Succeeds if the object does not exist.
pub(super) async fn patch(call: &Call<'_>, change: &Value) -> Result<()> {
    match engine::patch(call, PatchKind::Merge, change.to_string().as_bytes()).await {
        Err(status) if status.code != 404 => Err(status),
        _ => Ok(()),
    }
}
