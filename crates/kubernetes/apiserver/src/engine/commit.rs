//! The last step of a write: stores an object, provided that neither its stored version nor the objects that it was
//! validated against have changed.

use std::sync::atomic::Ordering;

use kube_json::Value;
use kube_model::{
    catalog::{Schema, api_version},
    codec, custom,
    object::{is_deleting, meta, meta_mut},
    status::{Result, Status},
};
use kube_storage::{Error, Outcome, Revision, Value as Bytes, Write};

use super::{
    Call,
    addresses::{Allocation, release},
    hooks, revision_of,
};
use crate::{cluster::converters, engine::admission};

/// Where an attempt reads the objects that it depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    /// The cache is nearly always current, so the first attempt uses it.
    Cache,
    Store,
}

/// The result of an attempt to write.
#[derive(Debug)]
pub(super) enum Stored {
    /// The object as clients will now read it.
    Written(Value),
    /// Another request has created, changed or deleted the object.
    Changed,
    /// Another request has changed something that admission has seen, such as the address of a service.
    Outdated,
}

/// The parts of a write's transaction other than the object itself.
#[derive(Default)]
pub(super) struct Extras<'a> {
    /// The namespace and the definition, which must be unchanged.
    pub(super) containers: hooks::Containers,
    pub(super) allocation: Option<&'a Allocation<'a>>,
    /// Whether the write counts towards quotas and the memory for stored objects.
    pub(super) is_charged: bool,
}

/// The stored form of an object.
pub(super) struct Encoded {
    bytes: Vec<u8>,
    /// The object as it would be read back, if conversion, pruning or defaulting can change it.
    reread: Option<Value>,
}

pub(super) async fn encode(call: &Call<'_>, object: &Value) -> Result<Encoded> {
    let resource = call.resource;
    let storage = &call.resource.storage;
    let mut stored = converters::stored(&call.engine.cluster, resource, object).await?;
    let is_converted = api_version(&storage.group, &storage.version) != resource.api_version();
    if let (true, Schema::Custom(schema)) = (is_converted, &resource.schema)
        && !schema.only_validates
    {
        custom::prune(schema.of_version(&api_version(&storage.group, &storage.version)), stored.to_mut());
    }
    let key = call.key(meta(object).name().get());
    let bytes = codec::store(resource, &key, &stored)?;
    if !is_converted && matches!(resource.schema, Schema::BuiltIn(_)) {
        return Ok(Encoded { bytes, reread: None });
    }
    let mut reread = codec::load(resource, codec::Raw { key: key.as_bytes(), bytes: &bytes, revision: 0 })?;
    // The storage version can have other defaults.
    if is_converted {
        call.charge(&reread)?;
    }
    converters::convert_all(&call.engine.cluster, resource, std::slice::from_mut(&mut reread)).await?;
    meta_mut(&mut reread).resource_version().copy_from(meta(object).resource_version());
    Ok(Encoded { bytes, reread: Some(reread) })
}

