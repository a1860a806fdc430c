//! Compares two states of an object.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    node::{Form, Node},
    set::Set,
};

/// The fields that were added, removed or changed.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Difference {
    pub added: Set,
    pub removed: Set,
    pub changed: Set,
}

pub(crate) fn compare(node: Node<'_>, old: &Value, new: &Value) -> Difference {
    let mut walk = Walk::default();
    walk.compare(node, Some(old), Some(new));
    walk.found
}

/// The fields of a configuration. A manager owns them after applying it.
pub(crate) fn fields_of(node: Node<'_>, value: &Value) -> Set {
    let mut walk = Walk::default();
    walk.fields(node, value);
    walk.found.added
}

#[derive(Default)]
struct Walk {
    path: Vec<String>,
    found: Difference,
}

/// The elements of a list by name. If several elements have the same name, the first one is used.
fn by_name<'a>(node: Node<'_>, form: &Form<'_>, list: Option<&'a Value>) -> BTreeMap<String, &'a Value> {
    let list = list.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    list.iter().rev().map(|element| (node.name_of(form, element), element)).collect()
}

fn is_empty(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null) => true,
        Some(Value::Object(map)) => map.is_empty(),
        Some(Value::Array(list)) => list.is_empty(),
        Some(_) => false,
    }
}

impl Walk {
    fn within(&mut self, part: String, work: impl FnOnce(&mut Walk)) {
        self.path.push(part);
        work(self);
        self.path.pop();
    }

    /// Records a value that was added or removed.
    fn mark(&mut self, old: Option<&Value>, new: Option<&Value>) {
        match (old, new) {
            (None, Some(_)) => self.found.added.insert(&self.path),
            (Some(_), None) => self.found.removed.insert(&self.path),
            _ => {}
        }
    }

    fn compare(&mut self, node: Node<'_>, old: Option<&Value>, new: Option<&Value>) {
        let Some(example) = new.filter(|new| !new.is_null()).or(old) else { return };
        let same_kind = match (old, new) {
            (Some(old), Some(new)) => std::mem::discriminant(old) == std::mem::discriminant(new),
            _ => true,
        };
        let form = node.form(example);
        if form == Form::Whole || !same_kind || (is_empty(old) && is_empty(new)) {
            if let (Some(old), Some(new)) = (old, new)
                && old != new
            {
                self.found.changed.insert(&self.path);
            }
            return self.mark(old, new);
        }
        match form {
            Form::Fields(_) => {
                let (old_map, new_map) = (old.and_then(Value::as_object), new.and_then(Value::as_object));
                let is_gone = |name: &str| new_map.is_none_or(|new| !new.contains_key(name));
                for (name, value) in old_map.into_iter().flatten().filter(|(name, _)| is_gone(name)) {
                    self.within(format!("f:{name}"), |walk| {
                        walk.compare(node.field(name), Some(value), None);
                    });
                }
                for (name, value) in new_map.into_iter().flatten() {
                    let before = old_map.and_then(|old| old.get(name));
                    self.within(format!("f:{name}"), |walk| {
                        walk.compare(node.field(name), before, Some(value));
                    });
                }
            }
            _ => self.elements(node, &form, old, new),
        }
        self.mark(old, new);
    }

    fn elements(&mut self, node: Node<'_>, form: &Form<'_>, old: Option<&Value>, new: Option<&Value>) {
        let (old, new) = (by_name(node, form, old), by_name(node, form, new));
        for (name, &value) in old.iter().filter(|(name, _)| !new.contains_key(*name)) {
            self.within(name.clone(), |walk| walk.compare(node.element(), Some(value), None));
        }
        for (name, &value) in &new {
            let before = old.get(name).copied();
            self.within(name.clone(), |walk| walk.compare(node.element(), before, Some(value)));
        }
    }

    fn fields(&mut self, node: Node<'_>, value: &Value) {
        let form = node.form(value);
        if form == Form::Whole || is_empty(Some(value)) {
            return self.found.added.insert(&self.path);
        }
        match (&form, value) {
            (Form::Fields(of_type), Value::Object(map)) => {
                for (name, value) in map {
                    self.within(format!("f:{name}"), |walk| {
                        // The entries of a map are owned themselves, and not only the fields in them.
                        if !of_type {
                            walk.found.added.insert(&walk.path);
                        }
                        walk.fields(node.field(name), value);
                    });
                }
            }
            (_, Value::Array(list)) => {
                for element in list {
                    self.within(node.name_of(&form, element), |walk| {
                        walk.found.added.insert(&walk.path);
                        if form != Form::Set {
                            walk.fields(node.element(), element);
                        }
                    });
                }
            }
            _ => self.found.added.insert(&self.path),
        }
    }
}
