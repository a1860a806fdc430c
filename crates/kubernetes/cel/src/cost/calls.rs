//! Estimates calls of functions and methods.

use super::{
    Estimate, Known, LIST, Origin,
    size::{LETTER, ONE, PATTERN_LETTER, Size, matching, replaced, scaled},
    sum,
};
use crate::{
    check::Kinds,
    sizes,
    syntax::{Expr, Literal, Node},
};

/// Cost of creating one requirement of a selector. Each requirement takes at least two characters.
const REQUIREMENT: f64 = 50.0;
/// Cost of an authorization check.
const AUTHORIZATION: u64 = 350_000;
/// Length of the longest pattern of a named format.
const FORMAT_LETTERS: f64 = 128.0;
/// Size of the longest IP address, in bytes.
const ADDRESS: u64 = 16;

impl<'n, 's> Estimate<'n, 's> {
    pub(super) fn call(
        &mut self,
        node: &'n Node,
        name: &str,
        target: Option<&'n Node>,
        args: &'n [Node],
    ) -> Known<'s> {
        // Namespaces of functions, such as `sets` in `sets.contains`, are not values.
        let space = crate::types::space_of(target)
            .filter(|space| !self.locals.iter().any(|local| local.name == *space));
        let target = target.filter(|_| space.is_none()).map(|target| self.of(target));
        let known = self.all(args.iter());
        let (own, size) = match &target {
            Some(target) => self.method(name, target, &known, args),
            None => function(space, name, &known, args, self.kinds),
        };
        let cost = target.map_or(0, |target| target.cost).saturating_add(sum(&known)).saturating_add(own);
        match (name, &known[..]) {
            ("dyn", [one]) => Known { cost, ..*one },
            _ => self.made(node, cost, size),
        }
    }

    fn method(&self, name: &str, of: &Known<'s>, known: &[Known<'s>], args: &[Node]) -> (u64, Option<Size>) {
        let size = of.size();
        let first = known.first().map_or(ONE, Known::size);
        let is_text = known.first().is_some_and(Known::is_text);
        let parsed = if is_text { first.scan(LETTER) } else { 0 };
        match name {
            "check" => (AUTHORIZATION, None),
            "fieldSelector" | "labelSelector" => {
                let requirements = scaled(first.scan(0.5), REQUIREMENT);
                (LIST.saturating_add(first.scan(LETTER)).saturating_add(requirements), None)
            }
            "isSorted" | "sum" | "max" | "min" | "indexOf" | "lastIndexOf" | "includes" => {
                if of.is_text() {
                    return (size.scan(LETTER), None);
                }
                let element = self.element(of);
                let own = if element.is_text() { element.size().scan(LETTER) } else { 0 };
                (size.max.saturating_mul(own.saturating_add(1)), None)
            }
            "lowerAscii" | "upperAscii" | "substring" | "trim" => (size.scan(LETTER), Some(size)),
            "replace" => {
                let with = known.get(1).map_or(ONE, Known::size);
                (size.scan(2.0 * LETTER), Some(replaced(size, first, with)))
            }
            "split" => {
                let max = number(args.get(1)).unwrap_or(size.max);
                (size.scan(2.0 * LETTER), Some(Size::up_to(max)))
            }
            "join" => {
                let mut joined = size.times(self.element(of).size());
                if !known.is_empty() {
                    let between = Size { min: size.min.saturating_sub(1), max: size.max.saturating_sub(1) };
                    joined = joined.and(first.times(between));
                }
                (joined.scan(LETTER), Some(joined))
            }
            "find" | "findAll" => (matching(size, first), Some(Size::up_to(size.max))),
            "matches" => (matching(size, first), None),
            "contains" => (size.scan(LETTER).saturating_mul(first.scan(LETTER)), None),
            "startsWith" | "endsWith" => (first.scan(LETTER), None),
            "format" => (size.scan(LETTER), None),
            "containsIP" => (scaled(2 * ADDRESS, LETTER).saturating_add(parsed), None),
            "containsCIDR" => {
                let own = scaled(2 * ADDRESS, LETTER) + scaled(ADDRESS, LETTER) + 1;
                (own.saturating_add(parsed), None)
            }
            "validate" => (scaled(first.scan(LETTER), FORMAT_LETTERS * PATTERN_LETTER), None),
            "slice" => {
                let end = number(args.get(1)).unwrap_or(size.max);
                let length = end.wrapping_sub(number(args.first()).unwrap_or_default());
                listing(Size { min: length, max: length }, 1.0)
            }
            "reverse" => listing(size, 1.0),
            "flatten" => {
                let depth = if args.is_empty() { 1 } else { number(args.first()).unwrap_or(u64::MAX) };
                listing(size, depth as f64)
            }
            "distinct" => listing(size.times(size), 2.0),
            "sort" => sorting(size, self.element(of).is_text()),
            _ => (1, None),
        }
    }

    /// The elements of a list. Their sizes are only used if the list is a part of the object.
    fn element(&self, of: &Known<'s>) -> Known<'s> {
        let schema = match of.origin {
            Origin::At(schema) => schema.get("items"),
            _ => None,
        };
        let origin = schema.map_or(Origin::Lost, Origin::At);
        let kind = schema.and_then(sizes::kind);
        let size = schema.map(|schema| Size::up_to(sizes::max(schema)));
        Known { cost: 0, kind, size, entries: None, origin }
    }
}

