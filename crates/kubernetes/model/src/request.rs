//! Parses the method and path of a request into a verb and a resource.

use std::fmt;

use http::Method;

use crate::{
    query::{Query, decode},
    selector,
};

/// The target of a request. If the path is not a resource, only `path` and `verb` are set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    pub path: String,
    pub verb: Verb,
    pub is_resource: bool,
    pub group: String,
    pub version: String,
    pub namespace: String,
    pub resource: String,
    pub subresource: String,
    pub name: String,
    /// The selectors of a request for a collection, as they were sent. Only a [narrowed](Target::narrowed) target has them.
    pub field_selector: String,
    pub label_selector: String,
    pub form: PathForm,
}

/// How the path of a request is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathForm {
    /// The verb comes from the path and not from the method, as in the deprecated `/api/v1/watch/pods`.
    pub has_verb: bool,
    /// More segments follow the subresource.
    pub has_rest: bool,
    /// The part that names the target has an empty segment. Another server could find another target in such a path.
    pub has_gap: bool,
    /// A segment is `.` or `..`. A server that resolves it would find another target.
    pub has_dots: bool,
}

/// The action of a request, or the action that a permission allows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verb {
    #[default]
    Get,
    List,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
    DeleteCollection,
    Impersonate,
    Bind,
    Escalate,
    Approve,
    Sign,
    Attest,
    /// Any other verb. Reviews can ask about any verb, and the verb for a non-resource path is the HTTP method in lower
    /// case.
    Other(String),
}

impl Verb {
    const KNOWN: [Verb; 14] = {
        use Verb::*;
        [
            Get,
            List,
            Watch,
            Create,
            Update,
            Patch,
            Delete,
            DeleteCollection,
            Impersonate,
            Bind,
            Escalate,
            Approve,
            Sign,
            Attest,
        ]
    };

    pub fn as_str(&self) -> &str {
        match self {
            Verb::Get => "get",
            Verb::List => "list",
            Verb::Watch => "watch",
            Verb::Create => "create",
            Verb::Update => "update",
            Verb::Patch => "patch",
            Verb::Delete => "delete",
            Verb::DeleteCollection => "deletecollection",
            Verb::Impersonate => "impersonate",
            Verb::Bind => "bind",
            Verb::Escalate => "escalate",
            Verb::Approve => "approve",
            Verb::Sign => "sign",
            Verb::Attest => "attest",
            Verb::Other(word) => word,
        }
    }
}

