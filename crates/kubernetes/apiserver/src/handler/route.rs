//! Finds the resource that a request addresses, and checks that it supports the request's path, verb and method.

use std::sync::Arc;

use http::Method;

use super::pages;
use crate::{
    catalog::{Catalog, Resource},
    request::{Target, Verb},
    status::{Result, Status},
};

/// The resource of a request, if it serves this path and verb.
pub(super) fn route(catalog: &Catalog, target: &Target) -> Result<Arc<Resource>> {
    let resource = catalog.resource(&target.group, &target.version, &target.resource);
    let resource = resource.ok_or_else(|| unknown_resource(catalog, target))?;
    if !is_place(resource, target) {
        // A request without a namespace can only list and watch.
        let is_list = resource.namespaced && target.namespace.is_empty() && target.name.is_empty();
        return Err(if is_list { Status::method_not_allowed() } else { Status::unknown_path() });
    }
    check_verb(resource, target)?;
    Ok(Arc::clone(resource))
}

/// The error for an unknown resource. As in Kubernetes, it differs between built-in groups and groups defined by CRDs.
fn unknown_resource(catalog: &Catalog, target: &Target) -> Status {
    let is_built_in = catalog.version(&target.group, &target.version).is_some_and(pages::is_built_in);
    if is_built_in { Status::unknown_path() } else { Status::nowhere() }
}

/// Whether the path fits the scope of the resource. Without this check, permissions in a namespace would apply to
/// cluster-scoped objects.
fn is_place(resource: &Resource, target: &Target) -> bool {
    let is_namespace = resource.group.is_empty() && resource.plural == "namespaces";
    match resource.namespaced {
        true => {
            let is_list = matches!(target.verb, Verb::List | Verb::Watch);
            !target.namespace.is_empty() || (target.name.is_empty() && is_list)
        }
        false => target.namespace.is_empty() || (is_namespace && target.namespace == target.name),
    }
}

/// Whether the resource, or its subresource, has the verb.
fn check_verb(resource: &Resource, target: &Target) -> Result<()> {
    // The name of a new object comes from the body, but the request was authorized for the name in the path.
    if target.verb == Verb::Create && target.subresource.is_empty() && !target.name.is_empty() {
        return Err(Status::method_not_allowed());
    }
    let verbs: &[&str] = match target.subresource.as_str() {
        // While a definition is being deleted, discovery shows fewer verbs. Updates still work: the deletion
        // waits until controllers have removed their finalizers.
        "" if resource.definition.is_some() => &crate::definitions::VERBS,
        "" => &resource.verbs,
        name => &resource.subresource(name).ok_or_else(Status::unknown_path)?.verbs,
    };
    // A proxy also passes on `OPTIONS`, which has no verb.
    if verbs.contains(&target.verb.as_str()) || target.subresource == "proxy" {
        Ok(())
    } else {
        Err(Status::method_not_allowed())
    }
}

/// Built-in resources reject `HEAD` (except on the `proxy` subresource), and `PUT` or `PATCH` on a collection.
pub(super) fn check_method(resource: &Resource, target: &Target, method: &Method) -> Result<()> {
    let is_missing = match *method {
        Method::HEAD => target.subresource != "proxy",
        Method::PUT | Method::PATCH => target.name.is_empty(),
        Method::GET | Method::POST | Method::DELETE | Method::OPTIONS => false,
        _ => true,
    };
    if is_missing && resource.definition.is_none() { Err(Status::method_not_allowed()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::Query;

    #[test]
    fn a_namespace_holds_its_own_objects_only() {
        let catalog = Catalog::built_in();
        for (method, path, expected) in [
            (Method::GET, "/api/v1/namespaces/a/pods", true),
            (Method::GET, "/api/v1/pods", true),
            (Method::GET, "/api/v1/pods/x", false),
            (Method::POST, "/api/v1/pods", false),
            (Method::DELETE, "/api/v1/pods", false),
            (Method::GET, "/api/v1/namespaces/a/nodes", false),
            (Method::GET, "/api/v1/nodes/a", true),
            (Method::GET, "/api/v1/namespaces/a", true),
            (Method::PUT, "/api/v1/namespaces/a/finalize", true),
            (Method::GET, "/api/v1/namespaces/a/namespaces", false),
            (Method::GET, "/api/v1/namespaces/a/namespaces/b", false),
        ] {
            let target = Target::read(&method, path, &Query::default());
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            assert_eq!(is_place(resource, &target), expected, "{path}");
        }
    }

    #[test]
    fn finalizers_can_be_removed_while_a_definition_is_deleted() {
        let definition = serde_json::json!({
            "metadata": {"name": "tabs.example.com", "deletionTimestamp": "2026-12-21T08:30:00Z"},
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true, "storage": true}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        let tabs = &crate::definitions::resources(&definition).unwrap()[0];
        assert!(!tabs.verbs.contains(&"patch"));
        for method in [Method::PATCH, Method::PUT, Method::DELETE] {
            let target = Target::read(&method, "/apis/example.com/v1/tabs/a", &Query::default());
            assert!(check_verb(tabs, &target).is_ok(), "{method}");
        }
    }

    #[test]
    fn objects_are_created_in_their_collection() {
        let catalog = Catalog::built_in();
        for (path, expected) in [
            ("/api/v1/namespaces", true),
            ("/api/v1/namespaces/a", false),
            ("/api/v1/namespaces/a/pods", true),
            ("/api/v1/namespaces/a/pods/x", false),
            ("/api/v1/namespaces/a/pods/x/binding", true),
        ] {
            let target = Target::read(&Method::POST, path, &Query::default());
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            assert_eq!(check_verb(resource, &target).is_ok(), expected, "{path}");
        }
    }

    #[test]
    fn only_a_proxy_takes_options() {
        let catalog = Catalog::built_in();
        for (method, path, expected) in [
            (Method::OPTIONS, "/api/v1/nodes/a/proxy/b", true),
            (Method::TRACE, "/api/v1/nodes/a/proxy/b", false),
            (Method::OPTIONS, "/api/v1/nodes/a", false),
            (Method::OPTIONS, "/api/v1/namespaces/a/secrets/b/proxy", false),
        ] {
            let target = Target::read(&method, path, &Query::default());
            let routed =
                route(&catalog, &target).and_then(|resource| check_method(&resource, &target, &method));
            assert_eq!(routed.is_ok(), expected, "{method} {path}");
        }
    }
}
