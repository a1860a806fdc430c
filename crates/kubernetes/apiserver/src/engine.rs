//! The operations on all resources, implemented once. The tables in `data` and the rules in `kinds` describe
//! how resources differ.

mod addresses;
mod create;
mod delete;
mod eviction;
mod finish;
mod list;
mod patch;
mod reviews;
mod scale;
mod subresources;
mod update;
mod watch;
mod write;

use std::{
    future::Future,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use kube_storage::{Entry, LeaseId, Revision};
use serde_json::Value;
use tokio::time::timeout;

use crate::{
    auth::User,
    catalog::{Encoding, Resource},
    codec::{self, Validation},
    converters,
    fields::Applied,
    query::Query,
    request::Target,
    shared::Shared,
    status::{Named, Result, Status},
};

pub(crate) use addresses::Addresses;
pub(crate) use create::{create, generated, prepared};
pub(crate) use delete::{Deletion, FOREGROUND, ORPHAN, delete, delete_collection};
pub(crate) use finish::new_uid;
pub(crate) use kube_model::{fields::with_node, user::user_info};
pub(crate) use list::{Listed, get, list};
pub(crate) use patch::{PatchKind, patch};
pub(crate) use reviews::review;
pub(crate) use scale::scale_of;
pub(crate) use subresources::{ask_node, create_below, get_below, is_of_node};
pub(crate) use update::update;
pub(crate) use watch::{Watching, watch};

/// Longest name of a field manager, in characters. Longer names are truncated.
const MANAGER_MAX: usize = 128;
/// Time limit for a write with all its attempts, as in Kubernetes.
const WRITE_TIME: Duration = Duration::from_secs(60);

/// A request for a resource.
pub(crate) struct Call<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) resource: &'a Resource,
    pub(crate) target: &'a Target,
    pub(crate) query: &'a Query,
    pub(crate) user: &'a User,
    /// The request is answered as usual, but nothing is stored.
    pub(crate) dry_run: bool,
    pub(crate) validation: Validation,
    /// The field manager that the write is attributed to.
    pub(crate) manager: String,
    /// Warnings of admission plugins and webhooks for the client.
    warnings: Mutex<Vec<String>>,
}

/// The result of a write.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) object: Value,
    /// Whether the write created the object.
    pub(crate) created: bool,
    pub(crate) warnings: Vec<String>,
}

