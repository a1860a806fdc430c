//! Updates of existing objects.

use kube_storage::{Error, Outcome};
use serde_json::Value;

use super::{
    Call, Written,
    addresses::release,
    create::{place, write_new},
    finish, in_time, revision_of, scale,
    write::transaction,
};
use crate::{
    admission,
    auth::authorize,
    codec::{self, Body},
    object::{is_deleting, list, name, number, set, text},
    request::Target,
    status::{Cause, Result, Status},
};

/// Attempts at a change, if other writes conflict with it.
const TRIES: usize = 50;

/// Replaces an object, or a part of it through a subresource (`PUT`).
pub(crate) async fn update(call: &Call<'_>, body: Body) -> Result<Written> {
    if call.target.subresource == "scale" {
        return scale::update(call, body).await;
    }
    let (mut object, warnings) = codec::shape(call.resource, body, call.validation)?;
    place(call, &mut object)?;
    let given = name(&object);
    if given.is_empty() {
        set(&mut object, "metadata.name", call.target.name.as_str());
    } else if given != call.target.name {
        let why = format!(
            "the name of the object ({given}) does not match the name on the URL ({})",
            call.target.name
        );
        return Err(Status::bad_request(why));
    }
    let conditional = revision_of(&object)?.is_some();
    let rules = kube_validation::Rules::of(call.resource);
    let make = |old: Option<&Value>| match old {
        Some(_) if rules.conditional && !conditional => Err(without_revision(call)),
        _ => Ok(object.clone()),
    };
    // A write of a subresource does not create the object.
    let upsert = rules.upsert && call.target.subresource.is_empty();
    let change = Change { upsert, conditional, applied: false };
    let (object, created) = change.make(call, &make).await?;
    Ok(Written { object, created, warnings })
}

fn without_revision(call: &Call<'_>) -> Status {
    let cause = Cause {
        reason: "FieldValueInvalid",
        field: "metadata.resourceVersion".to_owned(),
        message: "Invalid value: 0: must be specified for an update".to_owned(),
    };
    Status::invalid(call.named(), &call.target.name, vec![cause])
}

/// How an object is changed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    /// Create the object if it does not exist.
    pub(super) upsert: bool,
    /// The client has specified the revision that it changes. A conflict is then an error; otherwise the
    /// change is repeated.
    pub(super) conditional: bool,
    /// The managed fields are already up to date.
    pub(super) applied: bool,
}

impl Change {
    /// Computes the new state from the old one with `new`, and stores it. The second value says whether the
    /// object was created.
    pub(super) async fn make(
        self,
        call: &Call<'_>,
        new: &dyn Fn(Option<&Value>) -> Result<Value>,
    ) -> Result<(Value, bool)> {
        in_time(self.repeat(call, new)).await
    }

    async fn repeat(
        self,
        call: &Call<'_>,
        new: &dyn Fn(Option<&Value>) -> Result<Value>,
    ) -> Result<(Value, bool)> {
        for _ in 0..TRIES {
            let Some(old) = call.read(&call.target.name).await? else {
                if !self.upsert {
                    return Err(call.not_found());
                }
                let mut object = new(None)?;
                if revision_of(&object)?.is_some() {
                    return Err(call.not_found());
                }
                let uid = text(&object, "metadata.uid");
                if !uid.is_empty() {
                    // The client means an object that has been deleted. It must not come back.
                    let why = format!(
                        "uid mismatch: the provided object specified uid {uid}, and no existing object was found"
                    );
                    return Err(Status::conflict(call.named(), &call.target.name, &why));
                }
                place(call, &mut object)?;
                // The right to update does not include the right to create.
                let creation = Target { verb: "create".into(), ..call.target.clone() };
                authorize(call.shared, call.user, &creation)?;
                match write_new(call, object, self.applied).await {
                    // Another request has created the object since the read.
                    Err(status) if status.reason == "AlreadyExists" => continue,
                    created => return created.map(|object| (object, true)),
                }
            };
            if let Some(written) = self.write(call, &old, new(Some(&old))?).await? {
                return Ok((written, false));
            }
        }
        Err(Status::stale(call.named(), &call.target.name))
    }

    /// Returns `None` if another write came first. The change then has to be repeated.
    async fn write(self, call: &Call<'_>, old: &Value, mut object: Value) -> Result<Option<Value>> {
        let uid = text(&object, "metadata.uid");
        if !uid.is_empty() && uid != text(old, "metadata.uid") {
            let why = format!(
                "Precondition failed: UID in precondition: {uid}, UID in object meta: {}",
                text(old, "metadata.uid")
            );
            return Err(Status::conflict(call.named(), &call.target.name, &why));
        }
        let now = revision_of(old)?.unwrap_or_default();
        if revision_of(&object)?.is_some_and(|revision| revision != now) {
            return Err(Status::stale(call.named(), &call.target.name));
        }
        admission::mutate(call, &mut object, Some(old)).await?;
        place(call, &mut object)?;
        let gift = call.shared.addresses.give(call, &mut object, Some(old)).await?;
        finish::update(call, &mut object, old, self.applied)?;
        let ends = is_deleting(old)
            && list(&object, "metadata.finalizers").is_empty()
            && !call.has_content(&object)
            && number(old, "metadata.deletionGracePeriodSeconds").unwrap_or_default() == 0;
        let is_same = !ends && finish::is_same(&object, old) && !call.has_old_form()?;
        // Encoding can call a conversion webhook. It happens before the lock of a quota is taken, which must
        // not be held during the call.
        let value = match ends || is_same || call.dry_run {
            true => Vec::new(),
            false => call.encode(&object).await?,
        };
        let charged = admission::validate(call, &object, Some(old)).await?;
        if is_same {
            return Ok(Some(old.clone()));
        }
        if call.dry_run {
            set(&mut object, "metadata.resourceVersion", now.to_string());
            return Ok(Some(object));
        }
        let (store, key) = (&call.shared.store, call.key(&call.target.name));
        let outcome = if ends {
            match store.delete_if(key, now).await {
                Ok(revision) => Outcome::Written(revision),
                Err(Error::Conflict { current }) => Outcome::Changed { exists: current.is_some() },
                Err(other) => return Err(other.into()),
            }
        } else {
            // A put without a lease would remove the old one, and the event would never expire.
            let lease = call.lease().await?;
            store.commit(transaction((key, now), value, lease, gift.as_ref(), charged.as_ref())).await?
        };
        match outcome {
            Outcome::Written(revision) => {
                call.shared.wait_for_force(call.resource, revision).await;
                release(call, old, Some(&object).filter(|_| !ends), revision).await;
                set(&mut object, "metadata.resourceVersion", revision.to_string());
                Ok(Some(object))
            }
            // Another service has allocated the same address or port, or another write was charged to the quota.
            Outcome::Outdated => Ok(None),
            Outcome::Changed { .. } if !self.conditional => Ok(None),
            Outcome::Changed { exists: false } => Err(call.not_found()),
            Outcome::Changed { exists: true } => Err(Status::stale(call.named(), &call.target.name)),
        }
    }
}
