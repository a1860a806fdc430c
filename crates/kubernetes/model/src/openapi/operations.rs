//! The operations of a resource: the requests and responses for each of its paths.

use kube_json::{Value, json};

use super::{
    built_in::{BuiltIn, PATCH},
    custom, kind,
};
use crate::{
    catalog::{Resource, Schema, Subresource},
    tables,
    types::{Kind, TYPES},
};

/// An operation, in terms that both versions of OpenAPI share.
pub(super) struct Operation {
    pub(super) method: &'static str,
    pub(super) id: String,
    /// The action and the kind; `None` for a discovery page.
    pub(super) subject: Option<(&'static str, Value)>,
    /// The name and the type of each query parameter.
    pub(super) parameters: Vec<(&'static str, &'static str)>,
    /// The schema of the body, and whether it is required.
    pub(super) body: Option<(Value, bool)>,
    pub(super) consumes: Vec<&'static str>,
    pub(super) produces: Vec<&'static str>,
    pub(super) codes: &'static [u16],
    pub(super) reply: Value,
}

pub(super) const MEDIA: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];
const STREAMS: [&str; 2] =
    ["application/json;stream=watch", "application/vnd.kubernetes.protobuf;stream=watch"];
const PATCHES: [&str; 4] = [
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
];

/// Lists the paths of a resource below its group and version, each with its operations.
pub(super) fn of(resource: &Resource, types: &mut BuiltIn) -> Vec<(String, Vec<Operation>)> {
    let mut writer = Writer { resource, types };
    let own = writer.subject(&resource.group, &resource.version, &resource.kind, "");
    let within = if resource.namespaced { "namespaces/{namespace}/" } else { "" };
    let collection = format!("{within}{}", resource.plural);
    let object = format!("{collection}/{{name}}");
    let served = |action: &&str| {
        let verb = if *action == "watchlist" { "watch" } else { action };
        // The deprecated paths of watches are described for built-in resources only.
        resource.verbs.contains(&verb) && !(verb == "watch" && matches!(resource.schema, Schema::Custom(_)))
    };
    let mut routes = vec![
        (collection.clone(), &["list", "create", "deletecollection"][..]),
        (object.clone(), &["get", "update", "patch", "delete"]),
        (format!("watch/{collection}"), &["watchlist"]),
        (format!("watch/{object}"), &["watch"]),
    ];
    if resource.namespaced {
        routes.extend([
            (resource.plural.clone(), &["list"][..]),
            (format!("watch/{}", resource.plural), &["watchlist"]),
        ]);
    }
    let mut paths = Vec::new();
    for (path, actions) in routes {
        let everywhere = resource.namespaced && !path.contains("{namespace}");
        let operations =
            actions.iter().copied().filter(served).map(|action| writer.operation(action, &own, everywhere));
        paths.push((path, operations.collect::<Vec<_>>()));
    }
    for subresource in &resource.subresources {
        let path = format!("{object}/{}", subresource.name);
        if subresource.name == "proxy" {
            paths.push((format!("{path}/{{path}}"), writer.subresource(subresource, "WithPath")));
        }
        paths.push((path, writer.subresource(subresource, "")));
    }
    paths.retain(|(_, operations)| !operations.is_empty());
    paths
}

/// How a group and version appear in the IDs of operations: `RbacAuthorizationV1`.
pub(super) fn title(group: &str, version: &str) -> String {
    let group = if group.is_empty() { "core" } else { group.trim_end_matches(".k8s.io") };
    group.split(['.', '-']).chain([version]).map(capitalized).collect()
}

fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

/// The kind that a path reads and writes.
struct Subject {
    kind: Value,
    /// The name of the built-in type; empty for a custom resource.
    type_name: &'static str,
    /// The suffix of the operation IDs: `PodStatus`.
    title: String,
}

struct Writer<'a> {
    resource: &'a Resource,
    types: &'a mut BuiltIn,
}

