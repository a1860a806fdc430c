//! How the parts of an object are merged, according to the types of built-in kinds and the schemas of custom
//! resources.

use kube_json::{Key, Map, Value, json};

use crate::{
    catalog::Schema,
    types::{Kind, Merging, TYPES, TypeId},
};

/// The type information for a part of an object.
#[derive(Clone, Copy, Debug)]
pub enum Node<'a> {
    /// A struct of a built-in kind.
    Struct {
        /// Its type.
        id: TypeId,
        /// Whether it is replaced as a whole.
        atomic: bool,
    },
    /// Another part of a built-in kind.
    Typed(&'a Kind, &'a Merging),
    /// A part of a custom resource.
    Schema {
        /// Its OpenAPI schema.
        schema: &'a Value,
        /// Whether it has `apiVersion`, `kind` and `metadata`, whatever the schema says.
        is_resource: bool,
        /// Whether it or a part above it preserves unknown fields.
        is_open: bool,
    },
    /// A part without type information. Its objects are merged, and its lists are replaced.
    Open,
}

/// The values that a part can have, and how they are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Text,
    Number,
    Bool,
    /// A string, a number or a Boolean.
    Scalar,
    /// Any value, which is replaced as a whole.
    Opaque,
    /// Any value. Objects are merged field by field.
    Open,
    Object,
    AtomicObject,
    AtomicList,
    /// A list whose elements are identified by some of their fields.
    KeyedList,
    /// A list whose elements are identified by their value.
    SetList,
}

impl Form {
    /// Whether the fields of an object have owners of their own.
    pub(super) fn has_fields(self) -> bool {
        matches!(self, Form::Object | Form::Open)
    }

    /// Whether the elements of a list have owners of their own.
    pub(super) fn has_elements(self) -> bool {
        matches!(self, Form::KeyedList | Form::SetList)
    }
}

static TEXT: Kind = Kind::Text;

impl<'a> Node<'a> {
    /// Whether a field is an empty list or map that is kept only for validation.
    pub(super) fn omits(self, name: &str, value: &Value) -> bool {
        let Node::Struct { id, .. } = self else { return false };
        let is_empty =
            value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty);
        is_empty && TYPES.get(id).flat.get(name).is_some_and(|field| field.keeps_empty(id))
    }

    /// The node of a whole object.
    #[must_use]
    pub fn of_schema(schema: &'a Schema) -> Node<'a> {
        match schema {
            Schema::BuiltIn(id) => Node::of_type(*id),
            Schema::Custom(custom) => Node::schema(&custom.root),
        }
    }

    /// The node of a built-in type.
    #[must_use]
    pub fn of_type(id: TypeId) -> Node<'a> {
        Node::Struct { id, atomic: TYPES.get(id).atomic }
    }

    /// The node of a value of a built-in kind.
    #[must_use]
    pub fn typed(kind: &'a Kind) -> Node<'a> {
        Node::merged(kind, Merging::PLAIN)
    }

    /// The node of a custom resource.
    #[must_use]
    pub fn schema(schema: &'a Value) -> Node<'a> {
        Node::Schema { schema, is_resource: true, is_open: preserves(schema) }
    }

    fn merged(kind: &'a Kind, merging: &'a Merging) -> Node<'a> {
        match (kind, merging.list_type) {
            (Kind::Struct(id), "") => Node::of_type(*id),
            (Kind::Struct(id), own) => Node::Struct { id: *id, atomic: own == "atomic" },
            _ => Node::Typed(kind, merging),
        }
    }

    fn below(schema: &'a Value, is_open: bool) -> Node<'a> {
        let is_resource = schema["x-kubernetes-embedded-resource"] == true;
        Node::Schema { schema, is_resource, is_open: is_open || preserves(schema) }
    }

    /// The object that a new object is compared with.
    pub(super) fn empty(self) -> Value {
        match self {
            Node::Struct { id, .. } => Value::Object(TYPES.get(id).zero.clone()),
            _ => json!({"metadata": {}}),
        }
    }

    pub(super) fn form(self) -> Form {
        match self {
            Node::Struct { atomic: true, .. } => Form::AtomicObject,
            Node::Struct { .. } => Form::Object,
            Node::Typed(kind, merging) => typed_form(kind, merging),
            Node::Schema { schema, is_resource, .. } => schema_form(schema, is_resource),
            Node::Open => Form::Open,
        }
    }

    /// The node of a field that the type declares. Entries of maps are not declared.
    pub(super) fn declared(self, name: &str) -> Option<Node<'a>> {
        match self {
            Node::Struct { id, .. } => {
                TYPES.get(id).flat.get(name).map(|field| Node::merged(&field.kind, field.merging))
            }
            Node::Schema { is_resource: true, .. } if name == "metadata" => {
                TYPES.named("meta.v1.ObjectMeta").map(Node::of_type)
            }
            Node::Schema { is_resource: true, .. } if matches!(name, "apiVersion" | "kind") => {
                Some(Node::typed(&TEXT))
            }
            Node::Schema { schema, is_open, .. } => {
                schema["properties"].get(name).map(|schema| Node::below(schema, is_open))
            }
            Node::Typed(..) | Node::Open => None,
        }
    }

    /// The node of all fields that are not declared. `None` if there must be no such fields.
    pub(super) fn undeclared(self) -> Option<Node<'a>> {
        match self {
            Node::Struct { id, .. } => TYPES.get(id).flat.values().next().is_none().then_some(Node::Open),
            Node::Typed(Kind::Map(element), _) => Some(Node::typed(element)),
            Node::Schema { schema, is_open, is_resource } => match &schema["additionalProperties"] {
                others @ Value::Object(_) => Some(Node::below(others, is_open)),
                others => {
                    let has_none = !is_resource && schema["properties"].as_object().is_none_or(Map::is_empty);
                    (is_open || *others == true || (has_none && others.is_null())).then_some(Node::Open)
                }
            },
            Node::Typed(..) | Node::Open => Some(Node::Open),
        }
    }

    /// The node of a field, or of an entry of a map.
    pub(super) fn field(self, name: &str) -> Node<'a> {
        self.declared(name).or_else(|| self.undeclared()).unwrap_or(Node::Open)
    }

    /// The node of the elements of a list.
    pub(super) fn element(self) -> Node<'a> {
        match self {
            Node::Typed(Kind::List(element), _) => Node::typed(element),
            Node::Schema { schema, is_open, .. } => {
                schema.get("items").map_or(Node::Open, |schema| Node::below(schema, is_open))
            }
            _ => Node::Open,
        }
    }

    /// How the elements of this list are identified.
    pub(super) fn keys(self) -> Keys<'a> {
        let names: Vec<&str> = match self {
            _ if self.form() != Form::KeyedList => Vec::new(),
            Node::Typed(_, merging) if merging.list_keys.is_empty() => vec![merging.key],
            Node::Typed(_, merging) => merging.list_keys.clone(),
            Node::Schema { schema, .. } => {
                let names = schema["x-kubernetes-list-map-keys"].as_array().into_iter().flatten();
                names.filter_map(Value::as_str).collect()
            }
            Node::Struct { .. } | Node::Open => Vec::new(),
        };
        Keys(names.into_iter().map(|name| (name, self.element().key_default(name))).collect())
    }

    /// The value of a key field in elements that omit it, which is the field's OpenAPI default.
    fn key_default(self, key: &str) -> Option<Value> {
        match self {
            Node::Struct { id, .. } => match (TYPES.get(id).name, key) {
                ("core.v1.ContainerPort" | "core.v1.ServicePort", "protocol") => Some("TCP".into()),
                ("core.v1.LocalObjectReference", "name") => Some("".into()),
                _ => TYPES.get(id).zero.get(key).filter(|zero| !zero.is_null()).cloned(),
            },
            Node::Schema { schema, .. } => schema["properties"][key].get("default").cloned(),
            Node::Typed(..) | Node::Open => None,
        }
    }
}

