//! Parses the method and path of a request into a verb and a resource.

use std::borrow::Cow;

use http::Method;

use crate::{
    query::{Query, decode},
    selector,
};

/// The target of a request. If the path is not a resource, only `path` and `verb` are set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    pub path: String,
    /// `get`, `list`, `watch`, `create` and so on. For other paths, the HTTP method in lower case.
    pub verb: Cow<'static, str>,
    pub is_resource: bool,
    pub group: String,
    pub version: String,
    pub namespace: String,
    pub resource: String,
    pub subresource: String,
    pub name: String,
}

/// Subresources of namespaces. Other names in this position are resources in the namespace.
const OF_NAMESPACES: [&str; 2] = ["status", "finalize"];

impl Target {
    pub fn read(method: &Method, path: &str, query: &Query) -> Target {
        let words: Vec<String> =
            path.split('/').filter(|word| !word.is_empty()).map(|word| decode(word, false)).collect();
        let mut target = Target { path: path.to_owned(), verb: verb_of(method).into(), ..Target::default() };
        let mut rest = match words.first().map(String::as_str) {
            Some("api") if words.len() > 2 => {
                target.version = words[1].clone();
                &words[2..]
            }
            Some("apis") if words.len() > 3 => {
                (target.group, target.version) = (words[1].clone(), words[2].clone());
                &words[3..]
            }
            _ => return target,
        };
        target.is_resource = true;
        // The deprecated path of watches: `/watch/…`.
        let watches = rest[0] == "watch" && rest.len() > 1;
        if watches {
            rest = &rest[1..];
        }
        if rest[0] == "namespaces" && rest.len() > 1 {
            target.namespace = rest[1].clone();
            let within = rest.get(2).is_some_and(|word| !OF_NAMESPACES.contains(&word.as_str()));
            if within {
                rest = &rest[2..];
            }
        }
        target.resource = rest[0].clone();
        target.name = rest.get(1).cloned().unwrap_or_default();
        // The rest of a proxied path belongs to the subresource.
        target.subresource = rest.get(2).cloned().unwrap_or_default();
        target.verb = match (verb_of(method), target.name.is_empty()) {
            _ if watches => "watch",
            ("get", true) if query.flag("watch") => "watch",
            ("get", true) => "list",
            ("delete", true) => "deletecollection",
            (verb, _) => verb,
        }
        .into();
        target
    }

    /// The target that is authorized and audited. A list or a watch that selects a single name is about that object.
    pub fn narrowed(&self, query: &Query) -> Target {
        let mut narrowed = self.clone();
        if self.name.is_empty() && matches!(self.verb.as_ref(), "list" | "watch") {
            narrowed.name = query.get("fieldSelector").and_then(selector::only_name).unwrap_or_default();
        }
        narrowed
    }
}

fn verb_of(method: &Method) -> &'static str {
    match *method {
        Method::POST => "create",
        Method::GET | Method::HEAD => "get",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        Method::OPTIONS => "options",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(method: Method, uri: &str) -> [String; 6] {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let t = Target::read(&method, path, &Query::parse(query));
        [t.verb.into_owned(), t.group, t.namespace, t.resource, t.name, t.subresource]
    }

    #[test]
    fn paths() {
        for (method, uri, expected) in [
            (Method::GET, "/api/v1/pods", ["list", "", "", "pods", "", ""]),
            (Method::GET, "/api/v1/pods?watch=true", ["watch", "", "", "pods", "", ""]),
            (Method::GET, "/api/v1/watch/namespaces/a/pods", ["watch", "", "a", "pods", "", ""]),
            (
                Method::POST,
                "/apis/apps/v1/namespaces/a/deployments",
                ["create", "apps", "a", "deployments", "", ""],
            ),
            (
                Method::PUT,
                "/apis/apps/v1/namespaces/a/deployments/b/scale",
                ["update", "apps", "a", "deployments", "b", "scale"],
            ),
            (Method::GET, "/api/v1/namespaces/a", ["get", "", "a", "namespaces", "a", ""]),
            (Method::PUT, "/api/v1/namespaces/a/status", ["update", "", "a", "namespaces", "a", "status"]),
            (Method::DELETE, "/api/v1/namespaces/a/pods", ["deletecollection", "", "a", "pods", "", ""]),
            (Method::GET, "/api/v1/namespaces", ["list", "", "", "namespaces", "", ""]),
            (Method::GET, "/apis/g/v1/cs/a%3Ab", ["get", "g", "", "cs", "a:b", ""]),
            (Method::GET, "/version", ["get", "", "", "", "", ""]),
            (Method::GET, "/apis/apps/v1", ["get", "", "", "", "", ""]),
        ] {
            assert_eq!(read(method, uri), expected, "{uri}");
        }
    }
}
