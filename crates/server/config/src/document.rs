//! Reads YAML and JSON: strictly for Mainstay's own formats, and as leniently as etcd for its configuration file.

use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use serde_saphyr::{DuplicateKeyPolicy, Error, Options};
use usertext::encoding;

/// Aliases may expand to this many values, and to one more for each byte of the file. Otherwise a few lines of YAML could
/// exhaust the memory.
const ALIASED_MAX: usize = 2000;

/// Parses all documents of a file in one of Mainstay's own formats, in any common encoding. Empty ones are left out.
///
/// # Errors
/// Returns the reason and the position. A repeated key is an error.
pub fn read_documents<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>, String> {
    let all: Vec<Option<T>> = parse(bytes, DuplicateKeyPolicy::Error)?;
    Ok(all.into_iter().flatten().collect())
}

/// Like [`read_documents`], for a format with a single document.
///
/// # Errors
/// Also fails if there is a second one.
pub fn read_document(bytes: &[u8]) -> Result<Json, String> {
    let mut all: Vec<Json> = read_documents(bytes)?;
    match all.len() {
        0 | 1 => Ok(all.pop().unwrap_or_default()),
        count => {
            Err(format!("it has {count} documents, separated by `---`: put each into a file of its own"))
        }
    }
}

/// As in etcd, `010` is eight.
pub(crate) fn parse<T: DeserializeOwned>(
    bytes: &[u8],
    repeated: DuplicateKeyPolicy,
) -> Result<Vec<T>, String> {
    let bytes = encoding::to_utf8(bytes);
    let text = std::str::from_utf8(&bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("line {line}: invalid UTF-8: save the file as UTF-8")
    })?;
    let mut options = Options::default();
    options.duplicate_keys = repeated;
    options.legacy_octal_numbers = true;
    options.with_snippet = false;
    options.alias_limits.max_total_replayed_events = ALIASED_MAX + text.len();
    // Many entries may share one anchor.
    options.budget.iter_mut().for_each(|budget| budget.enforce_alias_anchor_ratio = false);
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| match error.without_snippet() {
        Error::DuplicateMappingKey { key, location, .. } => {
            let key = key.as_ref().map_or_else(|| "a key".to_owned(), |key| format!("the key {key:?}"));
            format!("line {}: {key} is repeated: keep one, or join the two", location.line())
        }
        _ => error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_repeated_key_is_refused_at_any_depth() {
        for (text, place) in [
            ("a: 1\nb: 2\na: 3\n", "line 3: the key \"a\""),
            ("a:\n- b: 1\n  b: 1\n", "line 3: the key \"b\""),
            (r#"{"a": 1, "a": 2}"#, "line 1: the key \"a\""),
            ("a: 1\n\"a\": 2\n", "line 2: the key \"a\""),
            ("a: 1\n---\nb: 1\nb: 2\n", "line 4: the key \"b\""),
        ] {
            let why = read_documents::<Json>(text.as_bytes()).unwrap_err();
            assert!(why.starts_with(place), "{text}: {why}");
        }
        let merged = read_document(b"x: &x {a: 1, b: 1}\nz: {<<: *x, a: 2}\n").unwrap();
        assert_eq!(merged["z"], json!({"a": 2, "b": 1}));
    }

    #[test]
    fn thousands_of_entries_share_an_anchor_but_nested_aliases_are_refused() {
        let mut text =
            "- &all {cacert: a, cert: b, key: c, user: d, password-file: e, backup: f}\n".to_owned();
        text.extend((1..2000).map(|n| format!("- {{<<: *all, name: c{n}}}\n")));
        assert_eq!(read_document(text.as_bytes()).unwrap()[1999]["backup"], "f");
        let mut text = "a0: &a0 [x, x]\n".to_owned();
        text.extend((0..14).map(|n| format!("a{m}: &a{m} [*a{n}, *a{n}]\n", m = n + 1)));
        assert!(read_document(text.as_bytes()).is_err());
    }

    #[test]
    fn a_second_document_is_read_or_refused() {
        let two = b"---\na: 1\n---\n# nothing\n---\na: 2\n";
        assert_eq!(read_documents::<Json>(two).unwrap(), [json!({"a": 1}), json!({"a": 2})]);
        assert!(read_document(two).unwrap_err().contains("2 documents"));
        assert!(read_document(b"{\"a\": 1}\n{\"a\": 2}\n").is_err());
        assert_eq!(read_document(b"---\na: 1\n---\n").unwrap(), json!({"a": 1}));
    }
}
