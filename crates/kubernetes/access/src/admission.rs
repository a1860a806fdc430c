//! The admission chain: plugins, policies and webhooks can change or refuse a write that the user is authorized to
//! make.

mod attributes;
mod compiled;
mod config;
mod expressions;
mod matching;
mod plugins;
mod policies;
mod review;
mod rounds;
mod settings;
mod versioned;
mod webhooks;

use std::{
    future::Future,
    path::PathBuf,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use kube_json::Value;
use kube_model::{catalog::Resource, release, status::Result, webhook::Address};

use attributes::Attributes;
pub use attributes::{Notes, Operation, Request};
use compiled::Compiled;
pub use plugins::protection_of;
use plugins::{PLUGINS, Plugin};
use policies::{Mutating, Policies, Validating};
use rounds::Rounds;
pub use settings::{ManifestKind, PluginSettings};
use webhooks::Webhooks;

use crate::{
    cluster::{Cluster, StepKind},
    outbound::Outbound,
    quota,
};

const MUTATING_POLICIES: &str = "MutatingAdmissionPolicy";
const MUTATING_WEBHOOKS: &str = "MutatingAdmissionWebhook";
const VALIDATING_POLICIES: &str = "ValidatingAdmissionPolicy";
const VALIDATING_WEBHOOKS: &str = "ValidatingAdmissionWebhook";

/// The plugins that run only if `--enable-admission-plugins` names them.
pub const OPTIONAL: [&str; 8] = [
    "AlwaysPullImages",
    plugins::EXTERNAL_IPS,
    "EventRateLimit",
    "ExtendedResourceToleration",
    "NodeRestriction",
    plugins::OWNER_REFERENCES,
    "PodNodeSelector",
    "PodTolerationRestriction",
];

/// The plugins that are supported; a name may occur twice. The server itself implements `NamespaceLifecycle` and
/// charges quotas.
pub fn names() -> impl Iterator<Item = &'static str> {
    let others = [
        "NamespaceLifecycle",
        quota::PLUGIN,
        MUTATING_POLICIES,
        MUTATING_WEBHOOKS,
        VALIDATING_POLICIES,
        VALIDATING_WEBHOOKS,
    ];
    others.into_iter().chain(PLUGINS.iter().map(|plugin| plugin.name))
}

/// Whether a plugin is supported.
pub fn is_known(name: &str) -> bool {
    names().any(|own| own == name)
}

/// The admission chain of a server.
pub struct Admission {
    disabled: Vec<String>,
    settings: PluginSettings,
    classes: Compiled<Value>,
    mutating_policies: Policies<Mutating>,
    validating_policies: Policies<Validating>,
    webhooks: Webhooks,
}

impl Admission {
    /// `disabled` has the names of the plugins that do not run.
    pub fn new(disabled: &[String], settings: PluginSettings, outbound: Arc<Outbound>) -> Admission {
        let mut disabled = disabled.to_vec();
        // A store can have policies from a time when the gate was on.
        disabled.extend((!release::is_on("MutatingAdmissionPolicy")).then(|| MUTATING_POLICIES.to_owned()));
        Admission {
            disabled,
            settings,
            classes: Compiled::new(plugins::CLASSES, Value::clone),
            mutating_policies: Policies::default(),
            validating_policies: Policies::default(),
            webhooks: Webhooks::new(outbound),
        }
    }

    /// The directories that the admission configuration names.
    pub fn manifest_directories(&self) -> &[(ManifestKind, PathBuf)] {
        &self.settings.manifests
    }

    /// Replaces what one such directory has provided. The objects must be valid, and have their defaults.
    pub fn set_manifests(&self, kind: ManifestKind, objects: &[Value]) {
        match kind {
            ManifestKind::MutatingPolicy => self.mutating_policies.set_manifests(objects),
            ManifestKind::ValidatingPolicy => self.validating_policies.set_manifests(objects),
            ManifestKind::MutatingWebhook => self.webhooks.mutating.set_manifests(objects),
            ManifestKind::ValidatingWebhook => self.webhooks.validating.set_manifests(objects),
        }
    }

    /// The name, address and timeout of each webhook in those directories.
    pub fn manifest_webhooks(&self) -> Vec<(String, Address, Duration)> {
        self.webhooks.of_manifests()
    }

    /// Whether a plugin is enabled.
    pub fn is_on(&self, name: &str) -> bool {
        !self.disabled.iter().any(|off| off == name)
    }

    /// Whether validation can call webhooks. Locks that other requests need should not be held during such calls.
    pub fn may_take_long(&self, cluster: &dyn Cluster) -> bool {
        self.is_on(VALIDATING_WEBHOOKS) && self.webhooks.validates_anything(cluster)
    }

