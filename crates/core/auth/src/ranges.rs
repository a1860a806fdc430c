//! The union of the key ranges that a user may access.

use bytes::Bytes;
use types::KeyRange;

/// A set of keys as a union of ranges. Overlapping and adjacent ranges are merged, so a request may be covered by
/// several permissions together (contract/semantics.md 7.8).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSet {
    /// Sorted by start. Ranges do not overlap, are not adjacent, and are never empty.
    spans: Vec<Span>,
}

/// `[start, end)`. Without an end, it contains all keys from `start` on.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Span {
    start: Bytes,
    end: Option<Bytes>,
}

impl Span {
    fn of(range: &KeyRange) -> Span {
        let end = if range.is_open() {
            None
        } else if range.is_single() {
            // The next key after `key` is `key` with a zero byte appended.
            Some([&range.key[..], &[0]].concat().into())
        } else {
            Some(range.end.clone())
        };
        Span { start: range.key.clone(), end }
    }

    /// Whether the span extends at least to `end`.
    fn reaches(&self, end: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|own| end <= &own[..])
    }
}

impl RangeSet {
    /// The empty set.
    pub const EMPTY: RangeSet = RangeSet { spans: Vec::new() };

    /// The union of `ranges`. Empty ranges are ignored.
    pub fn union(ranges: impl IntoIterator<Item = KeyRange>) -> RangeSet {
        let mut sorted: Vec<Span> =
            ranges.into_iter().filter(|range| !range.is_empty()).map(|range| Span::of(&range)).collect();
        sorted.sort_unstable_by(|a, b| a.start.cmp(&b.start));
        let mut spans: Vec<Span> = Vec::with_capacity(sorted.len());
        for span in sorted {
            match spans.last_mut() {
                Some(last) if last.reaches(&span.start) => {
                    let further = span.end.as_ref().is_none_or(|end| !last.reaches(end));
                    if further {
                        last.end = span.end;
                    }
                }
                _ => spans.push(span),
            }
        }
        RangeSet { spans }
    }

