//! Key ranges, as etcd defines them (contract/semantics.md 2.1).

use std::ops::Bound;

use bytes::Bytes;

/// The keys of a request: a single key, `[key, end)`, or all keys from `key` on.
///
/// An empty `end` means exactly `key`, and a single zero byte means all keys from `key` on. Otherwise the
/// range is `[key, end)`, which is empty but valid if `end <= key`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyRange {
    /// The first key.
    pub key: Bytes,
    /// The end; see above.
    pub end: Bytes,
}

/// The range end that means "no end".
const OPEN_END: &[u8] = &[0];

impl KeyRange {
    /// Creates a range of exactly one key.
    pub fn single(key: impl Into<Bytes>) -> KeyRange {
        KeyRange { key: key.into(), end: Bytes::new() }
    }

    /// Creates the range of a request with `key` and `range_end`.
    pub fn new(key: impl Into<Bytes>, end: impl Into<Bytes>) -> KeyRange {
        KeyRange { key: key.into(), end: end.into() }
    }

    /// The range of all keys.
    pub fn all() -> KeyRange {
        KeyRange { key: Bytes::from_static(OPEN_END), end: Bytes::from_static(OPEN_END) }
    }

    /// Whether it is exactly one key.
    pub fn is_single(&self) -> bool {
        self.end.is_empty()
    }

    /// Whether it has no end.
    pub fn is_open(&self) -> bool {
        self.end == OPEN_END
    }

    /// Whether it contains no key, because its end is not after its start.
    pub fn is_empty(&self) -> bool {
        !self.is_single() && !self.is_open() && self.end <= self.key
    }

    /// Whether it contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_single() {
            return key == self.key;
        }
        key >= &self.key[..] && (self.is_open() || key < &self.end[..])
    }

    /// The bounds for an ordered map. For an empty range, both bounds are the same key and select nothing.
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let start = Bound::Included(&self.key[..]);
        if self.is_single() {
            (start, Bound::Included(&self.key[..]))
        } else if self.is_open() {
            (start, Bound::Unbounded)
        } else if self.is_empty() {
            (start, Bound::Excluded(&self.key[..]))
        } else {
            (start, Bound::Excluded(&self.end[..]))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contains_follows_the_convention() {
        let single = KeyRange::single("b");
        assert!(single.contains(b"b") && !single.contains(b"b\0") && !single.contains(b"a"));
        let half_open = KeyRange::new("b", "d");
        assert!(half_open.contains(b"b") && half_open.contains(b"c\xff") && !half_open.contains(b"d"));
        let open = KeyRange::new("b", "\0");
        assert!(open.contains(b"\xff\xff") && !open.contains(b"a"));
        let empty = KeyRange::new("b", "a");
        assert!(empty.is_empty() && !empty.contains(b"b") && !empty.contains(b"a"));
    }

    #[test]
    fn bounds_agree_with_contains() {
        use std::collections::BTreeSet;
        let keys: BTreeSet<Vec<u8>> =
            [&b"a"[..], b"a\0", b"b", b"bb", b"c", b"\xff"].iter().map(|k| k.to_vec()).collect();
        for (key, end) in
            [("a", ""), ("a", "\0"), ("a", "b"), ("b", "a"), ("b", "b"), ("bb", "d"), ("\0", "\0")]
        {
            let range = KeyRange::new(key, end);
            let by_bounds: Vec<_> = keys.range::<[u8], _>(range.bounds()).collect();
            let by_contains: Vec<_> = keys.iter().filter(|k| range.contains(k)).collect();
            assert_eq!(by_bounds, by_contains, "{range:?}");
        }
    }
}
