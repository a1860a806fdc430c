//! Checks an expression before it is evaluated. Finds unknown names, fields and functions, and operands of
//! types that do not match. If a type is not known, the check is left to the evaluation.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    calls::{GLOBAL, METHODS, space_of, type_named},
    lexer::Fault,
    names::unescaped,
    syntax::{Each, Expr, Literal, Node, Operator, Way},
    times::span,
};
use kube_model::clock::Moment;

/// What is known about the type of a value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Form<'s> {
    Any,
    /// The name of a type.
    Kind(&'static str),
    /// A structural schema.
    Schema(&'s Value),
}

const NUMBERS: [&str; 3] = ["int", "uint", "double"];

/// The type of the object that a mutation changes. The types of its fields are `Object.spec` and so on.
pub(super) const OBJECT: &str = "Object";
/// The type of an operation of a JSON patch.
pub(super) const PATCH: &str = "JSONPatch";

/// Types that are known only to mutating admission policies.
pub const MUTATING: [(&str, Form<'static>); 2] = [(OBJECT, Form::Kind("type")), (PATCH, Form::Kind("type"))];

/// Among the variables, this allows `cel.bind`. Only selectors of devices have that macro.
pub const BINDING: (&str, Form<'static>) = ("cel", Form::Kind("type"));

impl<'s> Form<'s> {
    fn kind(self) -> Option<&'static str> {
        match self {
            Form::Any => None,
            Form::Kind(kind) => Some(kind),
            Form::Schema(schema) => kind_of(schema),
        }
    }

    /// The type of the elements of a list, or of the values of a map.
    fn element(self) -> Form<'s> {
        let Form::Schema(schema) = self else { return Form::Any };
        let inner = schema.get("items").or_else(|| schema.get("additionalProperties"));
        inner.filter(|inner| inner.is_object()).map_or(Form::Any, Form::Schema)
    }
}

/// The type of the values that a schema describes.
fn kind_of(schema: &Value) -> Option<&'static str> {
    let word = |name: &str| schema.get(name).and_then(Value::as_str).unwrap_or_default();
    if schema.get("nullable") == Some(&Value::Bool(true)) {
        return None;
    }
    Some(match (word("type"), word("format")) {
        ("object", _) => "map",
        ("array", _) => "list",
        ("integer", _) => "int",
        ("number", _) => "double",
        ("boolean", _) => "bool",
        ("kubernetes.Quantity", _) => "kubernetes.Quantity",
        ("string", "byte") => "bytes",
        ("string", "date" | "date-time" | "datetime") => "google.protobuf.Timestamp",
        ("string", "duration") => "google.protobuf.Duration",
        ("string", _) => "string",
        _ => return None,
    })
}

/// The types of the parts of an expression by their addresses, as far as they are known.
pub(super) type Kinds = BTreeMap<usize, Option<&'static str>>;

/// The type of the result, as far as it is known.
///
/// # Errors
/// For an expression that would fail for all values.
pub(super) fn check(node: &Node, names: &[(&str, Form<'_>)]) -> Result<Option<&'static str>, Fault> {
    let mut checker = Checker { names: names.to_vec(), formats: false, kinds: None };
    checker.form(node).map(Form::kind)
}

/// The types of all parts of an expression.
///
/// # Errors
/// As for [`check`].
pub(super) fn kinds(node: &Node, names: &[(&str, Form<'_>)]) -> Result<Kinds, Fault> {
    let mut checker = Checker { names: names.to_vec(), formats: false, kinds: Some(Kinds::new()) };
    checker.form(node)?;
    Ok(checker.kinds.unwrap_or_default())
}

struct Checker<'n, 's> {
    names: Vec<(&'n str, Form<'s>)>,
    /// Whether the current part is an argument of `format`, which accepts lists with several types.
    formats: bool,
    /// The types of all parts. `None` if they are not needed.
    kinds: Option<Kinds>,
}

fn no_overload(node: &Node, name: &str, kinds: &[Option<&str>]) -> Fault {
    let kinds: Vec<&str> = kinds.iter().map(|kind| kind.unwrap_or("dyn")).collect();
    Fault::new(
        node.at,
        format!("found no matching overload for '{name}' applied to '({})'", kinds.join(", ")),
    )
}

impl<'n, 's> Checker<'n, 's> {
    fn form(&mut self, node: &'n Node) -> Result<Form<'s>, Fault> {
        let form = self.judge(node)?;
        if let Some(kinds) = &mut self.kinds {
            kinds.insert(std::ptr::from_ref(node).addr(), form.kind());
        }
        Ok(form)
    }

    fn judge(&mut self, node: &'n Node) -> Result<Form<'s>, Fault> {
        Ok(match &node.expr {
            Expr::Literal(literal) => Form::Kind(match literal {
                Literal::Null => return Ok(Form::Any),
                Literal::Bool(_) => "bool",
                Literal::Int(_) => "int",
                Literal::Uint(_) => "uint",
                Literal::Double(_) => "double",
                Literal::Text(_) => "string",
                Literal::Bytes(_) => "bytes",
            }),
            Expr::Name(name) => {
                let known = self.names.iter().rev().find(|(known, _)| known == name).map(|(_, form)| *form);
                let known = known.or_else(|| type_named(name).map(|_| Form::Kind("type")));
                known.ok_or_else(|| undeclared(node, name))?
            }
            Expr::Select { of, field, way } => {
                let of = self.form(of)?;
                let inner = field_of(node, of, field)?;
                match way {
                    Way::Must => inner,
                    Way::May => Form::Any,
                    Way::Test => Form::Kind("bool"),
                }
            }
            Expr::Index { of, at, optional } => {
                let of = self.form(of)?;
                let index = self.form(at)?.kind();
                if of.kind() == Some("list") && index.is_some_and(|kind| !NUMBERS.contains(&kind)) {
                    return Err(no_overload(node, "_[_]", &[of.kind(), index]));
                }
                if *optional { Form::Any } else { of.element() }
            }
            Expr::Call { name, target, args } => self.call(node, name, target.as_deref(), args)?,
            Expr::List(items) => {
                self.alike(items.iter().map(|(optional, item)| (*optional, item)))?;
                Form::Kind("list")
            }
            Expr::Map(entries) => {
                self.alike(entries.iter().map(|(_, key, _)| (false, key)))?;
                self.alike(entries.iter().map(|(optional, _, value)| (*optional, value)))?;
                Form::Kind("map")
            }
            Expr::Message { name, fields } => self.message(node, name, fields)?,
            Expr::Each { kind, of, names, args } => self.each(*kind, of, names, args)?,
            Expr::Not(of) => self.all_bool(node, "!_", std::slice::from_ref(&**of))?,
            Expr::Negative(of) => self.form(of)?,
            Expr::Binary(operator, left, right) => {
                let (left, right) = (self.form(left)?, self.form(right)?);
                binary(node, *operator, left, right)?
            }
            Expr::And(nodes) => self.all_bool(node, "_&&_", nodes)?,
            Expr::Or(nodes) => self.all_bool(node, "_||_", nodes)?,
            Expr::If(nodes) => {
                let [condition, yes, no] = &**nodes;
                self.all_bool(node, "_?_:_", std::slice::from_ref(condition))?;
                let (yes, no) = (self.form(yes)?, self.form(no)?);
                if yes.kind() == no.kind() { yes } else { Form::Any }
            }
        })
    }

    /// Checks that all elements of a list, or all keys or values of a map, have the same type.
    fn alike(&mut self, parts: impl Iterator<Item = (bool, &'n Node)>) -> Result<(), Fault> {
        let mut first = None;
        for (optional, part) in parts {
            let Some(kind) = self.form(part)?.kind().filter(|_| !optional) else { continue };
            let expected = *first.get_or_insert(kind);
            if kind != expected && !self.formats {
                return Err(Fault::new(part.at, format!("expected type '{expected}' but found '{kind}'")));
            }
        }
        Ok(())
    }

    fn all_bool(&mut self, node: &Node, name: &str, parts: &'n [Node]) -> Result<Form<'s>, Fault> {
        for part in parts {
            let kind = self.form(part)?.kind();
            if kind.is_some_and(|kind| kind != "bool") {
                return Err(no_overload(node, name, &[kind]));
            }
        }
        Ok(Form::Kind("bool"))
    }

    fn call(
        &mut self,
        node: &'n Node,
        name: &str,
        target: Option<&'n Node>,
        args: &'n [Node],
    ) -> Result<Form<'s>, Fault> {
        let is_value = |space: &&str| self.names.iter().any(|(name, _)| name == space);
        let space = space_of(target).filter(|space| !is_value(space));
        let is_method = target.is_some() && space.is_none();
        let mut kinds = Vec::new();
        let formats = self.formats;
        self.formats |= is_method && name == "format";
        for part in target.filter(|_| is_method).into_iter().chain(args) {
            kinds.push(self.form(part)?.kind());
        }
        self.formats = formats;
        if let [Node { at, expr: Expr::Literal(Literal::Text(text)), .. }] = args
            && ((name == "duration" && span(text).is_none())
                || (name == "timestamp" && Moment::parse(text).is_none()))
        {
            return Err(Fault::new(*at, format!("invalid {name} argument")));
        }
        let full = space.map_or_else(|| name.to_owned(), |space| format!("{space}.{name}"));
        let table = if is_method { METHODS } else { GLOBAL };
        if space == Some("format") && super::formats::named(name).is_some() {
            return if args.is_empty() { Ok(Form::Any) } else { Err(no_overload(node, &full, &kinds)) };
        }
        let is_known = space != Some("jsonpatch") || self.has_type(PATCH);
        let known = table.iter().find(|(known, ..)| *known == full && is_known);
        let (_, least, most) = known.ok_or_else(|| undeclared(node, &full))?;
        if !(*least..=*most).contains(&args.len()) {
            return Err(no_overload(node, &full, &kinds));
        }
        Ok(match name {
            "size" | "int" => Form::Kind("int"),
            "string" | "lowerAscii" | "upperAscii" | "trim" | "replace" | "substring" | "join" | "format"
            | "charAt" | "find" => Form::Kind("string"),
            "matches" | "startsWith" | "endsWith" | "contains" | "bool" | "hasValue" | "isSorted"
            | "isURL" | "isIP" | "isCIDR" | "isQuantity" | "containsIP" | "containsCIDR" => {
                Form::Kind("bool")
            }
            "double" => Form::Kind("double"),
            "uint" => Form::Kind("uint"),
            "split" | "findAll" => Form::Kind("list"),
            _ => Form::Any,
        })
    }

    fn has_type(&self, name: &str) -> bool {
        self.names.iter().any(|(known, form)| *known == name && *form == Form::Kind("type"))
    }

    fn message(
        &mut self,
        node: &'n Node,
        name: &str,
        fields: &'n [(bool, String, Node)],
    ) -> Result<Form<'s>, Fault> {
        let is_object = name.split('.').next() == Some(OBJECT);
        if !(is_object || name == PATCH) || !self.has_type(if is_object { OBJECT } else { PATCH }) {
            return Err(undeclared(node, name));
        }
        for (optional, field, value) in fields {
            let kind = self.form(value)?.kind().filter(|_| !optional);
            match field.as_str() {
                _ if is_object => {}
                "value" => {}
                "op" | "path" | "from" => {
                    if let Some(kind) = kind.filter(|kind| *kind != "string") {
                        let why = format!(
                            "expected type of field '{field}' is 'string' but provided type is '{kind}'"
                        );
                        return Err(Fault::new(value.at, why));
                    }
                }
                _ => return Err(Fault::new(node.at, format!("undefined field '{field}'"))),
            }
        }
        Ok(Form::Kind(if name == OBJECT { OBJECT } else { "map" }))
    }

    fn each(
        &mut self,
        kind: Each,
        of: &'n Node,
        names: &'n [String],
        args: &'n [Node],
    ) -> Result<Form<'s>, Fault> {
        let form = self.form(of)?;
        if let (Each::Bind, [name], [arg]) = (kind, names, args) {
            if !self.names.contains(&BINDING) {
                return Err(undeclared(of, BINDING.0));
            }
            self.names.push((name, form));
            let made = self.form(arg);
            self.names.pop();
            return made;
        }
        let is_optional = matches!(kind, Each::Optional { .. });
        if !is_optional && form.kind().is_some_and(|kind| !matches!(kind, "list" | "map")) {
            let why = format!(
                "expression of type '{}' cannot be range of a comprehension",
                form.kind().unwrap_or("dyn")
            );
            return Err(Fault::new(of.at, why));
        }
        let depth = self.names.len();
        let key = if form.kind() == Some("list") { Form::Kind("int") } else { Form::Any };
        match names {
            [one] => {
                let is_list = form.kind() == Some("list");
                self.names.push((one, if is_list { form.element() } else { Form::Any }));
            }
            [first, second, ..] => {
                self.names.extend([(first.as_str(), key), (second.as_str(), form.element())]);
            }
            [] => {}
        }
        let made = args.iter().try_for_each(|arg| self.form(arg).map(drop));
        self.names.truncate(depth);
        made?;
        Ok(match kind {
            Each::All | Each::Exists | Each::ExistsOne => Form::Kind("bool"),
            Each::Filter if form.kind() == Some("list") => form,
            Each::SortBy => form,
            Each::Filter | Each::Map => Form::Kind("list"),
            Each::TransformMap => Form::Kind("map"),
            Each::Optional { .. } | Each::Bind => Form::Any,
        })
    }
}

fn undeclared(node: &Node, name: &str) -> Fault {
    Fault::new(node.at, format!("undeclared reference to '{name}' (in container '')"))
}

fn field_of<'s>(node: &Node, of: Form<'s>, field: &str) -> Result<Form<'s>, Fault> {
    let Form::Schema(schema) = of else {
        return match of.kind() {
            Some(kind) if !matches!(kind, "map" | "optional_type" | OBJECT) => {
                Err(Fault::new(node.at, format!("type '{kind}' does not support field selection")))
            }
            _ => Ok(Form::Any),
        };
    };
    if let Some(kind) = of.kind().filter(|kind| *kind != "map") {
        return Err(Fault::new(node.at, format!("type '{kind}' does not support field selection")));
    }
    let properties = schema.get("properties").and_then(Value::as_object);
    if properties.is_none() && (schema.get("additionalProperties").is_some() || schema.get("type").is_none())
    {
        return Ok(of.element());
    }
    let found = properties
        .and_then(|properties| properties.get(field).or_else(|| properties.get(&unescaped(field)?)));
    match found {
        Some(found) => Ok(Form::Schema(found)),
        None if schema.get("x-kubernetes-preserve-unknown-fields") == Some(&Value::Bool(true)) => {
            Ok(Form::Any)
        }
        None => Err(Fault::new(node.at, format!("undefined field '{field}'"))),
    }
}

fn binary<'s>(node: &Node, operator: Operator, left: Form<'s>, right: Form<'s>) -> Result<Form<'s>, Fault> {
    let (a, b) = (left.kind(), right.kind());
    let both = a.zip(b);
    let wrong = || Err(no_overload(node, operator.name(), &[a, b]));
    let comparable = |a: &str, b: &str| a == b || (NUMBERS.contains(&a) && NUMBERS.contains(&b));
    match operator {
        Operator::In => match b {
            Some("list" | "map") | None => Ok(Form::Kind("bool")),
            _ => wrong(),
        },
        Operator::Equal
        | Operator::Unequal
        | Operator::Less
        | Operator::LessOrEqual
        | Operator::Greater
        | Operator::GreaterOrEqual => match both {
            Some((a, b)) if !comparable(a, b) => wrong(),
            _ => Ok(Form::Kind("bool")),
        },
        _ => match both {
            // A duration can be added to a time.
            Some((a, b)) if a.starts_with("google") || b.starts_with("google") => Ok(Form::Any),
            Some((a, b)) if a != b || matches!(a, "bool" | "map") => wrong(),
            Some((kind, _)) if operator != Operator::Add && !NUMBERS.contains(&kind) => wrong(),
            Some((kind, _)) => Ok(Form::Kind(kind)),
            None => Ok(Form::Any),
        },
    }
}
