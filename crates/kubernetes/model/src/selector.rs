//! Label selectors and field selectors.

use serde_json::Value;

use crate::{
    catalog::{Resource, Schema},
    object::{at, list, name, namespace, text, texts},
    status::{Result, Status},
};

/// Maximum length of a selector, in bytes.
const LENGTH_MAX: usize = 64 << 10;

/// The label selector and the field selector of a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selector {
    labels: Vec<Requirement>,
    fields: Vec<(String, bool, String)>,
}

#[derive(Clone, Debug, PartialEq)]
struct Requirement {
    key: String,
    test: Test,
}

#[derive(Clone, Debug, PartialEq)]
enum Test {
    Exists,
    Absent,
    In(Vec<String>),
    NotIn(Vec<String>),
    Greater(i64),
    Less(i64),
}

impl Selector {
    /// # Errors
    /// `BadRequest` if a selector is invalid, or if the kind cannot be selected by a field.
    pub fn read(resource: &Resource, labels: Option<&str>, fields: Option<&str>) -> Result<Selector> {
        let labels = parse_labels(labels.unwrap_or_default())
            .map_err(|why| Status::bad_request(format!("unable to parse requirement: {why}")))?;
        let fields = parse_fields(fields.unwrap_or_default())?;
        for (path, ..) in &fields {
            let known = matches!(path.as_str(), "metadata.name" | "metadata.namespace");
            if !known && !resource.selectable.contains(path) {
                let is_plain =
                    resource.selectable.is_empty() && matches!(resource.schema, Schema::BuiltIn(_));
                return Err(Status::bad_request(match is_plain {
                    true => format!(
                        "{path:?} is not a known field selector: only \"metadata.name\", \"metadata.namespace\""
                    ),
                    false => format!("field label not supported: {path}"),
                }));
            }
        }
        Ok(Selector { labels, fields })
    }

    /// Converts a `LabelSelector` object. `None` if it is invalid.
    pub fn of_object(selector: &Value) -> Option<Selector> {
        let labels = at(selector, "matchLabels").and_then(Value::as_object).into_iter().flatten();
        let mut requirements: Vec<Requirement> = labels
            .map(|(key, value)| Requirement {
                key: key.clone(),
                test: Test::In(vec![value.as_str().unwrap_or_default().to_owned()]),
            })
            .collect();
        for term in list(selector, "matchExpressions") {
            let test = match text(term, "operator") {
                "In" => Test::In(texts(term, "values")),
                "NotIn" => Test::NotIn(texts(term, "values")),
                "Exists" => Test::Exists,
                "DoesNotExist" => Test::Absent,
                _ => return None,
            };
            requirements.push(Requirement { key: text(term, "key").to_owned(), test });
        }
        Some(Selector { labels: requirements, fields: Vec::new() })
    }

    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.fields.is_empty()
    }

    /// The top-level fields that the selector needs. Empty if it may need all of them.
    pub fn parts(&self) -> Vec<&str> {
        let parts = self.fields.iter().map(|(path, ..)| path.split('.').next().unwrap_or_default());
        let parts: Vec<&str> = parts.chain(["metadata"]).collect();
        // The source of an event can be in one of two fields.
        if parts.contains(&"source") { Vec::new() } else { parts }
    }

    pub fn fits(&self, object: &Value) -> bool {
        let labels = at(object, "metadata.labels");
        self.labels.iter().all(|requirement| requirement.fits(labels))
            && self.fields.iter().all(|(path, equal, wanted)| (field(object, path) == *wanted) == *equal)
    }
}

/// Converts the `matchExpressions` of a `LabelSelector` to the syntax of `labelSelector`.
pub fn expressions(selector: &Value) -> impl Iterator<Item = String> {
    list(selector, "matchExpressions").iter().map(|term| {
        let (key, values) = (text(term, "key"), texts(term, "values").join(","));
        match text(term, "operator") {
            "In" => format!("{key} in ({values})"),
            "NotIn" => format!("{key} notin ({values})"),
            "DoesNotExist" => format!("!{key}"),
            _ => key.to_owned(),
        }
    })
}

impl Requirement {
    fn fits(&self, labels: Option<&Value>) -> bool {
        let value = labels.and_then(|labels| labels.get(&self.key)).and_then(Value::as_str);
        let is_in =
            |values: &[String]| value.is_some_and(|value| values.iter().any(|wanted| wanted == value));
        let number = || value.and_then(|value| value.parse::<i64>().ok());
        match &self.test {
            Test::Exists => value.is_some(),
            Test::Absent => value.is_none(),
            Test::In(values) => is_in(values),
            Test::NotIn(values) => !is_in(values),
            Test::Greater(least) => number().is_some_and(|number| number > *least),
            Test::Less(most) => number().is_some_and(|number| number < *most),
        }
    }
}

/// The value of a field as text. A few selectable fields have a name that differs from their path.
fn field(object: &Value, path: &str) -> String {
    let value = match path {
        "metadata.name" => return name(object).to_owned(),
        "metadata.namespace" => return namespace(object).to_owned(),
        "spec.host" => at(object, "spec.nodeName"),
        "source" => at(object, "source.component").or_else(|| at(object, "reportingComponent")),
        "status.successful" => at(object, "status.succeeded"),
        path => at(object, path),
    };
    match (value, path) {
        (Some(Value::String(text)), _) => text.clone(),
        (Some(value), _) => value.to_string(),
        (None, "spec.unschedulable" | "spec.hostNetwork") => "false".to_owned(),
        (None, "status.replicas" | "status.successful") => "0".to_owned(),
        (None, _) => String::new(),
    }
}

