//! Updates objects: reads the stored object, computes the new state from it, and retries if another write came first.

use std::{
    pin::pin,
    sync::{Mutex, atomic::Ordering},
};

use kube_json::Value;
use kube_model::{
    codec::Body,
    object::{check_depth, is_deleting, meta, meta_mut},
    request::{Target, Verb},
    status::{Cause, Result, Status},
};
use kube_storage::{Entry, Likely};

use super::{
    Call, Written, apply,
    commit::{Reads, Stored},
    create::insert,
    in_time, options,
    owners::Owners,
    patch::{self, Patch},
    pipeline, revision_of, scale,
};

/// Maximum number of attempts to create the object. Their number needs a limit, because a webhook can claim each time
/// that the object exists.
const CREATIONS_MAX: usize = 50;

/// The change that a client requests.
pub(super) enum Change {
    /// This decoded object replaces the stored one.
    Replace(Value),
    Patch(Patch),
    /// Server-side apply of this configuration.
    Apply(Value),
}

/// Replaces an object, or a part of it through a subresource (`PUT`).
/// `again` reads the body once more.
pub(crate) async fn update(
    call: &Call<'_>,
    body: Body,
    again: impl FnOnce() -> Result<Body>,
) -> Result<Written> {
    options::check(call.query, "UpdateOptions", Vec::new())?;
    let object = match pipeline::decode(call, body, None) {
        // Malformed parts are tolerated if the stored custom resource has them too.
        Err(_) if call.resource.definition.is_some() => {
            pipeline::decode(call, again()?, call.read(&call.target.name).await?.as_ref())?
        }
        decoded => decoded?,
    };
    pipeline::check_name(call, &object)?;
    Change::Replace(object).make(call).await
}

impl Change {
    pub(super) async fn make(self, call: &Call<'_>) -> Result<Written> {
        call.is_apply.store(matches!(self, Change::Apply(_)), Ordering::Relaxed);
        in_time(pin!(async {
            if let Some(written) = self.attempt_from_cache(call).await? {
                return Ok(written);
            }
            // A conflict with another update is no error for a client that names no version, so only the timeout ends
            // those attempts.
            let mut creations = 0;
            while creations < CREATIONS_MAX {
                let old = call.read(&call.target.name).await?;
                creations += usize::from(old.is_none());
                if let Some(written) = self.attempt(call, old).await? {
                    return Ok(written);
                }
            }
            Err(Status::stale(call.named(), &call.target.name))
        }))
        .await
    }

    /// Avoids reading the store: the transaction checks that the cache is right. Returns `None` if it is not, or if the
    /// cache is of no use for this change. As after any lost race, admission then sees the request once more.
    async fn attempt_from_cache(&self, call: &Call<'_>) -> Result<Option<Written>> {
        let Some(key) = call.checked_key(&call.target.name) else { return Ok(None) };
        let may_create = matches!(self, Change::Apply(_)) && call.target.subresource.is_empty();
        let (old, expected) = match call.engine.store.likely(&key) {
            Likely::Present(entry) => match self.load_cached(call, &entry)? {
                Some(old) => (Some(old), Some(entry.mod_revision)),
                None => return Ok(None),
            },
            Likely::Absent if may_create => (None, None),
            Likely::Absent | Likely::Unknown => return Ok(None),
        };
        let warnings = call.warnings().clone();
        let result = self.attempt(call, old).await;
        let stands = match &result {
            Ok(Some(written)) if expected.is_none() || revision_of(&written.object)? != expected => true,
            Ok(None) => false,
            Err(_) if call.needs_worker() => true,
            // The write may have happened.
            Err(status) if status.code >= 500 && call.has_written.load(Ordering::Relaxed) => true,
            // After a refusal, a dry run or a no-op update, no transaction has checked the cache. What is refused as a
            // creation may be valid and allowed as an update.
            _ => call.engine.store.get(key).await?.map(|entry| entry.mod_revision) == expected,
        };
        if !stands {
            *call.warnings() = warnings;
            return Ok(None);
        }
        result
    }

    /// Decodes a cached object. Returns `None` if the change should begin with a read instead.
    fn load_cached(&self, call: &Call<'_>, entry: &Entry) -> Result<Option<Value>> {
        let cached = Some(entry.mod_revision);
        let replaces_other =
            matches!(self, Change::Replace(object) if revision_of(object).ok().flatten() != cached);
        if replaces_other || call.resource.converter.is_some() {
            return Ok(None);
        }
        match call.load_charged(entry) {
            // An update can remove an object that is being deleted, and the result then has no new revision.
            Ok(old) if !is_deleting(&old) => Ok(Some(old)),
            Err(status) if status.code == 429 => Err(status),
            _ => Ok(None),
        }
    }

    /// Updates `old`, or creates the object if there is none. Returns `None` if another write came first.
    async fn attempt(&self, call: &Call<'_>, old: Option<Value>) -> Result<Option<Written>> {
        Ok(match old {
            Some(old) => Box::pin(self.update(call, old)).await?.map(Written::changed),
            None => Box::pin(self.upsert(call)).await?.map(Written::created),
        })
    }

