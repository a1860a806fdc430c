//! Webhook authorization.

use std::{sync::Arc, time::Duration};

use kube_json::{Value, json};
use kube_model::{object::text, request::Target, selector, user::User};
use telemetry::log;

use super::{Authorizer, Decision, Effort, Held, conditions::Conditions};
use crate::{
    ReviewerSettings,
    files::FileError,
    outbound::{self, Egress},
    reviewer::Reviewer,
};

pub(super) struct AccessWebhook {
    reviewer: Arc<Reviewer>,
    policy: Policy,
}

/// The settings that only `--authorization-config` has.
#[derive(Default)]
pub(super) struct Policy {
    /// Shortens the default timeout of a call.
    pub(super) timeout: Option<Duration>,
    /// Whether a failure ends the chain.
    pub(super) denies_on_failure: bool,
    pub(super) conditions: Conditions,
}

impl AccessWebhook {
    pub(super) fn open(
        settings: &ReviewerSettings,
        policy: Policy,
        egress: &Egress,
    ) -> Result<AccessWebhook, FileError> {
        let reviewer =
            Reviewer::open(settings, ["authorization.k8s.io", "SubjectAccessReview", "allowed"], egress)?;
        Ok(AccessWebhook { reviewer: Arc::new(reviewer), policy })
    }

    /// Blocks the thread, because CEL expressions also check permissions and cannot await.
    fn ask(&self, spec: &Value) -> Result<Value, String> {
        let reviewer = Arc::clone(&self.reviewer);
        let spec = spec.clone();
        let timeout = self.policy.timeout.unwrap_or(Duration::MAX);
        let asked =
            outbound::block_on(async move { tokio::time::timeout(timeout, reviewer.ask(&spec)).await })?;
        asked.unwrap_or_else(|_| Err("it has not answered within its timeout".to_owned()))
    }

    /// A spec in the version of the webhook, without the empty fields.
    fn question(&self, spec: &Value) -> Value {
        let mut spec = spec.clone();
        if self.reviewer.settings.version != "v1" {
            spec["group"] = spec["groups"].take();
        }
        for name in ["resourceAttributes", "nonResourceAttributes"] {
            spec.get_mut(name).into_iter().for_each(drop_empty);
        }
        let labels =
            spec.pointer_mut("/resourceAttributes/labelSelector/requirements").and_then(Value::as_array_mut);
        labels.into_iter().flatten().for_each(drop_empty);
        drop_empty(&mut spec);
        spec
    }

    fn failure(&self, why: &str) -> Decision {
        log!(Warn, "the authorization webhook failed", "error" => why);
        let why = "the authorization webhook failed: see the server's log".to_owned();
        if self.policy.denies_on_failure { Decision::Aborted(why) } else { Decision::Failed(why) }
    }
}

/// The spec of a `SubjectAccessReview` in v1.
fn spec_of(user: &User, target: &Target) -> Value {
    let mut spec = json!({"user": user.name, "uid": user.uid, "groups": user.groups, "extra": user.extra});
    let Target { path, verb, group, version, namespace, resource, subresource, name, .. } = target;
    if !target.is_resource {
        spec["nonResourceAttributes"] = json!({"verb": verb.as_str(), "path": path});
        return spec;
    }
    spec["resourceAttributes"] = json!({
        "verb": verb.as_str(), "group": group, "version": version, "namespace": namespace,
        "resource": resource, "subresource": subresource, "name": name,
    });
    let selectors = [
        ("fieldSelector", selector::field_requirements(&target.field_selector)),
        ("labelSelector", selector::label_requirements(&target.label_selector)),
    ];
    for (name, requirements) in selectors.into_iter().filter(|(_, own)| !own.is_empty()) {
        spec["resourceAttributes"][name] = json!({ "requirements": requirements });
    }
    spec
}

fn drop_empty(object: &mut Value) {
    if let Value::Object(fields) = object {
        fields.retain(|_, value| ![Value::Null, json!(""), json!([]), json!({})].contains(value));
    }
}

impl Authorizer for AccessWebhook {
    fn decide(&self, user: &User, target: &Target, effort: &Effort) -> Decision {
        let spec = spec_of(user, target);
        match self.policy.conditions.hold(&spec, effort) {
            Ok(true) => {}
            // The error may only mean that the `effort` budget ran out.
            Err(why) if effort.may_wait() => return self.failure(&why),
            Ok(false) | Err(_) => return Decision::NoOpinion(String::new()),
        }
        let spec = self.question(&spec);
        let status = match self.reviewer.remembered(&spec) {
            Some(status) => Ok(status),
            None if effort.may_wait() => self.ask(&spec),
            None => return Decision::NoOpinion(String::new()),
        };
        let status = match status {
            Ok(status) => status,
            Err(why) => return self.failure(&why),
        };
        let reason = text(&status, "reason").to_owned();
        match (status["denied"] == true, status["allowed"] == true) {
            (true, _) => Decision::Deny(reason),
            (false, true) => Decision::Allow(reason),
            (false, false) => Decision::NoOpinion(reason),
        }
    }

    fn add_rules(&self, _: &User, _: &str, held: &mut Held) {
        held.unlisted.push("webhook authorizer does not support user rule resolution");
    }
}