fn function(
    space: Option<&str>,
    name: &str,
    known: &[Known<'_>],
    args: &[Node],
    kinds: &Kinds,
) -> (u64, Option<Size>) {
    let first = known.first().map_or(ONE, Known::size);
    let second = known.get(1).map_or(ONE, Known::size);
    // For a `dyn`, Kubernetes takes the highest cost of all overloads, and the size from those that know it.
    let is_dyn = args.first().is_some_and(|arg| !kinds.contains_key(&std::ptr::from_ref(arg).addr()));
    let may_be = |kind| is_dyn || known.first().is_some_and(|known| known.kind == Some(kind));
    let converting = first.scan(LETTER).max(is_dyn.into());
    match (space, name) {
        (Some("sets"), _) => {
            let factor = if name == "equivalent" { 2.0 } else { 1.0 };
            (first.times(second).scan(factor).saturating_add(1), None)
        }
        (Some("lists"), "range") => {
            let length = number(args.first()).unwrap_or(u64::MAX);
            listing(Size { min: length, max: length }, 1.0)
        }
        (Some("strings"), "quote") => {
            let max = first.max.wrapping_mul(2).wrapping_add(2);
            (first.scan(LETTER), Some(Size { min: first.min.saturating_add(2), max }))
        }
        (Some("ip"), "isCanonical") => (first.scan(2.0 * LETTER), None),
        (None, "url") => (first.scan(LETTER), Some(first)),
        (None, "cidr" | "isIP" | "isCIDR" | "ip" | "quantity" | "isQuantity" | "semver" | "isSemver") => {
            (first.scan(LETTER), None)
        }
        // Earlier releases charge only the method.
        (None, "matches") if kube_model::release::binary_is_at_least(37) => (matching(first, second), None),
        (None, "bytes") if may_be("string") => {
            (converting, Some(Size { max: first.max.wrapping_mul(4), ..first }))
        }
        (None, "string") if may_be("bytes") => (converting, Some(Size { min: first.min / 4, ..first })),
        _ => (1, None),
    }
}

/// The cost and size of a call that creates a list.
fn listing(size: Size, factor: f64) -> (u64, Option<Size>) {
    (size.scan(factor).saturating_add(1 + LIST), Some(size))
}

/// The cost and size of a sorted list. Each element may be compared with every other one.
pub(super) fn sorting(size: Size, texts: bool) -> (u64, Option<Size>) {
    listing(size.times(size), if texts { 2.0 + LETTER } else { 2.0 })
}

/// The value of an argument, if it is a literal.
fn number(node: Option<&Node>) -> Option<u64> {
    match node?.expr {
        Expr::Literal(Literal::Int(number)) => Some(u64::try_from(number).unwrap_or_default()),
        _ => None,
    }
}
