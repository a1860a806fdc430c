//! Creates objects.

use kube_storage::{Outcome, Revision, Seen};
use serde_json::{Value, json};

use super::{Call, Written, finish, in_time, revision_of, write::transaction};
use crate::{
    admission,
    codec::{self, Body},
    object::{self, name, set, text},
    status::{Named, Result, Status},
};

/// Letters of generated names. There are no vowels, so that names do not spell words.
const LETTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
const GENERATED: usize = 5;
/// Longest prefix of a generated name. Longer prefixes are truncated.
const PREFIX_MAX: usize = 63 - GENERATED;
/// Attempts to find a free name.
const TRIES: usize = 8;

/// Creates an object from what a client has sent.
pub(crate) async fn create(call: &Call<'_>, body: Body) -> Result<Written> {
    let (mut object, warnings) = codec::shape(call.resource, body, call.validation)?;
    place(call, &mut object)?;
    let prefix = text(&object, "metadata.generateName").to_owned();
    if !name(&object).is_empty() || prefix.is_empty() {
        let object = in_time(write_new(call, object, false)).await?;
        return Ok(Written { object, created: true, warnings });
    }
    for attempt in 1.. {
        let mut object = object.clone();
        set(&mut object, "metadata.name", generated(&prefix)?);
        match in_time(write_new(call, object, false)).await {
            Err(status) if status.reason == "AlreadyExists" && attempt < TRIES => {}
            created => return created.map(|object| Written { object, created: true, warnings }),
        }
    }
    unreachable!("the loop returns")
}

/// Returns the key and the value of a new object. The server uses this for its own objects, which skip
/// admission.
pub(crate) fn prepared(call: &Call<'_>, body: Body) -> Result<(String, Vec<u8>)> {
    let (mut object, _) = codec::shape(call.resource, body, call.validation)?;
    place(call, &mut object)?;
    finish::creation(call, &mut object, false)?;
    Ok((call.key(name(&object)), codec::store(call.resource, &object)?))
}

/// Appends random letters to a prefix.
pub(crate) fn generated(prefix: &str) -> Result<String> {
    let end = prefix
        .char_indices()
        .map(|(at, letter)| at + letter.len_utf8())
        .take_while(|end| *end <= PREFIX_MAX)
        .last();
    let letters =
        finish::random::<GENERATED>()?.map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()]));
    Ok(prefix[..end.unwrap_or_default()].to_owned() + &String::from_iter(letters))
}

/// Sets the namespace of the object to that of the request.
pub(super) fn place(call: &Call<'_>, object: &mut Value) -> Result<()> {
    let (given, wanted) = (object::namespace(object), call.namespace());
    if !given.is_empty() && given != wanted {
        let why = "the namespace of the provided object does not match the namespace sent on the request";
        return Err(Status::bad_request(why));
    }
    if call.resource.namespaced {
        if wanted.is_empty() {
            return Err(Status::bad_request("an empty namespace may not be set during creation"));
        }
        set(object, "metadata.namespace", wanted);
    }
    Ok(())
}

