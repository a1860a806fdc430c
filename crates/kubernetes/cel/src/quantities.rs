//! Functions on quantities, such as `500m`.

use std::rc::Rc;

use kube_model::quantity::Exact;

use super::value::{Outcome, Val};

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    Some(match (name, args) {
        ("quantity", [Val::Text(text)]) => Exact::parse(text).map(value).ok_or_else(|| {
            "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
                .into()
        }),
        ("isQuantity", [Val::Text(text)]) => Ok(Val::Bool(Exact::parse(text).is_some())),
        ("sign", [Val::Quantity(amount)]) => Ok(Val::Int(amount.sign())),
        ("isInteger", [Val::Quantity(amount)]) => Ok(Val::Bool(amount.as_integer().is_some())),
        ("asInteger", [Val::Quantity(amount)]) => {
            amount.as_integer().map(Val::Int).ok_or_else(|| "cannot convert value to integer".into())
        }
        ("asApproximateFloat", [Val::Quantity(amount)]) => Ok(Val::Double(amount.as_float())),
        ("add", [Val::Quantity(a), b]) => sum(a, &operand(b)?),
        ("sub", [Val::Quantity(a), b]) => sum(a, &operand(b)?.negated()),
        ("isGreaterThan", [Val::Quantity(a), Val::Quantity(b)]) => Ok(Val::Bool(a.order(b).is_gt())),
        ("isLessThan", [Val::Quantity(a), Val::Quantity(b)]) => Ok(Val::Bool(a.order(b).is_lt())),
        ("compareTo", [Val::Quantity(a), Val::Quantity(b)]) => Ok(Val::Int(a.order(b) as i64)),
        _ => return None,
    })
}

fn value<'v>(amount: Exact) -> Val<'v> {
    Val::Quantity(Rc::new(amount))
}

fn operand(value: &Val<'_>) -> Option<Exact> {
    match value {
        Val::Quantity(amount) => Some(Exact::clone(amount)),
        Val::Int(number) => Some((*number).into()),
        _ => None,
    }
}

fn sum<'v>(a: &Exact, b: &Exact) -> Outcome<'v> {
    a.plus(b).map(value).ok_or_else(|| "a sum of quantities may have at most a million digits".into())
}
