//! Compares numbers with the bounds of a schema.

use std::cmp::Ordering;

use kube_json::Value;

/// The largest number up to which a float can represent every integer.
const EXACT_MAX: f64 = ((1u64 << 53) - 1) as f64;

/// A number with its `minimum`, `maximum` or `multipleOf`.
#[derive(Clone, Copy)]
pub(super) enum Operands {
    Integers { number: i64, bound: i64 },
    Floats { number: f64, bound: f64 },
}

impl Operands {
    pub(super) fn order(self) -> Ordering {
        match self {
            Operands::Integers { number, bound } => number.cmp(&bound),
            Operands::Floats { number, bound } => number.partial_cmp(&bound).unwrap_or(Ordering::Equal),
        }
    }

    /// `None` unless the bound is positive.
    pub(super) fn is_multiple(self) -> Option<bool> {
        match self {
            Operands::Integers { number, bound } => (bound > 0).then(|| number % bound == 0),
            Operands::Floats { number, bound } => (bound > 0.0).then(|| {
                let times = number / bound;
                // The tolerance is for rounding: 0.3 / 0.1 is a little less than 3.
                times.abs() <= EXACT_MAX && (times - times.round()).abs() <= 1e-9 * times.abs()
            }),
        }
    }

    pub(super) fn bound(self) -> Value {
        match self {
            Operands::Integers { bound, .. } => bound.into(),
            Operands::Floats { bound, .. } => bound.into(),
        }
    }

    /// The number and the bound, as errors show them.
    pub(super) fn shown(self) -> (String, String) {
        match self {
            Operands::Integers { number, bound } => (number.to_string(), bound.to_string()),
            Operands::Floats { number, bound } => (as_go_prints(number), as_go_prints(bound)),
        }
    }
}

pub(super) fn is_whole(value: &Value) -> bool {
    value.as_f64().is_some_and(|number| number.fract() == 0.0 && number.abs() <= EXACT_MAX)
}

/// A float with an exponent if it is large or small: `2e+07`.
fn as_go_prints(number: f64) -> String {
    let scientific = format!("{number:e}");
    let parts = scientific
        .split_once('e')
        .and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?)));
    match parts {
        Some((digits, exponent)) if !(-4..6).contains(&exponent) => format!("{digits}e{exponent:+03}"),
        _ => number.to_string(),
    }
}
