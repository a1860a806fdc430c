//! A cluster in memory, for tests.

use std::{
    collections::BTreeMap,
    future::{Future, ready},
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use kube_model::{
    catalog::{Catalog, Resource},
    object,
};
use serde_json::Value;

use crate::cluster::{Cluster, Pending, Step};

static CATALOG: LazyLock<Arc<Catalog>> = LazyLock::new(|| Arc::new(Catalog::built_in()));

#[derive(Default)]
pub(crate) struct Objects {
    /// By resource, namespace and name, with the number of their last change.
    objects: Mutex<BTreeMap<[String; 3], (Value, i64)>>,
    changes: AtomicI64,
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

    fn cached_parts(&self, resource: &Resource, namespace: &str, name: &str, _: &[&str]) -> Option<Value> {
        self.cached_list(resource, namespace, usize::MAX).into_iter().find(|own| object::name(own) == name)
    }

    fn cached_list(&self, resource: &Resource, namespace: &str, limit: usize) -> Vec<Value> {
        self.within(resource, namespace).into_iter().take(limit).map(|(object, _)| object).collect()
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
        Box::pin(ready(Ok(self.cached(resource, namespace, name))))
    }

    fn convert<'a>(&'a self, _: &'a Resource, _: &'a mut Value) -> Pending<'a, ()> {
        unreachable!("these tests use one version")
    }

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
