//! Deletes an object that cannot be read, with the option `ignoreStoreReadErrorWithClusterBreakingPotential`.
//!
//! Its finalizers and owners are unknown, and admission could not be shown the object, so all of them are skipped. This
//! is how an administrator removes an unreadable policy, which refuses all other writes.

use kube_access::authorization::Decision;
use kube_model::{
    request::{Target, Verb},
    status::{Result, Status},
};
use kube_storage::Error;
use telemetry::log;

use crate::engine::{Call, Deletion};

/// The permission that is needed in addition to `delete`.
const VERB: &str = "unsafe-delete-ignore-read-errors";
const ANNOTATION: &str = "apiserver.k8s.io/unsafe-delete-ignore-read-error";

pub(super) async fn remove(call: &Call<'_>, deletion: &Deletion) -> Result<()> {
    let name = &call.target.name;
    call.record.inspect(|record| record.annotate(ANNOTATION, ""));
    let target = Target { verb: Verb::Other(VERB.to_owned()), ..call.target.clone() };
    let decision = call.engine.access.authorizers.decide(call.user, &target);
    if !matches!(decision, Decision::Allow(_)) {
        let why = format!("not permitted to do {VERB:?}, reason: {}", decision.reason());
        return Err(Status::forbidden(call.named(), name, &why));
    }
    let key = call.checked_key(name).ok_or_else(|| call.not_found())?;
    loop {
        let entry = call.engine.store.get(&key).await?.ok_or_else(|| call.not_found())?;
        if call.load(&entry).is_ok() {
            let why = "unsafe deletion is not allowed because the object is decodable from storage";
            return Err(Status::conflict(call.named(), name, why));
        }
        if deletion.is_dry_run() {
            return Ok(());
        }
        match call.engine.store.delete_if(&key, entry.mod_revision).await {
            Ok(revision) => {
                log!(Warn, "deleted an object that cannot be read", "key" => key.as_str(), "user" => call.user.name.as_str());
                call.engine.readiness.wait_until_applied(call.resource, revision).await;
                return Ok(());
            }
            Err(Error::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
