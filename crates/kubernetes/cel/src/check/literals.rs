//! Checks the arguments that are literals: times, durations, patterns, and the clauses of `format`.

use kube_model::clock::Moment;

use crate::{
    lexer::Fault,
    patterns::is_well_formed,
    syntax::{Expr, Literal, Node},
    types::Type,
    value::span,
};

pub(super) fn text(node: &Node) -> Option<&str> {
    match &node.expr {
        Expr::Literal(Literal::Text(text)) => Some(text),
        _ => None,
    }
}

/// Checks the last argument of a function.
pub(super) fn argument(function: &str, node: &Node) -> Result<(), Fault> {
    let is_wrong = text(node).is_some_and(|text| match function {
        "duration" => span(text).is_none(),
        "timestamp" => Moment::parse(text).is_none(),
        "matches" | "find" | "findAll" => !is_well_formed(text),
        _ => false,
    });
    if is_wrong { Err(Fault::new(node.at, format!("invalid {function} argument"))) } else { Ok(()) }
}

/// Checks that the clauses of a format fit its values, which are given with their positions.
pub(super) fn clauses(at: usize, format: &str, values: &[(usize, Type<'_>)]) -> Result<(), Fault> {
    let mut letters = format.chars();
    let mut used = 0;
    while letters.any(|letter| letter == '%') {
        let clause = letters.find(|letter| *letter != '.' && !letter.is_ascii_digit());
        if clause == Some('%') {
            continue;
        }
        let (offset, given) =
            values.get(used).ok_or_else(|| Fault::new(at, format!("index {used} out of range")))?;
        used += 1;
        let (fitting, rule): (&[&str], _) = match clause {
            Some('s') => continue,
            Some('d') => (&["int", "uint"], "decimal clause can only be used on integers"),
            Some('o') => (&["int", "uint"], "octal clause can only be used on integers"),
            Some('f') => (&["double", "string"], "fixed-point clause can only be used on doubles"),
            Some('e') => (&["double", "string"], "scientific clause can only be used on doubles"),
            Some('b') => (&["int", "uint", "bool"], "only integers and bools can be formatted as binary"),
            Some('x' | 'X') => (
                &["int", "uint", "string", "bytes"],
                "only integers, byte buffers, and strings can be formatted as hex",
            ),
            Some(other) => {
                let why =
                    format!("could not parse formatting clause: unrecognized formatting clause \"{other}\"");
                return Err(Fault::new(at, why));
            }
            None => return Err(Fault::new(at, "unexpected end of string")),
        };
        if !given.is_unknown() && !given.kind().is_some_and(|kind| fitting.contains(&kind)) {
            return Err(Fault::new(*offset, format!("error during formatting: {rule}, was given {given}")));
        }
    }
    match values.len() {
        given if given > used => Err(Fault::new(
            at,
            format!("too many arguments supplied to string.format (expected {used}, got {given})"),
        )),
        _ => Ok(()),
    }
}
