//! Finds the type of an expression, and refuses unknown names and operands of the wrong types.

mod literals;
mod overloads;

use std::collections::BTreeMap;

use super::{
    formats,
    lexer::Fault,
    syntax::{Access, Each, Expr, Literal, Node},
    types::{BINDINGS, BOOL, Form, INT, OBJECT, PATCH, STRING, Type, space_of, type_named},
};

/// Maximum number of parts in a type. A larger type counts as `dyn`.
const PARTS_MAX: usize = 128;
const NO_RANGE: &str = "cannot be range of a comprehension (must be list, map, or dynamic)";

/// The kind of each subexpression, where known, keyed by the address of its node. Those of the type `dyn` have no entry.
pub(super) type Kinds = BTreeMap<usize, Option<&'static str>>;

type Checked<'s> = Result<Type<'s>, Fault>;

/// The type of the result, and the kinds of all parts.
///
/// # Errors
/// For an expression that would fail for all values.
pub(super) fn check<'s>(node: &Node, names: &[(&str, Form<'s>)]) -> Result<(Type<'s>, Kinds), Fault> {
    let names = names.iter().map(|(name, form)| (*name, form.resolved())).collect();
    let mut checker = Checker { names, formats: false, kinds: Kinds::new() };
    Ok((checker.of(node)?, checker.kinds))
}

struct Checker<'n, 's> {
    names: Vec<(&'n str, Type<'s>)>,
    /// Whether the current part is an argument of `format`, which accepts lists with several types.
    formats: bool,
    kinds: Kinds,
}

