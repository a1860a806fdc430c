//! Quantities, such as `500m` and `2Gi`, and their canonical form.

mod exact;

pub use self::exact::Exact;

/// The number one, in billionths. Quantities are calculated in billionths; smaller fractions are rounded up.
pub const ONE: i128 = 1_000_000_000;
/// The largest amount. Larger quantities keep their text, but count as this amount.
const MAX: i128 = i64::MAX as i128 * ONE;
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    Binary,
    Decimal,
    Exponent,
}

/// A quantity as it is written. Its amount is `digits`, times 10 to the power of `exponent`, times 1024 to the power of `binary`.
struct Parts {
    is_negative: bool,
    /// The digits of the integer part without leading zeros, followed by the digits of the fraction.
    digits: String,
    exponent: i64,
    binary: u32,
    style: Style,
}

/// The form that is stored. `None` if the text is not a quantity.
pub fn canonical(text: &str) -> Option<String> {
    let text = text.trim_matches(|letter: char| letter.is_whitespace() && !letter.is_control());
    let parts = Parts::read(text)?;
    Some(match parts.billionths() {
        _ if parts.looks_canonical() => text.to_owned(),
        amount if amount.abs() == MAX && parts.style != Style::Binary => {
            // Moving trailing zeros into the exponent can make it too large to parse again. The original text is kept
            // in that case.
            Some(parts.written_in_full())
                .filter(|full| Parts::read(full).is_some())
                .unwrap_or_else(|| text.to_owned())
        }
        amount => write(amount, parts.style),
    })
}

/// Formats a quantity with the same unit style as `like`.
pub fn written(billionths: i128, like: &str) -> String {
    write(billionths, Parts::read(like.trim()).map_or(Style::Decimal, |parts| parts.style))
}

fn write(nanos: i128, style: Style) -> String {
    // Quantities below 1024 and fractions have no binary unit.
    let is_decimal = nanos.abs() < 1024 * ONE || nanos % ONE != 0;
    let style = if style == Style::Binary && is_decimal { Style::Decimal } else { style };
    match style {
        _ if nanos == 0 => "0".to_owned(),
        Style::Binary => {
            let mut mantissa = ceil(nanos, ONE);
            let mut unit = 0;
            while mantissa % 1024 == 0 && unit + 1 < BINARY.len() {
                (mantissa, unit) = (mantissa / 1024, unit + 1);
            }
            format!("{mantissa}{}", BINARY[unit])
        }
        Style::Decimal | Style::Exponent => {
            let mut mantissa = nanos;
            let mut unit = 0;
            while mantissa % 1000 == 0 && unit + 1 < DECIMAL.len() {
                (mantissa, unit) = (mantissa / 1000, unit + 1);
            }
            match (style, unit) {
                (Style::Exponent, 3) | (Style::Decimal, _) => format!("{mantissa}{}", DECIMAL[unit]),
                (_, unit) => format!("{mantissa}e{}", unit as i32 * 3 - 9),
            }
        }
    }
}

/// The quantity in billionths, for comparisons and sums.
pub fn billionths(text: &str) -> Option<i128> {
    Parts::read(text.trim()).map(|parts| parts.billionths())
}

impl Parts {
    /// A number without digits, as in `Gi`, is zero.
    fn read(text: &str) -> Option<Parts> {
        let is_negative = *text.as_bytes().first()? == b'-';
        let text = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (number, unit) =
            text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.contains('.') {
            return None;
        }
        let position =
            |units: &[&str]| (0u32..).zip(units).find(|(_, known)| **known == unit).map(|(at, _)| at);
        let (exponent, binary, style) = match (position(&DECIMAL), position(&BINARY)) {
            (Some(at), _) => (i64::from(at) * 3 - 9, 0, Style::Decimal),
            (_, Some(power)) => (0, power, Style::Binary),
            _ => (unit.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?.into(), 0, Style::Exponent),
        };
        let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
        let exponent = exponent - i64::try_from(fraction.len()).ok()?;
        Some(Parts { is_negative, digits: [whole, fraction].concat(), exponent, binary, style })
    }

