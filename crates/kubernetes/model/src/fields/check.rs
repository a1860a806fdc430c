//! Checks that a configuration fits its schema, to the extent that merging requires. The error messages match
//! Kubernetes.

use std::collections::BTreeSet;

use kube_json::{Map, Value};

use super::{
    node::{Form, Node},
    set::shown,
};

/// Maximum number of problems that are reported.
const PROBLEMS_MAX: usize = 100;

/// # Errors
/// The problems, each with its path.
pub(super) fn check(node: Node<'_>, config: &Value) -> Result<(), String> {
    let mut check = Check::default();
    check.value(node, config);
    match &check.problems[..] {
        [] => Ok(()),
        [one] => Err(one.clone()),
        several => Err(format!("errors:\n  {}", several.join("\n  "))),
    }
}

#[derive(Default)]
struct Check {
    path: String,
    problems: Vec<String>,
}

impl Check {
    fn report(&mut self, problem: impl FnOnce() -> String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(format!("{}: {}", kube_json::go::shortened(&self.path), problem()));
        }
    }

    fn within(&mut self, parts: &[&str], work: impl FnOnce(&mut Check)) {
        let len = self.path.len();
        self.path.extend(parts.iter().copied());
        work(self);
        self.path.truncate(len);
    }

    fn value(&mut self, node: Node<'_>, value: &Value) {
        match (node.form(), value) {
            (_, Value::Null)
            | (Form::Opaque, _)
            | (Form::Text | Form::Scalar, Value::String(_))
            | (Form::Number | Form::Scalar, Value::Number(_))
            | (Form::Bool | Form::Scalar, Value::Bool(_)) => {}
            (Form::Object | Form::AtomicObject | Form::Open, Value::Object(map)) => self.fields(node, map),
            (Form::Open, _) => {}
            (Form::AtomicList, Value::Array(list)) => {
                for (at, element) in list.iter().enumerate() {
                    self.within(&[&format!("[{at}]")], |check| check.value(node.element(), element));
                }
            }
            (Form::KeyedList | Form::SetList, Value::Array(list)) => self.elements(node, list),
            (form, value) => self.report(|| mismatch(form, value)),
        }
    }

    fn fields(&mut self, node: Node<'_>, map: &Map) {
        for (name, value) in map {
            let field = node.declared(name).or_else(|| node.undeclared());
            self.within(&[".", name], |check| match field {
                Some(field) => check.value(field, value),
                None => check.report(|| "field not declared in schema".to_owned()),
            });
        }
    }

    fn elements(&mut self, node: Node<'_>, list: &[Value]) {
        let keys = node.keys();
        let mut seen = BTreeSet::new();
        for (at, element) in list.iter().enumerate() {
            let name = keys.name_of(element);
            let problem = match (keys.0.is_empty(), element) {
                (true, Value::Object(_)) => "without keys has an element that's a map type".to_owned(),
                (true, Value::Array(_)) => "without keys has an element that's a list type".to_owned(),
                (true, Value::Null) => "without keys has an element that's an explicit null".to_owned(),
                (false, Value::Null) => "with keys may not have a null element".to_owned(),
                (false, Value::Object(_)) if name == "k:{}" => {
                    let names: Vec<String> = keys.0.iter().map(|(key, _)| format!("{key:?}")).collect();
                    format!(
                        "with keys has an element that omits all key fields [{}] (and doesn't have default values for any key fields)",
                        names.join(" ")
                    )
                }
                (true, _) | (false, Value::Object(_)) => String::new(),
                (false, _) => "with keys may not have non-map elements".to_owned(),
            };
            if !problem.is_empty() {
                return self.report(|| format!("element {at}: associative list {problem}"));
            }
            let part = shown(&name);
            if !seen.insert(name) {
                self.report(|| format!("duplicate entries for key {}", kube_json::go::shortened(&part)));
            }
            self.within(&[&part], |check| check.value(node.element(), element));
        }
    }
}

fn mismatch(form: Form, value: &Value) -> String {
    match form {
        Form::Text => {
            format!("expected string, got &value.valueUnstructured{{Value:{}}}", kube_json::go::syntax(value))
        }
        Form::Number => format!("expected numeric (int or float), got {}", kube_json::go::type_name(value)),
        Form::Bool => format!("expected boolean, got &{{{}}}", kube_json::go::plain(value)),
        Form::Scalar => format!("expected any scalar, got &{{{}}}", kube_json::go::plain(value)),
        Form::AtomicList | Form::KeyedList | Form::SetList => {
            format!("expected list, got &{{{}}}", kube_json::go::plain(value))
        }
        Form::Object | Form::AtomicObject | Form::Open | Form::Opaque => {
            format!("expected map, got &{{{}}}", kube_json::go::plain(value))
        }
    }
}
