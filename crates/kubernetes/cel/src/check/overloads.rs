//! The types that operators and functions take and return, from `overloads.tsv`.
//!
//! A method begins with a dot, and its first argument is the receiver. `A` and `B` stand for any type, `C` for an
//! ordered type, and `N` for a type that can be summed. `|` separates alternatives.

use std::{collections::BTreeMap, sync::LazyLock};

use crate::types::{DURATION, SCALARS, TIMESTAMP, Type};

const SUMMABLE: [&str; 4] = ["int", "uint", "double", DURATION];

/// The full names of the types that the table abbreviates.
const NAMED: [&str; 13] = [
    TIMESTAMP,
    DURATION,
    "net.IP",
    "net.CIDR",
    "kubernetes.URL",
    "kubernetes.Quantity",
    "kubernetes.Semver",
    "kubernetes.NamedFormat",
    "kubernetes.authorization.Authorizer",
    "kubernetes.authorization.PathCheck",
    "kubernetes.authorization.GroupCheck",
    "kubernetes.authorization.ResourceCheck",
    "kubernetes.authorization.Decision",
];

/// The arguments and the result.
type Signature = (Vec<&'static str>, &'static str);

static OVERLOADS: LazyLock<BTreeMap<&str, Vec<Signature>>> = LazyLock::new(|| {
    let mut all: BTreeMap<&str, Vec<Signature>> = BTreeMap::new();
    for row in kube_model::tables::rows(include_str!("overloads.tsv")) {
        for name in row.get(0).split(' ') {
            all.entry(name).or_default().push((row.get(1).split_whitespace().collect(), row.get(2)));
        }
    }
    all
});

pub(super) fn exists(function: &str) -> bool {
    OVERLOADS.contains_key(function)
}

/// The type of the result. It is `dyn` if the arguments fit several overloads with different results, and `None`
/// if they fit none.
pub(super) fn result<'s>(function: &str, args: &[Type<'s>]) -> Option<Type<'s>> {
    let mut results = Vec::new();
    for (wanted, result) in OVERLOADS.get(function)?.iter().filter(|(wanted, _)| wanted.len() == args.len()) {
        let mentions =
            |letter| wanted.iter().any(|text| text.split(['(', ')', '|']).any(|word| word == letter));
        let choices: &[&str] = match (mentions("C"), mentions("N")) {
            (true, _) => &SCALARS,
            (_, true) => &SUMMABLE,
            _ => &[""],
        };
        for &chosen in choices {
            let mut bindings = TypeBindings { a: Type::Open, b: Type::Open, chosen };
            if wanted
                .iter()
                .zip(args)
                .all(|(wanted, arg)| wanted.split('|').any(|one| bindings.fits(one, arg)))
            {
                results.push(bindings.made(result));
            }
        }
    }
    let first = results.first()?;
    let is_decided = match args {
        // For an empty list, the first matching overload determines the element type.
        [Type::List(element)] if matches!(**element, Type::Open) => true,
        [Type::Dyn, _] if function == "_[?_]" => false,
        _ => results.iter().all(|other| other.equal(first).is_some()),
    };
    Some(if is_decided { first.clone() } else { Type::Dyn })
}

/// The types that the type variables of a signature are bound to in one call.
struct TypeBindings<'s> {
    a: Type<'s>,
    b: Type<'s>,
    /// `C` or `N`.
    chosen: &'static str,
}

/// Splits `map(A,B)` into `map`, `A` and `B`.
fn parts(text: &str) -> (&str, &str, &str) {
    match text.strip_suffix(')').and_then(|text| text.split_once('(')) {
        Some(("map", inner)) => {
            inner.split_once(',').map_or(("", "", ""), |(key, value)| ("map", key, value))
        }
        Some((name, inner)) => (name, inner, ""),
        None => (text, "", ""),
    }
}

impl<'s> TypeBindings<'s> {
    fn fits(&mut self, wanted: &'static str, given: &Type<'s>) -> bool {
        match (parts(wanted), given) {
            ((letter @ ("A" | "B"), ..), _) => {
                let known = if letter == "A" { &mut self.a } else { &mut self.b };
                known.join(given).map(|both| *known = both).is_some()
            }
            (("list", element, _), Type::List(given)) | (("optional", element, _), Type::Optional(given)) => {
                self.fits(element, given)
            }
            (("map", key, value), Type::Map(keys, values)) => {
                self.fits(key, keys) && self.fits(value, values)
            }
            (_, Type::Dyn | Type::Open | Type::Null | Type::Simple(_)) => {
                self.made(wanted).join(given).is_some()
            }
            _ => false,
        }
    }

    fn made(&self, text: &'static str) -> Type<'s> {
        match parts(text) {
            ("A", ..) => self.a.clone(),
            ("B", ..) => self.b.clone(),
            ("C" | "N", ..) => Type::Simple(self.chosen),
            ("dyn", ..) => Type::Dyn,
            ("list", element, _) => self.made(element).list(),
            ("optional", value, _) => self.made(value).optional(),
            ("type", inner, _) => Type::Of(self.made(inner).into()),
            ("map", key, value) => Type::Map(self.made(key).into(), self.made(value).into()),
            (name, ..) => {
                let is_meant =
                    |full: &&str| full.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case(name));
                Type::Simple(NAMED.into_iter().find(is_meant).unwrap_or(name))
            }
        }
    }
}
