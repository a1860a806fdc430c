//! Calls the webhooks of `MutatingWebhookConfiguration` and `ValidatingWebhookConfiguration`.

use std::{sync::Arc, time::Duration};

use serde_json::Value;
use telemetry::log;

use super::{
    Asked, Derived, GROUP,
    conditions::{Conditions, Facts},
    matching::Matcher,
    review::{Verdict, denial, question, verdict},
    rounds::Rounds,
    seen::Seen,
};
use crate::{
    engine::new_uid,
    object::{list, number, text},
    outbound::{self, Address},
    patches::json_patch,
    shared::Shared,
    status::{Result, Status},
};

/// Default timeout of a webhook, in seconds.
const TIME: i64 = 10;

/// A webhook of a configuration.
#[derive(Clone, Debug)]
pub(super) struct Hook {
    name: String,
    address: Address,
    matcher: Matcher,
    conditions: Conditions,
    /// Whether the write continues if the webhook cannot be called.
    is_optional: bool,
    time: Duration,
    review: Option<&'static str>,
    has_side_effects: bool,
    /// Whether the webhook is called again if the object has been changed after its first call.
    again: bool,
}

/// All webhooks, in the order in which they are called.
#[derive(Debug)]
pub(crate) struct Hooks {
    mutating: Derived<Vec<Hook>>,
    validating: Derived<Vec<Hook>>,
}

impl Default for Hooks {
    fn default() -> Hooks {
        Hooks {
            mutating: Derived::new(GROUP, "mutatingwebhookconfigurations"),
            validating: Derived::new(GROUP, "validatingwebhookconfigurations"),
        }
    }
}

fn hooks(configurations: Vec<Value>) -> Vec<Hook> {
    configurations.iter().flat_map(|configuration| list(configuration, "webhooks")).map(Hook::read).collect()
}

/// Why a webhook has not allowed the write.
enum Failure {
    /// The webhook cannot be called, or its response is invalid.
    Call(String),
    Other(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        Failure::Other(status)
    }
}

impl Hook {
    fn read(hook: &Value) -> Hook {
        let seconds = number(hook, "timeoutSeconds").unwrap_or(TIME).clamp(1, 30);
        Hook {
            name: text(hook, "name").to_owned(),
            address: Address::read(&hook["clientConfig"]),
            matcher: Matcher::read(hook),
            conditions: Conditions::read(hook, &[]),
            is_optional: text(hook, "failurePolicy") == "Ignore",
            time: Duration::from_secs(seconds.unsigned_abs()),
            review: outbound::review(list(hook, "admissionReviewVersions")),
            has_side_effects: !matches!(text(hook, "sideEffects"), "None" | "NoneOnDryRun"),
            again: text(hook, "reinvocationPolicy") == "IfNeeded",
        }
    }

