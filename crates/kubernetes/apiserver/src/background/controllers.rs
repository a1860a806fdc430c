//! Controllers: they react to changes in the store. All of them share one queue.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use kube_json::Value;
use kube_model::{api::core_v1::Pod, view::View};
use kube_storage::{Entry, Error, Event, raw};
use mainstay_controller::{Backoff, Priority};
use telemetry::log;
use tokio::time::{Instant, sleep_until};

use super::{
    aggregation,
    apis::DEFINITIONS,
    cleaning,
    garbage::{self, Known, has_finalizer},
    key_resolver::{KeyResolver, ObjectRef, paths_but},
    owners::Owners,
    protection, quotas,
};
use crate::{
    engine::{Engine, FOREGROUND, ORPHAN},
    metrics::queue::MeasuredQueue,
};
use kube_model::{
    catalog::{Resource, Schema},
    codec,
    object::{is_deleting, meta},
    status::{Result, Status},
};

/// Maximum number of work items that run concurrently.
const WORKERS: usize = 8;
/// The name of the queue in metrics.
const QUEUE: &str = "controllers";
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(20), longest: Duration::from_secs(30) };

/// Debounce delay before a namespace's quota usage is recalculated, and before aggregated roles are written.
const GATHERING: Duration = Duration::from_millis(200);

/// The time that the request which has written a CRD gets to establish it. A second attempt beside it would fail, but
/// put another copy of the CRD into the store's log.
const ESTABLISHING: Duration = Duration::from_secs(1);

/// A work item of the queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    /// A CRD, which is removed only after its objects are gone.
    Definition(String),
    /// A namespace. It needs a service account, and is removed after its objects.
    Namespace(String),
    /// An object that has owners or is waiting for its dependents. Identified by its key.
    Object(String),
    /// A volume or a volume claim that is removed when it is no longer in use. Identified by its key.
    Volume(String),
    /// The quotas of a namespace.
    Quotas(String),
    /// All aggregated cluster roles.
    Roles,
}

/// When to look at a work item again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Done,
    /// After this time, or earlier if something changes.
    After(Duration),
}

type Ended = (Work, Result<Next>);

/// The running work items. They all run on this thread.
#[derive(Default)]
struct Running(Vec<Pin<Box<dyn Future<Output = Ended>>>>);

impl Running {
    /// Waits for the next work item to finish. Never returns if none is running.
    async fn next(&mut self) -> Ended {
        poll_fn(|cx| {
            for at in 0..self.0.len() {
                if let Poll::Ready(ended) = self.0[at].as_mut().poll(cx) {
                    drop(self.0.swap_remove(at));
                    return Poll::Ready(ended);
                }
            }
            Poll::Pending
        })
        .await
    }
}

struct Controllers {
    engine: Arc<Engine>,
    /// Whether this server also does the work of the Kubernetes controller manager.
    all: bool,
    began: Instant,
    queue: MeasuredQueue<Work>,
    owners: Owners,
    key_resolver: KeyResolver,
    /// Namespaces, CRDs and volumes that are being deleted, and wait for other objects.
    ending: BTreeSet<Work>,
    /// Namespaces with quotas.
    limited: BTreeSet<String>,
    /// Objects that wait for their dependents: UID and key.
    waiting: BTreeSet<(String, String)>,
    /// Deleted owners that dependents still refer to: UID and namespace.
    gone: BTreeMap<String, String>,
    /// Objects that cannot be read, and whose owners are therefore unknown: key and namespace.
    unreadable: BTreeMap<String, String>,
}

/// Watches the store until the connection is lost. That error is reported elsewhere.
pub(super) async fn run(engine: &Arc<Engine>) {
    let mut controllers = Controllers {
        all: engine.settings.controllers,
        engine: Arc::clone(engine),
        began: Instant::now(),
        queue: engine.cluster.metrics.queues.open(QUEUE, BACKOFF),
        owners: Owners::default(),
        key_resolver: KeyResolver::default(),
        ending: BTreeSet::new(),
        limited: BTreeSet::new(),
        waiting: BTreeSet::new(),
        gone: BTreeMap::new(),
        unreadable: BTreeMap::new(),
    };
    while controllers.follow().await {}
    std::future::pending::<()>().await;
}

