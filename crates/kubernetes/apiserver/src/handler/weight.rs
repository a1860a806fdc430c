//! Decides whether a request is served on its network thread, which saves two thread switches, or by a worker.
//!
//! A request is light only if everything that it reads is known to be small, and no expression runs for it.

use kube_storage::{NODE, Snapshot, Store};

use crate::{
    list_options::{WatchOptions, limit_of, selector_bytes},
    memory::Access,
};
use kube_model::{
    catalog::{Catalog, Resource},
    query::Query,
    request::{Target, Verb},
};

/// Limits of a light request, in bytes: its body, and each set of stored objects that it reads.
const BODY_MAX: usize = 8 << 10;
const STORED_MAX: usize = 16 << 10;
/// Maximum product of the sizes of a custom object and its definition. Each part of a schema, such as a default, can
/// apply to each part of the object.
const SCHEMA_WORK_MAX: usize = 2 << 20;
/// Maximum length of a light request's selectors, in bytes. Each selector term is evaluated for each object.
const SELECTORS_MAX: usize = 2 << 10;
/// The fixed cost of an object, in addition to its bytes.
const OBJECT_BYTES: usize = 128;

const ADMISSION: &str = "admissionregistration.k8s.io";
/// Groups whose writes compile expressions, check signatures, or compare permissions.
const HEAVY_GROUPS: [&str; 6] = [
    ADMISSION,
    "apiextensions.k8s.io",
    "authorization.k8s.io",
    "certificates.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
];
/// Resources and subresources whose writes read any number of other objects, or an object of any size.
const HEAVY_WRITES: [&str; 5] = ["eviction", "namespaces", "resize", "services", "token"];
/// Each entry is a resource, followed by the group and name of another resource that admission plugins read when the
/// first is written.
const READ_BY_PLUGINS: [(&str, &str, &str); 6] = [
    ("ingresses", "networking.k8s.io", "ingressclasses"),
    ("persistentvolumeclaims", "storage.k8s.io", "storageclasses"),
    ("pods", "", "serviceaccounts"),
    ("pods", "node.k8s.io", "runtimeclasses"),
    ("pods", "scheduling.k8s.io", "priorityclasses"),
    ("priorityclasses", "scheduling.k8s.io", "priorityclasses"),
];
/// If any object of these resources exists, all writes are heavy: they may evaluate expressions, or read webhook
/// replies of any size.
const ADMISSION_RULES: [&str; 4] = [
    "mutatingadmissionpolicybindings",
    "mutatingwebhookconfigurations",
    "validatingadmissionpolicybindings",
    "validatingwebhookconfigurations",
];

/// The information about a request that is available before it is served.
pub(super) struct Weighed<'a> {
    pub(super) store: &'a Store,
    pub(super) catalog: &'a Catalog,
    pub(super) resource: &'a Resource,
    pub(super) target: &'a Target,
    pub(super) query: &'a Query,
}

