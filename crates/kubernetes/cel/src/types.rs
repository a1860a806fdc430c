//! The types of expressions, and the types that schemas describe.

use std::{collections::BTreeMap, fmt, rc::Rc};

use kube_json::Value;
use kube_model::{api::apiextensions_v1::JSONSchemaProps, view::View};

use super::{
    names::unescaped,
    syntax::{Expr, Node},
};

pub(super) const TIMESTAMP: &str = "google.protobuf.Timestamp";
pub(super) const DURATION: &str = "google.protobuf.Duration";
/// The type of the object that a mutation changes. The types of its fields are `Object.spec` and so on.
pub(super) const OBJECT: &str = "Object";
/// The type of an operation of a JSON patch.
pub(super) const PATCH: &str = "JSONPatch";
/// The scalar types, apart from library types.
pub(super) const SCALARS: [&str; 8] =
    ["int", "uint", "double", "bool", "string", "bytes", DURATION, TIMESTAMP];

/// Declares the types that only mutating admission policies have.
pub const MUTATING: [(&str, Form<'static>); 2] = [(OBJECT, Form::Kind("type")), (PATCH, Form::Kind("type"))];
/// Declares `cel.bind`, which only device selectors have.
pub const BINDINGS: (&str, Form<'static>) = ("cel.bind", Form::Any);

/// Namespaces of functions, such as `sets` in `sets.contains`.
const SPACES: [&str; 7] = ["optional", "format", "sets", "ip", "lists", "strings", "jsonpatch"];

/// Names of types, which are also values.
const TYPES: [&str; 15] = [
    "bool",
    "int",
    "uint",
    "double",
    "string",
    "bytes",
    "list",
    "map",
    "null_type",
    "type",
    "optional_type",
    TIMESTAMP,
    DURATION,
    "net.IP",
    "net.CIDR",
];

pub(super) fn type_named(name: &str) -> Option<&'static str> {
    TYPES.into_iter().find(|known| *known == name)
}

/// The namespace of a function, if `target` is one.
pub(super) fn space_of(target: Option<&Node>) -> Option<&'static str> {
    match target.map(|node| &node.expr) {
        Some(Expr::Name(name)) => SPACES.into_iter().find(|space| space == name),
        _ => None,
    }
}

/// The types of the fields of an object.
pub type Fields<'s> = BTreeMap<&'s str, Type<'s>>;

/// How the type of a variable is declared.
#[derive(Clone, Copy, Debug)]
pub enum Form<'s> {
    Any,
    /// The name of a type without parts.
    Kind(&'static str),
    /// A structural schema. `{}` is any value, and `id` names a type.
    Schema(&'s Value),
    /// A value of this schema, or none.
    Optional(&'s Value),
    /// An object with these fields.
    Fields(&'s Fields<'s>),
}

#[derive(Clone, Debug)]
pub enum Type<'s> {
    /// Known only when the expression is evaluated.
    Dyn,
    /// Not inferred yet, like the element type of `[]`.
    Open,
    Null,
    /// A type without parts, such as `int` or `net.IP`.
    Simple(&'s str),
    List(Rc<Type<'s>>),
    Map(Rc<Type<'s>>, Rc<Type<'s>>),
    Optional(Rc<Type<'s>>),
    /// The type of a type, which is a value, too.
    Of(Rc<Type<'s>>),
    /// An object with the properties of a schema. Equal schemas in different places are different types.
    Object(&'s Value),
    Fields(&'s Fields<'s>),
    /// `Object` or the type of one of its fields. These types accept any field.
    Message(Rc<str>),
}

pub(super) const BOOL: Type<'static> = Type::Simple("bool");
pub(super) const INT: Type<'static> = Type::Simple("int");
pub(super) const STRING: Type<'static> = Type::Simple("string");

impl<'s> Form<'s> {
    pub(super) fn resolved(self) -> Type<'s> {
        match self {
            Form::Any => Type::Dyn,
            Form::Kind(name) => Type::Simple(name),
            Form::Schema(schema) => Type::of_schema(schema).unwrap_or(Type::Dyn),
            Form::Optional(schema) => Form::Schema(schema).resolved().optional(),
            Form::Fields(fields) => Type::Fields(fields),
        }
    }
}

impl<'s> Type<'s> {
    /// The type of the values of a schema. `None` if expressions cannot see them, because the schema names no type.
    pub fn of_schema(tree: &'s Value) -> Option<Type<'s>> {
        let schema = JSONSchemaProps::of(tree);
        let values = schema.additional_properties().json();
        Some(match (schema.r#type().get(), schema.format().get()) {
            _ if schema.is_empty() || schema.x_kubernetes_int_or_string().get() => Type::Dyn,
            ("object", _) if values.is_object() => Type::Map(STRING.into(), Type::of_schema(values)?.into()),
            ("object", _) => Type::Object(tree),
            ("array", _) => Type::of_schema(schema.items().json())?.list(),
            ("integer", _) => INT,
            ("number", _) => Type::Simple("double"),
            ("boolean", _) => BOOL,
            ("string", "byte") => Type::Simple("bytes"),
            ("string", "date" | "date-time") => Type::Simple(TIMESTAMP),
            ("string", "duration") => Type::Simple(DURATION),
            ("string", _) => STRING,
            _ => Type::Simple(schema.id().opt()?),
        })
    }

    pub(super) fn list(self) -> Type<'s> {
        Type::List(self.into())
    }

    pub(super) fn optional(self) -> Type<'s> {
        Type::Optional(self.into())
    }

    /// The type of a policy variable whose expression has this type. Only scalars, and lists and maps of scalars, keep
    /// their type.
    pub fn without_objects(&self) -> Type<'static> {
        match self {
            Type::Null => Type::Null,
            Type::List(element) => element.without_objects().list(),
            Type::Map(key, value) => Type::Map(key.without_objects().into(), value.without_objects().into()),
            Type::Simple(_) => self.kind().map_or(Type::Dyn, Type::Simple),
            _ => Type::Dyn,
        }
    }

    /// Whether this type admits a value of any type.
    pub(super) fn is_unknown(&self) -> bool {
        matches!(self, Type::Dyn | Type::Open)
    }

    /// The type of a field of an object. `None` if there is no such field.
    pub(super) fn field(&self, name: &str) -> Option<Type<'s>> {
        match self {
            Type::Fields(fields) => fields.get(name).cloned(),
            Type::Object(tree) => {
                let schema = JSONSchemaProps::of(tree);
                let properties = schema.properties().json();
                let found = properties.get(name).or_else(|| properties.get(unescaped(name)?));
                match name {
                    "apiVersion" | "kind" if schema.x_kubernetes_embedded_resource().get() => Some(STRING),
                    "metadata" if schema.x_kubernetes_embedded_resource().get() => {
                        Some(Type::Object(&METADATA))
                    }
                    _ => Type::of_schema(found?),
                }
            }
            Type::Simple(PATCH) if name == "value" => Some(Type::Dyn),
            Type::Simple(PATCH) => ["op", "path", "from"].contains(&name).then_some(STRING),
            Type::Message(_) => Some(Type::Dyn),
            _ => None,
        }
    }

    /// The common type of the two types. `None` if there is none.
    pub(super) fn join(&self, other: &Type<'s>) -> Option<Type<'s>> {
        self.combine(other, false)
    }

    /// Like [`Type::join`], but `dyn` and null match only themselves. This is the rule in list and map literals.
    pub(super) fn equal(&self, other: &Type<'s>) -> Option<Type<'s>> {
        self.combine(other, true)
    }

    fn combine(&self, other: &Type<'s>, exactly: bool) -> Option<Type<'s>> {
        let inner = |a: &Type<'s>, b: &Type<'s>| a.combine(b, exactly).map(Rc::new);
        match (self, other) {
            (Type::Open, known) | (known, Type::Open) => Some(known.clone()),
            (Type::Dyn, Type::Dyn) | (Type::Null, Type::Null) => Some(self.clone()),
            (Type::Dyn, _) | (_, Type::Dyn) => (!exactly).then_some(Type::Dyn),
            (Type::Null, known) | (known, Type::Null) => {
                (!exactly && known.can_be_null()).then(|| self.clone())
            }
            (Type::List(a), Type::List(b)) => inner(a, b).map(Type::List),
            (Type::Optional(a), Type::Optional(b)) => inner(a, b).map(Type::Optional),
            (Type::Map(a, c), Type::Map(b, d)) => Some(Type::Map(inner(a, b)?, inner(c, d)?)),
            (Type::Of(a), Type::Of(b)) => inner(a, b).or((!exactly).then(|| a.clone())).map(Type::Of),
            (Type::Simple(a), Type::Simple(b)) => (a == b).then(|| self.clone()),
            (Type::Message(a), Type::Message(b)) => (a == b).then(|| self.clone()),
            (Type::Fields(_), Type::Fields(_)) => Some(self.clone()),
            (Type::Object(a), Type::Object(b)) => {
                let [first, second] = [a, b].map(|schema| JSONSchemaProps::of(schema).id().opt());
                (std::ptr::eq(*a, *b) || (first.is_some() && first == second)).then(|| self.clone())
            }
            _ => None,
        }
    }

    pub(super) fn can_be_null(&self) -> bool {
        match self {
            Type::Simple(name) => name.contains('.') || *name == PATCH,
            Type::List(_) | Type::Map(..) | Type::Of(_) => false,
            _ => true,
        }
    }

    /// Whether the type has at most `parts` parts. Decrements `parts` while counting. The limit is needed because each
    /// `{x: x}` doubles the number of parts.
    pub(super) fn fits(&self, parts: &mut usize) -> bool {
        let Some(left) = parts.checked_sub(1) else { return false };
        *parts = left;
        match self {
            Type::List(inner) | Type::Optional(inner) | Type::Of(inner) => inner.fits(parts),
            Type::Map(key, value) => key.fits(parts) && value.fits(parts),
            _ => true,
        }
    }

    /// The type name that cost estimates use. An object counts as a map.
    pub(super) fn kind(&self) -> Option<&'static str> {
        match self {
            Type::Simple(name) => SCALARS.into_iter().find(|known| known == name),
            Type::List(_) => Some("list"),
            Type::Map(..) | Type::Object(_) => Some("map"),
            _ => None,
        }
    }

    /// The type's name in errors about operands.
    pub(super) fn operand(&self) -> String {
        let text = self.to_string().replace(TIMESTAMP, "timestamp").replace(DURATION, "duration");
        text.replace("null_type", "null")
    }
}

/// The schema of the metadata fields that rules can access.
static METADATA: std::sync::LazyLock<Value> = std::sync::LazyLock::new(
    || kube_json::json!({"type": "object", "properties": {"name": {"type": "string"}, "generateName": {"type": "string"}}}),
);

impl fmt::Display for Type<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Type::Dyn | Type::Open => f.write_str("dyn"),
            Type::Null => f.write_str("null_type"),
            Type::Simple(name) => f.write_str(name),
            Type::Message(name) => f.write_str(name),
            Type::List(element) => write!(f, "list({element})"),
            Type::Map(key, value) => write!(f, "map({key}, {value})"),
            Type::Optional(value) => write!(f, "optional_type({value})"),
            Type::Of(inner) => write!(f, "type({inner})"),
            Type::Object(schema) => f.write_str(JSONSchemaProps::of(schema).id().opt().unwrap_or("selfType")),
            Type::Fields(_) => f.write_str("kubernetes.variables"),
        }
    }
}
