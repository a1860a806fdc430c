//! Prefixes, their ranges and their children.

use bytes::Bytes;
use types::KeyRange;

/// The keys that begin with `prefix`.
pub fn prefix_range(prefix: &[u8]) -> KeyRange {
    if prefix.is_empty() {
        return KeyRange::all();
    }
    let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => Bytes::from([&prefix[..last], &[prefix[last] + 1]].concat()),
        None => KeyRange::all().end,
    };
    KeyRange::new(Bytes::copy_from_slice(prefix), end)
}

/// The prefix one level below the first `prefix_len` bytes of `key`, up to and including the next slash. `None` if
/// there is no further slash, so that the key itself is the child.
///
/// A slash directly after the prefix does not count. Otherwise the only child of the empty prefix would often be `/`.
pub fn child_of(key: &[u8], prefix_len: usize) -> Option<&[u8]> {
    let start = prefix_len + 1;
    let slash = key.get(start..)?.iter().position(|byte| *byte == b'/')?;
    Some(&key[..=start + slash])
}

/// The keys that two ranges have in common, if there are any. Neither range may be a single key.
pub(crate) fn intersection(a: &KeyRange, b: &KeyRange) -> Option<KeyRange> {
    let end = if a.is_open() || (!b.is_open() && b.end < a.end) { &b.end } else { &a.end };
    Some(KeyRange::new((&a.key).max(&b.key).clone(), end.clone())).filter(|range| !range.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_prefixes() {
        assert_eq!(prefix_range(b"a/"), KeyRange::new("a/", "a0"));
        assert_eq!(prefix_range(b"a\xff").end, "b");
        assert!(prefix_range(b"\xff\xff").is_open() && prefix_range(b"").is_open());
        assert_eq!(intersection(&KeyRange::all(), &prefix_range(b"a")), Some(KeyRange::new("a", "b")));
        assert_eq!(intersection(&prefix_range(b"a"), &prefix_range(b"b")), None);
    }

    #[test]
    fn children_end_with_the_next_slash() {
        for (key, prefix, child) in [
            ("/registry/pods/a", "", Some("/registry/")),
            ("/registry/pods/a", "/registry", Some("/registry/pods/")),
            ("/registry/pods/a", "/registry/", Some("/registry/pods/")),
            ("/registry/pods/a", "/registry/pods/", None),
            ("a/b", "", Some("a/")),
            ("a/", "a/", None),
        ] {
            assert_eq!(child_of(key.as_bytes(), prefix.len()), child.map(str::as_bytes), "{key} {prefix}");
        }
    }
}
