//! Finds the resource that a request addresses, and checks that it supports the request's path, verb and method.

use std::sync::Arc;

use http::Method;

use super::pages;
use kube_model::{
    catalog::{Catalog, Resource},
    request::{Target, Verb},
    status::{Result, Status},
};

/// The resource of a request, if it serves this path and verb.
pub(super) fn route(catalog: &Catalog, target: &Target) -> Result<Arc<Resource>> {
    let resource = catalog.resource(&target.group, &target.version, &target.resource);
    let resource = resource.ok_or_else(|| unknown_resource(catalog, target))?;
    if !has_known_form(resource, target) {
        return Err(Status::unknown_path());
    }
    if !has_scope(resource, target) {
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

/// Only a watch of the resource itself has its verb in the path, and only a proxy has a path below its subresource. As in
/// Kubernetes, custom resources ignore such a path.
fn has_known_form(resource: &Resource, target: &Target) -> bool {
    let is_plain_watch = target.verb == Verb::Watch && target.subresource.is_empty();
    let takes_rest = target.subresource == "proxy" || resource.definition.is_some();
    (!target.form.has_verb || is_plain_watch) && (!target.form.has_rest || takes_rest)
}

/// An aggregated server gets the method and the path as they were sent, and must find the same verb and target in them
/// that were authorized here.
pub(super) fn check_for_remote(target: &Target, method: &Method) -> Result<()> {
    if target.form.has_gap || target.form.has_dots {
        return Err(Status::nowhere());
    }
    if hides_method(target, method) { Err(Status::method_not_allowed()) } else { Ok(()) }
}

/// Whether a request was authorized as a watch, although its method does not read.
fn hides_method(target: &Target, method: &Method) -> bool {
    target.verb == Verb::Watch && !matches!(*method, Method::GET | Method::HEAD)
}

/// Whether the path fits the scope of the resource. Without this check, permissions in a namespace would apply to
/// cluster-scoped objects.
fn has_scope(resource: &Resource, target: &Target) -> bool {
    let is_namespace = resource.group.is_empty() && resource.plural == "namespaces";
    if resource.namespaced {
        let is_list = matches!(target.verb, Verb::List | Verb::Watch);
        !target.namespace.is_empty() || (target.name.is_empty() && is_list)
    } else {
        target.namespace.is_empty() || (is_namespace && target.namespace == target.name)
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
        "" if resource.definition.is_some() => &kube_validation::definitions::VERBS,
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
    if hides_method(target, method) || (is_missing && resource.definition.is_none()) {
        return Err(Status::method_not_allowed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::query::Query;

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
            assert_eq!(has_scope(resource, &target), expected, "{path}");
        }
    }

    #[test]
    fn finalizers_can_be_removed_while_a_definition_is_deleted() {
        let definition = kube_json::json!({
            "metadata": {"name": "tabs.example.com", "deletionTimestamp": "2026-12-21T08:30:00Z"},
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true, "storage": true}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        let tabs = &kube_validation::definitions::resources(&definition).unwrap()[0];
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

    /// Tries every method on every path of every built-in resource.
    #[test]
    fn the_authorized_verb_is_that_of_the_method() {
        let catalog = Catalog::built_in();
        let methods =
            ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT", "WATCH"];
        let mut served = 0;
        for resource in catalog.preferred() {
            let root = if resource.group.is_empty() { "api" } else { "apis" };
            let scope = if resource.namespaced { "/namespaces/a" } else { "" };
            let mut tails = vec![String::new(), "/x".to_owned()];
            for part in &resource.subresources {
                tails.extend([format!("/x/{}", part.name), format!("/x/{}/y", part.name)]);
            }
            for (verb, tail) in
                ["", "/watch", "/proxy"].iter().flat_map(|verb| tails.iter().map(move |tail| (verb, tail)))
            {
                let path =
                    format!("/{root}/{}{verb}{scope}/{}{tail}", resource.api_version(), resource.plural);
                for name in methods {
                    let method: Method = name.parse().unwrap();
                    let target = Target::read(&method, &path, &Query::default());
                    if route(&catalog, &target)
                        .and_then(|found| check_method(&found, &target, &method))
                        .is_err()
                    {
                        continue;
                    }
                    served += 1;
                    let is_proxy = target.subresource == "proxy";
                    let verbs: &[&str] = match name {
                        "GET" if target.subresource.is_empty() => &["get", "list", "watch"],
                        "GET" => &["get"],
                        "HEAD" if is_proxy => &["get"],
                        "POST" => &["create"],
                        "PUT" => &["update"],
                        "PATCH" => &["patch"],
                        "DELETE" => &["delete", "deletecollection"],
                        "OPTIONS" if is_proxy => &[""],
                        _ => &[],
                    };
                    assert!(verbs.contains(&target.verb.as_str()), "{name} {path}: {}", target.verb);
                    assert!(is_proxy || !path.ends_with("/y"), "{name} {path}");
                }
            }
        }
        assert!(served > 500, "{served}");
    }

    #[test]
    fn an_aggregated_server_gets_only_unambiguous_requests() {
        for (method, path, expected) in [
            (Method::GET, "/apis/g/v1/namespaces/a/things/", Ok(())),
            (Method::GET, "/apis/g/v1/watch/things", Ok(())),
            (Method::POST, "/apis/g/v1/things/x/proxy/a//b", Ok(())),
            (Method::POST, "/apis/g/v1/watch/things", Err(405)),
            (Method::GET, "/apis/g/v1//things", Err(404)),
            (Method::GET, "/apis/g/v1//", Ok(())),
            (Method::GET, "/apis/g/v1/namespaces/%2Fa/things", Err(404)),
            (Method::GET, "/apis/g/v1/things/x//status", Err(404)),
            (Method::GET, "/apis/g/v1/namespaces/a/things/x/status/%2e%2e/../../../b/things", Err(404)),
        ] {
            let target = Target::read(&method, path, &Query::default());
            assert_eq!(check_for_remote(&target, &method).map_err(|status| status.code), expected, "{path}");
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