/// Stores a new object that has its name and namespace. `applied` is true if its managed fields are already up to date.
pub(super) async fn write_new(call: &Call<'_>, mut object: Value, applied: bool) -> Result<Value> {
    let has_revision = revision_of(&object)?.is_some();
    namespace_is_open(call, name(&object), false).await?;
    admission::mutate(call, &mut object, None).await?;
    place(call, &mut object)?;
    // The first attempt uses the cache, which is nearly always current. Later attempts read from the store.
    for asks in std::iter::once(false).chain([true; TRIES]) {
        let mut object = object.clone();
        let mut others = Vec::new();
        others.extend(namespace_is_open(call, name(&object), asks).await?);
        others.extend(definition_is_open(call, name(&object), asks).await?);
        let gift = call.shared.addresses.give(call, &mut object, None).await?;
        finish::creation(call, &mut object, applied)?;
        // Encoding can call a conversion webhook. It happens before the lock of a quota is taken, which must
        // not be held during the call.
        let value = if call.dry_run { Vec::new() } else { call.encode(&object).await? };
        let charged = admission::validate(call, &object, None).await?;
        if call.resource.plural == "customresourcedefinitions" {
            call.shared.names_are_free(&object)?;
        }
        if call.dry_run {
            return match call.read(name(&object)).await? {
                Some(_) => Err(Status::already_exists(call.named(), name(&object))),
                None => Ok(object),
            };
        }
        if has_revision {
            let message = "resourceVersion should not be set on objects to be created".to_owned();
            return Err(Status { code: 500, reason: "", message, details: None });
        }
        let seen = (call.key(name(&object)), Revision(0));
        let mut write = transaction(seen, value, call.lease().await?, gift.as_ref(), charged.as_ref());
        write.others.extend(others);
        match call.shared.store.commit(write).await? {
            Outcome::Written(revision) => {
                call.shared.wait_for_force(call.resource, revision).await;
                set(&mut object, "metadata.resourceVersion", revision.to_string());
                return Ok(object);
            }
            Outcome::Changed { .. } => return Err(Status::already_exists(call.named(), name(&object))),
            Outcome::Outdated => {}
        }
    }
    Err(Status::unavailable("the objects that this one depends on keep changing: try again"))
}

/// Refuses to create objects in a namespace that does not exist or is being deleted. Returns the key and revision of the
/// namespace, which must be unchanged when the object is written.
async fn namespace_is_open(call: &Call<'_>, name: &str, asks: bool) -> Result<Option<Seen>> {
    let namespace = call.namespace();
    if namespace.is_empty() {
        return Ok(None);
    }
    let catalog = call.shared.catalog();
    let namespaces = catalog.resource("", "v1", "namespaces").ok_or_else(Status::unknown_path)?;
    let key = call.shared.store.key(&namespaces.storage, "", namespace);
    let known = if asks { None } else { call.shared.store.cache.any().get(&key).cloned() };
    let entry = match known {
        Some(entry) => entry,
        None => {
            let found = call.shared.store.get(&key).await?;
            found.ok_or_else(|| Status::not_found(Named { group: "", kind: "namespaces" }, namespace))?
        }
    };
    let state = codec::glance(namespaces, &entry.value, entry.mod_revision.0, &["metadata", "status"])?;
    if !object::is_deleting(&state) && text(&state, "status.phase") != "Terminating" {
        return Ok(Some((key, entry.mod_revision)));
    }
    let why = format!("unable to create new content in namespace {namespace} because it is being terminated");
    let mut refusal = Status::forbidden(call.named(), name, &why);
    if let Some(details) = &mut refusal.details {
        details.causes = vec![crate::status::Cause {
            reason: "NamespaceTerminating",
            field: "metadata.namespace".to_owned(),
            message: format!("namespace {namespace} is being terminated"),
        }];
    }
    Err(refusal)
}

/// Like [`namespace_is_open`], for the definition of a custom resource: no object may outlive its definition.
async fn definition_is_open(call: &Call<'_>, object: &str, asks: bool) -> Result<Option<Seen>> {
    let Some((name, revision)) = &call.resource.definition else { return Ok(None) };
    let why = "create not allowed while custom resource definition is terminating";
    let refusal = || Status::forbidden(call.named(), object, why);
    if !call.resource.verbs.contains(&"create") {
        return Err(refusal());
    }
    let catalog = call.shared.catalog();
    let definitions = catalog
        .resource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
        .ok_or_else(Status::unknown_path)?;
    let key = call.shared.store.key(&definitions.storage, "", name);
    if !asks {
        return Ok(Some((key, Revision(*revision))));
    }
    let entry = call.shared.store.get(&key).await?.ok_or_else(Status::unknown_path)?;
    if object::is_deleting(&codec::glance(definitions, &entry.value, entry.mod_revision.0, &["metadata"])?) {
        return Err(refusal());
    }
    Ok(Some((key, entry.mod_revision)))
}

/// The response to a write that returns no object.
pub(super) fn success() -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201})
}
