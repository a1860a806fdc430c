//! State that all requests share.

use std::{
    sync::{
        Arc, Mutex, PoisonError, RwLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kube_access::Access;
use kube_storage::{Revision, Store};
use serde_json::{Value, json};
use telemetry::log;
use tokio::{sync::watch, time::timeout};

use crate::{
    catalog::{Catalog, Resource},
    encryption::Encryption,
    engine::Addresses,
    in_flight::InFlight,
    metrics::Metrics,
    object::{list, name, text},
    quota::Turns,
    roles::Indexed,
    settings::Settings,
    status::{Cause, Result, Status},
    workers::Workers,
};

/// Longest wait until a new definition or role takes effect. It usually takes milliseconds.
const FORCE_MAX: Duration = Duration::from_secs(1);

/// Groups and resources that affect how other requests are handled.
const JUDGING: [&str; 6] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "node.k8s.io",
    "rbac.authorization.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];
const LIMITING: [&str; 5] =
    ["ingressclasses", "limitranges", "namespaces", "resourcequotas", "serviceaccounts"];

/// Credentials, encryption and audit settings, read from files.
pub(crate) struct Secrets {
    pub(crate) access: Access,
    pub(crate) encryption: Encryption,
}

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) store: Store,
    pub(crate) access: Access,
    pub(crate) indexed: Indexed,
    /// `host:port`, as shown in discovery.
    pub(crate) address: String,
    pub(crate) addresses: Addresses,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) workers: Workers,
    encryption: Encryption,
    pub(crate) quotas: Turns,
    pub(crate) in_flight: InFlight,
    built_in: Catalog,
    catalog: RwLock<Arc<Catalog>>,
    served: RwLock<Arc<Catalog>>,
    begun: AtomicBool,
    start_failure: Mutex<Option<String>>,
    /// Definitions and roles up to this revision are in effect.
    in_force: watch::Sender<Revision>,
}

impl Shared {
    pub(crate) fn new(
        settings: Settings,
        store: Store,
        mut built_in: Catalog,
        metrics: Arc<Metrics>,
        Secrets { access, encryption }: Secrets,
        address: String,
    ) -> Shared {
        for name in encryption.unmatched(&built_in) {
            log!(Warn, "the encryption configuration names a resource that does not exist", "resource" => name);
        }
        built_in.change(|resource| encryption.apply(resource));
        Shared {
            in_flight: InFlight::new(&settings),
            served: RwLock::new(Arc::new(settings.runtime_config.filter(&built_in))),
            settings,
            store,
            access,
            indexed: Indexed::default(),
            address,
            addresses: Addresses::default(),
            metrics,
            workers: Workers::new(tokio::runtime::Handle::current()),
            encryption,
            quotas: Turns::default(),
            catalog: RwLock::new(Arc::new(built_in.clone())),
            built_in,
            begun: AtomicBool::new(false),
            start_failure: Mutex::default(),
            in_force: watch::channel(Revision(0)).0,
        }
    }

    /// The resources that clients may use now.
    pub(crate) fn served(&self) -> Arc<Catalog> {
        Arc::clone(&self.served.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// All resources, with those that `--runtime-config` turns off. Stored roles and policies apply even then.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Replaces the custom resources that are served.
    pub(crate) fn serve(&self, mut custom: Vec<Resource>) {
        self.encrypt(&mut custom);
        let config = &self.settings.runtime_config;
        let fewer =
            (!config.is_empty()).then(|| Catalog::with(&config.filter(&self.built_in), custom.clone()));
        let catalog = Arc::new(Catalog::with(&self.built_in, custom));
        *self.served.write().unwrap_or_else(PoisonError::into_inner) =
            fewer.map_or_else(|| Arc::clone(&catalog), Arc::new);
        *self.catalog.write().unwrap_or_else(PoisonError::into_inner) = catalog;
    }

    /// Sets the encryption of custom resources.
    pub(crate) fn encrypt(&self, custom: &mut [Resource]) {
        custom.iter_mut().for_each(|resource| self.encryption.apply(resource));
    }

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
        self.in_force.send_replace(revision);
    }

    /// Waits until a written definition, role or policy is in effect, so that the next request of the client can rely on it.
    pub(crate) async fn wait_for_force(&self, resource: &Resource, revision: Revision) {
        let matters =
            JUDGING.contains(&resource.group.as_str()) || LIMITING.contains(&resource.plural.as_str());
        if matters && self.has_begun() {
            let mut seen = self.in_force.subscribe();
            // After a timeout, the change takes effect a little later.
            let _ = timeout(FORCE_MAX, seen.wait_for(|seen| *seen >= revision)).await;
        }
    }

    /// Checks that no other definition in the group uses the names of a new one.
    ///
    /// # Errors
    /// `Invalid`, with the names that are in use.
    pub(crate) fn names_are_free(&self, definition: &Value) -> Result<()> {
        let catalog = self.catalog();
        let group = text(definition, "spec.group");
        let others: Vec<&Arc<Resource>> = catalog
            .preferred()
            .filter(|other| other.group == group && format!("{}.{group}", other.plural) != name(definition))
            .collect();
        let taken = |wanted: &str| {
            !wanted.is_empty()
                && others.iter().any(|other| {
                    other.plural == wanted
                        || other.singular == wanted
                        || other.short_names.iter().any(|name| name == wanted)
                })
        };
        let kind =
            |wanted: &str| others.iter().any(|other| other.kind == wanted || other.list_kind == wanted);
        let mut causes = Vec::new();
        for part in ["plural", "singular"] {
            let path = format!("spec.names.{part}");
            if taken(text(definition, &path)) {
                causes.push(Cause::invalid(
                    path.clone(),
                    &text(definition, &path).into(),
                    "is already in use",
                ));
            }
        }
        for part in ["kind", "listKind"] {
            let path = format!("spec.names.{part}");
            if kind(text(definition, &path)) {
                causes.push(Cause::invalid(
                    path.clone(),
                    &text(definition, &path).into(),
                    "is already in use",
                ));
            }
        }
        for short in list(definition, "spec.names.shortNames")
            .iter()
            .filter(|short| taken(short.as_str().unwrap_or_default()))
        {
            causes.push(Cause::invalid("spec.names.shortNames", &json!(short), "is already in use"));
        }
        if causes.is_empty() {
            return Ok(());
        }
        let definitions =
            crate::status::Named { group: "apiextensions.k8s.io", kind: "CustomResourceDefinition" };
        Err(Status::invalid(definitions, name(definition), causes))
    }
}
