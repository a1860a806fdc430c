//! The layout of keys: `ROOT/PATH/NAME` or `ROOT/PATH/NAMESPACE/NAME`, as kube-apiserver writes them.

use std::hash::{DefaultHasher, Hasher};

/// A hash that stands in for a name, in places where a collision costs only time.
pub(crate) fn hash(name: impl AsRef<[u8]>) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_ref());
    hasher.finish()
}

/// The part of a key that all objects of its resource share, with the trailing slash. `root` is the length of `ROOT/`.
///
/// A resource's path has two segments if the first is an API group or `services`, and one segment otherwise. So the
/// resource can be determined from the key alone.
pub(crate) fn resource_prefix(root: usize, key: &[u8]) -> &[u8] {
    let root = root.min(key.len());
    let word_end = |start: usize| key[start..].iter().position(|byte| *byte == b'/').map(|at| start + at + 1);
    let Some(first) = word_end(root) else { return &key[..root] };
    let word = &key[root..first];
    let has_two = word.contains(&b'.') || word == b"services/";
    &key[..if has_two { word_end(first).unwrap_or(first) } else { first }]
}

/// Splits what follows the prefix of a resource into namespace and name. The namespace can be empty.
pub(crate) fn split(rest: &[u8]) -> (&[u8], &[u8]) {
    match rest.iter().position(|byte| *byte == b'/') {
        Some(at) => (&rest[..at], &rest[at + 1..]),
        None => (&[], rest),
    }
}

/// The first key after all keys with a prefix. The prefix ends with a slash.
pub(crate) fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    if let Some(last) = end.last_mut() {
        *last = last.saturating_add(1);
    }
    end
}

#[cfg(test)]
mod tests {
    use kube_model::catalog::Catalog;

    use super::*;

    #[test]
    fn keys_name_their_resource() {
        let prefix = |key: &str| String::from_utf8(resource_prefix(3, key.as_bytes()).to_vec()).unwrap();
        for (key, expected) in [
            ("/r/pods/a.b/c", "/r/pods/"),
            ("/r/pods/", "/r/pods/"),
            ("/r/services/specs/a/b", "/r/services/specs/"),
            ("/r/example.com/tabs/a", "/r/example.com/tabs/"),
            ("/r/example.com/loose", "/r/example.com/"),
            ("/r/health", "/r/"),
            ("/", "/"),
        ] {
            assert_eq!(prefix(key), expected, "{key}");
        }
        for resource in Catalog::built_in().preferred() {
            let own = format!("/r/{}/", resource.storage.path);
            assert_eq!(prefix(&format!("{own}a/b")), own);
        }
    }
}
