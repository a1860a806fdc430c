//! A cluster in memory, for tests.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::{Future, ready},
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use kube_json::Value;
use kube_model::{
    catalog::{Catalog, Resource},
    object,
};

use crate::cluster::{Cluster, Lookup, Pending, Step, Unreadable};

static CATALOG: LazyLock<Arc<Catalog>> = LazyLock::new(|| Arc::new(Catalog::built_in()));

#[derive(Default)]
pub(crate) struct Objects {
    /// By resource, namespace and name, with the number of their last change.
    objects: Mutex<BTreeMap<[String; 3], (Value, i64)>>,
    changes: AtomicI64,
    /// The resources whose objects cannot be read.
    unreadable: Mutex<BTreeSet<String>>,
    /// The steps of admission so far.
    pub(crate) steps: Mutex<Vec<String>>,
}

impl Objects {
    pub(crate) fn put(&self, plural: &str, object: Value) {
        let key = [plural, object::namespace(&object), object::name(&object)].map(str::to_owned);
        self.changes.fetch_add(1, Relaxed);
        self.objects.lock().unwrap().insert(key, (object, self.changes.load(Relaxed)));
    }

    pub(crate) fn remove(&self, plural: &str, name: &str) {
        self.changes.fetch_add(1, Relaxed);
        self.objects.lock().unwrap().remove(&[plural, "", name].map(str::to_owned));
    }

    /// As when a key service fails or recovers: the objects do not change.
    pub(crate) fn set_readable(&self, plural: &str, is_readable: bool) {
        let mut unreadable = self.unreadable.lock().unwrap();
        if is_readable {
            unreadable.remove(plural)
        } else {
            unreadable.insert(plural.to_owned())
        };
    }

    fn read(&self, resource: &Resource, object: Value) -> Lookup<Value> {
        if self.unreadable.lock().unwrap().contains(&resource.plural) {
            let key = format!("/{}/{}", resource.plural, object::name(&object));
            return Err(Unreadable { key, why: "no key".to_owned() });
        }
        Ok(object)
    }

    fn within(&self, resource: &Resource, namespace: &str) -> Vec<(Value, i64)> {
        let all = self.objects.lock().unwrap();
        let own = all
            .iter()
            .filter(|(key, _)| key[0] == resource.plural && (namespace.is_empty() || key[1] == namespace));
        own.map(|(_, known)| known.clone()).collect()
    }
}

impl Cluster for Objects {
    fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&CATALOG)
    }

    fn cached_parts(&self, resource: &Resource, namespace: &str, name: &str, _: &[&str]) -> Lookup {
        let found = self.within(resource, namespace).into_iter().find(|(own, _)| object::name(own) == name);
        found.map(|(object, _)| self.read(resource, object)).transpose()
    }

    fn cached_list(&self, resource: &Resource, namespace: &str, limit: usize) -> Vec<Lookup<Value>> {
        let objects = self.within(resource, namespace).into_iter().take(limit);
        objects.map(|(object, _)| self.read(resource, object)).collect()
    }

    fn versions(&self, resource: &Resource, namespace: &str) -> Vec<(String, i64)> {
        self.within(resource, namespace)
            .iter()
            .map(|(own, change)| (object::name(own).to_owned(), *change))
            .collect()
    }

    fn last_change(&self, _: &Resource) -> i64 {
        self.changes.load(Relaxed)
    }

    fn current<'a>(
        &'a self,
        resource: &'a Resource,
        namespace: &'a str,
        name: &'a str,
        _: &'a [&'a str],
    ) -> Pending<'a, Option<Value>> {
        Box::pin(ready(self.cached(resource, namespace, name).map_err(Into::into)))
    }

    fn convert<'a>(&'a self, _: &'a Resource, _: &'a mut Value) -> Pending<'a, ()> {
        unreachable!("these tests use one version")
    }

    /// The objects of these tests need none.
    fn set_defaults(&self, _: &Resource, _: &str, _: &mut Value) {}

    fn observe(&self, step: Step<'_>, _: Duration) {
        self.steps.lock().unwrap().push(format!(
            "{:?} {}",
            step.kind,
            if step.rejected { "refused" } else { "passed" }
        ));
    }
}

pub(crate) fn resource(group: &str, plural: &str) -> &'static Resource {
    CATALOG.resource(group, "v1", plural).unwrap()
}

pub(crate) fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(work)
}
