//! Creates objects.

use std::pin::pin;

use kube_json::Value;
use kube_model::{
    codec::{self, Body},
    object::{is_deleting, meta, meta_mut},
    status::{Result, Status},
};

use super::{
    Call, Written,
    commit::{Reads, Stored},
    generated, in_time, options,
    owners::Owners,
    pipeline, revision_of, subresources,
};

/// Maximum number of generated names that are tried.
const NAMES_MAX: usize = 16;

/// Creates an object from what a client has sent.
pub(crate) async fn create(call: &Call<'_>, body: Body) -> Result<Written> {
    options::check(call.query, "CreateOptions", Vec::new())?;
    let mut object = pipeline::decode(call, body, None)?;
    let is_stored = call.is_stored() && call.target.subresource.is_empty();
    // For a subresource, the UID refers to the parent object.
    if call.target.subresource.is_empty() {
        pipeline::clear_system_fields(&mut object);
    }
    Owners::of(call)?.manager().update(None, &mut object).await;
    let object = if is_stored {
        in_time(pin!(insert(call, object))).await?
    } else {
        in_time(Box::pin(subresources::answer(call, object))).await?
    };
    Ok(Written::created(object))
}

/// Stores a new object whose field owners are already set.
pub(super) async fn insert(call: &Call<'_>, mut object: Value) -> Result<Value> {
    let strategy = call.strategy()?;
    pipeline::mutate(call, &strategy, &mut object, None).await?;
    let prefix = meta(&object).generate_name().opt().filter(|_| meta(&object).name().is_empty());
    let mut reads = Reads::Cache;
    let mut names = 1;
    loop {
        let mut attempt = object.clone();
        if let Some(prefix) = prefix {
            meta_mut(&mut attempt).name().set(&generated(prefix)?);
            // A default can depend on the name.
            strategy.default(&mut attempt);
        }
        let name = meta(&attempt).name().get().to_owned();
        if !call.dry_run && revision_of(&attempt).is_ok_and(|revision| revision.is_some()) {
            pipeline::complete(call, &strategy, &mut attempt, None)?;
            // In Kubernetes this error comes from the store, so any other error takes precedence.
            Box::pin(super::admission::validate(call, &attempt, None)).await?;
            Box::pin(super::admission::charge(call, &attempt, None)).await?;
            return Err(Status::unclassified("resourceVersion should not be set on objects to be created"));
        }
        match pipeline::store(call, &strategy, attempt, None, reads).await? {
            Stored::Written(object) => return Ok(object),
            Stored::Changed if prefix.is_some() && names < NAMES_MAX => names += 1,
            Stored::Changed => return Err(already_exists(call, &name).await),
            // Another server has taken the address, or the labels of the namespace have changed. That is no error for
            // the client, so only the timeout ends these attempts.
            Stored::Outdated => reads = Reads::Store,
        }
    }
}

async fn already_exists(call: &Call<'_>, name: &str) -> Status {
    let mut status = Status::already_exists(call.named(), name);
    if call.read(name).await.is_ok_and(|found| found.is_some_and(|found| is_deleting(&found))) {
        status.message.insert_str(0, "object is being deleted: ");
    }
    status
}

/// Returns the key and the value of a new object. The server uses this for its own objects, which skip admission.
pub(crate) fn prepared(call: &Call<'_>, body: Body) -> Result<(String, Vec<u8>)> {
    let mut object = pipeline::decode(call, body, None)?;
    Owners::of(call)?.manager().create(&mut object);
    pipeline::complete(call, &call.strategy()?, &mut object, None)?;
    let key = call.key(meta(&object).name().get());
    codec::store(call.resource, &key, &object).map(|bytes| (key, bytes))
}
