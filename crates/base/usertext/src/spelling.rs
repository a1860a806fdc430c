//! Suggestions for misspelled names.

/// Maximum number of typing errors between a word and the suggested name.
const ERRORS_MAX: usize = 2;

/// Whether a word is probably a misspelled name.
#[must_use]
pub fn is_near(word: &str, name: &str) -> bool {
    typing_errors(word, name, ERRORS_MAX).is_some()
}

/// The most similar name, if one is similar enough.
#[must_use]
pub fn nearest<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    names.filter_map(|name| Some((typing_errors(word, name, ERRORS_MAX)?, name))).min().map(|(_, name)| name)
}

/// Number of letters that must be inserted, removed or replaced to change one word into the other, or `None` if that
/// is more than `max`. Giving up early keeps this cheap, because most names are very different from the word.
fn typing_errors(a: &str, b: &str, max: usize) -> Option<usize> {
    let mut a = a.chars();
    let mut b = b.chars();
    loop {
        let whole_a = a.as_str();
        let whole_b = b.as_str();
        match (a.next(), b.next()) {
            (None, None) => return Some(0),
            (x, y) if x == y => {}
            _ => {
                let max = max.checked_sub(1)?;
                let a = a.as_str();
                let b = b.as_str();
                let edits = [(a, b), (whole_a, b), (a, whole_b)];
                return Some(1 + edits.into_iter().filter_map(|(a, b)| typing_errors(a, b, max)).min()?);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors() {
        for (a, b, errors) in [
            ("get", "get", 0),
            ("gte", "get", 2),
            ("", "put", 3),
            ("statsu", "status", 2),
            ("gét", "get", 1),
            ("member", "embers", 2),
        ] {
            for max in 0..5 {
                let expected = (errors <= max).then_some(errors);
                assert_eq!(typing_errors(a, b, max), expected, "{a} {b} {max}");
                assert_eq!(typing_errors(b, a, max), expected, "{b} {a} {max}");
            }
        }
    }

    #[test]
    fn the_nearest_name() {
        let names = || ["max-wals", "max-snapshots", "snapshot-count"].into_iter();
        assert_eq!(nearest("snaphot-count", names()), Some("snapshot-count"));
        assert_eq!(nearest("max-wal", names()), Some("max-wals"));
        assert_eq!(nearest("quota", names()), None);
    }
}
