//! Suggestions for misspelled names.

/// Maximum number of typing errors between a word and the suggested name.
const ERRORS_MAX: usize = 2;

/// Whether a word is probably a misspelled name.
#[must_use]
pub fn is_near(word: &str, name: &str) -> bool {
    typing_errors(word, name).is_some()
}

/// The most similar name, if one is similar enough.
#[must_use]
pub fn nearest<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    names.filter_map(|name| Some((typing_errors(word, name)?, name))).min().map(|(_, name)| name)
}

/// The edit distance, unless it is too large. A long input is not compared at all.
fn typing_errors(word: &str, name: &str) -> Option<usize> {
    let is_comparable = word.chars().count().abs_diff(name.chars().count()) <= ERRORS_MAX;
    is_comparable.then(|| strsim::levenshtein(word, name)).filter(|errors| *errors <= ERRORS_MAX)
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
            assert_eq!(typing_errors(a, b), (errors <= ERRORS_MAX).then_some(errors), "{a} {b}");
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