/// The fields that identify the elements of a list, with their defaults. Empty for a set.
pub(super) struct Keys<'a>(pub(super) Vec<(&'a str, Option<Value>)>);

impl Keys<'_> {
    /// The name of an element in a set of fields.
    pub(super) fn name_of(&self, element: &Value) -> Key {
        if self.0.is_empty() {
            return Key::const_new("v:") + &kube_json::go::json(element);
        }
        let keys = self
            .0
            .iter()
            .filter_map(|(key, default)| Some((*key, element.get(key).or(default.as_ref())?.clone())));
        Key::const_new("k:") + &kube_json::go::json(&Value::Object(keys.collect()))
    }
}

fn preserves(schema: &Value) -> bool {
    schema["x-kubernetes-preserve-unknown-fields"] == true
}

fn typed_form(kind: &Kind, merging: &Merging) -> Form {
    match kind {
        Kind::Text | Kind::Bytes => Form::Text,
        Kind::Int32 | Kind::Int64 | Kind::Float => Form::Number,
        Kind::Bool => Form::Bool,
        Kind::Quantity | Kind::IntOrString | Kind::Time | Kind::MicroTime => Form::Scalar,
        Kind::Embedded | Kind::SchemaOr(_) => Form::Opaque,
        Kind::Map(_) if merging.list_type == "atomic" => Form::AtomicObject,
        Kind::Map(_) | Kind::Struct(_) => Form::Object,
        // A list without a list type is merged the same way as in a strategic merge patch.
        Kind::List(_) => match (merging.list_type, merging.strategy.contains("merge"), merging.key) {
            ("set", ..) | ("", true, "") => Form::SetList,
            ("map", ..) | ("", true, _) => Form::KeyedList,
            _ => Form::AtomicList,
        },
    }
}

fn schema_form(schema: &Value, is_resource: bool) -> Form {
    let text = |name: &str| schema[name].as_str().unwrap_or_default();
    match text("type") {
        "object" if text("x-kubernetes-map-type") == "atomic" => Form::AtomicObject,
        "object" => Form::Object,
        "array" => match text("x-kubernetes-list-type") {
            "map" => Form::KeyedList,
            "set" => Form::SetList,
            _ => Form::AtomicList,
        },
        "string" if matches!(text("format"), "" | "byte") => Form::Text,
        "string" => Form::Scalar,
        "integer" | "number" => Form::Number,
        "boolean" => Form::Bool,
        _ if is_resource => Form::Object,
        _ => Form::Open,
    }
}
