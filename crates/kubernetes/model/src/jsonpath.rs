//! The JSON paths in definitions of custom resources, such as
//! `.status.conditions[?(@.type=="Ready")].status`.

mod syntax;

use serde_json::Value;

pub use self::syntax::check;

#[derive(Debug, PartialEq)]
enum Step {
    Field(String),
    Index(i64),
    All,
    /// Selects elements by a field and its value.
    Where(String, Value),
}

/// The value at a path. `None` if there is no value, or if the path is not supported.
pub fn find<'a>(object: &'a Value, path: &str) -> Option<&'a Value> {
    let mut found = vec![object];
    for step in parse(path)? {
        found = found.into_iter().flat_map(|value| take(value, &step)).collect();
    }
    found.into_iter().next()
}

/// Whether the path is supported.
pub fn is_path(path: &str) -> bool {
    parse(path).is_some()
}

fn take<'a>(value: &'a Value, step: &Step) -> Vec<&'a Value> {
    match (step, value) {
        (Step::Field(name), value) => value.get(name).into_iter().collect(),
        (Step::Index(at), Value::Array(list)) => {
            let at = if *at < 0 { list.len() as i64 + at } else { *at };
            usize::try_from(at).ok().and_then(|at| list.get(at)).into_iter().collect()
        }
        (Step::All, Value::Array(list)) => list.iter().collect(),
        (Step::All, Value::Object(map)) => map.values().collect(),
        (Step::Where(name, wanted), Value::Array(list)) => list
            .iter()
            .filter(|value| name.split('.').try_fold(*value, |value, part| value.get(part)) == Some(wanted))
            .collect(),
        _ => Vec::new(),
    }
}

fn parse(path: &str) -> Option<Vec<Step>> {
    let mut rest = path.trim().trim_start_matches('{').trim_end_matches('}').trim_start_matches('$');
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if let Some(inner) = rest.strip_prefix('[') {
            let end = closing(inner)?;
            steps.push(bracket(inner[..end].trim())?);
            rest = &inner[end + 1..];
            continue;
        }
        rest = rest.strip_prefix('.').or_else(|| steps.is_empty().then_some(rest))?;
        // A dot inside a name is written as `\.`.
        let mut name = String::new();
        let mut escaped = false;
        let mut end = rest.len();
        for (at, letter) in rest.char_indices() {
            match letter {
                '\\' if !escaped => escaped = true,
                '.' | '[' if !escaped => {
                    end = at;
                    break;
                }
                letter => {
                    name.push(letter);
                    escaped = false;
                }
            }
        }
        if !name.is_empty() {
            steps.push(if name == "*" { Step::All } else { Step::Field(name) });
        }
        if end == 0 && !rest.starts_with('[') {
            return None;
        }
        rest = &rest[end..];
    }
    Some(steps)
}

/// The position of the closing bracket. Brackets in quotes are ignored.
fn closing(text: &str) -> Option<usize> {
    let mut quote = None;
    text.char_indices().find_map(|(at, letter)| {
        match (quote, letter) {
            (None, ']') => return Some(at),
            (None, '\'' | '"') => quote = Some(letter),
            (Some(open), letter) if open == letter => quote = None,
            _ => {}
        }
        None
    })
}

fn bracket(text: &str) -> Option<Step> {
    if text == "*" {
        return Some(Step::All);
    }
    if let Some(condition) = text.strip_prefix("?(").and_then(|rest| rest.strip_suffix(')')) {
        let (name, value) = condition.split_once("==")?;
        let name = name.trim().strip_prefix("@.")?.to_owned();
        return Some(Step::Where(
            name,
            unquoted(value.trim())
                .map_or_else(|| serde_json::from_str(value.trim()).ok(), |text| Some(text.into()))?,
        ));
    }
    unquoted(text).map(Step::Field).or_else(|| text.parse().ok().map(Step::Index))
}

fn unquoted(text: &str) -> Option<String> {
    ['\'', '"'].into_iter().find_map(|quote| Some(text.strip_prefix(quote)?.strip_suffix(quote)?.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths() {
        let object = json!({"spec": {"a": 1, "list": [{"n": "x"}, {"n": "y"}]}, "metadata": {"labels": {"a.b/c": "l"}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "False"}]}});
        for (path, expected) in [
            (".spec.a", Some(json!(1))),
            ("spec.a", Some(json!(1))),
            (".spec.list[1].n", Some(json!("y"))),
            (".spec.list[-1].n", Some(json!("y"))),
            (".spec.list[*].n", Some(json!("x"))),
            (".status.conditions[?(@.type==\"Other\")].status", Some(json!("False"))),
            (".status.conditions[?(@.type=='Ready')].status", Some(json!("True"))),
            (".metadata.labels['a.b/c']", Some(json!("l"))),
            (".metadata.labels.a\\.b/c", Some(json!("l"))),
            (".spec.none.deeper", None),
        ] {
            assert_eq!(find(&object, path), expected.as_ref(), "{path}");
        }
        assert!(!is_path(".a[") && !is_path(".a[?(x)]") && !is_path("..a"));
    }
}
