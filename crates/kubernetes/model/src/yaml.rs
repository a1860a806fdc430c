//! YAML: server-side apply bodies, configuration files, and handwritten requests.

mod scalars;
mod tree;

use kube_json::Value;

pub(crate) use self::tree::{COPIED_MAX, events};
use crate::{json::Read, object::check_paths_at};

/// Parses the first document of a configuration file, in which no key may occur twice.
///
/// # Errors
/// The line and the reason.
pub fn read(bytes: &[u8]) -> Result<Value, String> {
    let read = parse(bytes, false)?;
    match read.duplicates.into_iter().next() {
        Some(duplicate) => Err(format!("yaml: {duplicate}")),
        None if read.value.is_null() => Err("the document is empty".to_owned()),
        None => Ok(read.value),
    }
}

/// Parses the first document of a request. An empty document is null. Among duplicate keys, the last wins.
///
/// # Errors
/// The line and the reason.
pub fn read_body(bytes: &[u8]) -> Result<Read, String> {
    parse(bytes, true)
}

fn parse(bytes: &[u8], reports_merged: bool) -> Result<Read, String> {
    let text = std::str::from_utf8(bytes).map_err(|error| format!("yaml: invalid UTF-8: {error}"))?;
    let read = tree::build(text.trim_start_matches('\u{feff}'), reports_merged)?;
    check_paths_at(0, &read.value).map(|()| read)
}

/// Writes a value in block style.
pub fn write(value: &Value) -> String {
    let value = serde_json::to_value(value).expect("both trees hold the same values");
    golang::yaml::write(&value, golang::yaml::Style::Kubernetes)
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn round_trip() {
        let value = json!({
            "a": {"b": [1, {"c": "yes", "d": []}, ["x", "y: z"]], "e": {}}, "f": "line\nline", "n": null, "g/h": "0x1", "i": 1.5,
            "j": {("k".repeat(2000)): {"l": ["\u{7f}\u{85}\u{2028}"]}},
        });
        let text = write(&value);
        assert_eq!(read(text.as_bytes()).unwrap(), value, "{text}");
        assert!(text.starts_with("a:\n  b:\n  - 1\n"), "{text}");
    }

    #[test]
    fn scalars_are_those_of_yaml_1_1() {
        let text = "{a: [yes, No, ~, 010, 09, 0x1F, 1_0, 1e1, -.5, 1:30, 2020-01-01, '1', !!str 1, !!binary YQ==], 1: a, y: b,}";
        let list = json!([true, false, null, 8, 9, 31, 10, 10, -0.5, "1:30", "2020-01-01", "1", "1", "a"]);
        assert_eq!(read(text.as_bytes()).unwrap(), json!({"a": list, "1": "a", "true": "b"}));
        assert!(
            ["a: .inf", "~: a", "[a]: b", "a: !!int x"].iter().all(|text| read(text.as_bytes()).is_err())
        );
    }

    #[test]
    fn duplicate_keys_are_reported_in_requests_and_refused_in_files() {
        let text = b"x: &x {a: 1, b: 1}\nz: {<<: *x, a: 2}\nx: 3\n---\n[";
        let body = read_body(text).unwrap();
        assert_eq!(body.value, json!({"x": 3, "z": {"a": 2, "b": 1}}));
        assert_eq!(
            body.duplicates,
            ["line 2: key \"a\" already set in map", "line 3: key \"x\" already set in map"]
        );
        assert_eq!(read(text).unwrap_err(), "yaml: line 3: key \"x\" already set in map");
    }

    #[test]
    fn nested_aliases_are_bounded() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for at in 1..9 {
            let before = format!("*a{}", at - 1);
            text.push_str(&format!("a{at}: &a{at} [{}]\n", vec![before; 10].join(", ")));
        }
        assert!(read(text.as_bytes()).is_err());
        let entries: Vec<String> = (0..3000).map(|key| format!("{key}: 0")).collect();
        let merges =
            |times: usize| format!("{}{{{}}}{}", "{<<: ".repeat(times), entries.join(","), "}".repeat(times));
        assert!(read(merges(2).as_bytes()).is_ok() && read(merges(100).as_bytes()).is_err());
        assert!(read(b"").is_err() && read(b"a: [").is_err() && read(b"\xff").is_err());
    }

    #[test]
    fn aliases_cannot_make_a_value_huge_or_deep() {
        let repeated =
            |times: usize| format!("a: &a {}\nb: [{}]", "x".repeat(1 << 16), vec!["*a"; times].join(", "));
        assert!(read(repeated(100).as_bytes()).is_ok() && read(repeated(200).as_bytes()).is_err());
        let line =
            |index: usize| format!("a{}: &a{0} {}*a{index}{}\n", index + 1, "[".repeat(100), "]".repeat(100));
        let chain = |links: usize| format!("a0: &a0 1\n{}", (0..links).map(line).collect::<String>());
        assert!(read(chain(9).as_bytes()).is_ok());
        assert!(read(chain(10).as_bytes()).unwrap_err().contains("nested too deeply"));
    }
}
