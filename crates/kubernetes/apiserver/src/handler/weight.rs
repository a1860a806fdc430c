//! Decides whether a request is served on its network thread, which saves two switches of threads, or by a worker.
//!
//! A request is light only if everything that it reads is known to be small, and no expression runs for it.

use kube_storage::{Snapshot, Store};

use crate::{
    catalog::{Catalog, Resource},
    query::Query,
    request::{Target, Verb},
};

/// Limits of a light request, in bytes: its body, and each set of stored objects that it reads.
const BODY_MAX: usize = 8 << 10;
const STORED_MAX: usize = 16 << 10;
/// The most that the sizes of a custom object and of its definition may give when multiplied. Each part of a schema, such
/// as a default, can apply to each part of the object.
const SCHEMA_WORK_MAX: usize = 2 << 20;
/// What an object counts besides its bytes.
const OBJECT_BYTES: usize = 128;

const ADMISSION: &str = "admissionregistration.k8s.io";
/// Groups whose writes compile expressions, check signatures, or compare rights.
const HEAVY_GROUPS: [&str; 5] = [
    ADMISSION,
    "apiextensions.k8s.io",
    "certificates.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
];
/// Resources and subresources whose writes read any number of other objects.
const HEAVY_WRITES: [&str; 3] = ["eviction", "namespaces", "services"];
/// One object of these resources makes all writes heavy: they run expressions, or read replies of any size.
const ADMISSION_RULES: [&str; 4] = [
    "mutatingadmissionpolicybindings",
    "mutatingwebhookconfigurations",
    "validatingadmissionpolicybindings",
    "validatingwebhookconfigurations",
];

/// What is known about a request before it is served.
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
        let state = store.cache.any();
        let prefix =
            store.prefix_of(&resource.storage, if resource.namespaced { &target.namespace } else { "" });
        let size_of = |name: &str| state.get(format!("{prefix}{name}")).map_or(0, |entry| entry.value.len());
        if resource.converter.is_some() || body.len() > BODY_MAX || size_of(&target.name) > STORED_MAX {
            return false;
        }
        match target.verb {
            Verb::Get => true,
            Verb::Watch => store.is_cached(&prefix),
            // An earlier state can be larger than the current one.
            Verb::List
                if query.has("continue") || query.get("resourceVersion").is_some_and(|text| text != "0") =>
            {
                false
            }
            Verb::List => store.is_cached(&prefix) && is_small(&state, &prefix),
            Verb::DeleteCollection => false,
            _ => !can_grow(body) && self.has_light_rules(&state, body.len() + size_of(&target.name)),
        }
    }

    /// `bytes` is the size of the objects that the write works on.
    fn has_light_rules(&self, state: &Snapshot, bytes: usize) -> bool {
        let Weighed { store, catalog, resource, target, .. } = self;
        if HEAVY_GROUPS.contains(&resource.group.as_str())
            || [&resource.plural, &target.subresource]
                .iter()
                .any(|name| HEAVY_WRITES.contains(&name.as_str()))
        {
            return false;
        }
        let prefix = |group: &str, plural: &str, namespace: &str| {
            catalog
                .resource(group, "v1", plural)
                .map(|own| store.prefix_of(&own.storage, namespace))
                .unwrap_or_default()
        };
        let is_absent = |prefix: String| prefix.is_empty() || state.prefix(&prefix).next().is_none();
        let definition_is_light = |(name, _): &(String, _)| {
            let entry = state.get(prefix("apiextensions.k8s.io", "customresourcedefinitions", "") + name);
            let entry = entry
                .filter(|entry| entry.value.len().saturating_mul(bytes.max(OBJECT_BYTES)) <= SCHEMA_WORK_MAX);
            entry
                .and_then(|entry| entry.value.to_str().ok())
                .is_some_and(|text| !text.contains("x-kubernetes-validations"))
        };
        let namespace_is_light = |namespace: &str| {
            is_absent(prefix("", "resourcequotas", namespace))
                && is_small(state, &prefix("", "limitranges", namespace))
                && state
                    .get(prefix("", "namespaces", "") + namespace)
                    .is_none_or(|entry| entry.value.len() <= STORED_MAX)
        };
        ADMISSION_RULES.iter().all(|plural| is_absent(prefix(ADMISSION, plural, "")))
            && resource.definition.as_ref().is_none_or(definition_is_light)
            && (!resource.namespaced || namespace_is_light(&target.namespace))
    }
}

/// Whether the objects below a prefix are small together. Looks at few of them.
fn is_small(state: &Snapshot, prefix: &str) -> bool {
    let mut bytes = 0;
    state.prefix(prefix).all(|entry| {
        bytes += OBJECT_BYTES + entry.value.len();
        bytes <= STORED_MAX
    })
}

/// Whether a body may stand for much more than its size: YAML with aliases, or a JSON patch that copies.
fn can_grow(body: &[u8]) -> bool {
    // A body in protobuf has neither, and YAML can also be in UTF-16.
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
        let is_light = |method: Method, uri: &str, body: &str| {
            let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
            let query = &Query::parse(query);
            let target = &Target::read(&method, &format!("/api/v1/namespaces/{path}"), query);
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            Weighed { store: &store, catalog: &catalog, resource, target, query }.is_light(body.as_bytes())
        };
        put("pods/a/small", 2000).await;
        put("pods/b/large", STORED_MAX + 1).await;
        put("resourcequotas/c/any", 10).await;
        for (method, uri, body, expected) in [
            (Method::GET, "a/pods/small", "", true),
            (Method::GET, "b/pods/large", "", false),
            (Method::GET, "a/pods?resourceVersion=0", "", true),
            (Method::GET, "a/pods?resourceVersion=5&limit=1", "", false),
            (Method::GET, "b/pods", "", false),
            (Method::POST, "b/pods", "{}", true),
            (Method::POST, "b/pods", &" ".repeat(BODY_MAX + 1), false),
            (Method::POST, "b/pods", "{a: &x [1], b: *x}", false),
            (Method::POST, "c/pods", "{}", false),
            (Method::POST, "a/pods/small/eviction", "{}", false),
            (Method::PATCH, "a/pods/small", r#"[{"op": "add"}]"#, true),
            (Method::PATCH, "a/pods/small", r#"[{"op": "copy"}]"#, false),
            (Method::PATCH, "b/pods/large", "{}", false),
            (Method::DELETE, "a/pods", "", false),
        ] {
            assert_eq!(is_light(method.clone(), uri, body), expected, "{method} {uri}");
        }
        put("validatingadmissionpolicybindings/any", 10).await;
        assert!(!is_light(Method::POST, "b/pods", "{}") && is_light(Method::GET, "a/pods/small", ""));
    }
}