impl<'n, 's> Checker<'n, 's> {
    fn of(&mut self, node: &'n Node) -> Checked<'s> {
        let found =
            Some(self.judge(node)?).filter(|found| found.fits(&mut PARTS_MAX.clone())).unwrap_or(Type::Dyn);
        let address = std::ptr::from_ref(node).addr();
        match found {
            Type::Dyn => self.kinds.remove(&address),
            _ => self.kinds.insert(address, found.kind()),
        };
        Ok(found)
    }

    fn all(&mut self, nodes: impl IntoIterator<Item = &'n Node>) -> Result<Vec<Type<'s>>, Fault> {
        nodes.into_iter().map(|node| self.of(node)).collect()
    }

    fn judge(&mut self, node: &'n Node) -> Checked<'s> {
        match &node.expr {
            Expr::Literal(literal) => Ok(of_literal(literal)),
            Expr::Name(name) => self.named(name).ok_or_else(|| undeclared(node, name)),
            Expr::Select { of, field, way } => match node.dotted().and_then(|name| self.named(&name)) {
                Some(known) => Ok(known),
                None => select(node, self.of(of)?, field, *way),
            },
            Expr::Index { optional, .. } => self.operator(node, if *optional { "_[?_]" } else { "_[_]" }),
            Expr::Not(_) => self.operator(node, "!_"),
            Expr::Negative(_) => self.operator(node, "-_"),
            Expr::If(_) => self.operator(node, "_?_:_"),
            Expr::Binary(operator, ..) => self.operator(node, operator.name()),
            Expr::And(nodes) | Expr::Or(nodes) => {
                nodes.iter().try_fold(BOOL, |_, part| expect(part, &BOOL, &self.of(part)?).map(|()| BOOL))
            }
            Expr::Call { name, target, args } => self.call(node, name, target.as_deref(), args),
            Expr::List(items) => {
                Ok(self.alike(items.iter().map(|(optional, item)| (*optional, item)))?.list())
            }
            Expr::Map(entries) => {
                let keys = self.alike(entries.iter().map(|(_, key, _)| (false, key)))?;
                let values = self.alike(entries.iter().map(|(optional, _, value)| (*optional, value)))?;
                Ok(Type::Map(keys.into(), values.into()))
            }
            Expr::Message { name, fields } => self.message(node, name, fields),
            Expr::Each { kind, of, names, args } => self.each(node, *kind, of, names, args),
        }
    }

    fn variable(&self, name: &str) -> Option<&Type<'s>> {
        self.names.iter().rev().find(|(known, _)| *known == name).map(|(_, found)| found)
    }

    /// The type of a variable, or of the name of a type.
    fn named(&self, name: &str) -> Option<Type<'s>> {
        self.variable(name).cloned().or_else(|| {
            let meant = match type_named(name)? {
                "list" => Type::Dyn.list(),
                "map" => Type::Map(Type::Dyn.into(), Type::Dyn.into()),
                "optional_type" => Type::Dyn.optional(),
                "null_type" => Type::Null,
                other => Type::Simple(other),
            };
            Some(Type::Of(meant.into()))
        })
    }

    fn operator(&mut self, node: &'n Node, name: &str) -> Checked<'s> {
        overload(node, name, &self.all(node.children())?)
    }

    /// The type of a value in a literal. An optional value is written as `?x`.
    fn element(&mut self, optional: bool, node: &'n Node) -> Checked<'s> {
        match self.of(node)? {
            Type::Optional(value) if optional => Ok((*value).clone()),
            found if optional && !found.is_unknown() => {
                Err(unexpected(node, &found.clone().optional(), &found))
            }
            found => Ok(found),
        }
    }

    /// The common type that all elements of a list, or all keys or values of a map, must have.
    fn alike(&mut self, parts: impl Iterator<Item = (bool, &'n Node)>) -> Checked<'s> {
        let mut common = Type::Open;
        for (optional, part) in parts {
            let found = self.element(optional, part)?;
            let both = common.equal(&found).or(self.formats.then_some(Type::Dyn));
            common = both.ok_or_else(|| unexpected(part, &common, &found))?;
        }
        Ok(common)
    }

    fn call(
        &mut self,
        node: &'n Node,
        name: &str,
        target: Option<&'n Node>,
        args: &'n [Node],
    ) -> Checked<'s> {
        let space = space_of(target).filter(|space| self.variable(space).is_none());
        let receiver = target.filter(|_| space.is_none());
        let dot = if target.is_some() { "." } else { "" };
        let function = format!("{}{dot}{name}", space.unwrap_or_default());
        let formats = self.formats;
        self.formats |= function == ".format";
        let types = self.all(receiver.into_iter().chain(args))?;
        self.formats = formats;
        if space == Some("format") && args.is_empty() && formats::named(name).is_some() {
            return Ok(Type::Simple("kubernetes.NamedFormat"));
        }
        if let Some((space, target)) = space.zip(target)
            && (!overloads::exists(&function) || (space == "jsonpatch" && self.variable(PATCH).is_none()))
        {
            return Err(undeclared(target, space));
        }
        if !overloads::exists(name) && !overloads::exists(&format!(".{name}")) && space.is_none() {
            return Err(undeclared(node, name));
        }
        let result = overload(node, &function, &types)?;
        args.last().map_or(Ok(()), |last| literals::argument(name, last))?;
        if let (".format", Some(format), [Node { expr: Expr::List(values), .. }]) =
            (function.as_str(), receiver.and_then(literals::text), args)
        {
            let typed = |(_, value): &(bool, Node)| {
                let kind = self.kinds.get(&std::ptr::from_ref(value).addr()).copied().flatten();
                (value.at, kind.map_or(Type::Dyn, Type::Simple))
            };
            literals::clauses(node.at, format, &values.iter().map(typed).collect::<Vec<_>>())?;
        }
        Ok(result)
    }

    fn message(&mut self, node: &'n Node, name: &str, fields: &'n [(bool, String, Node)]) -> Checked<'s> {
        let made = match name.split('.').next() {
            Some(OBJECT) if self.variable(OBJECT).is_some() => Type::Message(name.into()),
            _ if name == PATCH && self.variable(PATCH).is_some() => Type::Simple(PATCH),
            _ => return Err(undeclared(node, name)),
        };
        for (optional, field, value) in fields {
            let wanted = select(node, made.clone(), field, Access::Must)?;
            let found = self.element(*optional, value)?;
            if wanted.join(&found).is_none() {
                let why =
                    format!("expected type of field '{field}' is '{wanted}' but provided type is '{found}'");
                return Err(Fault::new(value.at, why));
            }
        }
        Ok(made)
    }

    /// Whether a checked part is a device attribute, which can have any type except list or map.
    fn is_attribute(&self, node: &Node, found: &Type<'s>) -> bool {
        let (Expr::Select { of, .. } | Expr::Index { of, .. }) = &node.expr else { return false };
        let is_entry = self.kinds.get(&std::ptr::from_ref::<Node>(of).addr()) == Some(&Some("map"));
        is_entry && matches!(found, Type::Dyn) && self.variable(BINDINGS.0).is_some()
    }

    fn each(
        &mut self,
        node: &Node,
        kind: Each,
        of: &'n Node,
        names: &'n [String],
        args: &'n [Node],
    ) -> Checked<'s> {
        if kind == Each::Bind && self.variable(BINDINGS.0).is_none() {
            return Err(undeclared(node, "cel"));
        }
        let range = self.of(of)?;
        if kind != Each::Bind && self.is_attribute(of, &range) {
            return Err(Fault::new(of.at, format!("expression of type 'any' {NO_RANGE}")));
        }
        // The variable types for the two-variable form, and for the single-variable form.
        let (key, value, single) = match (kind, &range) {
            (Each::Bind, _) => (Type::Dyn, Type::Dyn, range.clone()),
            (_, Type::Dyn | Type::Open) => (Type::Dyn, Type::Dyn, Type::Dyn),
            (Each::Optional { .. }, _) => {
                (Type::Dyn, Type::Dyn, overload(node, ".value", std::slice::from_ref(&range))?)
            }
            (_, Type::List(element)) => (INT, (**element).clone(), (**element).clone()),
            (_, Type::Map(key, value)) => ((**key).clone(), (**value).clone(), (**key).clone()),
            _ => {
                return Err(Fault::new(
                    of.at,
                    format!("expression of type '{}' {NO_RANGE}", range.operand()),
                ));
            }
        };
        let depth = self.names.len();
        match names {
            [first, second] if first == second => {
                return Err(Fault::new(node.at, format!("duplicate variable name: {first}")));
            }
            [first, second] => self.names.extend([(first.as_str(), key.clone()), (second, value)]),
            _ => self.names.extend(names.iter().map(|name| (name.as_str(), single.clone()))),
        }
        let types = self.all(args)?;
        self.names.truncate(depth);
        let last = types.last().cloned().unwrap_or(Type::Dyn);
        // Errors name the operators that a macro expands to.
        let chosen = |made: Type<'s>| overload(node, "_?_:_", &[types[0].clone(), made.clone(), made]);
        let filtered = |made: Type<'s>| if types.len() == 2 { chosen(made) } else { Ok(made) };
        match kind {
            Each::All | Each::Exists => expect(&args[0], &BOOL, &last).map(|()| BOOL),
            Each::ExistsOne => chosen(INT).map(|_| BOOL),
            Each::Filter => chosen(single.list()),
            Each::Map => filtered(last.list()),
            Each::TransformMap => filtered(Type::Map(key.into(), last.into())),
            Each::TransformEntry if last.is_unknown() => {
                filtered(Type::Map(Type::Dyn.into(), Type::Dyn.into()))
            }
            Each::TransformEntry => expect(node, &Type::Map(Type::Dyn.into(), Type::Dyn.into()), &last)
                .and_then(|()| filtered(last)),
            Each::SortBy => overload(node, ".@sortByAssociatedKeys", &[range, last.list()]),
            Each::Optional { flat: false } => Ok(last.optional()),
            Each::Optional { flat: true } => overload(node, "_?_:_", &[BOOL, last, Type::Open.optional()]),
            Each::Bind => Ok(last),
        }
    }
}

fn of_literal(literal: &Literal) -> Type<'static> {
    match literal {
        Literal::Null => Type::Null,
        Literal::Bool(_) => BOOL,
        Literal::Int(_) => INT,
        Literal::Uint(_) => Type::Simple("uint"),
        Literal::Double(_) => Type::Simple("double"),
        Literal::Text(_) => STRING,
        Literal::Bytes(_) => Type::Simple("bytes"),
    }
}

fn select<'s>(node: &Node, of: Type<'s>, field: &str, way: Access) -> Checked<'s> {
    let (of, is_optional) = match of {
        Type::Optional(value) => ((*value).clone(), true),
        other => (other, way == Access::May),
    };
    let found = match &of {
        Type::Dyn | Type::Open => Type::Dyn,
        Type::Map(_, value) => (**value).clone(),
        Type::Object(_) | Type::Fields(_) | Type::Message(_) | Type::Simple(PATCH) => {
            of.field(field).ok_or_else(|| Fault::new(node.at, format!("undefined field '{field}'")))?
        }
        _ => {
            return Err(Fault::new(
                node.at,
                format!("type '{}' does not support field selection", of.operand()),
            ));
        }
    };
    Ok(match way {
        Access::Test => BOOL,
        _ if is_optional => found.optional(),
        _ => found,
    })
}

fn overload<'s>(node: &Node, function: &str, args: &[Type<'s>]) -> Checked<'s> {
    overloads::result(function, args).ok_or_else(|| {
        let types: Vec<String> = args.iter().map(Type::operand).collect();
        let (name, given) = match (function.strip_prefix('.'), &types[..]) {
            (Some(method), [receiver, rest @ ..]) => (method, format!("{receiver}.({})", rest.join(", "))),
            _ => (function, format!("({})", types.join(", "))),
        };
        Fault::new(node.at, format!("found no matching overload for '{name}' applied to '{given}'"))
    })
}

fn expect<'s>(node: &Node, wanted: &Type<'s>, found: &Type<'s>) -> Result<(), Fault> {
    wanted.join(found).map(drop).ok_or_else(|| unexpected(node, wanted, found))
}

fn unexpected(node: &Node, wanted: &Type<'_>, found: &Type<'_>) -> Fault {
    Fault::new(node.at, format!("expected type '{}' but found '{}'", wanted.operand(), found.operand()))
}

fn undeclared(node: &Node, name: &str) -> Fault {
    Fault::new(node.at, format!("undeclared reference to '{name}' (in container '')"))
}