/// Creates an object, or replaces `old`. An update that changes nothing is not stored.
pub(super) async fn put(
    call: &Call<'_>,
    object: Value,
    encoded: Encoded,
    old: Option<&Value>,
    mut extras: Extras<'_>,
    dry_run: bool,
) -> Result<Stored> {
    if dry_run && extras.is_charged {
        Box::pin(admission::charge(call, &object, old)).await?;
    }
    let mut object = encoded.reread.unwrap_or(object);
    let name = meta(&object).name().get().to_owned();
    match old {
        Some(old) if is_same(&mut object, old) && !has_old_form(call, &name, &encoded.bytes).await? => {
            return Ok(Stored::Written(old.clone()));
        }
        None if dry_run && call.read(&name).await?.is_some() => return Ok(Stored::Changed),
        _ if dry_run => return Ok(Stored::Written(object)),
        _ => {}
    }
    // Removing a finalizer can add an entry to `managedFields`, and must work in a full namespace.
    let is_released =
        |old| is_deleting(old) && meta(&object).finalizers().len() < meta(old).finalizers().len();
    if extras.is_charged && !old.is_some_and(is_released) {
        hooks::check_room(call, &name, encoded.bytes.len())?;
    }
    let expected = old.map(revision_of).transpose()?.flatten().unwrap_or_default();
    let lease = hooks::lease(call).await?;
    let mut value = Bytes::from(encoded.bytes);
    // Other writes change the shared keys all the time, so nothing slow may be repeated when they do.
    let revision = loop {
        let mut write = Write {
            lease,
            others: extras.containers.seen(),
            ..Write::new((call.key(&name), expected), value.clone())
        };
        let mut claim = None;
        if let Some(allocation) = extras.allocation {
            claim = Box::pin(allocation.claim(call.engine, &mut write)).await?;
            if claim.is_none() {
                return Ok(Stored::Outdated);
            }
        }
        let charge =
            if extras.is_charged { Box::pin(admission::charge(call, &object, old)).await? } else { None };
        for (key, revision, value) in charge.iter().flat_map(|charge| &charge.quotas) {
            write.others.push((key.clone(), *revision));
            write.also.push((key.clone(), value.clone()));
        }
        call.note_write();
        let outcome = call.engine.store.commit(write).await;
        drop((claim, charge));
        match outcome {
            Ok(Outcome::Written(revision)) => break revision,
            Ok(Outcome::Changed { .. }) => return Ok(Stored::Changed),
            Ok(Outcome::Outdated) if old.is_some() => {}
            Ok(Outcome::Outdated) => {
                let containers = hooks::check_container(call, &object, Reads::Store).await?;
                if !containers.admit_like(&extras.containers, call)? {
                    return Ok(Stored::Outdated);
                }
                extras.containers = containers;
            }
            // The owners of fields can double an object's size. As in Kubernetes, only an apply insists on them.
            Err(Error::TooLarge { .. })
                if !meta(&object).managed_fields().is_empty() && !call.is_apply.load(Ordering::Relaxed) =>
            {
                meta_mut(&mut object).managed_fields().clear();
                value = Box::pin(encode(call, &object)).await?.bytes.into();
            }
            Err(error) => return Err(error.into()),
        }
    };
    call.engine.survey.note_own_write(call.resource, revision);
    call.engine.readiness.wait_until_applied(call.resource, revision).await;
    meta_mut(&mut object).resource_version().set(&revision.to_string());
    Ok(Stored::Written(object))
}

/// Replaces an object with the server's own change, which needs neither admission nor validation. `None` if another
/// write came first.
pub(super) async fn replace(
    call: &Call<'_>,
    object: Value,
    old: &Value,
    dry_run: bool,
) -> Result<Option<Value>> {
    let encoded = encode(call, &object).await?;
    Ok(match put(call, object, encoded, Some(old), Extras::default(), dry_run).await? {
        Stored::Written(object) => Some(object),
        Stored::Changed | Stored::Outdated => None,
    })
}

/// Removes an object from the store, and returns the revision of the deletion. `None` if another write came first.
pub(super) async fn remove(call: &Call<'_>, old: &Value, dry_run: bool) -> Result<Option<Revision>> {
    hooks::check_removal(call, old)?;
    let expected = revision_of(old)?.unwrap_or_default();
    if dry_run {
        return Ok(Some(expected));
    }
    call.note_write();
    let revision = match call.engine.store.delete_if(call.key(meta(old).name().get()), expected).await {
        Ok(revision) => revision,
        Err(Error::Conflict { .. }) => return Ok(None),
        Err(other) => return Err(Status::from(other)),
    };
    call.engine.readiness.wait_until_applied(call.resource, revision).await;
    release(call, old, None).await;
    hooks::after_removal(call, old).await;
    Ok(Some(revision))
}

/// Whether the stored form is outdated: the object is encrypted with an old key, or is a custom resource that is in
/// another version or lacks new defaults. Such an object is rewritten even by a no-op update, which is how users rotate
/// keys and migrate versions.
async fn has_old_form(call: &Call<'_>, name: &str, new: &[u8]) -> Result<bool> {
    let cipher = call.resource.storage.cipher.as_ref();
    let is_custom = call.resource.definition.is_some();
    if cipher.is_none() && !is_custom {
        return Ok(false);
    }
    let Some(entry) = call.engine.store.get(call.key(name)).await? else { return Ok(false) };
    let has_old_key = cipher.is_some_and(|cipher| !cipher.is_current(&entry.value));
    let old = kube_storage::raw(&entry);
    Ok(has_old_key
        || (is_custom && !codec::has_same_content(call.resource, old, codec::Raw { bytes: new, ..old })?))
}

/// Whether an update changes nothing but the timestamps in `managedFields`.
fn is_same(object: &mut Value, old: &Value) -> bool {
    let owners = meta(object).managed_fields();
    let before = meta(old).managed_fields();
    if owners.json() == before.json() {
        return object == old;
    }
    if !owners.same_but(before, &["time"]) {
        return false;
    }
    let owners = meta_mut(object).managed_fields().take();
    meta_mut(object).managed_fields().copy_from(before);
    let is_same = object == old;
    meta_mut(object).managed_fields().set_json(owners);
    is_same
}
