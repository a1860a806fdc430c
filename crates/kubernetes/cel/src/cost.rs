//! Estimates the maximum cost of an expression from the schema. Kubernetes refuses definitions with rules that could
//! cost too much, so this estimate returns the same numbers as Kubernetes, quirks included. Parts that cannot be
//! estimated have a small cost.

mod calls;
mod size;

use self::{
    calls::sorting,
    size::{LETTER, NONE, ONE, Size, UNKNOWN, scaled},
};
use super::{
    check::Kinds,
    names::unescaped,
    syntax::{Access, Each, Expr, Literal, Node, Operator},
};
use crate::sizes;
use kube_json::Value;

/// Cost of creating a list, a map or a message.
const LIST: u64 = 10;
const MAP: u64 = 30;
const MESSAGE: u64 = 40;

/// The place in the schema that a value comes from.
#[derive(Clone, Copy, Debug)]
enum Origin<'s> {
    /// The expression has created the value.
    Made,
    /// The schema does not describe the value.
    Lost,
    /// A key of a map.
    Key,
    At(&'s Value),
}

/// A step from a value to a part of it.
enum Step<'n> {
    Field(&'n str),
    Element,
    Key,
    Position,
}

/// The estimate for a value: the cost of computing it, and what is known about its size and origin.
#[derive(Clone, Copy, Debug)]
struct Known<'s> {
    cost: u64,
    kind: Option<&'static str>,
    size: Option<Size>,
    /// The sizes of the keys and values, if the expression has created the list or map.
    entries: Option<(Size, Size)>,
    origin: Origin<'s>,
}

impl Known<'_> {
    fn size(&self) -> Size {
        let is_long = matches!(self.kind, Some("string" | "bytes" | "list" | "map"));
        self.size.unwrap_or(if is_long { UNKNOWN } else { ONE })
    }

    fn is_text(&self) -> bool {
        matches!(self.kind, Some("string" | "bytes"))
    }
}

struct Local<'n, 's> {
    name: &'n str,
    origin: Origin<'s>,
    size: Option<Size>,
    entries: Option<(Size, Size)>,
}

struct Estimate<'n, 's> {
    /// The schema of `self`.
    root: &'s Value,
    kinds: &'n Kinds,
    locals: Vec<Local<'n, 's>>,
}

/// The maximum cost of an expression. `kinds` are the types of its parts, and `root` is the schema of `self`.
pub(super) fn max(node: &Node, kinds: &Kinds, root: &Value) -> u64 {
    Estimate { root, kinds, locals: Vec::new() }.of(node).cost
}