impl Controllers {
    /// Examines all objects, and then follows their changes. Returns whether to start again because changes
    /// were missed, or objects have become readable.
    async fn follow(&mut self) -> bool {
        (self.owners, self.ending, self.limited, self.waiting, self.gone, self.unreadable) =
            Default::default();
        // Work items that were running are never reported as done, so the old queue would block their keys forever.
        self.queue = self.engine.cluster.metrics.queues.open(QUEUE, BACKOFF);
        let mut recoveries = self.engine.registry.plugins.watch_recoveries();
        let mut defined = self.engine.readiness.defined.subscribe();
        self.key_resolver.refresh(&self.engine);
        let store = self.engine.store.clone();
        let catalog = self.engine.registry.catalog();
        let skipped = paths_but(&catalog, |resource| self.all || is_definition(resource));
        let mut changes =
            store.follow(&skipped, |entry| self.written(&entry.key.to_string(), entry, Priority::Low));
        // The catalog would keep the schemas of deleted CRDs.
        drop(catalog);
        if self.all {
            self.queue.add(Work::Roles, Priority::Normal, self.now());
        }
        let mut running = Running::default();
        loop {
            while running.0.len() < WORKERS
                && let Some(work) = self.queue.take(self.now())
            {
                running.0.push(Box::pin(self.begin(work)));
            }
            let due = self.queue.next_due().filter(|_| running.0.len() < WORKERS);
            let timer = sleep_until(self.began + due.unwrap_or_default());
            tokio::select! {
                changes = changes.next() => match changes {
                    Ok(changes) => self.changed(&changes),
                    // Running work is repeated later, if necessary.
                    Err(error) => return matches!(error, Error::Compacted { .. }),
                },
                (work, result) = running.next() => self.ended(&work, result),
                () = timer, if due.is_some() => {}
                // Objects that were skipped may be readable now.
                Ok(()) = recoveries.changed() => return true,
                // The resources of a CRD can appear after the last event, for example when the CRD becomes readable.
                Ok(()) = defined.changed() => self.changed(&[]),
            }
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn add(&mut self, work: Work) {
        let now = self.now();
        self.queue.add(work, Priority::Normal, now);
    }

    fn begin(&mut self, work: Work) -> impl Future<Output = Ended> + use<> {
        let engine = Arc::clone(&self.engine);
        let object = match &work {
            Work::Object(key) | Work::Volume(key) => self.key_resolver.find(key),
            _ => None,
        };
        let known = object.as_ref().map(|reference| self.known(reference)).unwrap_or_default();
        async move {
            let result = match (&work, &object) {
                (Work::Definition(name), _) => cleaning::definition(&engine, name).await,
                (Work::Namespace(name), _) => cleaning::namespace(&engine, name).await,
                (Work::Object(_), Some(reference)) => garbage::examine(&engine, reference, &known).await,
                (Work::Volume(_), Some(reference)) => protection::examine(&engine, reference).await,
                (Work::Object(_) | Work::Volume(_), None) => Ok(Next::Done),
                (Work::Quotas(namespace), _) => quotas::run(&engine, namespace).await.map(|()| Next::Done),
                (Work::Roles, _) => aggregation::run(&engine).await.map(|()| Next::Done),
            };
            (work, result)
        }
    }

    /// The information that the garbage collector needs about an object, in addition to its stored state.
    fn known(&mut self, reference: &ObjectRef) -> Known {
        let undefined = self.engine.cluster.check_catalog(&reference.namespace).err();
        // If a CRD has just become readable, its objects are not indexed yet.
        self.changed(&[]);
        let store = &self.engine.store;
        let key = store.key(&reference.resource.storage, &reference.namespace, &reference.name);
        let state = store.cached(&key);
        let object = state.get(&key).and_then(|entry| load(&reference.resource, entry));
        let uid = object.map(|object| meta(&object).uid().get().to_owned()).unwrap_or_default();
        let dependents = self.owners.dependents(&uid).into_iter();
        // An owner is in the same namespace as its dependents, or is cluster-scoped.
        let is_gone = |owner: &&String| {
            self.gone.get(*owner).is_some_and(|own| own.is_empty() || *own == reference.namespace)
        };
        let mut hidden = self.unreadable.iter();
        let hidden = hidden.find(|(_, own)| reference.namespace.is_empty() || **own == reference.namespace);
        Known {
            unreadable: hidden.map(|(key, _)| key.clone()),
            undefined,
            dependents: dependents
                .filter_map(|(key, blocks)| Some((self.key_resolver.find(&key)?, blocks)))
                .collect(),
            gone: self.owners.owners(&key).filter(is_gone).cloned().collect(),
            ends: self.waiting.contains(&(uid, key)),
        }
    }

    fn ended(&mut self, work: &Work, result: Result<Next>) {
        let now = self.now();
        match result {
            Ok(Next::Done) => self.queue.done(work),
            Ok(Next::After(pause)) => {
                self.queue.done(work);
                self.queue.add(work.clone(), Priority::Normal, now + pause);
            }
            Err(Status { code: 404, .. }) => self.queue.done(work),
            Err(status) => {
                let pause = self.queue.retry(work, now);
                if status.code != 409 {
                    log!(Warn, "background work failed and will be retried", "work" => format!("{work:?}"), "in" => format!("{pause:?}"), "error" => status.message);
                }
            }
        }
    }

    fn changed(&mut self, events: &[Arc<Event>]) {
        for prefix in self.key_resolver.refresh(&self.engine) {
            // Another server may have started serving this resource before this one did. Its earliest objects were then
            // skipped here, so scan them now.
            let state = self.engine.store.cached(&prefix);
            for entry in state.prefix(&prefix) {
                self.written(&entry.key.to_string(), entry, Priority::Normal);
            }
        }
        for event in events {
            let key = event.key.to_string();
            match &event.object {
                Some(object) => self.written(&key, object, Priority::Normal),
                None => self.deleted(&key, event.previous.as_ref().map(|object| &***object)),
            }
        }
    }

    fn written(&mut self, key: &str, entry: &Entry, priority: Priority) {
        let Some(reference) = self.key_resolver.find(key) else { return };
        let group = reference.resource.group.as_str();
        let plural = reference.resource.plural.as_str();
        let is_definition = is_definition(&reference.resource);
        if (!self.all && !is_definition) || kube_validation::Rules::of(&reference.resource).ungarbaged {
            return;
        }
        let Some(object) = load(&reference.resource, entry) else {
            self.unreadable.insert(key.to_owned(), reference.namespace);
            return;
        };
        self.know(key);
        let now = self.now();
        let ends = is_deleting(&object);
        match (group, plural) {
            _ if is_definition && ends => {
                self.ending.insert(Work::Definition(reference.name.clone()));
                self.queue.add(Work::Definition(reference.name.clone()), priority, now);
            }
            _ if is_definition
                && kube_validation::kinds::established(&object, kube_model::clock::Moment::now())
                    .is_some() =>
            {
                let delay = if priority == Priority::Low { Duration::ZERO } else { ESTABLISHING };
                self.queue.add(Work::Definition(reference.name.clone()), priority, now + delay);
            }
            ("", "namespaces") => {
                if ends {
                    self.ending.insert(Work::Namespace(reference.name.clone()));
                }
                self.queue.add(Work::Namespace(reference.name.clone()), priority, now);
            }
            ("rbac.authorization.k8s.io", "clusterroles") => {
                self.queue.add(Work::Roles, priority, now + GATHERING);
            }
            _ => {}
        }
        if !self.all {
            return;
        }
        if protection::finalizer_of(&reference).is_some() && ends {
            self.ending.insert(Work::Volume(key.to_owned()));
            self.queue.add(Work::Volume(key.to_owned()), priority, now);
        }
        if (group, plural) == ("", "pods") && protection::has_ended(Pod::of(&object)) {
            self.volumes();
        }
        if plural == "resourcequotas" {
            self.limited.insert(reference.namespace.clone());
        }
        self.count(&reference.namespace);
        let owners = self.owners.set(key, &object);
        self.wake(owners);
        let uid = meta(&object).uid().get();
        self.gone.remove(uid);
        let waits = ends && (has_finalizer(&object, ORPHAN) || has_finalizer(&object, FOREGROUND));
        if waits && self.waiting.insert((uid.to_owned(), key.to_owned())) {
            // The dependents have to be handled first.
            for (dependent, _) in self.owners.dependents(uid) {
                self.queue.add(Work::Object(dependent), priority, now);
            }
        }
        if waits || !meta(&object).owner_references().is_empty() {
            self.queue.add(Work::Object(key.to_owned()), priority, now);
        }
    }

    /// Must be called when an object has become readable. Owners that are being deleted may have waited for it.
    fn know(&mut self, key: &str) {
        if self.unreadable.remove(key).is_some() {
            let waiting: Vec<String> = self.waiting.iter().map(|(_, key)| key.clone()).collect();
            waiting.into_iter().for_each(|key| self.add(Work::Object(key)));
        }
    }

    /// Re-examines the volumes that are being deleted, since they may no longer be in use.
    fn volumes(&mut self) {
        let ending: Vec<Work> =
            self.ending.iter().filter(|work| matches!(work, Work::Volume(_))).cloned().collect();
        ending.into_iter().for_each(|work| self.add(work));
    }

    /// Schedules a recalculation of a namespace's quota usage.
    fn count(&mut self, namespace: &str) {
        if self.limited.contains(namespace) {
            let due = self.now() + GATHERING;
            self.queue.add(Work::Quotas(namespace.to_owned()), Priority::Low, due);
        }
    }

    /// Requeues owners that are waiting for their dependents, after a dependent was deleted or may have changed owners.
    fn wake(&mut self, owners: Vec<String>) {
        for owner in owners {
            let waiting = self.waiting.range((owner.clone(), String::new())..);
            let keys: Vec<String> =
                waiting.take_while(|(uid, _)| *uid == owner).map(|(_, key)| key.clone()).collect();
            keys.into_iter().for_each(|key| self.add(Work::Object(key)));
            if !self.owners.has_dependents(&owner) {
                self.gone.remove(&owner);
            }
        }
    }

    fn deleted(&mut self, key: &str, last: Option<&Entry>) {
        let Some(reference) = self.key_resolver.find(key) else { return };
        let resource = &reference.resource;
        let gone = match (resource.group.as_str(), resource.plural.as_str()) {
            ("", "namespaces") => Work::Namespace(reference.name.clone()),
            ("apiextensions.k8s.io", _) => Work::Definition(reference.name.clone()),
            _ => Work::Object(key.to_owned()),
        };
        self.ending.remove(&gone);
        self.ending.remove(&Work::Volume(key.to_owned()));
        if self.unreadable.contains_key(key) {
            // Its UID is unknown, so any dependent in its namespace may have lost its owner.
            for dependent in self.owners.keys_of_dependents() {
                if self
                    .key_resolver
                    .find(&dependent)
                    .is_some_and(|own| reference.namespace.is_empty() || own.namespace == reference.namespace)
                {
                    self.add(Work::Object(dependent));
                }
            }
        }
        self.know(key);
        self.count(&reference.namespace);
        if matches!(resource.plural.as_str(), "pods" | "persistentvolumeclaims" | "persistentvolumes") {
            self.volumes();
        }
        // A CRD or a namespace that waits for its last object is examined again.
        let definition = Work::Definition(format!("{}.{}", resource.plural, resource.group));
        let namespace = Work::Namespace(reference.namespace.clone());
        let is_account = resource.plural == "serviceaccounts" && reference.name == "default" && self.all;
        if matches!(resource.schema, Schema::Custom(_)) && self.ending.contains(&definition) {
            self.add(definition);
        }
        if is_account || self.ending.contains(&namespace) {
            self.add(namespace);
        }
        let owners = self.owners.remove(key);
        self.wake(owners);
        let Some(object) = last.and_then(|entry| load(resource, entry)).filter(|_| self.all) else { return };
        let uid = meta(&object).uid().get();
        self.waiting.remove(&(uid.to_owned(), key.to_owned()));
        if self.owners.has_dependents(uid) {
            self.gone.insert(uid.to_owned(), reference.namespace.clone());
        }
        for (dependent, _) in self.owners.dependents(uid) {
            self.add(Work::Object(dependent));
        }
    }
}

fn is_definition(resource: &Resource) -> bool {
    (resource.group.as_str(), resource.plural.as_str()) == DEFINITIONS
}

/// Decodes only the fields that the controllers need.
fn load(resource: &Resource, entry: &Entry) -> Option<Value> {
    let names: &[&str] = match (resource.group.as_str(), resource.plural.as_str()) {
        ("apiextensions.k8s.io", _) => &[],
        ("", "pods") => &["metadata", "status"],
        _ => &["metadata"],
    };
    codec::glance(resource, raw(entry), names).ok()
}
