//! Evaluates expressions.

mod macros;
mod variables;

use std::rc::Rc;

pub use self::variables::Variables;
use super::{
    calls,
    meter::{Effort, Meter, Trouble, any},
    operators::{self, binary},
    syntax::{Access, Expr, Literal, Node},
    types::{space_of, type_named},
    value::{Map, Outcome, Val},
};

/// Maximum nesting depth of the result of an expression. Other expressions can use the result.
const LEVELS_MAX: usize = 100;

pub(super) struct Run<'v> {
    /// The names in scope, innermost last.
    names: Vec<(&'v str, Val<'v>)>,
    /// How many of the names come from outside of the expression.
    globals: usize,
    pub(super) meter: Meter,
    pub(super) variables: Variables<'v>,
}

impl<'v> Run<'v> {
    pub(super) fn new(names: &[(&'v str, Val<'v>)], meter: Meter, variables: Variables<'v>) -> Run<'v> {
        Run { names: names.to_vec(), globals: names.len(), meter, variables }
    }

    /// Evaluates a whole expression.
    pub(super) fn result_of(&mut self, root: &'v Node) -> Outcome<'v> {
        let value = self.eval(root).and_then(|value| {
            if value.fits(LEVELS_MAX, &self.meter.effort)? {
                Ok(value)
            } else {
                Err(format!("the value is nested too deeply: the limit is {LEVELS_MAX} levels").into())
            }
        });
        // The cost of the last comparison has not been checked yet.
        self.pay(0).and(value)
    }

    pub(super) fn pay(&mut self, looks: usize) -> Result<(), Trouble> {
        self.meter.pay(looks)
    }

    pub(super) fn eval(&mut self, node: &'v Node) -> Outcome<'v> {
        match &node.expr {
            Expr::Literal(literal) => {
                if let Literal::Bytes(bytes) = literal {
                    self.pay(bytes.len())?;
                }
                Ok(constant(literal))
            }
            Expr::Name(_) if self.is_variables(node) => self.all_variables(),
            Expr::Select { of, field, way } if self.is_variables(of) => {
                self.select_variable(&Val::text(field.as_str()), *way)
            }
            Expr::Index { of, at, optional } if self.is_variables(of) => {
                let key = self.eval(at)?;
                self.select_variable(&key, if *optional { Access::May } else { Access::Must })
            }
            Expr::Name(name) => {
                self.pay(0)?;
                self.name(name).ok_or_else(|| format!("no such attribute(s): {name}").into())
            }
            Expr::Select { of, field, way } => {
                // The name of a type, such as `net.IP`.
                if field.starts_with(char::is_uppercase)
                    && let Some(name) = node.dotted().as_deref().and_then(type_named)
                {
                    return Ok(Val::Type(name));
                }
                let of = self.eval(of)?;
                self.pay(0)?;
                select(&self.meter.effort, &of, &Val::text(field.as_str()), *way)
            }
            Expr::Index { of, at, optional } => {
                let of = self.eval(of)?;
                let at = self.eval(at)?;
                self.pay(at.size())?;
                select(&self.meter.effort, &of, &at, if *optional { Access::May } else { Access::Must })
            }
            Expr::Call { name, target, args } => self.call(name, target.as_deref(), args),
            Expr::List(items) => {
                self.pay(items.len() + 100)?;
                let mut list = Vec::new();
                for (optional, item) in items {
                    list.extend(self.element(*optional, item)?);
                }
                Ok(Val::list(list))
            }
            Expr::Map(entries) => {
                self.pay(entries.len() + 300)?;
                let mut map: Vec<(Val<'v>, Val<'v>)> = Vec::new();
                for (optional, key, value) in entries {
                    let key = self.eval(key)?;
                    if !matches!(key, Val::Bool(_) | Val::Int(_) | Val::Uint(_) | Val::Text(_)) {
                        return Err(format!("unsupported key type: {}", key.kind()).into());
                    }
                    if any(&map, |(known, _)| known.same(&key, &self.meter.effort))? {
                        return Err("Failed with repeated key".into());
                    }
                    if let Some(value) = self.element(*optional, value)? {
                        map.push((key, value));
                    }
                    self.pay(map.len())?;
                }
                Ok(Val::map(map))
            }
            Expr::Message { name, fields } => {
                self.pay(fields.len() + 400)?;
                let mut parts = Vec::new();
                for (optional, field, value) in fields {
                    let value = self.element(*optional, value)?;
                    parts.extend(value.map(|value| (Val::text(field.as_str()), value)));
                }
                Ok(Val::Map(Map::Made(name, Rc::new(parts))))
            }
            Expr::Each { kind, of, names, args } => macros::each(self, *kind, of, names, args),
            Expr::Not(of) => match self.eval(of)? {
                Val::Bool(flag) => Ok(Val::Bool(!flag)),
                _ => Err(operators::no_overload("!_")),
            },
            Expr::Negative(of) => {
                self.pay(0)?;
                operators::negative(&self.eval(of)?)
            }
            Expr::Binary(operator, left, right) => {
                let left = self.eval(left)?;
                let right = self.eval(right)?;
                self.pay(operators::looks(*operator, &left, &right))?;
                binary(&self.meter.effort, *operator, &left, &right)
            }
            Expr::And(nodes) => self.chain(nodes, false),
            Expr::Or(nodes) => self.chain(nodes, true),
            Expr::If(nodes) => {
                let [condition, yes, no] = &**nodes;
                self.pay(0)?;
                match self.eval(condition)? {
                    Val::Bool(true) => self.eval(yes),
                    Val::Bool(false) => self.eval(no),
                    _ => Err(operators::no_overload("_?_:_")),
                }
            }
        }
    }

    pub(super) fn name(&self, wanted: &str) -> Option<Val<'v>> {
        let known = self.names.iter().rev().find(|(name, _)| *name == wanted).map(|(_, value)| value.clone());
        known.or_else(|| type_named(wanted).map(Val::Type))
    }

    fn call(&mut self, name: &str, target: Option<&'v Node>, nodes: &'v [Node]) -> Outcome<'v> {
        let space = space_of(target).filter(|space| self.name(space).is_none());
        let mut args = Vec::new();
        for node in target.filter(|_| space.is_none()).into_iter().chain(nodes) {
            args.push(self.eval(node)?);
        }
        calls::call(&mut self.meter, space, name, &args)
    }

    /// The value of an element in a list or map literal. Optional elements (`?x`) are left out if they have
    /// no value.
    fn element(&mut self, optional: bool, node: &'v Node) -> Result<Option<Val<'v>>, Trouble> {
        let value = self.eval(node)?;
        match (optional, value) {
            (false, value) => Ok(Some(value)),
            (true, Val::Optional(value)) => Ok(value.map(|value| (*value).clone())),
            (true, _) => Err("cannot initialize an optional element from a non-optional value".into()),
        }
    }

    /// Evaluates `&&` or `||`. A single operand can decide the result, even if others fail. An error is
    /// returned only if no operand decides.
    fn chain(&mut self, nodes: &'v [Node], decides: bool) -> Outcome<'v> {
        let mut failed = None;
        let name = if decides { "_||_" } else { "_&&_" };
        for node in nodes {
            match self.eval(node) {
                Ok(Val::Bool(flag)) if flag == decides => return Ok(Val::Bool(decides)),
                Ok(Val::Bool(_)) => {}
                Err(Trouble::Cost) => return Err(Trouble::Cost),
                Err(trouble) => failed = failed.or(Some(trouble)),
                Ok(_) => failed = failed.or_else(|| Some(operators::no_overload(name))),
            }
        }
        failed.map_or(Ok(Val::Bool(!decides)), Err)
    }
}

fn constant(literal: &Literal) -> Val<'_> {
    match literal {
        Literal::Null => Val::Null,
        Literal::Bool(flag) => Val::Bool(*flag),
        Literal::Int(number) => Val::Int(*number),
        Literal::Uint(number) => Val::Uint(*number),
        Literal::Double(number) => Val::Double(*number),
        Literal::Text(text) => Val::text(text.as_str()),
        Literal::Bytes(bytes) => Val::Bytes(Rc::new(bytes.clone())),
    }
}

/// Returns a field or an element.
pub(super) fn select<'v>(effort: &Effort, of: &Val<'v>, key: &Val<'v>, way: Access) -> Outcome<'v> {
    let shown = || match key {
        Val::List(_) | Val::Map(_) | Val::Optional(_) => Ok(key.kind().to_owned()),
        other => super::shown::shown(other, effort),
    };
    let found = match of {
        Val::Optional(None) if way == Access::Test => return Ok(Val::Bool(false)),
        Val::Optional(None) => return Ok(Val::Optional(None)),
        Val::Optional(Some(inner)) => {
            // A field of an optional value is also optional.
            let way = if way == Access::Must { Access::May } else { way };
            return select(effort, inner, key, way);
        }
        // A null field of an object counts as absent.
        Val::Map(map) => {
            map.get(key, effort)?.filter(|value| !matches!(value, Val::Null) || !map.has_fields())
        }
        Val::List(list) => {
            let at = match key {
                Val::Int(at) => usize::try_from(*at).ok(),
                Val::Uint(at) => usize::try_from(*at).ok(),
                Val::Double(at) if at.fract() == 0.0 && *at >= 0.0 => Some(*at as usize),
                _ => return Err(operators::no_overload("_[_]")),
            };
            let item = at.and_then(|at| list.get(at, effort));
            if item.is_none() && way == Access::Must {
                return Err(format!("index out of bounds: {}", shown()?).into());
            }
            item
        }
        // A null of an unknown type, such as `object` in a delete request, has no fields.
        Val::Null => None,
        Val::Authorizer(authorizer) => (key.as_text() == Some("requestResource"))
            .then(|| Val::Authorizer(Rc::new(authorizer.of_request()))),
        other => return Err(Trouble::NoOverload(format!("{} has no field {}", other.kind(), shown()?))),
    };
    match (way, found) {
        (Access::Test, found) => Ok(Val::Bool(found.is_some())),
        (Access::Must, Some(value)) => Ok(value),
        (Access::Must, None) => Err(format!("no such key: {}", shown()?).into()),
        (Access::May, Some(value)) => Ok(Val::some(value)),
        (Access::May, None) => Ok(Val::Optional(None)),
    }
}