    /// Whether Kubernetes treats the text as already canonical and keeps it unchanged, as it does even for `+1` and
    /// `1.500`.
    fn looks_canonical(&self) -> bool {
        let digits = &self.digits;
        if self.style == Style::Binary {
            let fits = digits.len() + 3 * self.binary as usize <= 14;
            return self.exponent == 0
                && fits
                && digits.parse().is_ok_and(|number: u64| !number.is_multiple_of(8));
        }
        let has_unit = self.exponent >= -9 && self.exponent % 3 == 0;
        has_unit && digits.len() <= 18 && !digits.starts_with('0') && !digits.ends_with("000")
    }

    fn billionths(&self) -> i128 {
        let digits = self.digits.trim_start_matches('0');
        // The digits are multiplied from last to first. Digits below a billionth contribute only a carry.
        let factor = 1024i128.pow(self.binary);
        let shift = self.exponent + 9;
        let below = usize::try_from(-shift).unwrap_or(0);
        let (high, low) = digits.split_at(digits.len().saturating_sub(below));
        let carry =
            low.bytes().rev().fold(0, |carry, digit| ceil(carry + i128::from(digit - b'0') * factor, 10));
        let power = |count: i64| 10i128.saturating_pow(count.clamp(0, 40) as u32);
        let carry = ceil(carry, power(-shift - low.len() as i64));
        let high = if high.is_empty() { 0 } else { high.parse().unwrap_or(MAX) };
        let total = high.saturating_mul(factor).saturating_mul(power(shift)).saturating_add(carry).min(MAX);
        if self.is_negative { -total } else { total }
    }

    /// The canonical form of a decimal quantity that is too large for an amount.
    fn written_in_full(&self) -> String {
        let sign = if self.is_negative { "-" } else { "" };
        let digits = self.digits.trim_matches('0');
        let exponent = self.exponent + (self.digits.len() - self.digits.trim_end_matches('0').len()) as i64;
        let unit = exponent - exponent.rem_euclid(3);
        let (unit, name) = match usize::try_from(unit.min(18) / 3 + 3) {
            Ok(at) if self.style == Style::Decimal || unit == 0 => (unit.min(18), DECIMAL[at].to_owned()),
            _ => (unit, format!("e{unit}")),
        };
        format!("{sign}{digits}{}{name}", "0".repeat(usize::try_from(exponent - unit).unwrap_or(0)))
    }
}

fn ceil(number: i128, by: i128) -> i128 {
    number / by + i128::from(number % by > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_normalized() {
        for (text, expected) in [
            ("0", "0"),
            ("1000m", "1"),
            ("0.5", "500m"),
            ("1.5", "1500m"),
            ("1024Mi", "1Gi"),
            ("0.5Gi", "512Mi"),
            ("1500Mi", "1500Mi"),
            ("100", "100"),
            ("2000", "2k"),
            ("1500", "1500"),
            ("1M", "1M"),
            ("512", "512"),
            ("0.5Ki", "512"),
            ("0.0005Gi", "536870912m"),
            ("1e3", "1e3"),
            ("12e6", "12e6"),
            ("-5", "-5"),
            ("100E", "100E"),
            ("10000P", "10E"),
            ("1e19", "10e18"),
            ("12345678901234567890", "12345678901234567890"),
            ("9Ei", "9223372036854775807"),
            ("1e-30", "1e-9"),
            ("1000e2147483647", "1000e2147483647"),
            ("+1", "+1"),
            ("1.500", "1.500"),
            ("1.50", "1500m"),
            ("08Ki", "8Ki"),
            ("Gi", "0"),
            ("0.0000000001", "1n"),
            (".5", "500m"),
            ("5.0", "5"),
            ("20000000000000000000n", "20G"),
        ] {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
        assert!(
            ["", "1\n", "a", "1x", "1 Gi", "1..2", "1e", "1.2.3"]
                .into_iter()
                .all(|text| canonical(text).is_none())
        );
        assert_eq!(
            ["1.500", "-0.01n", "1e2147483647", "0e99"].map(billionths),
            [ONE * 3 / 2, -1, MAX, 0].map(Some)
        );
    }
}