impl Weighed<'_> {
    pub(super) fn is_light(&self, body: &[u8]) -> bool {
        let Weighed { store, resource, target, query, .. } = self;
        let prefix = self.prefix(resource);
        let state = store.cached(&prefix);
        let stored = stored_bytes(&state, &prefix, &target.name);
        if resource.converter.is_some()
            || body.len() > BODY_MAX
            || stored > STORED_MAX
            || selector_bytes(query) > SELECTORS_MAX
        {
            return false;
        }
        match target.verb {
            Verb::Get => true,
            Verb::Watch => {
                let may_use_index = query.get("fieldSelector").is_some_and(|fields| fields.contains(NODE))
                    && WatchOptions::read(query).is_ok_and(|options| options.sends_initial);
                store.is_cached(&prefix) && (!may_use_index || is_small(&state, &prefix))
            }
            // An earlier state can be larger than the current one.
            Verb::List
                if query.has("continue") || query.get("resourceVersion").is_some_and(|text| text != "0") =>
            {
                false
            }
            Verb::List => store.is_cached(&prefix) && is_small(&state, &prefix),
            Verb::DeleteCollection => false,
            _ => !can_grow(body) && self.has_light_rules(&store.cache.any(), body.len() + stored),
        }
    }

    /// What the request does with its object. No webhook or policy sees a light request.
    pub(super) fn access(&self, is_light: bool) -> Access {
        match self.target.verb {
            Verb::Get | Verb::List | Verb::Watch => Access::Read,
            Verb::Delete | Verb::DeleteCollection => Access::Delete,
            _ if is_light || !self.has_admission_rules(&self.store.cache.any()) => Access::Write,
            _ => Access::AdmittedWrite,
        }
    }

    /// The size of the stored object that the request names.
    pub(super) fn stored_bytes(&self) -> usize {
        let prefix = self.prefix(self.resource);
        stored_bytes(&self.store.cached(&prefix), &prefix, &self.target.name)
    }

    fn has_admission_rules(&self, state: &Snapshot) -> bool {
        let mut resources =
            ADMISSION_RULES.iter().filter_map(|plural| self.catalog.resource(ADMISSION, "v1", plural));
        resources.any(|resource| state.prefix(&self.prefix(resource)).next().is_some())
    }

    /// How many objects a request for a collection reads. `narrowed` includes the object name, if the request's field
    /// selector specifies one.
    pub(super) fn objects(&self, narrowed: &Target) -> usize {
        if !matches!(narrowed.verb, Verb::List | Verb::DeleteCollection) || !narrowed.name.is_empty() {
            return 1;
        }
        let prefix = self.prefix(self.resource);
        let stored = self.store.cached(&prefix).objects(&prefix).count(prefix.as_bytes(), &[]);
        // With a selector, a page may have to look at all objects.
        let limit = limit_of(self.query).ok().filter(|_| selector_bytes(self.query) == 0);
        stored.min(limit.unwrap_or(usize::MAX))
    }

    /// The keys of a resource in the namespace of the request.
    fn prefix(&self, resource: &Resource) -> String {
        self.store.prefix_of(&resource.storage, if resource.namespaced { &self.target.namespace } else { "" })
    }

    /// `bytes` is the size of the objects that the write works on.
    fn has_light_rules(&self, state: &Snapshot, bytes: usize) -> bool {
        let Weighed { catalog, resource, target, .. } = self;
        if HEAVY_GROUPS.contains(&resource.group.as_str())
            || [&resource.plural, &target.subresource]
                .iter()
                .any(|name| HEAVY_WRITES.contains(&name.as_str()))
        {
            return false;
        }
        let prefix = |group: &str, plural: &str| {
            catalog.resource(group, "v1", plural).map(|own| self.prefix(own)).unwrap_or_default()
        };
        let is_absent = |prefix: String| prefix.is_empty() || state.prefix(&prefix).next().is_none();
        let definition_is_light = |(name, _): &(String, _)| {
            let entry = state.get(prefix("apiextensions.k8s.io", "customresourcedefinitions") + name);
            let entry = entry
                .filter(|entry| entry.value.len().saturating_mul(bytes.max(OBJECT_BYTES)) <= SCHEMA_WORK_MAX);
            entry
                .and_then(|entry| entry.value.to_str().ok())
                .is_some_and(|text| !text.contains("x-kubernetes-validations"))
        };
        let namespace_is_light = |namespace: &str| {
            is_absent(prefix("", "resourcequotas"))
                && is_small(state, &prefix("", "limitranges"))
                && state
                    .get(prefix("", "namespaces") + namespace)
                    .is_none_or(|entry| entry.value.len() <= STORED_MAX)
        };
        let mut read = READ_BY_PLUGINS.iter().filter(|(written, ..)| *written == resource.plural);
        !self.has_admission_rules(state)
            && (target.subresource == "status"
                || read.all(|(_, group, plural)| is_small(state, &prefix(group, plural))))
            && resource.definition.as_ref().is_none_or(definition_is_light)
            && (!resource.namespaced || namespace_is_light(&target.namespace))
    }
}

fn stored_bytes(state: &Snapshot, prefix: &str, name: &str) -> usize {
    state.get(format!("{prefix}{name}")).map_or(0, |entry| entry.value.len())
}

