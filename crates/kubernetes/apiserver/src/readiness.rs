//! The progress of the background tasks: whether the system objects exist, and which writes have taken effect.

use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kube_model::catalog::Resource;
use kube_storage::Revision;
use tokio::{sync::watch, time::timeout};

/// Longest wait until a new definition or role takes effect. It usually takes milliseconds.
const APPLY_TIME_MAX: Duration = Duration::from_secs(1);

/// Groups and resources that affect how other requests are handled.
const JUDGING: [&str; 8] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "node.k8s.io",
    "rbac.authorization.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];
const LIMITING: [&str; 5] =
    ["ingressclasses", "limitranges", "namespaces", "resourcequotas", "serviceaccounts"];

#[derive(Debug, Default)]
pub(crate) struct Readiness {
    begun: AtomicBool,
    start_failure: Mutex<Option<String>>,
    /// Definitions and roles up to this revision are in effect.
    applied: watch::Sender<Revision>,
    /// True once the server is told to stop. A task keeps its receiver until it has finished its cleanup.
    pub(crate) stopping: watch::Sender<bool>,
}

impl Readiness {
    /// Whether the system objects have been created.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun.load(Ordering::Relaxed)
    }

    /// Why the last attempt to create the system objects has failed.
    pub(crate) fn start_failure(&self) -> Option<String> {
        self.start_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn fail_start(&self, why: String) {
        *self.start_failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
    }

    pub(crate) fn begin(&self) {
        self.begun.store(true, Ordering::Relaxed);
    }

    /// Marks definitions and roles up to a revision as in effect.
    pub(crate) fn enforce(&self, revision: Revision) {
        self.applied.send_replace(revision);
    }

    /// Waits until a written definition, role or policy is in effect, so that the next request of the client can rely on it.
    pub(crate) async fn wait_until_applied(&self, resource: &Resource, revision: Revision) {
        let matters =
            JUDGING.contains(&resource.group.as_str()) || LIMITING.contains(&resource.plural.as_str());
        if matters && self.has_begun() {
            let mut seen = self.applied.subscribe();
            // After a timeout, the change takes effect a little later.
            let _ = timeout(APPLY_TIME_MAX, seen.wait_for(|seen| *seen >= revision)).await;
        }
    }
}