fn parse_fields(text: &str) -> Result<Vec<(String, bool, String)>> {
    let terms = text.split(',').map(str::trim).filter(|term| !term.is_empty());
    let term = |term: &str| {
        let (path, equal, value) = if let Some((path, value)) = term.split_once("!=") {
            (path, false, value)
        } else if let Some((path, value)) = term.split_once("==").or_else(|| term.split_once('=')) {
            (path, true, value)
        } else {
            return Err(Status::bad_request(format!(
                "invalid selector: '{text}'; can't understand '{term}'"
            )));
        };
        Ok((path.trim().to_owned(), equal, value.trim().to_owned()))
    };
    terms.map(term).collect()
}

/// The only name that a field selector matches, if it selects by name.
pub fn only_name(text: &str) -> Option<String> {
    let mut fields = parse_fields(text).ok()?.into_iter();
    fields.find(|(path, equal, _)| path == "metadata.name" && *equal).map(|(_, _, name)| name)
}

fn parse_labels(text: &str) -> std::result::Result<Vec<Requirement>, String> {
    if text.len() > LENGTH_MAX {
        return Err(format!("a selector has at most {LENGTH_MAX} bytes"));
    }
    let mut rest = text.trim();
    let mut requirements = Vec::new();
    while !rest.is_empty() {
        // Commas inside parentheses do not end a term.
        let mut depth = 0;
        let end = rest.find(|letter| {
            match letter {
                '(' => depth += 1,
                ')' => depth -= 1,
                _ => {}
            }
            letter == ',' && depth == 0
        });
        let (term, behind) = end.map_or((rest, ""), |end| (&rest[..end], &rest[end + 1..]));
        requirements.push(parse_label(term.trim())?);
        rest = behind.trim();
    }
    Ok(requirements)
}

fn parse_label(term: &str) -> std::result::Result<Requirement, String> {
    let requirement = |key: &str, test: Test| {
        let key = key.trim().to_owned();
        let is_key = !key.is_empty()
            && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte));
        if is_key {
            Ok(Requirement { key, test })
        } else {
            Err(format!("{term:?} does not begin with a label's name"))
        }
    };
    if let Some(key) = term.strip_prefix('!') {
        return requirement(key, Test::Absent);
    }
    if let Some((head, values)) = term.strip_suffix(')').and_then(|term| term.split_once('(')) {
        let values = values.split(',').map(|value| value.trim().to_owned()).collect();
        let (key, operator) = head
            .trim()
            .rsplit_once(char::is_whitespace)
            .ok_or_else(|| format!("{term:?} has no operator"))?;
        return match operator {
            "in" => requirement(key, Test::In(values)),
            "notin" => requirement(key, Test::NotIn(values)),
            other => Err(format!("{other:?} is no operator: in, notin, =, ==, !=, gt, lt")),
        };
    }
    let one = |value: &str| vec![value.trim().to_owned()];
    if let Some((key, value)) = term.split_once("!=") {
        return requirement(key, Test::NotIn(one(value)));
    }
    if let Some((key, value)) = term.split_once("==").or_else(|| term.split_once('=')) {
        return requirement(key, Test::In(one(value)));
    }
    for (sign, test) in [('>', Test::Greater as fn(i64) -> Test), ('<', Test::Less)] {
        if let Some((key, value)) = term.split_once(sign) {
            let number = value.trim().parse().map_err(|_| format!("{value:?} is no number"))?;
            return requirement(key, test(number));
        }
    }
    requirement(term, Test::Exists)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::catalog::Catalog;

    #[test]
    fn selectors() {
        let catalog = Catalog::built_in();
        let pods = catalog.resource("", "v1", "pods").unwrap();
        let pod = json!({"metadata": {"name": "a", "namespace": "n", "labels": {"app": "web", "tier": "1", "x/y": ""}},
            "spec": {"nodeName": "m"}, "status": {"phase": "Running"}});
        let fits = |labels: &str, fields: &str| {
            Selector::read(pods, Some(labels), Some(fields)).map(|selector| selector.fits(&pod))
        };
        for (labels, fields, expected) in [
            ("", "", true),
            ("app=web", "", true),
            ("app==web,tier in (1, 2)", "", true),
            ("app!=web", "", false),
            ("other!=x", "", true),
            ("app notin (web,db)", "", false),
            ("!other,x/y", "", true),
            ("tier>0,tier<2", "", true),
            ("", "metadata.name=a,spec.nodeName=m", true),
            ("", "status.phase!=Running", false),
            ("", "spec.hostNetwork=false", true),
        ] {
            assert_eq!(fits(labels, fields).unwrap(), expected, "{labels} {fields}");
        }
        for (labels, fields) in [
            ("a b", ""),
            ("=x", ""),
            ("a in x", ""),
            ("a near (x)", ""),
            ("a>b", ""),
            ("", "spec.none=1"),
            ("", "word"),
        ] {
            assert_eq!(fits(labels, fields).unwrap_err().code, 400, "{labels} {fields}");
        }
    }
}
