//! Sizes in bytes, and percentages.

use crate::number::{scale, split};

/// The first letters of the units, in ascending order.
const LETTERS: [&str; 5] = ["k", "M", "G", "T", "P"];

/// Parses a size into bytes. As in Kubernetes, `M` and `MB` are powers of 1000, and `Mi` and `MiB` are powers of 1024.
/// Case does not matter. The result fits into an `i64`.
///
/// # Errors
/// A sentence that quotes the text and shows valid forms.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    let bytes = bytes_of_unit(&unit.to_ascii_lowercase())
        .filter(|unit| *unit > 1 || !number.contains('.'))
        .and_then(|unit| scale(number, unit))
        .ok_or_else(|| format!("{text:?} is not a size: write it as 4096, 4MB, 4Mi or 1.5GiB"))?;
    i64::try_from(bytes).map(i64::unsigned_abs).map_err(|_| format!("the size {text:?} is too large"))
}

fn bytes_of_unit(unit: &str) -> Option<u64> {
    let unit = ["bytes", "byte", "b"].iter().find_map(|end| unit.strip_suffix(end)).unwrap_or(unit);
    if unit.is_empty() {
        return Some(1);
    }
    let (letter, base) = unit.strip_suffix('i').map_or((unit, 1000_u64), |letter| (letter, 1024));
    let (_, power) = LETTERS.iter().zip(1..).find(|(known, _)| known.eq_ignore_ascii_case(letter))?;
    Some(base.pow(power))
}

/// Parses a percentage above 0 and up to 100, such as `12.5%`, into hundredths of a percent.
///
/// # Errors
/// A sentence that quotes the text and shows valid forms.
pub fn parse_percent(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    scale(number, 100)
        .and_then(|hundredths| u64::try_from(hundredths).ok())
        .filter(|hundredths| unit == "%" && (1..=10_000).contains(hundredths))
        .ok_or_else(|| format!("{text:?} is not a percentage from 0.01% to 100%"))
}

/// A size for people, such as `4.2 MB`.
pub fn format_size(bytes: u64) -> String {
    let mut number = bytes as f64;
    let mut unit = "";
    for letter in LETTERS {
        if number >= 999.5 {
            number /= 1000.0;
            unit = letter;
        }
    }
    let digits = usize::from(!unit.is_empty() && number < 9.95);
    format!("{number:.digits$} {unit}B")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_people_type_them() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("12 bytes", 12),
            ("4MB", 4_000_000),
            ("4m", 4_000_000),
            ("4Mi", 4 << 20),
            ("4 GiB", 4 << 30),
            (" 4\u{a0}gib\r", 4 << 30),
            ("1.5KiB", 1536),
            (".5kB", 500),
            ("0.1TB", 100_000_000_000),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in
            ["", "MB", ".", "-1MB", "+1", "1,5GB", "1.2.3MB", "1.5", "4Mbit", "4i", "4 M B", "50%", "1e3"]
        {
            assert!(parse_size(text).is_err_and(|error| error.contains("not a size")), "{text}");
        }
        assert!(parse_size("9000PiB").is_err_and(|error| error.contains("too large")));
    }

    #[test]
    fn percentages_have_bounds() {
        assert_eq!(["50%", "12.5 %", "100%"].map(parse_percent), [Ok(5000), Ok(1250), Ok(10_000)]);
        for text in ["0%", "100.01%", "50", "%", "-5%"] {
            assert!(parse_percent(text).is_err(), "{text}");
        }
    }

    #[test]
    fn printed_sizes_can_be_read_again() {
        for (bytes, text) in [(999, "999 B"), (4_200_000, "4.2 MB"), (16_000_000_000, "16 GB")] {
            assert_eq!(format_size(bytes), text);
            assert_eq!(parse_size(text), Ok(bytes));
        }
    }
}