impl Writer<'_> {
    fn is_custom(&self) -> bool {
        matches!(self.resource.schema, Schema::Custom(_))
    }

    fn subject(&self, group: &str, version: &str, name: &str, subresource: &str) -> Subject {
        let type_name = TYPES.of_kind(group, version, name).map_or("", |id| TYPES.get(id).name);
        let kind = if self.is_custom() {
            kind(&self.resource.group, &self.resource.version, &self.resource.kind)
        } else {
            kind(group, version, name)
        };
        Subject { kind, type_name, title: format!("{}{}", self.resource.kind, capitalized(subresource)) }
    }

    fn schema(&mut self, subject: &Subject) -> Value {
        match subject.type_name {
            "" => self.types.dialect.reference(&custom::public_name(self.resource, &self.resource.kind)),
            name => self.types.reference(name),
        }
    }

    fn list_schema(&mut self) -> Value {
        let Resource { group, version, list_kind, .. } = self.resource;
        match TYPES.of_kind(group, version, list_kind) {
            Some(id) => self.types.reference(TYPES.get(id).name),
            None => self.types.dialect.reference(&custom::public_name(self.resource, list_kind)),
        }
    }

    fn subresource(&mut self, subresource: &Subresource, suffix: &str) -> Vec<Operation> {
        let (group, version) = match subresource.version.as_str() {
            "" => (&self.resource.group, &self.resource.version),
            _ => (&subresource.group, &subresource.version),
        };
        let subject = self.subject(group, version, &subresource.kind, &subresource.name);
        if subject.type_name.ends_with("Options") {
            let all = ["get", "post", "put", "patch", "delete", "head", "options"];
            let methods = if subresource.name == "proxy" { &all[..] } else { &all[..2] };
            return methods.iter().map(|method| self.connection(method, &subject, suffix)).collect();
        }
        let mut operations: Vec<Operation> =
            subresource.verbs.iter().map(|verb| self.operation(verb, &subject, false)).collect();
        if let ("log", [read]) = (subresource.name.as_str(), &mut operations[..]) {
            read.parameters.extend(parameters("core.v1.PodLogOptions"));
            read.produces.insert(0, "text/plain");
            read.reply = json!({"type": "string"});
        }
        operations
    }

    /// An operation that upgrades or proxies the connection, such as `exec`.
    fn connection(&self, method: &'static str, subject: &Subject, suffix: &str) -> Operation {
        let Resource { group, version, namespaced, .. } = self.resource;
        let scope = if *namespaced { "Namespaced" } else { "" };
        Operation {
            method,
            id: format!(
                "connect{}{}{scope}{}{suffix}",
                title(group, version),
                capitalized(method),
                subject.title
            ),
            subject: Some(("connect", subject.kind.clone())),
            parameters: parameters(subject.type_name),
            body: None,
            consumes: vec!["*/*"],
            produces: vec!["*/*"],
            codes: &[200],
            reply: json!({"type": "string"}),
        }
    }

    /// `verb` is a verb of discovery, or `watchlist`.
    fn operation(&mut self, verb: &'static str, subject: &Subject, everywhere: bool) -> Operation {
        let is_custom = self.is_custom();
        let (method, action, word, options, codes): (_, _, _, _, &[u16]) = match verb {
            "get" => ("get", verb, "read", "", &[200]),
            "create" => ("post", "post", "create", "meta.v1.CreateOptions", &[200, 201, 202]),
            "update" => ("put", "put", "replace", "meta.v1.UpdateOptions", &[200, 201]),
            "patch" if is_custom => (verb, verb, verb, "meta.v1.PatchOptions", &[200]),
            "patch" => (verb, verb, verb, "meta.v1.PatchOptions", &[200, 201]),
            "delete" => (verb, verb, verb, "meta.v1.DeleteOptions", &[200, 202]),
            "deletecollection" => ("delete", verb, "delete", "meta.v1.ListOptions", &[200]),
            "list" => ("get", verb, verb, "meta.v1.ListOptions", &[200]),
            _ => ("get", verb, "watch", "meta.v1.ListOptions", &[200]),
        };
        let id = [
            word,
            &title(&self.resource.group, &self.resource.version),
            if verb == "deletecollection" { "Collection" } else { "" },
            if self.resource.namespaced && !everywhere { "Namespaced" } else { "" },
            &subject.title,
            if verb == "watchlist" { "List" } else { "" },
            if everywhere { "ForAllNamespaces" } else { "" },
        ];
        let mut operation = Operation {
            method,
            id: id.concat(),
            subject: Some((action, subject.kind.clone())),
            parameters: parameters(options),
            body: None,
            consumes: if is_custom { MEDIA[..2].to_vec() } else { vec!["*/*"] },
            produces: if is_custom { MEDIA[..2].to_vec() } else { MEDIA.to_vec() },
            codes,
            reply: self.schema(subject),
        };
        operation.parameters.push(("pretty", "string"));
        self.complete(verb, subject, &mut operation);
        operation
    }

    /// Sets the parts of an operation that depend only on the verb.
    fn complete(&mut self, verb: &str, subject: &Subject, operation: &mut Operation) {
        let is_custom = self.is_custom();
        match verb {
            "get" if is_custom => operation.parameters.push(("resourceVersion", "string")),
            "create" | "update" => operation.body = Some((operation.reply.clone(), true)),
            "patch" => {
                operation.body = Some((self.types.reference(PATCH), true));
                operation.consumes =
                    PATCHES.into_iter().filter(|media| !is_custom || !media.contains("strategic")).collect();
            }
            "delete" => {
                operation.body = Some((self.types.reference("meta.v1.DeleteOptions"), false));
                if !tables::RETURNED_TYPES.lines().any(|name| name == subject.type_name) {
                    operation.reply = self.types.reference("meta.v1.Status");
                }
            }
            "deletecollection" => {
                operation.reply = self.types.reference("meta.v1.Status");
                if !is_custom {
                    operation.body = Some((self.types.reference("meta.v1.DeleteOptions"), false));
                    operation
                        .parameters
                        .retain(|(name, _)| !matches!(*name, "watch" | "allowWatchBookmarks"));
                    operation.parameters.extend(parameters("meta.v1.DeleteOptions"));
                }
            }
            "list" => operation.reply = self.list_schema(),
            "watch" | "watchlist" => operation.reply = self.types.reference("meta.v1.WatchEvent"),
            _ => {}
        }
        if !is_custom && matches!(verb, "list" | "watch" | "watchlist") {
            operation.produces.extend(STREAMS);
        }
    }
}

/// The query parameters that correspond to the fields of an options type.
fn parameters(options: &str) -> Vec<(&'static str, &'static str)> {
    fn simple(kind: &Kind) -> Option<&'static str> {
        match kind {
            Kind::Text => Some("string"),
            Kind::Int32 | Kind::Int64 => Some("integer"),
            Kind::Bool => Some("boolean"),
            Kind::List(element) => simple(element),
            _ => None,
        }
    }
    let fields = TYPES.named(options).into_iter().flat_map(|id| &TYPES.get(id).fields);
    fields.filter_map(|field| Some((field.name, simple(&field.kind)?))).collect()
}
