//! Quantities of any size, for expressions and comparisons.

use std::cmp::Ordering;

use super::{MAX, Parts, Style};

/// Maximum number of digits in a sum. `1e1000000000 + 1` would take a gigabyte.
const DIGITS_MAX: i64 = 1 << 20;
/// The exponent of the smallest unit. Smaller fractions are rounded away from zero.
const NANO: i64 = -9;

/// A decimal number: `digits` times 10 to the power of `exponent`.
#[derive(Clone, Debug)]
pub struct Exact {
    is_negative: bool,
    /// Values from 0 to 9, the most significant first. Invariant: neither end is zero, so zero has no digits.
    digits: Vec<u8>,
    exponent: i64,
    /// The power of ten with which Kubernetes keeps this number in 64 bits. `None` if it keeps a big number.
    scale: Option<i64>,
}

impl Exact {
    /// `None` if the text is not a quantity.
    pub fn parse(text: &str) -> Option<Exact> {
        let parts = Parts::read(text)?;
        let fits = match parts.style {
            Style::Binary => parts.exponent == 0 && parts.digits.len() + 3 * parts.binary as usize <= 14,
            Style::Decimal | Style::Exponent => parts.digits.len() <= 18 && parts.exponent >= NANO,
        };
        let scale = fits.then_some(parts.exponent);
        let billionths = parts.billionths();
        // Kubernetes caps only the quantities that have a binary unit.
        if billionths.abs() < MAX || parts.style == Style::Binary {
            return Some(Exact { scale, ..Exact::of(billionths, NANO) });
        }
        let mut digits: Vec<u8> = parts.digits.bytes().map(|digit| digit - b'0').collect();
        let below_nano = usize::try_from(NANO - parts.exponent).unwrap_or(0);
        let fraction = digits.split_off(digits.len().saturating_sub(below_nano));
        let cut = Exact { scale, ..Exact::new(parts.is_negative, digits, parts.exponent.max(NANO)) };
        if fraction.iter().any(|digit| *digit > 0) {
            cut.plus(&Exact::of(billionths.signum(), NANO))
        } else {
            Some(cut)
        }
    }

    fn of(mantissa: i128, exponent: i64) -> Exact {
        let digits = mantissa.unsigned_abs().to_string().bytes().map(|digit| digit - b'0').collect();
        Exact::new(mantissa < 0, digits, exponent)
    }

    fn new(is_negative: bool, mut digits: Vec<u8>, exponent: i64) -> Exact {
        let leading = digits.iter().take_while(|digit| **digit == 0).count();
        digits.drain(..leading);
        let trailing = digits.iter().rev().take_while(|digit| **digit == 0).count();
        digits.truncate(digits.len() - trailing);
        let exponent = if digits.is_empty() { 0 } else { exponent + trailing as i64 };
        Exact { is_negative, digits, exponent, scale: None }
    }

    /// -1, 0 or 1.
    pub fn sign(&self) -> i64 {
        i64::from(!self.digits.is_empty()) * if self.is_negative { -1 } else { 1 }
    }

    /// The number of significant digits.
    pub fn precision(&self) -> usize {
        self.digits.len()
    }

    /// As in Kubernetes, a quantity that is written with a fraction, such as `1000m` or `1.5Gi`, is not an integer.
    pub fn as_integer(&self) -> Option<i64> {
        self.scale.filter(|scale| *scale >= 0).and_then(|_| self.mantissa(0))
    }

    /// The nearest float. It can be infinite.
    pub fn as_float(&self) -> f64 {
        let digits: String = self.digits.iter().map(|digit| char::from(b'0' + digit)).collect();
        let size: f64 = format!("0{digits}e{}", self.exponent).parse().unwrap_or(f64::INFINITY);
        if self.sign() < 0 { -size } else { size }
    }

    #[must_use]
    pub fn negated(&self) -> Exact {
        Exact { is_negative: !self.is_negative, ..self.clone() }
    }