impl From<&str> for Verb {
    fn from(word: &str) -> Verb {
        Verb::KNOWN
            .into_iter()
            .find(|known| known.as_str() == word)
            .unwrap_or_else(|| Verb::Other(word.to_owned()))
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Subresources of namespaces. Other names in this position are resources in the namespace.
const OF_NAMESPACES: [&str; 2] = ["status", "finalize"];
/// The verbs that deprecated paths have before the resource.
const VERBS_IN_PATHS: [&str; 2] = ["proxy", "watch"];

impl Target {
    pub fn read(method: &Method, path: &str, query: &Query) -> Target {
        // As in Go, an escaped slash also separates segments. Servers that receive a forwarded request read it that
        // way.
        let decoded = decode(path, false);
        let words: Vec<&str> = decoded.split('/').filter(|word| !word.is_empty()).collect();
        let mut target = Target { path: path.to_owned(), ..Target::default() };
        target.form.has_dots = words.iter().any(|word| matches!(*word, "." | ".."));
        let mut rest = match words[..] {
            ["api", version, _, ..] => {
                target.version = version.to_owned();
                &words[2..]
            }
            ["apis", group, version, _, ..] => {
                target.group = group.to_owned();
                target.version = version.to_owned();
                &words[3..]
            }
            _ => {
                target.form.has_gap =
                    decoded.starts_with("//") || decoded.trim_end_matches('/').contains("//");
                return Target { verb: method.as_str().to_ascii_lowercase().as_str().into(), ..target };
            }
        };
        target.is_resource = true;
        let verb_in_path = Some(rest[0]).filter(|word| VERBS_IN_PATHS.contains(word) && rest.len() > 1);
        if verb_in_path.is_some() {
            target.form.has_verb = true;
            rest = &rest[1..];
        }
        if rest[0] == "namespaces" && rest.len() > 1 {
            target.namespace = rest[1].to_owned();
            if rest.get(2).is_some_and(|word| !OF_NAMESPACES.contains(word)) {
                rest = &rest[2..];
            }
        }
        // The deprecated path of proxies continues after the name with the path at the backend.
        let (own, below) = rest.split_at(rest.len().min(if verb_in_path == Some("proxy") { 2 } else { 3 }));
        let word = |index: usize| own.get(index).copied().unwrap_or_default().to_owned();
        target.resource = word(0);
        target.name = word(1);
        target.subresource = word(2);
        target.form.has_rest = !below.is_empty();
        target.form.has_gap = decoded.split('/').skip(1).take(words.len() - below.len()).any(str::is_empty);
        target.verb = match (verb_in_path, verb_of(method), target.name.is_empty()) {
            (Some(verb), _, _) => verb.into(),
            (None, Verb::Get, true) if query.flag("watch") => Verb::Watch,
            (None, Verb::Get, true) => Verb::List,
            (None, Verb::Delete, true) => Verb::DeleteCollection,
            (None, verb, _) => verb,
        };
        target
    }

    /// All objects of a resource, in all namespaces.
    pub fn of_resource(verb: Verb, group: &str, version: &str, resource: &str) -> Target {
        Target {
            verb,
            is_resource: true,
            group: group.to_owned(),
            version: version.to_owned(),
            resource: resource.to_owned(),
            ..Target::default()
        }
    }

    /// The resource with its subresource, as in rules: `pods/status`.
    pub fn full_resource(&self) -> String {
        match self.subresource.as_str() {
            "" => self.resource.clone(),
            subresource => format!("{}/{subresource}", self.resource),
        }
    }

    /// The target that is authorized and audited. A list or a watch that selects a single name targets that object.
    pub fn narrowed(&self, query: &Query) -> Target {
        let mut narrowed = self.clone();
        // As in Kubernetes, selectors count only if the verb comes from the method, and if they are well-formed.
        if self.form.has_verb || query.has_malformed_selector() {
            return narrowed;
        }
        if matches!(self.verb, Verb::List | Verb::Watch | Verb::DeleteCollection) {
            narrowed.field_selector = query.get("fieldSelector").unwrap_or_default().to_owned();
            narrowed.label_selector = query.get("labelSelector").unwrap_or_default().to_owned();
        }
        if self.name.is_empty()
            && matches!(self.verb, Verb::List | Verb::Watch)
            && let Some(name) = selector::only_value(&narrowed.field_selector, "metadata.name")
            // Last, because this runs on a network thread, and a long label selector takes long to parse.
            && selector::Selector::is_of_labels(&narrowed.label_selector)
        {
            narrowed.name = name;
        }
        narrowed
    }
}

fn verb_of(method: &Method) -> Verb {
    match *method {
        Method::POST => Verb::Create,
        Method::GET | Method::HEAD => Verb::Get,
        Method::PUT => Verb::Update,
        Method::PATCH => Verb::Patch,
        Method::DELETE => Verb::Delete,
        _ => Verb::Other(String::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_selector_narrows_nothing() {
        for (selector, name) in [
            ("metadata.name=a,x!=%3B", "a"),
            ("metadata.name=a,x!=;", ""),
            ("metadata.name=a,x!=%z", ""),
            ("metadata.name=a&labelSelector=b", "a"),
            ("metadata.name=a&labelSelector=(", ""),
            ("x=a&labelSelector=b", ""),
        ] {
            let query = Query::parse(&format!("fieldSelector={selector}"));
            let narrowed = Target::read(&Method::GET, "/apis/g/v1/things", &query).narrowed(&query);
            assert_eq!(narrowed.name, name, "{selector}");
        }
    }

    fn read(method: Method, uri: &str) -> [String; 6] {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let t = Target::read(&method, path, &Query::parse(query));
        [t.verb.to_string(), t.group, t.namespace, t.resource, t.name, t.subresource]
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
            (Method::GET, "/apis/g/v1/proxy/namespaces/a/cs/b/x", ["proxy", "g", "a", "cs", "b", ""]),
            (Method::POST, "/version", ["post", "", "", "", "", ""]),
            (Method::GET, "/version", ["get", "", "", "", "", ""]),
            (Method::GET, "/apis/apps/v1", ["get", "", "", "", "", ""]),
        ] {
            assert_eq!(read(method, uri), expected, "{uri}");
        }
    }
}
