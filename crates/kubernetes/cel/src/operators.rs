//! Arithmetic operators, comparisons and `in`.

use std::{cmp::Ordering, rc::Rc};

use super::{
    meter::{ELEMENT_LOOKS, Effort, Trouble},
    syntax::Operator,
    value::{Outcome, Val},
};
use kube_model::clock::Moment;

const SECOND: i128 = 1_000_000_000;

pub(super) fn no_overload(name: &str) -> Trouble {
    Trouble::NoOverload(name.to_owned())
}

/// How many bytes or elements an operator copies or searches. The cost of comparisons is counted separately.
pub(super) fn looks(operator: Operator, left: &Val<'_>, right: &Val<'_>) -> usize {
    match operator {
        Operator::Add if matches!(left, Val::List(_)) => (left.size() + right.size()) * ELEMENT_LOOKS,
        Operator::Add => left.size() + right.size(),
        Operator::In => left.size(),
        _ => 0,
    }
}

pub(super) fn negative<'v>(value: &Val<'v>) -> Outcome<'v> {
    match value {
        Val::Int(number) => number.checked_neg().map(Val::Int).ok_or_else(|| "integer overflow".into()),
        Val::Double(number) => Ok(Val::Double(-number)),
        _ => Err(no_overload("-_")),
    }
}

pub(super) fn binary<'v>(
    effort: &Effort,
    operator: Operator,
    left: &Val<'v>,
    right: &Val<'v>,
) -> Outcome<'v> {
    let compared = |fits: fn(Ordering) -> bool| match left.order(right, effort)? {
        Some(order) => Ok(Val::Bool(fits(order))),
        None if matches!((left, right), (Val::Double(a), _) | (_, Val::Double(a)) if a.is_nan()) => {
            Err("NaN values cannot be ordered".into())
        }
        None => Err(no_overload(operator.name())),
    };
    match operator {
        Operator::Equal => Ok(Val::Bool(left.same(right, effort)?)),
        Operator::Unequal => Ok(Val::Bool(!left.same(right, effort)?)),
        Operator::Less => compared(Ordering::is_lt),
        Operator::LessOrEqual => compared(Ordering::is_le),
        Operator::Greater => compared(Ordering::is_gt),
        Operator::GreaterOrEqual => compared(Ordering::is_ge),
        Operator::In => match right {
            Val::List(list) => Ok(Val::Bool(list.contains(left, effort)?)),
            Val::Map(map) => Ok(Val::Bool(map.get(left, effort)?.is_some())),
            _ => Err(no_overload(operator.name())),
        },
        _ => arithmetic(effort, operator, left, right),
    }
}

fn arithmetic<'v>(effort: &Effort, operator: Operator, left: &Val<'v>, right: &Val<'v>) -> Outcome<'v> {
    use Operator::{Add, Divide, Multiply, Remainder, Subtract};
    let int = |result: Option<i64>| result.map(Val::Int).ok_or_else(|| Trouble::from("integer overflow"));
    let uint =
        |result: Option<u64>| result.map(Val::Uint).ok_or_else(|| Trouble::from("unsigned integer overflow"));
    let by_zero = |is_zero: bool| match operator {
        Divide if is_zero => Err(Trouble::from("division by zero")),
        Remainder if is_zero => Err(Trouble::from("modulus by zero")),
        _ => Ok(()),
    };
    match (operator, left, right) {
        (_, Val::Int(a), Val::Int(b)) => {
            by_zero(*b == 0)?;
            int(match operator {
                Add => a.checked_add(*b),
                Subtract => a.checked_sub(*b),
                Multiply => a.checked_mul(*b),
                Divide => a.checked_div(*b),
                _ => a.checked_rem(*b),
            })
        }
        (_, Val::Uint(a), Val::Uint(b)) => {
            by_zero(*b == 0)?;
            uint(match operator {
                Add => a.checked_add(*b),
                Subtract => a.checked_sub(*b),
                Multiply => a.checked_mul(*b),
                Divide => a.checked_div(*b),
                _ => a.checked_rem(*b),
            })
        }
        (Add, Val::Double(a), Val::Double(b)) => Ok(Val::Double(a + b)),
        (Subtract, Val::Double(a), Val::Double(b)) => Ok(Val::Double(a - b)),
        (Multiply, Val::Double(a), Val::Double(b)) => Ok(Val::Double(a * b)),
        (Divide, Val::Double(a), Val::Double(b)) => Ok(Val::Double(a / b)),
        (Add, Val::Text(a), Val::Text(b)) => Ok(Val::text(format!("{a}{b}"))),
        (Add, Val::Bytes(a), Val::Bytes(b)) => Ok(Val::Bytes(Rc::new([&a[..], &b[..]].concat()))),
        (Add, Val::List(a), Val::List(b)) => a.join(b, effort).map(Val::list),
        (Add, Val::Time(time), Val::Duration(span)) | (Add, Val::Duration(span), Val::Time(time)) => {
            moved(*time, i128::from(*span))
        }
        (Subtract, Val::Time(time), Val::Duration(span)) => moved(*time, -i128::from(*span)),
        (Subtract, Val::Time(a), Val::Time(b)) => {
            let between = nanos(*a) - nanos(*b);
            i64::try_from(between).map(Val::Duration).map_err(|_| "duration overflow".into())
        }
        (Add, Val::Duration(a), Val::Duration(b)) => {
            a.checked_add(*b).map(Val::Duration).ok_or_else(|| "duration overflow".into())
        }
        (Subtract, Val::Duration(a), Val::Duration(b)) => {
            a.checked_sub(*b).map(Val::Duration).ok_or_else(|| "duration overflow".into())
        }
        _ => Err(no_overload(operator.name())),
    }
}

fn nanos(time: Moment) -> i128 {
    i128::from(time.seconds) * SECOND + i128::from(time.nanos)
}

/// Adds nanoseconds to a time.
pub(super) fn moved<'v>(time: Moment, by: i128) -> Outcome<'v> {
    let total = nanos(time) + by;
    let seconds = i64::try_from(total.div_euclid(SECOND)).ok();
    // The result must have a year with four digits.
    let seconds = seconds.filter(|seconds| (-62_135_596_800..253_402_300_800).contains(seconds));
    let seconds = seconds.ok_or("timestamp overflow")?;
    Ok(Val::Time(Moment { seconds, nanos: total.rem_euclid(SECOND) as u32 }))
}
