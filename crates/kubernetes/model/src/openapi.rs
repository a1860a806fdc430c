//! The OpenAPI documents of the served resources: version 3 with a document for each group and version, and version 2
//! with one for all. `kubectl explain`, client-side validation and client-go's typed apply read them.
//!
//! Only the metadata of built-in kinds has descriptions. Kubernetes' descriptions are not copied, since they are that
//! project's own text.

mod built_in;
mod custom;
mod descriptions;
mod foreign;
mod gnostic;
mod operations;
mod paths;
#[cfg(test)]
mod tests;
pub mod v2;
pub mod v3;

use kube_json::{Value, json};

/// The version of OpenAPI in which something is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dialect {
    V2,
    V3,
}

/// The extension that ties a schema or an operation to a kind.
const KIND: &str = "x-kubernetes-group-version-kind";

/// The value of [`KIND`].
fn kind(group: &str, version: &str, kind: &str) -> Value {
    json!({"group": group, "version": version, "kind": kind})
}

impl Dialect {
    /// A reference to the schema with a public name.
    fn reference(self, name: &str) -> Value {
        let prefix = match self {
            Dialect::V2 => "definitions",
            Dialect::V3 => "components/schemas",
        };
        json!({"$ref": format!("#/{prefix}/{name}")})
    }

    /// Prepares a property's schema for further keywords: version 3 ignores keywords next to a reference.
    fn property(self, schema: Value) -> Value {
        if self == Dialect::V3 && schema.get("$ref").is_some() { json!({"allOf": [schema]}) } else { schema }
    }
}

fn info() -> Value {
    json!({"title": "Kubernetes", "version": format!("1.{}", crate::release::Release::current().minor())})
}

fn security_schemes() -> Value {
    json!({"BearerToken": {"type": "apiKey", "name": "authorization", "in": "header"}})
}

/// Appends a member to a text that ends within a JSON object.
fn push_member(text: &mut Vec<u8>, name: &str, value: &Value) {
    if !text.ends_with(b"{") {
        text.push(b',');
    }
    kube_json::write_string(name, text);
    text.push(b':');
    value.write(text);
}