    /// Whether the set contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.span_of(key).is_some()
    }

    /// Whether the set contains `first` and all later keys of a sorted list. `seek` returns the first key in the list
    /// at or after its argument. It is called at most once per range of the set, however long the list is.
    pub fn contains_all<K: AsRef<[u8]>>(&self, first: K, seek: impl Fn(&[u8]) -> Option<K>) -> bool {
        let mut next = Some(first);
        while let Some(key) = next {
            let Some(span) = self.span_of(key.as_ref()) else { return false };
            next = span.end.as_deref().and_then(&seek);
        }
        true
    }

    /// Whether the set contains all keys of `range`.
    ///
    /// A range whose end is not after its start contains no keys, but its start must still be in the set.
    /// etcd requires that too, but its interval tree does not always find the permission, depending on the
    /// shape of the tree.
    pub fn covers(&self, range: &KeyRange) -> bool {
        self.span_of(&range.key).is_some_and(|span| {
            if range.is_single() || range.is_empty() {
                true
            } else if range.is_open() {
                span.end.is_none()
            } else {
                span.reaches(&range.end)
            }
        })
    }

    /// The first contiguous range of the set's keys at or after `key`.
    pub fn first_from(&self, key: &[u8]) -> Option<KeyRange> {
        let passed = self.spans.partition_point(|span| span.end.as_ref().is_some_and(|end| &end[..] <= key));
        let span = self.spans.get(passed)?;
        let start = Bytes::copy_from_slice(key.max(&span.start));
        Some(KeyRange::new(start, span.end.clone().unwrap_or(KeyRange::all().end)))
    }

    fn span_of(&self, key: &[u8]) -> Option<&Span> {
        let after = self.spans.partition_point(|span| &span.start[..] <= key);
        let span = &self.spans[after.checked_sub(1)?];
        span.end.as_ref().is_none_or(|end| key < &end[..]).then_some(span)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn range(key: &str, end: &str) -> KeyRange {
        KeyRange::new(key.to_owned(), end.to_owned())
    }

    fn set(ranges: &[(&str, &str)]) -> RangeSet {
        RangeSet::union(ranges.iter().map(|&(key, end)| range(key, end)))
    }

    #[test]
    fn adjacent_and_overlapping_grants_merge() {
        for (grants, asked, covered) in [
            (&[("a", "c"), ("c", "e")][..], ("a", "e"), true),
            (&[("a", "d"), ("b", "e")], ("a", "e"), true),
            (&[("a", "c"), ("d", "e")], ("a", "e"), false),
            (&[("a", "z"), ("b", "c")], ("d", "y"), true),
            (&[("a", ""), ("a\0", "b")], ("a", "b"), true),
            (&[("a", "")], ("a", "a\0"), true),
            (&[("a", "")], ("a", "a\0\0"), false),
            (&[("a", "b"), ("b", "")], ("a", "b\0"), true),
        ] {
            assert_eq!(set(grants).covers(&range(asked.0, asked.1)), covered, "{grants:?} {asked:?}");
        }
    }

    #[test]
    fn open_ends_need_open_grants() {
        for (grants, asked, covered) in [
            (&[("b", "\0")][..], ("b", "\0"), true),
            (&[("b", "\0")], ("c", "\0"), true),
            (&[("b", "\0")], ("a", "\0"), false),
            (&[("b", "\0")], ("\u{10ffff}", ""), true),
            (&[("b", "\u{10ffff}")], ("b", "\0"), false),
            (&[("a", "b"), ("b", "\0")], ("a", "\0"), true),
            (&[("\0", "\0")], ("\0", "\0"), true),
            (&[("\0", "\0")], ("", "\0"), false),
            (&[("\0", "\0")], ("", ""), false),
            (&[], ("a", ""), false),
        ] {
            assert_eq!(set(grants).covers(&range(asked.0, asked.1)), covered, "{grants:?} {asked:?}");
        }
    }

    #[test]
    fn a_range_without_keys_needs_its_start() {
        let set = set(&[("b", "d")]);
        assert!(set.covers(&range("c", "a")) && set.covers(&range("b", "b")));
        assert!(!set.covers(&range("d", "a")) && !set.covers(&range("a", "a")));
        assert_eq!(RangeSet::union([range("d", "b"), range("d", "d")]), RangeSet::default());
    }

    /// Keys of one or two bytes from `\0`, `a` and `b`. These include adjacent keys, such as `a` and `a\0`.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(b"\0ab".to_vec()), 1..=2)
    }

    fn any_range() -> impl Strategy<Value = KeyRange> {
        let end = prop_oneof![Just(vec![]), Just(vec![0]), key()];
        (key(), end).prop_map(|(key, end)| KeyRange::new(key, end))
    }

    fn all_keys() -> Vec<Vec<u8>> {
        let letters = b"\0abc";
        let mut keys: Vec<Vec<u8>> = letters.iter().map(|&letter| vec![letter]).collect();
        for _ in 0..2 {
            let longer: Vec<Vec<u8>> = keys
                .iter()
                .flat_map(|key| letters.iter().map(|&letter| [&key[..], &[letter]].concat()))
                .collect();
            keys.extend(longer);
        }
        keys
    }

    proptest! {
        #[test]
        fn a_list_is_checked_with_one_search_for_each_range(
            grants in prop::collection::vec(any_range(), 0..6),
            keys in prop::collection::btree_set(key(), 1..12),
        ) {
            let set = RangeSet::union(grants);
            let searches = std::cell::Cell::new(0);
            let seek = |from: &[u8]| {
                searches.set(searches.get() + 1);
                keys.iter().find(|key| &key[..] >= from)
            };
            let found = set.contains_all(keys.first().unwrap(), seek);
            prop_assert_eq!(found, keys.iter().all(|key| set.contains(key)));
            prop_assert!(searches.get() <= set.spans.len());
        }

        /// A range is covered if and only if each of its keys is in one of the ranges. The test keys include some that
        /// are longer or greater than any range boundary, so that gaps and open ends are always noticed.
        #[test]
        fn range_checks_equal_single_key_checks(
            grants in prop::collection::vec(any_range(), 0..6),
            asked in any_range(),
        ) {
            let set = RangeSet::union(grants.clone());
            let granted = |key: &[u8]| grants.iter().any(|grant| grant.contains(key));
            let naive = if asked.is_empty() {
                granted(&asked.key)
            } else {
                all_keys().iter().filter(|key| asked.contains(key)).all(|key| granted(key))
            };
            // The keys above all boundaries stand for the open end: only open ranges contain them.
            prop_assert_eq!(set.covers(&asked), naive, "{:?} {:?}", grants, asked);
        }
    }
}
