//! A semantic version as a value.

use std::cmp::Ordering;

#[derive(Clone, Debug)]
pub struct Version {
    pub(crate) text: String,
    pub(crate) numbers: [u64; 3],
    /// The pre-release parts after the dash. Empty for a release.
    stage: Vec<String>,
}

impl Version {
    /// Parses a version. If `lenient` is set, it can start with `v`, and parts can be missing.
    pub(crate) fn read(text: &str, lenient: bool) -> Option<Version> {
        let given = if lenient { text.trim().trim_start_matches('v') } else { text };
        let plain = given.split('+').next().unwrap_or_default();
        let (numbers, stage) = plain.split_once('-').map_or((plain, ""), |(numbers, stage)| (numbers, stage));
        let number = |part: &str| {
            let fits = !part.is_empty()
                && part.bytes().all(|byte| byte.is_ascii_digit())
                && (lenient || part == "0" || !part.starts_with('0'));
            part.parse::<u64>().ok().filter(|_| fits)
        };
        let mut parts = numbers.split('.').map(number).collect::<Option<Vec<u64>>>()?;
        if lenient {
            parts.resize(parts.len().max(3), 0);
        }
        let is_word = |part: &str| {
            !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        if plain.contains('-') && !stage.split('.').all(is_word) {
            return None;
        }
        let stage = stage.split('.').filter(|part| !part.is_empty()).map(str::to_owned).collect();
        Some(Version { text: given.to_owned(), numbers: parts.try_into().ok()?, stage })
    }

    /// Build metadata after the plus sign is ignored.
    pub(crate) fn order(&self, other: &Version) -> Ordering {
        let stages = match (self.stage.is_empty(), other.stage.is_empty()) {
            (true, true) => Ordering::Equal,
            (true, false) => Ordering::Greater,
            (false, true) => Ordering::Less,
            (false, false) => {
                let pairs = self.stage.iter().zip(&other.stage).map(|(a, b)| by_stage(a, b));
                let first = pairs.into_iter().find(|order| order.is_ne());
                first.unwrap_or_else(|| self.stage.len().cmp(&other.stage.len()))
            }
        };
        self.numbers.cmp(&other.numbers).then(stages)
    }
}

/// Numeric identifiers sort before alphanumeric ones.
fn by_stage(a: &str, b: &str) -> Ordering {
    match (a.parse::<u64>(), b.parse::<u64>()) {
        (Ok(a), Ok(b)) => a.cmp(&b),
        (Ok(_), Err(_)) => Ordering::Less,
        (Err(_), Ok(_)) => Ordering::Greater,
        _ => a.cmp(b),
    }
}
