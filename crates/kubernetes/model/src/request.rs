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

impl Target {
    pub fn read(method: &Method, path: &str, query: &Query) -> Target {
        // As in Go, an escaped slash also separates segments. Servers that receive a forwarded request read it that
        // way.
        let words: Vec<String> =
            decode(path, false).split('/').filter(|word| !word.is_empty()).map(str::to_owned).collect();
        let mut target = Target { path: path.to_owned(), ..Target::default() };
        let mut rest = match words.first().map(String::as_str) {
            Some("api") if words.len() > 2 => {
                target.version = words[1].clone();
                &words[2..]
            }
            Some("apis") if words.len() > 3 => {
                (target.group, target.version) = (words[1].clone(), words[2].clone());
                &words[3..]
            }
            _ => return Target { verb: method.as_str().to_ascii_lowercase().as_str().into(), ..target },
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
            _ if watches => Verb::Watch,
            (Verb::Get, true) if query.flag("watch") => Verb::Watch,
            (Verb::Get, true) => Verb::List,
            (Verb::Delete, true) => Verb::DeleteCollection,
            (verb, _) => verb,
        };
        target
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
        if matches!(self.verb, Verb::List | Verb::Watch | Verb::DeleteCollection) {
            narrowed.field_selector = query.get("fieldSelector").unwrap_or_default().to_owned();
            narrowed.label_selector = query.get("labelSelector").unwrap_or_default().to_owned();
        }
        if self.name.is_empty()
            && matches!(self.verb, Verb::List | Verb::Watch)
            && selector::Selector::is_of_labels(&narrowed.label_selector)
        {
            narrowed.name =
                selector::only_value(&narrowed.field_selector, "metadata.name").unwrap_or_default();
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
            (Method::POST, "/version", ["post", "", "", "", "", ""]),
            (Method::GET, "/version", ["get", "", "", "", "", ""]),
            (Method::GET, "/apis/apps/v1", ["get", "", "", "", "", ""]),
        ] {
            assert_eq!(read(method, uri), expected, "{uri}");
        }
    }
}
