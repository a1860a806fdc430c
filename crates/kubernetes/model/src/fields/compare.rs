//! Compares two states of an object, and finds the fields of a configuration.

use kube_json::{Key, Table, Value};

use super::{
    node::{Form, Node},
    set::{Set, field},
};

/// The difference between two states. A part that appears or disappears is included with everything below it.
#[derive(Debug, Default)]
pub(super) struct Difference {
    /// The fields that are new or have another value.
    pub(super) changed: Set,
    pub(super) removed: Set,
}

impl Difference {
    fn put(&mut self, name: impl Fn() -> Key, below: Difference) {
        self.changed.put(&name, below.changed);
        self.removed.put(&name, below.removed);
    }

    pub(super) fn cut(mut self, ignored: &Set) -> Difference {
        self.changed.cut(ignored);
        self.removed.cut(ignored);
        self
    }
}

/// `None` is an absent part. Null is a value, but one without fields or elements.
pub(super) fn compare(node: Node<'_>, old: Option<&Value>, new: Option<&Value>) -> Difference {
    let mut found = Difference::default();
    if old == new {
        return found;
    }
    let form = node.form();
    let has_parts = |value: &Value| match value {
        Value::Object(map) => form.has_fields() && !map.is_empty(),
        Value::Array(list) => form.has_elements() && !list.is_empty(),
        _ => false,
    };
    let is_leaf = !old.into_iter().chain(new).any(has_parts);
    if !is_leaf && form.has_fields() {
        fields(node, old, new, &mut found);
    } else if !is_leaf {
        elements(node, old, new, &mut found);
    }
    let is_other_type = |value: &Value| form == Form::Open && !value.is_object() && !value.is_null();
    match (old, new) {
        (_, None) => found.removed.member = true,
        (None, _) => found.changed.member = true,
        (Some(old), Some(new)) => found.changed.member = is_leaf || is_other_type(old) || is_other_type(new),
    }
    found
}

fn fields(node: Node<'_>, old: Option<&Value>, new: Option<&Value>, found: &mut Difference) {
    let old = old.and_then(Value::as_object);
    let new = new.and_then(Value::as_object);
    for (name, value) in old.into_iter().flatten() {
        if new.and_then(|new| new.get(name)).is_none_or(|value| node.omits(name, value)) {
            found.put(|| field(name), compare(node.field(name), Some(value), None));
        }
    }
    for (name, value) in new.into_iter().flatten().filter(|(name, value)| !node.omits(name, value)) {
        found.put(|| field(name), compare(node.field(name), old.and_then(|old| old.get(name)), Some(value)));
    }
}

fn elements(node: Node<'_>, old: Option<&Value>, new: Option<&Value>, found: &mut Difference) {
    let keys = node.keys();
    let mut by_name: Table<[Vec<&Value>; 2]> = Table::new();
    for (side, list) in [old, new].into_iter().enumerate() {
        for element in list.and_then(Value::as_array).into_iter().flatten() {
            by_name.get_or_insert_with(keys.name_of(element), Default::default)[side].push(element);
        }
    }
    for (name, [old, new]) in by_name.iter().filter(|(_, [old, new])| old != new) {
        // Updates can store several elements with the same key. Such elements are owned only as a whole.
        let below = match (&old[..], &new[..]) {
            ([_, _, ..], [_, _, ..]) => Difference { changed: Set::MEMBER, ..Difference::default() },
            ([_, _, ..], _) => {
                Difference { removed: Set::MEMBER, ..compare(node.element(), None, new.first().copied()) }
            }
            (_, [_, _, ..]) => {
                Difference { changed: Set::MEMBER, ..compare(node.element(), old.first().copied(), None) }
            }
            _ => compare(node.element(), old.first().copied(), new.first().copied()),
        };
        found.put(|| name.clone(), below);
    }
}

/// The fields that a manager owns after it has applied a value: its leaves, the elements of its lists, and the
/// entries of its maps. Structs are not owned themselves, unless they are empty.
pub(super) fn fields_of(node: Node<'_>, value: &Value) -> Set {
    let mut set = Set::default();
    match value {
        Value::Object(map) if node.form().has_fields() && !map.is_empty() => {
            for (name, value) in map {
                let mut below = fields_of(node.field(name), value);
                below.member |= node.declared(name).is_none();
                set.put(|| field(name), below);
            }
        }
        Value::Array(list) if node.form().has_elements() => {
            let keys = node.keys();
            for element in list {
                let below = Set { member: true, ..fields_of(node.element(), element) };
                set.below.insert(keys.name_of(element), below);
            }
        }
        _ => set.member = true,
    }
    set
}

/// Adapts the fields of an owner to a changed schema: the owner of a field in a part that is now atomic owns that
/// part.
pub(super) fn follow_schema(node: Node<'_>, set: &mut Set) {
    if matches!(node.form(), Form::AtomicObject | Form::AtomicList) {
        *set = Set::MEMBER;
    }
    for (name, below) in set.below.iter_mut().filter(|(_, below)| !below.below.is_empty()) {
        follow_schema(name.strip_prefix("f:").map_or_else(|| node.element(), |name| node.field(name)), below);
    }
}