impl<'a> Call<'a> {
    /// # Errors
    /// `BadRequest` for invalid parameters.
    pub(crate) fn new(
        shared: &'a Shared,
        resource: &'a Resource,
        target: &'a Target,
        query: &'a Query,
        user: &'a User,
        agent: &str,
    ) -> Result<Call<'a>> {
        let validation = match query.get("fieldValidation") {
            None | Some("Warn") => Validation::Warn,
            Some("Strict") => Validation::Strict,
            Some("Ignore") => Validation::Ignore,
            Some(other) => {
                return Err(Status::bad_request(format!(
                    "invalid fieldValidation {other:?}: take Ignore, Warn or Strict"
                )));
            }
        };
        let dry_run = is_dry_run(query.all("dryRun"))?;
        let manager =
            query.get("fieldManager").unwrap_or_else(|| agent.split('/').next().unwrap_or_default());
        let manager = manager.chars().filter(|letter| !letter.is_control()).take(MANAGER_MAX).collect();
        let warnings = Mutex::default();
        Ok(Call { shared, resource, target, query, user, dry_run, validation, manager, warnings })
    }

    /// Adds a warning to the response.
    pub(crate) fn warn(&self, warning: &str) {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).push(warning.to_owned());
    }

    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut *self.warnings.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The namespace of the objects; empty for cluster-scoped resources.
    pub(crate) fn namespace(&self) -> &str {
        if self.resource.namespaced { &self.target.namespace } else { "" }
    }

    pub(crate) fn named(&self) -> Named<'_> {
        self.resource.named()
    }

    pub(crate) fn not_found(&self) -> Status {
        Status::not_found(self.named(), &self.target.name)
    }

    fn key(&self, name: &str) -> String {
        self.shared.store.key(&self.resource.storage, self.namespace(), name)
    }

    /// The current state of an object.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<Value>> {
        // A name in a path can contain an escaped slash, which would lead to the key of another object.
        if name.is_empty() || name.contains('/') || self.namespace().contains('/') {
            return Ok(None);
        }
        let Some(entry) = self.shared.store.get(self.key(name)).await? else { return Ok(None) };
        let mut object = self.load(&entry)?;
        converters::bring(self.shared, self.resource, std::slice::from_mut(&mut object)).await?;
        Ok(Some(object))
    }

    /// Whether the object is stored in another version, or encrypted with another key, than new objects. Such an
    /// object is rewritten even if an update changes nothing: users migrate versions and rotate keys this way.
    fn has_old_form(&self) -> Result<bool> {
        let state = self.shared.store.cache.any();
        // An object that the cache does not have yet is new.
        let Some(entry) = state.get(self.key(&self.target.name)) else { return Ok(false) };
        let cipher = self.resource.storage.cipher.as_ref();
        let has_old_cipher = cipher.is_some_and(|cipher| !cipher.is_current(&entry.value));
        Ok(has_old_cipher || codec::has_old_version(self.resource, &entry.value)?)
    }

    pub(crate) fn load(&self, entry: &Entry) -> Result<Value> {
        codec::load(self.resource, &entry.value, entry.mod_revision.0)
    }

    /// The entry of `managedFields` for this write.
    fn writer<'b>(&'b self, api_version: &'b str, time: &'b str) -> Applied<'b> {
        let subresource = match self.target.subresource.as_str() {
            "status" | "scale" => &self.target.subresource,
            _ => "",
        };
        Applied { manager: &self.manager, api_version, subresource, time }
    }

    pub(crate) fn is_of_namespaces(&self) -> bool {
        self.resource.group.is_empty() && self.resource.plural == "namespaces"
    }

    /// Whether the object is a namespace that still has finalizers in its spec. Other kinds have no such
    /// finalizers.
    fn has_content(&self, object: &Value) -> bool {
        self.is_of_namespaces() && !crate::object::list(object, "spec.finalizers").is_empty()
    }

    /// The lease that the object is stored with. Only events have one.
    async fn lease(&self) -> Result<Option<LeaseId>> {
        let is_event = self.resource.storage.path == "events";
        Ok(if is_event {
            Some(self.shared.store.shared_lease(self.shared.settings.event_ttl).await?)
        } else {
            None
        })
    }

    /// The stored form of an object.
    async fn encode(&self, object: &Value) -> Result<Vec<u8>> {
        codec::store(self.resource, &*converters::stored(self.shared, self.resource, object).await?)
    }

    fn is_stored(&self) -> bool {
        self.resource.storage.encoding != Encoding::Nowhere
    }
}

/// Limits the time of a write. Each of its attempts can wait for several webhooks.
async fn in_time<T>(write: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(WRITE_TIME, write).await.unwrap_or_else(|_| Err(Status::timeout()))
}

/// # Errors
/// `BadRequest` for any value other than `All`.
pub(crate) fn is_dry_run<'a>(mut words: impl Iterator<Item = &'a str>) -> Result<bool> {
    words.try_fold(false, |_, word| match word {
        "All" => Ok(true),
        other => Err(Status::bad_request(format!("Invalid value: {other:?}: supported values: \"All\""))),
    })
}

/// The resource version in an object that a client sent.
fn revision_of(object: &Value) -> Result<Option<Revision>> {
    match crate::object::text(object, "metadata.resourceVersion") {
        "" | "0" => Ok(None),
        text => text.parse().map(|number| Some(Revision(number))).map_err(|_| {
            Status::bad_request(format!("resourceVersion: Invalid value: {text:?}: it is not a number"))
        }),
    }
}
