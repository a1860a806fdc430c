//! Compiles the CEL expressions of admission policies and webhooks.

use serde_json::{Value, json};

use kube_cel::{Form, Program};
use kube_model::{
    object::{list, text},
    status::Cause,
};

/// Maximum number of conditions of a webhook or a policy.
const CONDITIONS_MAX: usize = 64;

/// Variables of expressions. Policies also have `variables`, and `params` if they take parameters.
pub const NAMES: [&str; 5] = ["object", "oldObject", "request", "namespaceObject", "authorizer"];

/// Compiles an expression about a write.
///
/// # Errors
/// Why the expression is invalid.
pub fn compile(source: &str, others: &[(&str, Form<'_>)], kind: &str) -> Result<Program, String> {
    let names: Vec<(&str, Form<'_>)> =
        NAMES.into_iter().map(|name| (name, Form::Any)).chain(others.iter().copied()).collect();
    Program::compile(source, &names, kind)
}

/// The schema of `variables`, with those that are already defined.
pub fn form_of_variables<'t>(names: impl Iterator<Item = &'t str>) -> Value {
    let properties: serde_json::Map<String, Value> = names.map(|name| (name.to_owned(), json!({}))).collect();
    json!({"type": "object", "properties": properties})
}

/// Validates `matchConditions`.
pub(crate) fn check(holder: &Value, path: &str, others: &[(&str, Form<'_>)], causes: &mut Vec<Cause>) {
    let path = format!("{path}.matchConditions");
    let conditions = list(holder, "matchConditions");
    if conditions.len() > CONDITIONS_MAX {
        let message = format!("Too many: {}: must have at most {CONDITIONS_MAX} items", conditions.len());
        causes.push(Cause { reason: "FieldValueTooMany", field: path.clone(), message });
    }
    for (index, condition) in conditions.iter().enumerate() {
        let here = format!("{path}[{index}]");
        let (name, source) = (text(condition, "name"), text(condition, "expression").trim());
        match source {
            "" => causes.push(Cause::required(format!("{here}.expression"), "")),
            source => {
                if let Err(why) = compile(source, others, "bool") {
                    causes.push(Cause::invalid(format!("{here}.expression"), &json!(source), &why));
                }
            }
        }
        if name.is_empty() {
            causes.push(Cause::required(format!("{here}.name"), ""));
        } else if let Some(why) = kube_model::names::problem(kube_model::names::Format::QualifiedName, name) {
            causes.push(Cause::invalid(format!("{here}.name"), &json!(name), &why));
        } else if conditions[..index].iter().any(|other| text(other, "name") == name) {
            causes.push(Cause::duplicate(format!("{here}.name"), &json!(name)));
        }
    }
}