    /// Whether an enabled plugin can change objects of a resource. No plugin changes their status.
    pub fn has_mutating_plugins(&self, resource: &Resource) -> bool {
        PLUGINS
            .iter()
            .any(|plugin| plugin.mutate.is_some() && plugin.handles(resource) && self.is_on(plugin.name))
    }

    /// Runs the mutating plugins, policies and webhooks, in this order. `object` is null for a deletion, which they can
    /// only refuse. `old` is the stored object. If policies or webhooks change the object, returns the object as it was
    /// before their first change.
    ///
    /// # Errors
    /// When one of them refuses the write, or a required webhook fails.
    pub async fn mutate(
        &self,
        request: &Request<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<Option<Value>> {
        let attributes = &Attributes::new(request, Some(&*object), &self.settings, &self.classes);
        timed(
            attributes,
            StepKind::Phase,
            true,
            pin!(async {
                // After a policy or a webhook has changed the object, there is a second round for the plugins, and for
                // policies and webhooks with `reinvocationPolicy: IfNeeded`.
                let mut policies = Rounds::default();
                let mut hooks = Rounds::default();
                for _ in 0..2 {
                    for plugin in self.plugins(attributes) {
                        let Some(mutate) = plugin.mutate else { continue };
                        if (plugin.reads_namespace)(attributes) {
                            attributes.load_namespace().await;
                        }
                        timed(attributes, StepKind::Plugin(plugin.name), true, async {
                            mutate(attributes, object, old)
                        })
                        .await?;
                    }
                    let mut is_changed = false;
                    if self.is_on(MUTATING_POLICIES) {
                        let step =
                            pin!(self.mutating_policies.mutate(attributes, object, old, &mut policies));
                        is_changed |=
                            timed(attributes, StepKind::Plugin(MUTATING_POLICIES), true, step).await?;
                    }
                    if self.is_on(MUTATING_WEBHOOKS) {
                        let step = pin!(self.webhooks.mutate(attributes, object, old, &mut hooks));
                        is_changed |=
                            timed(attributes, StepKind::Plugin(MUTATING_WEBHOOKS), true, step).await?;
                    }
                    if !is_changed {
                        break;
                    }
                }
                Ok(attributes.take_original())
            }),
        )
        .await
    }

    /// Runs the validating plugins, policies and webhooks on the final object, in this order. A deletion has no object.
    ///
    /// # Errors
    /// When one of them refuses the write, or a required webhook fails.
    pub async fn validate(
        &self,
        request: &Request<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<()> {
        let attributes = &Attributes::new(request, object, &self.settings, &self.classes);
        timed(
            attributes,
            StepKind::Phase,
            false,
            pin!(async {
                if let Some(object) = object {
                    plugins::check_admin_access(attributes, object, old).await?;
                    for plugin in self.plugins(attributes) {
                        let Some(validate) = plugin.validate else { continue };
                        if (plugin.reads_namespace)(attributes) {
                            attributes.load_namespace().await;
                        }
                        timed(attributes, StepKind::Plugin(plugin.name), false, async {
                            validate(attributes, object, old)
                        })
                        .await?;
                    }
                }
                if self.is_on(VALIDATING_POLICIES) {
                    let step = pin!(self.validating_policies.validate(attributes, object, old));
                    timed(attributes, StepKind::Plugin(VALIDATING_POLICIES), false, step).await?;
                }
                if self.is_on(VALIDATING_WEBHOOKS) {
                    let step = pin!(self.webhooks.validate(attributes, object, old));
                    timed(attributes, StepKind::Plugin(VALIDATING_WEBHOOKS), false, step).await?;
                }
                Ok(())
            }),
        )
        .await
    }

    /// The enabled plugins for a write.
    fn plugins<'a>(&'a self, attributes: &'a Attributes<'_>) -> impl Iterator<Item = &'static Plugin> + 'a {
        let has_object = matches!(attributes.operation, Operation::Create | Operation::Update);
        PLUGINS.iter().filter(move |plugin| {
            (has_object || plugin.sees_all) && plugin.handles(attributes.resource) && self.is_on(plugin.name)
        })
    }
}

async fn timed<T>(
    attributes: &Attributes<'_>,
    kind: StepKind<'_>,
    mutating: bool,
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    let begun = Instant::now();
    let result = step.await;
    if matches!(kind, StepKind::Plugin(MUTATING_WEBHOOKS | VALIDATING_WEBHOOKS)) {
        attributes.notes.waited_for_webhooks(begun.elapsed());
    }
    // A step that was cut short has neither passed nor refused.
    attributes.check_effort()?;
    attributes.observe(kind, mutating, result.is_err(), begun);
    result
}

#[cfg(test)]
mod tests;
