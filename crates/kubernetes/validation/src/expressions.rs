//! Compiles the stored expressions of admission policies and webhooks.

use kube_cel::{Form, Program};
use serde_json::{Value, json};

/// Parses an expression about a write. Its types were checked when it was stored.
///
/// # Errors
/// Why the expression is invalid.
pub fn compile(source: &str, _others: &[(&str, Form<'_>)], _kind: &str) -> Result<Program, String> {
    Program::parse(source)
}

/// The schema of `variables`, with those that are already defined.
pub fn form_of_variables<'t>(names: impl Iterator<Item = &'t str>) -> Value {
    let properties: serde_json::Map<String, Value> = names.map(|name| (name.to_owned(), json!({}))).collect();
    json!({"type": "object", "properties": properties})
}
