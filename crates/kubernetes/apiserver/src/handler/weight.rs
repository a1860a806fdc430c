//! Decides whether a request is served on its network thread, which saves two thread switches, or by a worker.
//!
//! A request is light only if everything that it reads is known to be small, and its schema has no expressions.
//! The decision rests on sizes, the body's format and the compiled schema. It never depends on what a body says.
//! Policies and webhooks are not weighed here: a light request gives them a small `Effort`.

use http::HeaderMap;
use kube_storage::{NODE, Snapshot, Store};

use crate::{
    engine::PatchKind,
    list_options::{WatchOptions, limit_of, selector_bytes},
    media::{self, Media},
    memory::Access,
};
use kube_model::{
    catalog::{Catalog, Resource, Schema},
    json,
    query::Query,
    request::{Target, Verb},
    selector::only_value,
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
/// The group and the name of a resource.
type Name = (&'static str, &'static str);
/// The built-in resources that a cluster writes most often, each with the resources that admission reads for it. Only
/// their writes can be light, so a new kind needs no thought here.
const FREQUENT: [(Name, &[Name]); 13] = [
    (("", "configmaps"), &[]),
    (("", "endpoints"), &[]),
    (("", "events"), &[]),
    (("", "nodes"), &[]),
    (
        ("", "pods"),
        &[
            ("", "limitranges"),
            ("", "serviceaccounts"),
            ("node.k8s.io", "runtimeclasses"),
            ("scheduling.k8s.io", "priorityclasses"),
        ],
    ),
    (("apps", "daemonsets"), &[]),
    (("apps", "deployments"), &[]),
    (("apps", "replicasets"), &[]),
    (("apps", "statefulsets"), &[]),
    (("batch", "jobs"), &[]),
    (("coordination.k8s.io", "leases"), &[]),
    (("discovery.k8s.io", "endpointslices"), &[]),
    (("events.k8s.io", "events"), &[]),
];
/// If any object of these resources exists, policies or webhooks may see a write.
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
    pub(super) headers: &'a HeaderMap,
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
                let may_use_index =
                    query.get("fieldSelector").and_then(|fields| only_value(fields, NODE)).is_some()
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
            _ => self.is_plain(body) && self.has_light_rules(&store.cache.any(), body.len() + stored),
        }
    }

    /// What the request does with its object.
    pub(super) fn access(&self) -> Access {
        match self.target.verb {
            Verb::Get | Verb::List | Verb::Watch => Access::Read,
            Verb::Delete | Verb::DeleteCollection => Access::Delete,
            _ if self.has_admission_rules(&self.store.cache.any()) => Access::AdmittedWrite,
            _ => Access::Write,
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

    /// Whether the body's format rules out that it expands. YAML has aliases, and a JSON patch can copy.
    fn is_plain(&self, body: &[u8]) -> bool {
        match self.target.verb {
            Verb::Patch => match PatchKind::of_body(self.headers, self.resource) {
                Ok(PatchKind::Merge | PatchKind::Strategic) => true,
                // Its media type is YAML, but Kubernetes' clients send JSON.
                Ok(PatchKind::Apply) => json::is_valid(body),
                Ok(PatchKind::Json) | Err(_) => false,
            },
            _ => matches!(media::of_body(self.headers), Ok(Media::Json | Media::Protobuf)),
        }
    }

    /// `bytes` is the size of the objects that the write works on.
    fn has_light_rules(&self, state: &Snapshot, bytes: usize) -> bool {
        let Weighed { catalog, resource, target, .. } = self;
        let prefix = |group: &str, plural: &str| {
            catalog.resource(group, "v1", plural).map(|own| self.prefix(own)).unwrap_or_default()
        };
        let kind_is_light = match (&resource.schema, &resource.definition) {
            (Schema::Custom(schema), Some((name, _))) => {
                let definition =
                    state.get(prefix("apiextensions.k8s.io", "customresourcedefinitions") + name);
                let work = definition.map(|entry| entry.value.len().saturating_mul(bytes.max(OBJECT_BYTES)));
                schema.validator.is_quick() && work.is_some_and(|work| work <= SCHEMA_WORK_MAX)
            }
            _ => FREQUENT.iter().any(|((group, plural), read)| {
                resource.group == *group
                    && resource.plural == *plural
                    && (!target.subresource.is_empty()
                        || read.iter().all(|(group, plural)| is_small(state, &prefix(group, plural))))
            }),
        };
        let namespace_is_light = || {
            state.prefix(&prefix("", "resourcequotas")).next().is_none()
                && stored_bytes(state, &prefix("", "namespaces"), &target.namespace) <= STORED_MAX
        };
        kind_is_light
            && matches!(target.subresource.as_str(), "" | "status" | "binding")
            && (!resource.namespaced || namespace_is_light())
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

#[cfg(test)]
mod tests {
    use http::Method;
    use kube_storage::{Options, Revision};

    use super::*;

    #[tokio::test]
    async fn only_requests_with_little_work_are_light() {
        let store = Store::in_memory(Options::default()).await;
        let catalog = Catalog::built_in();
        let put = async |key: &str, bytes: usize| {
            let revision = store.update_if(store.own_key(key), Revision(0), vec![0; bytes]).await.unwrap();
            store.cache.at_least(revision).await.unwrap();
        };
        let weigh = |method: Method, uri: &str, media: &str, body: &[u8]| {
            let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
            let query = &Query::parse(query);
            let target = &Target::read(&method, &format!("/api/v1/namespaces/{path}"), query);
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            let media = format!("application/{media}").parse().unwrap();
            let headers = &HeaderMap::from_iter([(http::header::CONTENT_TYPE, media)]);
            let weighed = Weighed { store: &store, catalog: &catalog, resource, target, query, headers };
            (weighed.is_light(body), weighed.access())
        };
        let is_light = |method: Method, uri: &str, media: &str| weigh(method, uri, media, b"{}").0;
        put("pods/a/small", 2000).await;
        put("pods/b/large", STORED_MAX + 1).await;
        put("resourcequotas/c/any", 10).await;
        put("serviceaccounts/d/large", STORED_MAX + 1).await;
        let picky = format!("a/pods?labelSelector={}a", "a,".repeat(SELECTORS_MAX));
        for (method, uri, media, expected) in [
            (Method::GET, "a/pods/small", "", true),
            (Method::GET, "b/pods/large", "", false),
            (Method::GET, "a/pods?resourceVersion=0", "", true),
            (Method::GET, "a/pods?resourceVersion=5&limit=1", "", false),
            (Method::GET, "b/pods", "", false),
            (Method::GET, "b/pods?watch=1&fieldSelector=spec.nodeName=n", "", false),
            (Method::GET, "b/pods?watch=1&fieldSelector=spec.nodeName=n&resourceVersion=5", "", true),
            (Method::POST, "b/pods", "json", true),
            (Method::POST, "b/services", "json", false),
            (Method::POST, "b/pods", "yaml", false),
            (Method::POST, "c/pods", "json", false),
            (Method::POST, "d/pods", "json", false),
            (Method::POST, "d/configmaps", "json", true),
            (Method::GET, &picky, "", false),
            (Method::POST, "a/pods/small/eviction", "json", false),
            (Method::PATCH, "a/pods/small", "merge-patch+json", true),
            (Method::PATCH, "a/pods/small", "json-patch+json", false),
            (Method::PATCH, "a/pods/small", "apply-patch+yaml", true),
            (Method::PATCH, "b/pods/large", "merge-patch+json", false),
            (Method::DELETE, "a/pods", "", false),
        ] {
            assert_eq!(is_light(method.clone(), uri, media), expected, "{method} {uri} {media}");
        }
        assert_eq!(weigh(Method::POST, "b/pods", "json", b"{}").1, Access::Write);
        assert!(!weigh(Method::POST, "b/pods", "json", &[b' '; BODY_MAX + 1]).0);
        for yaml in ["a: b", r#"{"a": &x [1], "b": *x}"#, "{} {}"] {
            assert!(!weigh(Method::PATCH, "a/pods/small", "apply-patch+yaml", yaml.as_bytes()).0, "{yaml}");
        }
        put("validatingadmissionpolicybindings/any", 10).await;
        assert_eq!(weigh(Method::POST, "b/pods", "json", b"{}").1, Access::AdmittedWrite);
    }
}
