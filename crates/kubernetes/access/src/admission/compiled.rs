//! The objects that admission reads for many writes, such as policies and webhook configurations. Each object is
//! compiled once per change.

use std::{
    collections::HashMap,
    sync::{Arc, RwLock},
};

use kube_json::Value;
use kube_model::status::Result;
use os::IgnorePoison;

use super::attributes::Attributes;
use crate::cluster::{BuiltIn, Cluster, Lookup};

/// The API group of policies and webhooks.
pub(super) const GROUP: &str = "admissionregistration.k8s.io";

pub(super) struct Compiled<T> {
    resource: BuiltIn,
    compile: fn(&Value) -> T,
    state: RwLock<State<T>>,
}

struct State<T> {
    /// The resource's `last_change` when `all` was built. `None` while an object is unreadable.
    change: Option<i64>,
    /// Sorted by name.
    all: Arc<[Arc<T>]>,
    /// The same entries, keyed by object name and version.
    known: HashMap<(String, i64), Arc<T>>,
}

impl<T> Compiled<T> {
    pub(super) fn new(resource: BuiltIn, compile: fn(&Value) -> T) -> Compiled<T> {
        Compiled {
            resource,
            compile,
            state: RwLock::new(State { change: None, all: Arc::new([]), known: HashMap::new() }),
        }
    }

    /// Like [`Compiled::get`], but neither compiles nor waits if the effort is limited.
    pub(super) fn for_write(&self, attributes: &Attributes<'_>) -> Result<Arc<[Arc<T>]>> {
        if let Some(all) = self.current(attributes.cluster) {
            return Ok(all);
        }
        attributes.spend_all()?;
        Ok(self.get(attributes.cluster)?)
    }

    fn current(&self, cluster: &dyn Cluster) -> Option<Arc<[Arc<T>]>> {
        let change = self.resource.last_change(cluster);
        let state = self.state.try_read().ok()?;
        (state.change == Some(change)).then(|| Arc::clone(&state.all))
    }

    /// All compiled objects, sorted by name. While one of them is unreadable, each call tries to read it again.
    pub(super) fn get(&self, cluster: &dyn Cluster) -> Lookup<Arc<[Arc<T>]>> {
        let catalog = cluster.catalog();
        let mut state = self.state.write().ignore_poison();
        let Some(resource) = catalog.resource(self.resource.0, "v1", self.resource.1) else {
            *state = State { change: Some(0), all: Arc::new([]), known: HashMap::new() };
            return Ok(Arc::new([]));
        };
        // Read this before the objects, so that the next call reloads them if they change in between.
        let change = Some(cluster.last_change(resource));
        if state.change != change {
            let mut all = Vec::new();
            let mut known = HashMap::new();
            let mut unreadable = None;
            for version in cluster.versions(resource, "") {
                let compiled = match state.known.get(&version) {
                    Some(compiled) => Arc::clone(compiled),
                    None => match cluster.cached(resource, "", &version.0) {
                        Ok(Some(object)) => Arc::new((self.compile)(&object)),
                        Ok(None) => continue,
                        Err(error) => {
                            unreadable.get_or_insert(error);
                            continue;
                        }
                    },
                };
                all.push(Arc::clone(&compiled));
                known.insert(version, compiled);
            }
            *state = State { change: change.filter(|_| unreadable.is_none()), all: all.into(), known };
            unreadable.map_or(Ok(()), Err)?;
        }
        Ok(Arc::clone(&state.all))
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::testing::Objects;

    #[test]
    fn only_a_changed_object_is_compiled_again() {
        const PLURAL: &str = "validatingadmissionpolicies";
        let objects = Objects::default();
        let compiled = Compiled::new(BuiltIn(GROUP, PLURAL), |object| object["spec"].to_string());
        let put =
            |name: &str, spec: i64| objects.put(PLURAL, json!({"metadata": {"name": name}, "spec": spec}));
        put("b", 2);
        put("a", 1);
        let first = compiled.get(&objects).unwrap();
        assert!(Arc::ptr_eq(&first, &compiled.get(&objects).unwrap()));
        put("b", 3);
        let second = compiled.get(&objects).unwrap();
        assert!(Arc::ptr_eq(&first[0], &second[0]) && *second[0] == "1" && *second[1] == "3");
        objects.remove(PLURAL, "a");
        assert_eq!(*compiled.get(&objects).unwrap(), second[1..]);
    }
}