    /// The objects to send to the webhook. `None` if it does not apply to this write.
    async fn wants<'o>(
        &self,
        asked: &Asked<'_>,
        object: Option<&'o Value>,
        old: Option<&'o Value>,
    ) -> Result<Option<Seen<'o>>> {
        let Some(version) = self.matcher.find(asked, object, old).await? else { return Ok(None) };
        let seen = Seen::new(asked, version, object, old).await?;
        if self.conditions.is_empty() {
            return Ok(Some(seen));
        }
        let facts = Facts::gather(asked, seen.resource(asked), seen.object(), seen.old()).await?;
        let hold = self.conditions.hold(&facts, &Value::Null);
        match hold {
            Ok(hold) => Ok(hold.then_some(seen)),
            Err(_) if self.is_optional => Ok(None),
            Err(why) => Err(Status::forbidden(asked.call.named(), asked.name, &why)),
        }
    }

    async fn ask(
        &self,
        asked: &Asked<'_>,
        seen: &Seen<'_>,
        mutates: bool,
    ) -> std::result::Result<Verdict, Failure> {
        if asked.dry_run && self.has_side_effects {
            let why = format!("admission webhook {:?} does not support dry run", self.name);
            return Err(Status::bad_request(why).into());
        }
        let failed = |why: String| Failure::Call(format!("failed to call webhook: {why}"));
        let review = self
            .review
            .ok_or_else(|| failed("it supports no known version of AdmissionReview".to_owned()))?;
        let uid = new_uid()?;
        let question = question(asked, seen, (&uid, review));
        let answer = outbound::ask(asked.call.shared, &self.address, &question, self.time).await;
        let verdict = verdict(&answer.map_err(failed)?, &uid, review, mutates)
            .map_err(|why| Failure::Call(format!("received invalid webhook response: {why}")))?;
        verdict.warnings.iter().for_each(|warning| asked.call.warn(warning));
        if verdict.allowed { Ok(verdict) } else { Err(denial(&self.name, &verdict.status).into()) }
    }

    /// Applies the failure policy: the failure of an optional webhook is logged and ignored.
    fn judge(&self, failure: Failure) -> Result<()> {
        match failure {
            Failure::Other(status) => Err(status),
            Failure::Call(why) if self.is_optional => {
                log!(Warn, "ignoring the failure of a webhook", "webhook" => self.name.as_str(), "error" => why);
                Ok(())
            }
            Failure::Call(why) => {
                Err(Status::internal(format!("failed calling webhook {:?}: {why}", self.name)))
            }
        }
    }

    /// Calls a mutating webhook. Returns the object if the webhook has changed it.
    async fn change(&self, asked: &Asked<'_>, seen: Seen<'_>) -> Result<Option<Value>> {
        let patch = match self.ask(asked, &seen, true).await {
            Ok(verdict) => verdict.patch,
            Err(failure) => return self.judge(failure).map(|()| None),
        };
        let Some(patch) = patch else { return Ok(None) };
        let Some(before) = seen.object() else {
            return Err(Status::internal(format!(
                "admission webhook {:?} attempted to modify the object, which is not supported for this operation",
                self.name
            )));
        };
        let mut patched = before.clone();
        json_patch(&mut patched, &patch).map_err(Status::internal)?;
        if ["kind", "apiVersion"].into_iter().any(|part| patched.get(part) != before.get(part)) {
            let why = format!("admission webhook {:?} changed the kind of the object", self.name);
            return Err(Status::internal(why));
        }
        seen.changed(asked, patched).await
    }
}

/// Calls the mutating webhooks, one after another. `object` is null for a deletion. Returns whether it has changed.
pub(super) async fn mutate(
    asked: &Asked<'_>,
    object: &mut Value,
    old: Option<&Value>,
    rounds: &mut Rounds<usize>,
) -> Result<bool> {
    let shared: &Shared = asked.call.shared;
    let all: Arc<Vec<Hook>> = shared.hooks.mutating.get(shared, hooks);
    let mut changed = false;
    rounds.begin(object);
    for (index, hook) in all.iter().enumerate() {
        if !rounds.has(&index) {
            continue;
        }
        let current = Some(&*object).filter(|object| !object.is_null());
        let Some(seen) = hook.wants(asked, current, old).await? else { continue };
        if let Some(other) = hook.change(asked, seen).await? {
            *object = other;
            changed = true;
            rounds.changed();
        }
        if hook.again {
            rounds.again(index);
        }
    }
    rounds.end(object);
    Ok(changed)
}

pub(super) fn judge_anything(shared: &Shared) -> bool {
    !shared.hooks.validating.get(shared, hooks).is_empty()
}

/// Calls all validating webhooks concurrently.
pub(super) async fn validate(asked: &Asked<'_>, object: Option<&Value>, old: Option<&Value>) -> Result<()> {
    let shared: &Shared = asked.call.shared;
    let all: Arc<Vec<Hook>> = shared.hooks.validating.get(shared, hooks);
    let judged = all.iter().map(|hook| async move {
        let Some(seen) = hook.wants(asked, object, old).await? else { return Ok(()) };
        match hook.ask(asked, &seen, false).await {
            Ok(_) => Ok(()),
            Err(failure) => hook.judge(failure),
        }
    });
    outbound::all(judged).await.into_iter().collect()
}
