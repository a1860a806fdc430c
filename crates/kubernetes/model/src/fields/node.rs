//! How the parts of an object are merged, according to the types of built-in kinds and the schemas of custom
//! resources.

use serde_json::{Map, Value};

use crate::types::{Kind, Merging, TYPES};

/// The type information for a part of an object.
#[derive(Clone, Copy, Debug)]
pub enum Node<'a> {
    /// A part of a built-in kind.
    Typed(&'a Kind, &'a Merging),
    /// A part of a custom resource. The outermost one also has metadata.
    Schema { schema: &'a Value, outermost: bool },
    /// A part without type information.
    Open,
}

/// How a value is merged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Form<'a> {
    /// The value is replaced as a whole.
    Whole,
    /// Each field is merged separately. The flag says whether they are the fields of a type, rather than the
    /// keys of a map.
    Fields(bool),
    /// Elements are identified by these keys.
    Keyed(Vec<&'a str>),
    /// Elements are identified by their value.
    Set,
}

static PLAIN: Merging = Merging { strategy: "", key: "", list_type: "", list_keys: Vec::new() };

impl<'a> Node<'a> {
    pub fn typed(kind: &'a Kind) -> Node<'a> {
        Node::Typed(kind, &PLAIN)
    }

    pub fn schema(schema: &'a Value) -> Node<'a> {
        Node::Schema { schema, outermost: true }
    }

    /// How a value is merged. Without type information, objects are merged and other values are replaced.
    pub fn form(&self, value: &Value) -> Form<'a> {
        match self {
            Node::Typed(kind, merging) => match kind {
                Kind::Struct(id) if !TYPES.get(*id).atomic && merging.list_type != "atomic" => {
                    Form::Fields(true)
                }
                Kind::Map(_) if merging.list_type != "atomic" => Form::Fields(false),
                Kind::List(_) => match merging.list_type {
                    "map" => Form::Keyed(merging.list_keys.clone()),
                    "set" => Form::Set,
                    _ => Form::Whole,
                },
                _ => Form::Whole,
            },
            Node::Schema { schema, .. } => {
                let text = |name: &str| schema.get(name).and_then(Value::as_str).unwrap_or_default();
                match value {
                    Value::Object(_) if text("x-kubernetes-map-type") == "atomic" => Form::Whole,
                    Value::Object(_) => Form::Fields(schema.get("properties").is_some()),
                    Value::Array(_) => match text("x-kubernetes-list-type") {
                        "map" => Form::Keyed(texts(schema.get("x-kubernetes-list-map-keys"))),
                        "set" => Form::Set,
                        _ => Form::Whole,
                    },
                    _ => Form::Whole,
                }
            }
            Node::Open if value.is_object() => Form::Fields(false),
            Node::Open => Form::Whole,
        }
    }

    /// The type information of a field, or of an entry of a map.
    pub fn field(&self, name: &str) -> Node<'a> {
        match self {
            Node::Typed(Kind::Struct(id), _) => TYPES
                .get(*id)
                .flat
                .get(name)
                .map_or(Node::Open, |field| Node::Typed(&field.kind, &field.merging)),
            Node::Typed(Kind::Map(element), _) => Node::typed(element),
            Node::Schema { outermost: true, .. } if name == "metadata" => metadata(),
            Node::Schema { schema, .. } => {
                let own = schema.get("properties").and_then(|properties| properties.get(name));
                let found =
                    own.or_else(|| schema.get("additionalProperties").filter(|other| other.is_object()));
                found.map_or(Node::Open, |schema| Node::Schema { schema, outermost: false })
            }
            _ => Node::Open,
        }
    }

    /// The type information of the elements of a list.
    pub fn element(&self) -> Node<'a> {
        match self {
            Node::Typed(Kind::List(element), _) => Node::typed(element),
            Node::Schema { schema, .. } => {
                schema.get("items").map_or(Node::Open, |schema| Node::Schema { schema, outermost: false })
            }
            _ => Node::Open,
        }
    }

    /// The name of an element in a set of fields. Missing keys have their default value.
    pub fn name_of(&self, form: &Form<'_>, element: &Value) -> String {
        let Form::Keyed(keys) = form else { return format!("v:{element}") };
        let of = |key: &&str| {
            let value = element.get(*key).cloned().or_else(|| self.element().default(key));
            Some(((*key).to_owned(), value.filter(|value| !value.is_null())?))
        };
        let keys: Map<String, Value> = keys.iter().filter_map(of).collect();
        format!("k:{}", Value::Object(keys))
    }

    fn default(&self, key: &str) -> Option<Value> {
        match self {
            Node::Typed(Kind::Struct(id), _) => TYPES.get(*id).flat.get(key)?.default.clone(),
            Node::Schema { schema, .. } => schema.get("properties")?.get(key)?.get("default").cloned(),
            _ => None,
        }
    }
}

/// The type information of `metadata`, which is the same for all objects.
pub fn metadata<'a>() -> Node<'a> {
    static KIND: std::sync::LazyLock<Kind> =
        std::sync::LazyLock::new(|| TYPES.named("meta.v1.ObjectMeta").map_or(Kind::Embedded, Kind::Struct));
    Node::typed(&KIND)
}

fn texts(list: Option<&Value>) -> Vec<&str> {
    list.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect()
}
