//! Quantities, such as `500m` and `2Gi`, and their canonical form.

/// The number one, in billionths. Quantities are calculated in billionths; smaller fractions are rounded up.
pub const ONE: i128 = 1_000_000_000;
/// The largest quantity.
const MOST: i128 = i64::MAX as i128 * ONE;
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    Binary,
    Decimal,
    Exponent,
}

/// The canonical form, which is stored. `None` if the text is not a quantity.
pub fn canonical(text: &str) -> Option<String> {
    let (nanos, style) = parse(text.trim())?;
    Some(write(nanos, style))
}

/// Formats a quantity with the same style of unit as another one.
pub fn written(billionths: i128, like: &str) -> String {
    write(billionths, parse(like.trim()).map_or(Style::Decimal, |(_, style)| style))
}

fn write(nanos: i128, style: Style) -> String {
    // Quantities below 1024 and fractions have no binary unit.
    let is_decimal = nanos.abs() < 1024 * ONE || nanos % ONE != 0;
    let style = if style == Style::Binary && is_decimal { Style::Decimal } else { style };
    match style {
        _ if nanos == 0 => "0".to_owned(),
        Style::Binary => {
            let (mut mantissa, mut unit) = (ceil(nanos, ONE), 0);
            while mantissa % 1024 == 0 && unit + 1 < BINARY.len() {
                (mantissa, unit) = (mantissa / 1024, unit + 1);
            }
            format!("{mantissa}{}", BINARY[unit])
        }
        Style::Decimal | Style::Exponent => {
            let (mut mantissa, mut unit) = (nanos, 0);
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
    parse(text.trim()).map(|(amount, _)| amount)
}

fn parse(text: &str) -> Option<(i128, Style)> {
    let (negative, text) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return None;
    }
    let (numerator, denominator, style) = scale(unit)?;
    let whole = digits(whole)?.checked_mul(ONE).unwrap_or(MOST);
    // Further digits are smaller than a billionth, except with units above `G`.
    let fraction = &fraction[..fraction.len().min(18)];
    let part = digits(fraction)?;
    let part_scale = 10i128.pow(u32::try_from(fraction.len()).ok()?);
    let whole = whole.saturating_mul(numerator);
    let part = part.saturating_mul(ONE).saturating_mul(numerator);
    let total =
        ceil(whole, denominator).saturating_add(ceil(part, part_scale.saturating_mul(denominator))).min(MOST);
    Some((if negative { -total } else { total }, style))
}

fn digits(text: &str) -> Option<i128> {
    let text = text.trim_start_matches('0');
    match text.len() {
        0 => Some(0),
        1..=30 => text.parse().ok(),
        _ => Some(MOST),
    }
}

/// The factor of a unit, as numerator and denominator.
fn scale(unit: &str) -> Option<(i128, i128, Style)> {
    if let Some(power) = BINARY.iter().position(|known| *known == unit).filter(|power| *power > 0) {
        return Some((1024i128.pow(u32::try_from(power).ok()?), 1, Style::Binary));
    }
    let (exponent, style) = match DECIMAL.iter().position(|known| *known == unit) {
        Some(at) => (at as i32 * 3 - 9, Style::Decimal),
        None => (unit.strip_prefix(['e', 'E'])?.parse().ok()?, Style::Exponent),
    };
    if !(-18..=18).contains(&exponent) {
        return None;
    }
    let power = 10i128.pow(exponent.unsigned_abs());
    Some(if exponent < 0 { (1, power, style) } else { (power, 1, style) })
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
            ("100E", "9223372036854775807"),
            ("0.0000000001", "1n"),
            (".5", "500m"),
            ("5.", "5"),
            ("20000000000000000000n", "20G"),
        ] {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
        assert!(
            ["", "-", ".", "a", "1x", "1 Gi", "1..2", "1e", "1.2.3"]
                .into_iter()
                .all(|text| canonical(text).is_none())
        );
    }
}