    /// The object that the client asks for, with its defaults and owners. For `scale`, both objects are a `Scale`.
    pub(super) async fn propose(&self, call: &Call<'_>, old: Option<&Value>) -> Result<Value> {
        let owners = Owners::of(call)?;
        let mut object = match self {
            Change::Apply(config) => apply::applied(call, &owners.manager(), old, config).await?,
            Change::Patch(patch) => patch::patched(call, old.ok_or_else(|| call.not_found())?, patch)?,
            Change::Replace(object) => {
                check_precondition(
                    call,
                    "UID",
                    meta(object).uid().get(),
                    old.map_or("", |old| meta(old).uid().get()),
                )?;
                object.clone()
            }
        };
        pipeline::set_namespace(call, &mut object)?;
        pipeline::check_name(call, &object)?;
        if matches!(self, Change::Patch(_)) {
            call.charge(&object)?;
        }
        if !matches!(self, Change::Apply(_)) {
            owners.manager().update(old, &mut object).await;
        }
        Ok(object)
    }

    /// Returns `None` if another write came first.
    async fn update(&self, call: &Call<'_>, mut old: Value) -> Result<Option<Value>> {
        // Another program may have stored an object that is too deep for the steps of a write.
        check_depth(&old).map_err(Status::bad_request)?;
        let scaled = scale::paths(call);
        let strategy = if scaled.is_some() { call.strategy_of("")? } else { call.strategy()? };
        // An earlier release may have had fewer defaults. New defaults must not look like changes by the client.
        strategy.default(&mut old);
        let mut object = match scaled {
            Some(paths) => scale::propose(call, paths, self, &old).await?,
            None => self.propose(call, Some(&old)).await?,
        };
        pipeline::mutate(call, &strategy, &mut object, Some(&old)).await?;
        match revision_of(&object)? {
            None if strategy.rules().conditional => return Err(without_revision(call)),
            Some(revision) if Some(revision) != revision_of(&old)? => {
                return Err(Status::stale(call.named(), &call.target.name));
            }
            _ => meta_mut(&mut object).resource_version().copy_from(meta(&old).resource_version()),
        }
        Ok(match pipeline::store(call, &strategy, object, Some(&old), Reads::Store).await? {
            Stored::Written(object) => {
                Some(scaled.map(|paths| scale::scale_of(paths, &object)).unwrap_or(object))
            }
            Stored::Changed | Stored::Outdated => None,
        })
    }

    /// Creates the object, if this type of change may create objects. Returns `None` if another request has created it
    /// since the read.
    async fn upsert(&self, call: &Call<'_>) -> Result<Option<Value>> {
        let rules = call.strategy_of("")?.rules();
        let creates = match (self, call.target.subresource.as_str()) {
            (Change::Apply(_), "") => true,
            (Change::Apply(_), "status") if rules.status_creates => true,
            // A kind that can be created by an update can also be created by a status update.
            (Change::Replace(_) | Change::Apply(_), "" | "status") => rules.upsert,
            _ => false,
        };
        if !creates {
            return Err(call.not_found());
        }
        let mut object = self.propose(call, None).await?;
        if let Some(uid) = meta(&object).uid().opt() {
            // The client refers to an object that has been deleted. It must not be recreated.
            let why = format!(
                "uid mismatch: the provided object specified uid {uid}, and no existing object was found"
            );
            return Err(Status::conflict(call.named(), &call.target.name, &why));
        }
        pipeline::clear_system_fields(&mut object);
        if !call.dry_run {
            meta_mut(&mut object).resource_version().clear();
        }
        let whole = Target { subresource: String::new(), ..call.target.clone() };
        let creation = Call {
            target: &whole,
            manager: call.manager.clone(),
            warnings: Mutex::default(),
            has_written: false.into(),
            is_apply: matches!(self, Change::Apply(_)).into(),
            open_namespace: call.open_namespace.clone(),
            ..*call
        };
        let is_status = !call.target.subresource.is_empty();
        if is_status {
            // Kubernetes fills in no addresses or ports on this path, so a service must be valid without them.
            pipeline::complete(&creation, &creation.strategy()?, &mut object.clone(), None)?;
            // The insertion warns again.
            creation.take_warnings();
        }
        // Permission to update does not include permission to create.
        let authorizers = &call.engine.access.authorizers;
        authorizers.authorize(call.user, &Target { verb: Verb::Create, ..call.target.clone() })?;
        if is_status {
            authorizers.authorize(call.user, &Target { verb: Verb::Create, ..whole.clone() })?;
        }
        let inserted = insert(&creation, object).await;
        creation.take_warnings().iter().for_each(|warning| call.warn(warning));
        call.has_written.fetch_or(creation.has_written.into_inner(), Ordering::Relaxed);
        match inserted {
            Err(status) if status.is_already_exists() => Ok(None),
            created => created.map(Some),
        }
    }
}

/// Checks that the `UID` or `ResourceVersion` that a client has sent, if any, matches the stored object.
pub(super) fn check_precondition(call: &Call<'_>, what: &str, sent: &str, stored: &str) -> Result<()> {
    if sent.is_empty() || sent == stored {
        return Ok(());
    }
    let why = format!(
        "StorageError: invalid object, Code: 4, Key: {}, ResourceVersion: 0, AdditionalErrorMsg: Precondition failed: {what} in precondition: {sent}, {what} in object meta: {stored}",
        call.key(&call.target.name)
    );
    Err(Status::conflict(call.named(), &call.target.name, &why))
}

fn without_revision(call: &Call<'_>) -> Status {
    let cause = Cause::invalid("metadata.resourceVersion", &0.into(), "must be specified for an update");
    Status::invalid(call.named(), &call.target.name, vec![cause])
}