/// Whether the objects below a prefix are small in total. Examines only a few of them.
fn is_small(state: &Snapshot, prefix: &str) -> bool {
    let mut bytes = 0;
    state.prefix(prefix).all(|entry| {
        bytes += OBJECT_BYTES + entry.value.len();
        bytes <= STORED_MAX
    })
}

/// Whether a body may expand far beyond its size: YAML with aliases, or a JSON patch that copies.
fn can_grow(body: &[u8]) -> bool {
    // A protobuf body has neither aliases nor copies. Any other body that is not UTF-8 may be YAML in UTF-16.
    let Ok(text) = str::from_utf8(body) else { return !body.starts_with(b"k8s\0") };
    (text.contains('&') && text.contains('*'))
        || (text.trim_start().starts_with('[') && (text.contains("copy") || text.contains("\\u")))
}

#[cfg(test)]
mod tests {
    use http::Method;
    use kube_storage::{Options, Revision};

    use super::*;

    #[tokio::test]
    async fn only_requests_with_little_work_are_light() {
        let (store, catalog) = (Store::in_memory(Options::default()).await, Catalog::built_in());
        let put = async |key: &str, bytes: usize| {
            let revision = store.update_if(store.own_key(key), Revision(0), vec![0; bytes]).await.unwrap();
            store.cache.at_least(revision).await.unwrap();
        };
        let weigh = |method: Method, uri: &str, body: &str| {
            let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
            let query = &Query::parse(query);
            let target = &Target::read(&method, &format!("/api/v1/namespaces/{path}"), query);
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            let weighed = Weighed { store: &store, catalog: &catalog, resource, target, query };
            (weighed.is_light(body.as_bytes()), weighed.access(false))
        };
        let is_light = |method: Method, uri: &str, body: &str| weigh(method, uri, body).0;
        put("pods/a/small", 2000).await;
        put("pods/b/large", STORED_MAX + 1).await;
        put("resourcequotas/c/any", 10).await;
        put("serviceaccounts/d/large", STORED_MAX + 1).await;
        let picky = format!("a/pods?labelSelector={}a", "a,".repeat(SELECTORS_MAX));
        for (method, uri, body, expected) in [
            (Method::GET, "a/pods/small", "", true),
            (Method::GET, "b/pods/large", "", false),
            (Method::GET, "a/pods?resourceVersion=0", "", true),
            (Method::GET, "a/pods?resourceVersion=5&limit=1", "", false),
            (Method::GET, "b/pods", "", false),
            (Method::GET, "b/pods?watch=1&fieldSelector=spec.nodeName=n", "", false),
            (Method::GET, "b/pods?watch=1&fieldSelector=spec.nodeName=n&resourceVersion=5", "", true),
            (Method::POST, "b/pods", "{}", true),
            (Method::POST, "b/pods", &" ".repeat(BODY_MAX + 1), false),
            (Method::POST, "b/pods", "{a: &x [1], b: *x}", false),
            (Method::POST, "c/pods", "{}", false),
            (Method::POST, "d/pods", "{}", false),
            (Method::POST, "d/configmaps", "{}", true),
            (Method::GET, &picky, "", false),
            (Method::POST, "a/pods/small/eviction", "{}", false),
            (Method::PATCH, "a/pods/small", r#"[{"op": "add"}]"#, true),
            (Method::PATCH, "a/pods/small", r#"[{"op": "copy"}]"#, false),
            (Method::PATCH, "b/pods/large", "{}", false),
            (Method::DELETE, "a/pods", "", false),
        ] {
            assert_eq!(is_light(method.clone(), uri, body), expected, "{method} {uri}");
        }
        assert_eq!(weigh(Method::POST, "b/pods", "{}").1, Access::Write);
        put("validatingadmissionpolicybindings/any", 10).await;
        assert_eq!(weigh(Method::POST, "b/pods", "{}").1, Access::AdmittedWrite);
        assert!(!is_light(Method::POST, "b/pods", "{}") && is_light(Method::GET, "a/pods/small", ""));
    }
}
