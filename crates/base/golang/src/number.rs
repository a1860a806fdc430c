//! Booleans and integers.

/// Parses a boolean like Go's `strconv.ParseBool`.
#[must_use]
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// The reason why a text is not a valid number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberError {
    /// The syntax is invalid.
    Syntax,
    /// The number is too large.
    Range,
}

/// Parses a number like Go's `strconv.ParseUint` with base 0: decimal, `0x`, `0o`, `0b`, a leading `0` for
/// octal, and single underscores between digits and after the prefix.
///
/// # Errors
/// Returns the reason if it is invalid.
pub fn parse_unsigned(text: &str) -> Result<u64, NumberError> {
    let (digits, radix) = split_radix(text);
    let mut value: u64 = 0;
    for digit in digits.chars().filter(|c| *c != '_') {
        let digit = digit.to_digit(radix).ok_or(NumberError::Syntax)?;
        value = value
            .checked_mul(radix.into())
            .and_then(|v| v.checked_add(digit.into()))
            .ok_or(NumberError::Range)?;
    }
    let is_misplaced = text.starts_with('_') || digits.ends_with('_') || digits.contains("__");
    if digits.is_empty() || is_misplaced { Err(NumberError::Syntax) } else { Ok(value) }
}

/// Like [`parse_unsigned`], with a sign.
///
/// # Errors
/// Returns the reason if it is invalid.
pub fn parse_signed(text: &str) -> Result<i64, NumberError> {
    let (digits, negative) = match text.strip_prefix('-') {
        Some(rest) => (rest, true),
        None => (text.strip_prefix('+').unwrap_or(text), false),
    };
    let size = parse_unsigned(digits)?;
    if negative {
        0i64.checked_sub_unsigned(size).ok_or(NumberError::Range)
    } else {
        i64::try_from(size).map_err(|_| NumberError::Range)
    }
}

fn split_radix(text: &str) -> (&str, u32) {
    let lower = text.get(..2).map(str::to_ascii_lowercase);
    match lower.as_deref() {
        Some("0x") => (&text[2..], 16),
        Some("0b") => (&text[2..], 2),
        Some("0o") => (&text[2..], 8),
        _ if text.len() > 1 && text.starts_with('0') => (&text[1..], 8),
        _ => (text, 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers() {
        for (text, value) in [
            ("0", 0),
            ("12", 12),
            ("0x1F", 31),
            ("0b101", 5),
            ("0o17", 15),
            ("017", 15),
            ("0x_1_0", 16),
            ("0_7", 7),
        ] {
            assert_eq!(parse_unsigned(text), Ok(value), "{text}");
        }
        for text in ["", "a", "-1", "1__0", "_1", "1_", "0x", "0x__1", "08", "1.5", " 1"] {
            assert_eq!(parse_unsigned(text), Err(NumberError::Syntax), "{text}");
        }
        assert_eq!(parse_unsigned("18446744073709551616"), Err(NumberError::Range));
        assert_eq!(parse_signed("-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(parse_signed("9223372036854775808"), Err(NumberError::Range));
        assert_eq!(parse_signed("+5"), Ok(5));
        assert_eq!(parse_signed("--5"), Err(NumberError::Syntax));
    }
}
