//! The progress of the background tasks: whether the system objects exist, and which writes have taken effect.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kube_access::{Lookup, Unreadable};
use kube_model::catalog::Resource;
use kube_storage::Revision;
use os::IgnorePoison;
use tokio::{sync::watch, time::timeout};

/// Longest wait until a new definition or role takes effect. It usually takes milliseconds.
const APPLY_TIME_MAX: Duration = Duration::from_secs(1);

/// The groups of CRDs and API services.
const DEFINING: [&str; 2] = ["apiextensions.k8s.io", "apiregistration.k8s.io"];
/// Other groups and resources that affect how other requests are handled.
const JUDGING: [&str; 6] = [
    "admissionregistration.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "node.k8s.io",
    "rbac.authorization.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];
const LIMITING: [&str; 5] =
    ["ingressclasses", "limitranges", "namespaces", "resourcequotas", "serviceaccounts"];

fn defines(resource: &Resource) -> bool {
    DEFINING.contains(&resource.group.as_str()) && resource.definition.is_none()
}

/// Whether a write of the resource waits until it is in effect.
pub(crate) fn is_awaited(resource: &Resource) -> bool {
    defines(resource)
        || JUDGING.contains(&resource.group.as_str())
        || LIMITING.contains(&resource.plural.as_str())
}

#[derive(Debug, Default)]
pub(crate) struct Readiness {
    begun: AtomicBool,
    /// True until the kubeconfig is written, so that a script that waits for `/readyz` finds the file.
    pub(crate) lacks_kubeconfig: AtomicBool,
    start_failure: Mutex<Option<String>>,
    /// Roles and other rules up to this revision are in effect.
    applied: watch::Sender<Revision>,
    /// CRDs and API services up to this revision are in effect.
    pub(crate) defined: watch::Sender<Revision>,
    unreadable_rule: Mutex<Option<Unreadable>>,
    unreadable_object: Mutex<Option<Unreadable>>,
    /// True once the server is told to stop. A task keeps its receiver until it has finished its cleanup.
    pub(crate) stopping: watch::Sender<bool>,
}

impl Readiness {
    /// Whether the system objects have been created.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun.load(Ordering::Relaxed)
    }

    /// Whether the start is complete.
    pub(crate) fn has_started(&self) -> bool {
        self.has_begun() && !self.lacks_kubeconfig.load(Ordering::Relaxed)
    }

    /// Why the last attempt to create the system objects has failed.
    pub(crate) fn start_failure(&self) -> Option<String> {
        self.start_failure.lock().ignore_poison().clone()
    }

    pub(crate) fn fail_start(&self, why: String) {
        *self.start_failure.lock().ignore_poison() = Some(why);
    }

    pub(crate) fn begin(&self) {
        self.begun.store(true, Ordering::Relaxed);
    }

    /// # Errors
    /// One of the rules that cannot be read.
    pub(crate) fn rules(&self) -> Lookup<()> {
        self.unreadable_rule.lock().ignore_poison().clone().map_or(Ok(()), Err)
    }

    pub(crate) fn set_rules(&self, state: Lookup<()>) {
        *self.unreadable_rule.lock().ignore_poison() = state.err();
    }

    /// # Errors
    /// An object of a built-in kind, unless this server has once been able to read them all.
    pub(crate) fn objects(&self) -> Lookup<()> {
        self.unreadable_object.lock().ignore_poison().clone().map_or(Ok(()), Err)
    }

    /// An object that appears after the start changes nothing. It would take all servers out of their load balancer at once.
    pub(crate) fn set_objects(&self, unreadable: Option<Unreadable>) {
        let mut known = self.unreadable_object.lock().ignore_poison();
        if known.is_some() || !self.has_begun() {
            *known = unreadable;
        }
    }

    /// Marks roles and other rules up to a revision as in effect.
    pub(crate) fn enforce(&self, revision: Revision) {
        self.applied.send_modify(|applied| *applied = revision.max(*applied));
    }

    /// Waits until roles and other rules up to a revision are in effect.
    pub(crate) async fn wait_for_rules(&self, revision: Revision) {
        // The sender is a field of `self`, so the wait cannot fail.
        let _ = self.applied.subscribe().wait_for(|applied| *applied >= revision).await;
    }

    /// Waits until a written definition, role or policy is in effect, so that the next request of the client can rely on it.
    pub(crate) async fn wait_until_applied(&self, resource: &Resource, revision: Revision) {
        if is_awaited(resource) && self.has_begun() {
            let mut seen =
                if defines(resource) { self.defined.subscribe() } else { self.applied.subscribe() };
            // After a timeout, the change takes effect a little later.
            let _ = timeout(APPLY_TIME_MAX, seen.wait_for(|seen| *seen >= revision)).await;
        }
    }
}
