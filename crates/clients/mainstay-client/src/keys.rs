//! The keys that an operation applies to.

use std::ops::Range;

use bytes::Bytes;

use crate::Key;

/// One key, or all keys in a range. Any value that converts into a [`Key`] selects just that key.
///
/// ```
/// use mainstay_client::Keys;
/// let one: Keys = "app/name".into();
/// let all = Keys::prefix("app/");
/// assert!(all.contains(b"app/name") && !all.contains(b"apple"));
/// assert!(one.contains(b"app/name") && !one.contains(b"app/name2"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    /// The first key. It may be empty, although a stored key never is.
    start: Bytes,
    end: End,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum End {
    /// Only the first key.
    One,
    /// Up to this key, which is excluded.
    Before(Bytes),
    /// No end.
    Open,
}

impl Keys {
    /// Keys that start with `prefix`; all keys if it is empty.
    #[must_use]
    pub fn prefix(prefix: impl Into<Key>) -> Keys {
        let start = prefix.into().into_bytes();
        let end = end_of_prefix(&start).map_or(End::Open, End::Before);
        Keys { start, end }
    }

    /// Keys from `start` (included) to `end` (excluded). For a range without an end, see [`Keys::from_key`].
    #[must_use]
    pub fn range<K: Into<Key>>(range: Range<K>) -> Keys {
        Keys { start: range.start.into().into_bytes(), end: End::Before(range.end.into().into_bytes()) }
    }

    /// `start` and all later keys.
    #[must_use]
    pub fn from_key(start: impl Into<Key>) -> Keys {
        Keys { start: start.into().into_bytes(), end: End::Open }
    }

    /// All keys.
    #[must_use]
    pub fn all() -> Keys {
        Keys { start: Bytes::new(), end: End::Open }
    }

    /// Whether a key is included.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.end {
            End::One => key == &self.start[..],
            End::Before(end) => key >= &self.start[..] && key < &end[..],
            End::Open => key >= &self.start[..],
        }
    }

    /// The same range with a different first key.
    pub(crate) fn starting_at(&self, start: Bytes) -> Keys {
        Keys { start, end: self.end.clone() }
    }

    /// `key` and `range_end` of a request, including the namespace.
    pub(crate) fn to_wire(&self, namespace: &Bytes) -> (Bytes, Bytes) {
        let zero = || Bytes::from_static(b"\0");
        let end = match &self.end {
            End::One => Bytes::new(),
            // No key sorts before an end of `""` or `"\0"`. On the wire these ends would mean "only this key" and "no
            // end", so an empty range is sent instead.
            End::Before(end) if namespace.is_empty() && matches!(&end[..], b"" | b"\0") => {
                let start = self.start.clone().max(Bytes::from_static(b"\x01"));
                return (start.clone(), start);
            }
            End::Before(end) => join(namespace, end),
            End::Open => end_of_prefix(namespace).unwrap_or_else(zero),
        };
        let start = join(namespace, &self.start);
        // An empty start key is replaced with a zero byte only in ranges. The server refuses a request for a single
        // empty key, as it should.
        let start = if start.is_empty() && self.end != End::One { zero() } else { start };
        (start, end)
    }
}

impl<K: Into<Key>> From<K> for Keys {
    fn from(key: K) -> Keys {
        Keys { start: key.into().into_bytes(), end: End::One }
    }
}

pub(crate) fn join(namespace: &Bytes, key: &Bytes) -> Bytes {
    if namespace.is_empty() { key.clone() } else { [&namespace[..], &key[..]].concat().into() }
}

/// The first key after all keys with `prefix`; `None` if there is none.
fn end_of_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_end_where_their_keys_end() {
        let none = Bytes::new();
        let app = Bytes::from("app/");
        for (keys, plain, in_app) in [
            (Keys::from_key("a"), ("a", "\0"), ("app/a", "app0")),
            (Keys::prefix("a"), ("a", "b"), ("app/a", "app/b")),
            (Keys::all(), ("\0", "\0"), ("app/", "app0")),
            (Keys::prefix(""), ("\0", "\0"), ("app/", "app0")),
            (Keys::range("a".."c"), ("a", "c"), ("app/a", "app/c")),
            (Keys::range("a"..""), ("a", "a"), ("app/a", "app/")),
            (Keys::range("a".."\0"), ("a", "a"), ("app/a", "app/\0")),
            (Keys::range("".."\0"), ("\x01", "\x01"), ("app/", "app/\0")),
            ("a".into(), ("a", ""), ("app/a", "")),
        ] {
            let shown = |(start, end): (Bytes, Bytes)| {
                (String::from_utf8(start.into()).unwrap(), String::from_utf8(end.into()).unwrap())
            };
            assert_eq!(shown(keys.to_wire(&none)), (plain.0.into(), plain.1.into()), "{keys:?}");
            assert_eq!(shown(keys.to_wire(&app)), (in_app.0.into(), in_app.1.into()), "{keys:?}");
        }
        assert_eq!(end_of_prefix(b"a\xff\xff").as_deref(), Some(&b"b"[..]));
        assert_eq!(end_of_prefix(b"\xff"), None);
    }
}
