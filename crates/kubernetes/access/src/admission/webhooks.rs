//! Calls the webhooks of `MutatingWebhookConfiguration` and `ValidatingWebhookConfiguration`.

use std::{
    sync::{
        Arc, RwLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use kube_json::Value;
use kube_model::{
    api::admissionregistration_v1::{MutatingWebhook, MutatingWebhookConfiguration, ValidatingWebhook},
    patches::json_patch,
    random::new_uid,
    status::{Result, Status},
    view::View,
    webhook::{self, Address},
};
use os::IgnorePoison;
use telemetry::log;

use super::{
    attributes::Attributes,
    compiled::{Compiled, GROUP},
    expressions::{Conditions, Facts},
    matching::Matcher,
    review::{Verdict, denial, question, verdict},
    rounds::Rounds,
    versioned::Versioned,
};
use crate::{
    cluster::{BuiltIn, Cluster, StepKind},
    outbound::{self, Outbound, Unanswered},
};

/// Default timeout of a webhook, in seconds.
const TIME: i64 = 10;
/// The effort to write the review of a small object, and to send it.
const CALL_WORDS: usize = 10_000;
/// The longest answer that is read with limited effort, in bytes. Some webhooks repeat the request in their answer.
const SHORT_ANSWER_MAX: usize = 32 << 10;

/// The webhooks of all configurations.
pub(super) struct Webhooks {
    outbound: Arc<Outbound>,
    pub(super) mutating: Configurations,
    pub(super) validating: Configurations,
}

type Hooks = Arc<[Arc<Vec<Webhook>>]>;

/// The configurations of one kind.
pub(super) struct Configurations {
    manifests: RwLock<Hooks>,
    stored: Compiled<Vec<Webhook>>,
}

impl Configurations {
    fn new(plural: &'static str) -> Configurations {
        Configurations {
            manifests: RwLock::default(),
            stored: Compiled::new(BuiltIn(GROUP, plural), Webhook::read_all),
        }
    }

    pub(super) fn set_manifests(&self, objects: &[Value]) {
        let hooks = objects.iter().map(Webhook::read_all).map(Arc::new).collect();
        *self.manifests.write().ignore_poison() = hooks;
    }

    /// Those of manifests come first. Stored ones do not apply to configurations and policies: otherwise a webhook that
    /// rejects everything could not be deleted.
    fn for_write(&self, attributes: &Attributes<'_>) -> Result<Hooks> {
        let stored = if attributes.resource.group == GROUP {
            Hooks::default()
        } else {
            self.stored.for_write(attributes)?
        };
        let manifests = self.manifests.read().ignore_poison();
        Ok(if manifests.is_empty() { stored } else { manifests.iter().chain(&*stored).cloned().collect() })
    }
}

/// Identifies a webhook during a write: the name of its configuration, and its position there.
pub(super) type Key = (String, usize);

#[derive(Debug)]
struct Webhook {
    key: Key,
    name: String,
    address: Address,
    matcher: Matcher,
    conditions: Conditions,
    /// Whether the write continues if the webhook cannot be called.
    fails_open: bool,
    time: Duration,
    review: Option<&'static str>,
    has_side_effects: bool,
    /// Whether the webhook is called again if the object has been changed after its first call.
    again: bool,
    /// A long answer to a request with limited effort has it served again. So this is set by the first such answer, and from
    /// the start for a webhook that may have side effects.
    needs_worker: AtomicBool,
}

impl Webhooks {
    pub(super) fn new(outbound: Arc<Outbound>) -> Webhooks {
        Webhooks {
            outbound,
            mutating: Configurations::new("mutatingwebhookconfigurations"),
            validating: Configurations::new("validatingwebhookconfigurations"),
        }
    }

    pub(super) fn of_manifests(&self) -> Vec<(String, Address, Duration)> {
        let all =
            [&self.mutating, &self.validating].map(|own| Arc::clone(&own.manifests.read().ignore_poison()));
        let hooks = all.iter().flat_map(|own| own.iter()).flat_map(|hooks| hooks.iter());
        hooks.map(|hook| (hook.name.clone(), hook.address.clone(), hook.time)).collect()
    }

    pub(super) fn validates_anything(&self, cluster: &dyn Cluster) -> bool {
        !self.validating.manifests.read().ignore_poison().is_empty()
            || !self.validating.stored.get(cluster).is_ok_and(|all| all.is_empty())
    }

    /// Calls the mutating webhooks, one after another. `object` is null for a deletion. Returns whether `object` has
    /// changed.
    pub(super) async fn mutate(
        &self,
        attributes: &Attributes<'_>,
        object: &mut Value,
        old: Option<&Value>,
        rounds: &mut Rounds<Key>,
    ) -> Result<bool> {
        let mut is_changed = false;
        rounds.begin(object);
        for hook in self.mutating.for_write(attributes)?.iter().flat_map(|hooks| hooks.iter()) {
            if !rounds.has(&hook.key) {
                continue;
            }
            let current = Some(&*object).filter(|object| !object.is_null());
            let Some(versioned) = hook.wants(attributes, current, old).await? else { continue };
            // A patch can make the object large.
            attributes.spend_all()?;
            if let Some(patch) = self.call(hook, &versioned, true).await?
                && let Some(other) = versioned.changed(hook.patched(&versioned, &patch)?).await?
            {
                attributes.replace(object, other);
                is_changed = true;
                rounds.changed();
            }
            if hook.again {
                rounds.again(hook.key.clone());
            }
        }
        rounds.end(object);
        Ok(is_changed)
    }

    /// Calls all validating webhooks concurrently.
    pub(super) async fn validate(
        &self,
        attributes: &Attributes<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<()> {
        let all = self.validating.for_write(attributes)?;
        let mut wanting = Vec::new();
        for hook in all.iter().flat_map(|hooks| hooks.iter()) {
            wanting.extend(hook.wants(attributes, object, old).await?.map(|versioned| (hook, versioned)));
        }
        // All calls are paid for before the first, so that a repeated request repeats none of them.
        for (hook, _) in wanting.iter().filter(|_| attributes.effort.is_some()) {
            let is_quick = !hook.needs_worker.load(Relaxed)
                && self.outbound.is_prepared(attributes.cluster, &hook.address);
            attributes.spend(if is_quick { CALL_WORDS } else { usize::MAX })?;
        }
        let verdicts =
            outbound::concurrently(wanting.iter().map(|(hook, versioned)| self.call(hook, versioned, false)))
                .await;
        verdicts.into_iter().try_for_each(|verdict| verdict.map(drop))
    }

    /// Returns the patch of a webhook that allows the write.
    async fn call(&self, hook: &Webhook, versioned: &Versioned<'_>, mutating: bool) -> Result<Option<Value>> {
        let attributes = versioned.attributes();
        let begun = Instant::now();
        let name = hook.name.as_str();
        if attributes.dry_run && hook.has_side_effects {
            return Err(Status::bad_request(format!("admission webhook {name:?} does not support dry run")));
        }
        let answer = self.ask(hook, versioned, &new_uid()?, mutating).await;
        attributes.check_effort()?;
        let failure = answer.as_ref().err().map(|failure| (failure.code, failure.why.clone()));
        let result = match answer {
            Ok(verdict) => {
                verdict.warnings.iter().for_each(|warning| attributes.notes.warn(warning));
                verdict
                    .annotations
                    .iter()
                    .for_each(|(key, value)| attributes.notes.annotate(&format!("{name}/{key}"), value));
                if verdict.allowed { Ok(verdict.patch) } else { Err(denial(name, &verdict.status)) }
            }
            Err(Unanswered { why, .. }) if hook.fails_open => {
                log!(Warn, "ignoring the failure of a webhook", "webhook" => name, "error" => why);
                Ok(None)
            }
            Err(Unanswered { why, .. }) => {
                Err(Status::internal(format!("failed calling webhook {name:?}: {why}")))
            }
        };
        let (code, failure) = match &failure {
            Some((code, why)) => (*code, Some(why.as_str())),
            None => (result.as_ref().map_or_else(|status| status.code, |_| 200), None),
        };
        attributes.observe(StepKind::Webhook { name, code, failure }, mutating, result.is_err(), begun);
        result
    }

    async fn ask(
        &self,
        hook: &Webhook,
        versioned: &Versioned<'_>,
        uid: &str,
        mutating: bool,
    ) -> std::result::Result<Verdict, Unanswered> {
        let failed = |why: &str| format!("failed to call webhook: {why}");
        let review = hook.review.ok_or_else(|| failed("it supports no known version of AdmissionReview"))?;
        let question = question(versioned, uid, review);
        let attributes = versioned.attributes();
        let text = self.outbound.post(attributes.cluster, &hook.address, question, hook.time).await;
        let text = text.map_err(|Unanswered { code, why }| Unanswered { code, why: failed(&why) })?;
        if text.len() > SHORT_ANSWER_MAX
            && let Err(status) = attributes.spend_all()
        {
            hook.needs_worker.store(true, Relaxed);
            return Err(status.message.into());
        }
        verdict(&outbound::parse_response(&text).map_err(|why| failed(&why))?, uid, review, mutating)
            .map_err(|why| format!("received invalid webhook response: {why}").into())
    }
}

impl Webhook {
    /// A mutating webhook has all the fields of a validating webhook.
    fn read_all(configuration: &Value) -> Vec<Webhook> {
        let configuration = MutatingWebhookConfiguration::of(configuration);
        let read = |(index, hook): (usize, MutatingWebhook<'_>)| Webhook {
            key: (configuration.metadata().name().to_string(), index),
            name: hook.name().to_string(),
            address: Address::read(hook.client_config().json()),
            matcher: Matcher::of_webhook(hook.cast::<ValidatingWebhook<'_>>()),
            conditions: Conditions::read(hook.match_conditions()),
            fails_open: hook.failure_policy() == "Ignore",
            time: Duration::from_secs(
                hook.timeout_seconds().opt().unwrap_or(TIME).clamp(1, 30).unsigned_abs(),
            ),
            review: hook
                .admission_review_versions()
                .json()
                .as_array()
                .and_then(|versions| webhook::review(versions)),
            has_side_effects: !hook.side_effects().is_any(&["None", "NoneOnDryRun"]),
            again: hook.reinvocation_policy() == "IfNeeded",
            needs_worker: (hook.side_effects() != "None").into(),
        };
        configuration.webhooks().iter().enumerate().map(read).collect()
    }

    /// The objects to send to the webhook. `None` if it does not apply to this write.
    async fn wants<'a>(
        &self,
        attributes: &'a Attributes<'a>,
        object: Option<&'a Value>,
        old: Option<&'a Value>,
    ) -> Result<Option<Versioned<'a>>> {
        let Some(version) = self.matcher.find(attributes, object, old).await? else { return Ok(None) };
        let versioned = Versioned::new(attributes, version, object, old).await?;
        if self.conditions.is_empty() {
            return Ok(Some(versioned));
        }
        let hold = self.conditions.hold(&Facts::gather(&versioned).await?, &Value::Null);
        attributes.check_effort()?;
        match hold {
            Ok(hold) => Ok(hold.then_some(versioned)),
            Err(_) if self.fails_open => Ok(None),
            Err(why) => Err(Status::forbidden(attributes.resource.named(), attributes.name, &why)),
        }
    }

    /// The object after this webhook's patch. A patch that does not apply is an error regardless of the failure policy.
    fn patched(&self, versioned: &Versioned<'_>, patch: &Value) -> Result<Value> {
        let mut patched = versioned.object().cloned().ok_or_else(|| {
            Status::internal(format!("admission webhook {:?} attempted to modify the object, which is not supported for this operation", self.name))
        })?;
        json_patch(&mut patched, patch).map_err(Status::internal)?;
        versioned.completed(patched, &mut Vec::new()).map_err(Status::internal)
    }
}