    /// The sum. `None` if it would have more than a million digits.
    pub fn plus(&self, other: &Exact) -> Option<Exact> {
        if self.sign() == 0 || other.sign() == 0 {
            let kept = if other.sign() == 0 { self } else { other };
            return Some(Exact { scale: self.scale.and(other.scale).and(kept.scale), ..kept.clone() });
        }
        let (large, small) = if self.order_of_size(other).is_ge() { (self, other) } else { (other, self) };
        let lowest = self.exponent.min(other.exponent);
        if large.magnitude() - lowest > DIGITS_MAX {
            return None;
        }
        let direction = self.sign() * other.sign();
        let mut digits = Vec::new();
        let mut carry = 0;
        for power in lowest..=large.magnitude() {
            let sum = large.digit(power) + direction * small.digit(power) + carry;
            digits.push(sum.rem_euclid(10) as u8);
            carry = sum.div_euclid(10);
        }
        digits.reverse();
        let sum = Exact::new(large.is_negative, digits, lowest);
        let scale = self.scale.zip(other.scale).map(|(own, others)| own.min(others));
        let fits = |scale: &i64| [self, other, &sum].iter().all(|number| number.mantissa(*scale).is_some());
        Some(Exact { scale: scale.filter(fits), ..sum })
    }

    /// Compares by value.
    pub fn order(&self, other: &Exact) -> Ordering {
        let by_size = || if self.is_negative { other.order_of_size(self) } else { self.order_of_size(other) };
        self.sign().cmp(&other.sign()).then_with(by_size)
    }

    fn order_of_size(&self, other: &Exact) -> Ordering {
        self.magnitude().cmp(&other.magnitude()).then_with(|| self.digits.cmp(&other.digits))
    }

    /// The power of ten just above the first digit.
    fn magnitude(&self) -> i64 {
        self.exponent + self.digits.len() as i64
    }

    /// The digit that counts this power of ten.
    fn digit(&self, power: i64) -> i64 {
        let index = usize::try_from(self.magnitude() - 1 - power).ok();
        index.and_then(|index| self.digits.get(index)).map_or(0, |digit| i64::from(*digit))
    }

    /// The number in units of 10 to the power of `scale`, if that is a whole number that fits.
    fn mantissa(&self, scale: i64) -> Option<i64> {
        if self.sign() == 0 {
            return Some(0);
        }
        let append =
            |number: i64, digit: &u8| number.checked_mul(10)?.checked_add(self.sign() * i64::from(*digit));
        let factor = 10_i64.checked_pow(u32::try_from(self.exponent - scale).ok()?)?;
        self.digits.iter().try_fold(0, append)?.checked_mul(factor)
    }
}

impl From<i64> for Exact {
    fn from(number: i64) -> Exact {
        Exact { scale: Some(0), ..Exact::of(number.into(), 0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exact(text: &str) -> Exact {
        Exact::parse(text).unwrap()
    }

    #[test]
    fn quantities_of_any_size_are_ordered() {
        let ascending = "-1e30 -1e25 -1 -1n 0 1e-30 999m 1 1Ki 9Ei 10E 10000000000000000000.0000000001 1e25 1e30 1e2000000000";
        let ascending: Vec<Exact> = ascending.split(' ').map(exact).collect();
        for (left, one) in ascending.iter().enumerate() {
            for (right, other) in ascending.iter().enumerate() {
                assert_eq!(one.order(other), left.cmp(&right), "{one:?} {other:?}");
            }
        }
        assert!(exact("9Ei").order(&exact("100Ei")).is_eq() && exact("-0").order(&exact("0")).is_eq());
    }

    #[test]
    fn sums_agree_with_integers() {
        let numbers = [0, 1, -1, 9, 10, 99, -100, 1001, -999_999, i64::MAX, i64::MIN];
        for (one, other) in numbers.iter().flat_map(|one| numbers.map(|other| (*one, other))) {
            let sum = Exact::from(one).plus(&other.into()).unwrap();
            assert!(sum.order(&Exact::of(i128::from(one) + i128::from(other), 0)).is_eq(), "{one} {other}");
            assert_eq!(sum.as_integer(), one.checked_add(other), "{one} {other}");
        }
        let large = exact("1e40").plus(&exact("1n")).unwrap();
        assert!(large.plus(&exact("1e40").negated()).unwrap().order(&exact("1n")).is_eq());
        assert!(exact("1e2000000000").plus(&1.into()).is_none());
    }

    #[test]
    fn only_compact_quantities_are_integers() {
        let integers =
            ["5k", "1Gi", "1000m", "1.0", "1.5Gi", "1Pi", "10E"].map(|text| exact(text).as_integer());
        assert_eq!(integers, [Some(5000), Some(1 << 30), None, None, None, None, None]);
        assert_eq!(["-1e30", "0", "1e999"].map(|text| exact(text).as_float()), [-1e30, 0.0, f64::INFINITY]);
    }
}