fn sum(parts: &[Known<'_>]) -> u64 {
    parts.iter().fold(0, |sum, part| sum.saturating_add(part.cost))
}

/// A size range that covers each of the parts.
fn any(parts: &[Known<'_>]) -> Size {
    parts.iter().map(Known::size).reduce(Size::or).unwrap_or(NONE)
}

impl<'n, 's> Estimate<'n, 's> {
    /// The estimate for a value that the expression creates.
    fn made(&self, node: &Node, cost: u64, size: Option<Size>) -> Known<'s> {
        let kind = self.kinds.get(&std::ptr::from_ref(node).addr()).copied().flatten();
        let is_long = matches!(kind, None | Some("string" | "bytes" | "list" | "map"));
        let size = size.or((!is_long).then_some(ONE));
        Known { cost, kind, size, entries: None, origin: Origin::Made }
    }

    /// The estimate for a value in the object.
    fn found(&self, node: &Node, cost: u64, origin: Origin<'s>) -> Known<'s> {
        let (kind, size) = match origin {
            Origin::At(schema) => (sizes::kind(schema), Some(Size::up_to(sizes::max(schema)))),
            Origin::Key => (Some("string"), Some(NONE)),
            Origin::Made | Origin::Lost => (None, None),
        };
        let made = self.made(node, cost, size);
        Known { kind: kind.or(made.kind), origin, ..made }
    }

    /// The schema location after a step. As in Kubernetes, steps from a value that the expression created begin at the
    /// root of the schema.
    fn step(&self, from: Origin<'s>, step: &Step<'_>) -> Origin<'s> {
        let schema = match from {
            Origin::Made => return Origin::At(self.root),
            Origin::Lost | Origin::Key => return Origin::Lost,
            Origin::At(schema) => schema,
        };
        let is_map = schema.get("additionalProperties").is_some_and(Value::is_object);
        let next = match step {
            Step::Field(name) => schema
                .get("properties")
                .and_then(|fields| fields.get(name).or_else(|| fields.get(&unescaped(name)?))),
            Step::Element if is_map => schema.get("additionalProperties"),
            Step::Element => schema.get("items"),
            Step::Key if is_map => return Origin::Key,
            Step::Key | Step::Position => None,
        };
        next.map_or(Origin::Lost, Origin::At)
    }

    fn all(&mut self, nodes: impl Iterator<Item = &'n Node>) -> Vec<Known<'s>> {
        nodes.map(|node| self.of(node)).collect()
    }

    fn of(&mut self, node: &'n Node) -> Known<'s> {
        match &node.expr {
            Expr::Literal(literal) => {
                let size = match literal {
                    Literal::Text(text) => Size::exactly(text.chars().count()),
                    Literal::Bytes(bytes) => Size::exactly(bytes.len()),
                    _ => ONE,
                };
                self.made(node, 0, Some(size))
            }
            Expr::Name(name) => match self.locals.iter().rev().find(|local| local.name == name) {
                None => self.found(node, 1, Origin::At(self.root)),
                Some(local) => {
                    let found = self.found(node, 1, local.origin);
                    Known { size: found.size.or(local.size), entries: local.entries, ..found }
                }
            },
            Expr::Select { of, field, way } => {
                let of = self.of(of);
                match way {
                    Access::Test => self.made(node, of.cost, None),
                    Access::May => self.made(node, of.cost.saturating_add(1), None),
                    Access::Must => {
                        let own = u64::from(of.kind == Some("map"));
                        let origin = self.step(of.origin, &Step::Field(field));
                        self.found(node, of.cost.saturating_add(own), origin)
                    }
                }
            }
            Expr::Index { of, at, optional } => {
                let of = self.of(of);
                let at = self.of(at);
                let cost = of.cost.saturating_add(at.cost).saturating_add(1);
                if *optional {
                    return self.made(node, cost, None);
                }
                let found = self.found(node, cost, self.step(of.origin, &Step::Element));
                Known { size: of.entries.map(|(_, value)| value).or(found.size), ..found }
            }
            Expr::Call { name, target, args } => self.call(node, name, target.as_deref(), args),
            Expr::List(items) => {
                let items = self.all(items.iter().map(|(_, item)| item));
                let made =
                    self.made(node, sum(&items).saturating_add(LIST), Some(Size::exactly(items.len())));
                Known { entries: Some((ONE, any(&items))), ..made }
            }
            Expr::Map(entries) => {
                let keys = self.all(entries.iter().map(|(_, key, _)| key));
                let values = self.all(entries.iter().map(|(_, _, value)| value));
                let cost = sum(&keys).saturating_add(sum(&values)).saturating_add(MAP);
                let made = self.made(node, cost, Some(Size::exactly(keys.len())));
                Known { entries: Some((any(&keys), any(&values))), ..made }
            }
            Expr::Message { fields, .. } => {
                let values = self.all(fields.iter().map(|(_, _, value)| value));
                self.made(node, sum(&values).saturating_add(MESSAGE), None)
            }
            Expr::Each { kind, of, names, args } => self.each(node, *kind, of, names, args),
            Expr::Negative(of) if matches!(of.expr, Expr::Literal(_)) => self.made(node, 0, None),
            Expr::Not(of) | Expr::Negative(of) => {
                let cost = self.of(of).cost.saturating_add(1);
                self.made(node, cost, None)
            }
            Expr::Binary(operator, left, right) => {
                let left = self.of(left);
                let right = self.of(right);
                self.binary(node, *operator, &left, &right)
            }
            Expr::And(nodes) | Expr::Or(nodes) => {
                let cost = sum(&self.all(nodes.iter()));
                self.made(node, cost, None)
            }
            Expr::If(nodes) => {
                let [condition, yes, no] = &**nodes;
                let condition = self.of(condition);
                let yes = self.of(yes);
                let no = self.of(no);
                let cost = condition.cost.saturating_add(yes.cost.max(no.cost));
                let made = self.made(node, cost, Some(yes.size().or(no.size())));
                Known { kind: made.kind.or(yes.kind), entries: both(yes.entries, no.entries), ..made }
            }
        }
    }

    fn binary(&self, node: &Node, operator: Operator, left: &Known<'s>, right: &Known<'s>) -> Known<'s> {
        let args = left.cost.saturating_add(right.cost);
        let are_texts = left.is_text() && right.is_text();
        let less = left.size().max.min(right.size().max);
        let (own, size) = match operator {
            Operator::In if right.kind == Some("list") => (right.size().max, None),
            Operator::Equal | Operator::Unequal => (scaled(less, LETTER), None),
            Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual
                if are_texts =>
            {
                (scaled(less, LETTER), None)
            }
            Operator::Add if are_texts => {
                let size = left.size().and(right.size());
                (size.scan(LETTER), Some(size))
            }
            Operator::Add if left.kind == Some("list") => (1, Some(left.size().and(right.size()))),
            _ => (1, None),
        };
        let made = self.made(node, args.saturating_add(own), size);
        let is_sum = operator == Operator::Add;
        Known { entries: both(left.entries, right.entries).filter(|_| is_sum), ..made }
    }

    fn each(
        &mut self,
        node: &'n Node,
        kind: Each,
        of: &'n Node,
        names: &'n [String],
        args: &'n [Node],
    ) -> Known<'s> {
        let of = self.of(of);
        if let Each::Optional { flat } = kind {
            return self.optional(node, &of, names, args, flat);
        }
        if let (Each::Bind, [name], [body]) = (kind, names, args) {
            self.locals.push(Local { name, origin: of.origin, size: of.size, entries: of.entries });
            let made = self.of(body);
            self.locals.pop();
            return Known { cost: made.cost.saturating_add(of.cost).saturating_add(LIST), ..made };
        }
        let is_list = of.kind == Some("list");
        let depth = self.locals.len();
        let (key, value) = of.entries.unzip();
        let at = if is_list { Step::Position } else { Step::Key };
        let element = Step::Element;
        match names {
            [one] => {
                let (size, step) = if is_list { (value, &element) } else { (key, &at) };
                let origin = self.step(of.origin, step);
                self.locals.push(Local { name: one, origin, size, entries: None });
            }
            [first, second, ..] => {
                let origins = (self.step(of.origin, &at), self.step(of.origin, &element));
                self.locals.push(Local { name: first, origin: origins.0, size: key, entries: None });
                self.locals.push(Local { name: second, origin: origins.1, size: value, entries: None });
            }
            [] => {}
        }
        let inner = self.all(args.iter());
        let one = self.locals.get(depth).map(|local| self.found(node, 0, local.origin).size.or(local.size));
        self.locals.truncate(depth);
        let last = inner.last().map_or(0, |last| last.cost);
        let filter = if inner.len() > 1 { inner[0].cost } else { 0 };
        // The additional cost of each iteration, and of the whole macro.
        let (step_cost, around) = match kind {
            Each::All => (3, 1),
            Each::Exists => (4, 1),
            Each::ExistsOne => (2, 2),
            Each::Filter => (13, LIST + 1),
            Each::TransformMap | Each::TransformEntry => (3, MAP + 1),
            Each::Map => (12, LIST + 1),
            // `sortBy` binds the list to a variable, and computes the keys with `map`.
            Each::SortBy => (12, 2 * LIST + 3),
            Each::Optional { .. } | Each::Bind => (0, 0),
        };
        let count = of.size();
        let loop_cost = count.max.saturating_mul(last.saturating_add(filter).saturating_add(step_cost));
        let cost = of.cost.saturating_add(loop_cost).saturating_add(around);
        let made = |cost, size| self.made(node, cost, Some(size));
        match kind {
            Each::Map => {
                let size = inner.last().map_or(NONE, Known::size).or(NONE);
                Known { entries: Some((ONE, size)), ..made(cost, count) }
            }
            Each::Filter => {
                let size = one.flatten().unwrap_or(UNKNOWN).or(NONE);
                Known { entries: Some((ONE, size)), ..made(cost, count) }
            }
            Each::TransformMap | Each::TransformEntry => made(cost, count),
            Each::SortBy => {
                let (own, size) = sorting(count, inner.last().is_some_and(Known::is_text));
                self.made(node, cost.saturating_add(own), size)
            }
            _ => self.made(node, cost, None),
        }
    }

    /// The estimate for `optMap`, which checks if there is a value, binds it to a variable, and wraps the result.
    fn optional(
        &mut self,
        node: &'n Node,
        of: &Known<'s>,
        names: &'n [String],
        args: &'n [Node],
        flat: bool,
    ) -> Known<'s> {
        let depth = self.locals.len();
        self.locals.extend(names.iter().map(|name| Local {
            name,
            origin: Origin::Lost,
            size: None,
            entries: None,
        }));
        let inner = sum(&self.all(args.iter()));
        self.locals.truncate(depth);
        let own = LIST + 2 + u64::from(!flat);
        self.made(node, of.cost.saturating_mul(2).saturating_add(inner).saturating_add(own), None)
    }
}

fn both(one: Option<(Size, Size)>, other: Option<(Size, Size)>) -> Option<(Size, Size)> {
    one.zip(other).map(|(one, other)| (one.0.or(other.0), one.1.or(other.1)))
}
