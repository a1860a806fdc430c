//! Errors that show a value in kube-apiserver's internal form: a Go struct with capitalized names and all its fields.

use kube_model::{
    status::Cause,
    types::{Kind, TYPES},
    view::{Located, Node, Shown, View},
};

use super::{Errors, SHOWN_MAX};

/// Formats a value as JSON, with Go's field names and field order.
pub(crate) fn go_struct<'a>(view: impl View<'a>) -> String {
    written(view.node(), true)
}

/// Formats a value as JSON the way a client sends it, with the fields in declaration order.
pub(crate) fn in_order<'a>(view: impl View<'a>) -> String {
    written(view.node(), false)
}

fn written(node: Node<'_>, is_internal: bool) -> String {
    match node.field_kind() {
        _ if node.is_missing() => "null".to_owned(),
        Kind::Struct(id) => {
            let fields =
                TYPES.get(*id).fields.iter().filter_map(|field| Some((field.name, node.find(field.name)?)));
            let fields: Vec<String> = fields
                .filter(|(name, _)| is_internal || node.json().get(name).is_some())
                .map(|(name, value)| {
                    let name = if is_internal { go_name(name) } else { name.to_owned() };
                    format!("\"{name}\":{}", written(value, is_internal))
                })
                .collect();
            format!("{{{}}}", fields.join(","))
        }
        Kind::List(_) if !node.is_nil() => {
            let elements = node.cast::<kube_model::view::List<'_, Node<'_>>>().iter();
            format!(
                "[{}]",
                elements.map(|element| written(element, is_internal)).collect::<Vec<_>>().join(",")
            )
        }
        _ => kube_json::go::json(&node.shown()),
    }
}

fn go_name(name: &str) -> String {
    let capitals = if name.starts_with("api") || name == "uid" { 3 } else { 1 };
    let (first, rest) = name.split_at(capitals);
    first.to_uppercase() + rest
}

impl Errors {
    /// Like [`Errors::invalid_value`], with a value that is already JSON text.
    pub(crate) fn invalid_shown(&mut self, at: impl Located, value: &str, detail: impl AsRef<str>) {
        self.push_shown("FieldValueInvalid", at.location().into(), ["Invalid value", value, detail.as_ref()]);
    }

    /// An invalid value that the error does not show.
    pub(crate) fn invalid_unshown(&mut self, at: impl Located, detail: &str) {
        self.invalid_shown(at, "", detail);
    }

    pub(crate) fn duplicate_shown(&mut self, at: impl Located, value: &str, detail: &str) {
        self.push_shown("FieldValueDuplicate", at.location().into(), ["Duplicate value", value, detail]);
    }

    fn push_shown(&mut self, reason: &'static str, field: String, [what, value, detail]: [&str; 3]) {
        let value = if self.shown_bytes > SHOWN_MAX { "..." } else { value };
        self.shown_bytes += value.len();
        let parts: Vec<&str> = [what, value, detail].into_iter().filter(|part| !part.is_empty()).collect();
        self.push(Cause { reason, field, message: parts.join(": ") });
    }
}
