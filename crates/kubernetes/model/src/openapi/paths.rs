//! Writes the paths of a group and version, in either version of OpenAPI.

use kube_json::{Map, Value, json};

use super::{
    Dialect, KIND,
    built_in::BuiltIn,
    operations::{self, MEDIA, Operation, title},
};
use crate::catalog::{Schema, Version};

/// Calls `write` with each path and its item.
pub(super) fn each(
    group: &str,
    version: &Version,
    types: &mut BuiltIn,
    write: &mut dyn FnMut(String, Value),
) {
    let name = &version.name;
    let root = if group.is_empty() { format!("/api/{name}/") } else { format!("/apis/{group}/{name}/") };
    let title = title(group, "");
    let tag = format!(
        "{}{}_{name}",
        title.get(..1).unwrap_or_default().to_lowercase(),
        title.get(1..).unwrap_or_default()
    );
    if version.resources.iter().any(|resource| matches!(resource.schema, Schema::BuiltIn(_))) {
        types.serve(group, name);
        let discovery = Operation {
            method: "get",
            id: format!("get{}APIResources", operations::title(group, name)),
            subject: None,
            parameters: Vec::new(),
            body: None,
            consumes: MEDIA.to_vec(),
            produces: MEDIA.to_vec(),
            codes: &[200],
            reply: types.reference("meta.v1.APIResourceList"),
        };
        write(root.clone(), item(types.dialect, "", &tag, vec![discovery]));
    }
    for resource in &version.resources {
        for (path, operations) in operations::of(resource, types) {
            write(format!("{root}{path}"), item(types.dialect, &path, &tag, operations));
        }
    }
}

/// The item of a path. Parameters that all its operations have are written once.
fn item(dialect: Dialect, path: &str, tag: &str, operations: Vec<Operation>) -> Value {
    let mut common = operations.first().map(|first| first.parameters.clone()).unwrap_or_default();
    common.retain(|parameter| operations.iter().all(|operation| operation.parameters.contains(parameter)));
    let variables = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters: Vec<Value> =
        variables.map(|name| parameter(dialect, Location::Path, name, "string")).collect();
    parameters.extend(common.iter().map(|(name, of)| parameter(dialect, Location::Query, name, of)));
    let mut item = json!({});
    set_parameters(&mut item, parameters);
    for mut operation in operations {
        operation.parameters.retain(|parameter| !common.contains(parameter));
        let method = operation.method;
        item[method] = written(dialect, tag, operation);
    }
    item
}

fn written(dialect: Dialect, tag: &str, operation: Operation) -> Value {
    let mut written = json!({"tags": [tag], "operationId": operation.id});
    let mut parameters: Vec<Value> =
        operation.parameters.iter().map(|(name, of)| parameter(dialect, Location::Query, name, of)).collect();
    if let Some((schema, required)) = operation.body {
        let mut body = match dialect {
            Dialect::V2 => json!({"name": "body", "in": "body", "schema": schema}),
            Dialect::V3 => json!({"content": content(&operation.consumes, &schema)}),
        };
        if required {
            body["required"] = true.into();
        }
        match dialect {
            Dialect::V2 => parameters.push(body),
            Dialect::V3 => written["requestBody"] = body,
        }
    }
    set_parameters(&mut written, parameters);
    written["responses"]["401"] = json!({"description": "Unauthorized"});
    for code in operation.codes {
        let description = http::StatusCode::from_u16(*code).ok().and_then(|code| code.canonical_reason());
        written["responses"][code.to_string()] = match dialect {
            Dialect::V2 => json!({"description": description, "schema": operation.reply}),
            Dialect::V3 => {
                json!({"description": description, "content": content(&operation.produces, &operation.reply)})
            }
        };
    }
    if dialect == Dialect::V2 {
        written["consumes"] = operation.consumes.into();
        written["produces"] = operation.produces.into();
        written["schemes"] = json!(["https"]);
    }
    if let Some((action, kind)) = operation.subject {
        written["x-kubernetes-action"] = action.into();
        written[KIND] = kind;
    }
    written
}

/// The part of a URL that has a parameter.
#[derive(Clone, Copy)]
enum Location {
    Path,
    Query,
}

fn parameter(dialect: Dialect, location: Location, name: &str, of: &str) -> Value {
    let mut parameter = json!({"type": of, "uniqueItems": true});
    if dialect == Dialect::V3 {
        parameter = json!({"schema": parameter});
    }
    parameter["name"] = name.into();
    match location {
        Location::Path => {
            parameter["in"] = "path".into();
            parameter["required"] = true.into();
        }
        Location::Query => parameter["in"] = "query".into(),
    }
    parameter
}

/// An empty list is left out: clients that read a document and write it again expect the same text.
fn set_parameters(owner: &mut Value, mut parameters: Vec<Value>) {
    parameters.sort_by(|a, b| a["name"].as_str().cmp(&b["name"].as_str()));
    if !parameters.is_empty() {
        owner["parameters"] = parameters.into();
    }
}

fn content(media: &[&str], schema: &Value) -> Map {
    media.iter().map(|media| ((*media).to_owned(), json!({"schema": schema}))).collect()
}
