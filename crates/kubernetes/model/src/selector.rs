//! Label selectors and field selectors.

mod syntax;

use golang::quote;
use kube_json::{Value, json};

use crate::{
    catalog::{Resource, Schema},
    object::{at, list, name, namespace, text, texts},
    status::{Result, Status},
};

/// The label selector and the field selector of a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selector {
    labels: Vec<Requirement>,
    fields: Vec<Term>,
}

/// A part of a field selector.
#[derive(Clone, Debug, PartialEq)]
struct Term {
    path: String,
    is_equal: bool,
    value: String,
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
    /// `BadRequest` if a selector is invalid, or names a field that is not selectable for this kind.
    pub fn read(resource: &Resource, labels: Option<&str>, fields: Option<&str>) -> Result<Selector> {
        let labels = syntax::labels(labels.unwrap_or_default()).map_err(Status::bad_request)?;
        let fields = syntax::fields(fields.unwrap_or_default()).map_err(Status::bad_request)?;
        // If a built-in kind declares selectable fields, the list is complete, so `metadata.namespace` is not implied.
        let lists_all = !resource.selectable.is_empty() && matches!(resource.schema, Schema::BuiltIn(_));
        for Term { path, .. } in &fields {
            let known = path == "metadata.name" || (path == "metadata.namespace" && !lists_all);
            if !known && !resource.selectable.contains(path) {
                let is_plain =
                    resource.selectable.is_empty() && matches!(resource.schema, Schema::BuiltIn(_));
                return Err(Status::bad_request(if is_plain {
                    format!(
                        "{} is not a known field selector: only \"metadata.name\", \"metadata.namespace\"",
                        quote(path)
                    )
                } else {
                    format!("field label not supported: {path}")
                }));
            }
        }
        Ok(Selector { labels, fields })
    }

    /// Whether a string is a syntactically valid label selector.
    pub fn is_of_labels(text: &str) -> bool {
        syntax::labels(text).is_ok()
    }

    /// Whether a string is a syntactically valid field selector.
    pub fn is_of_fields(text: &str) -> bool {
        syntax::fields(text).is_ok()
    }

    /// Converts a `LabelSelector` object. `None` if it is invalid.
    pub fn of_object(selector: &Value) -> Option<Selector> {
        let labels = at(selector, "matchLabels").and_then(Value::as_object).into_iter().flatten();
        let mut requirements: Vec<Requirement> = labels
            .map(|(key, value)| Requirement {
                key: key.to_string(),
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

    pub fn has_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    /// The paths of the fields that the selector reads.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|term| term.path.as_str())
    }

    /// The value that a field must have, if there is one.
    pub fn required(&self, path: &str) -> Option<&str> {
        self.fields.iter().find(|term| term.is_equal && term.path == path).map(|term| term.value.as_str())
    }

    /// Adds the requirement that the field at `path` equals `value`.
    pub fn and_field(mut self, path: &str, value: &str) -> Selector {
        self.fields.push(Term { path: path.to_owned(), is_equal: true, value: value.to_owned() });
        self
    }

    pub fn matches_labels<'a>(&self, label: &dyn Fn(&str) -> Option<&'a str>) -> bool {
        self.labels.iter().all(|requirement| requirement.fits(label(&requirement.key)))
    }

    /// `values` has the value of each of [`Selector::paths`].
    pub fn matches_fields<'a>(&self, values: impl Iterator<Item = &'a [u8]>) -> bool {
        self.fields.iter().zip(values).all(|(term, value)| (value == term.value.as_bytes()) == term.is_equal)
    }

    pub fn fits(&self, object: &Value) -> bool {
        let labels = at(object, "metadata.labels");
        self.matches_labels(&|key| labels?.get(key)?.as_str())
            && self.fields.iter().all(|term| (field(object, &term.path) == term.value) == term.is_equal)
    }
}

/// The possible paths of a selectable field. A few fields have a name that differs from their path.
pub fn paths_of(field: &str) -> impl Iterator<Item = &str> {
    let (first, second) = match field {
        "spec.host" => ("spec.nodeName", None),
        "source" => ("source.component", Some("reportingComponent")),
        "status.successful" => ("status.succeeded", None),
        path => (path, None),
    };
    std::iter::once(first).chain(second)
}

/// Converts the `matchExpressions` of a `LabelSelector` to the syntax of `labelSelector`.
pub fn expressions(selector: &Value) -> impl Iterator<Item = String> {
    list(selector, "matchExpressions").iter().map(|term| {
        let key = text(term, "key");
        let values = texts(term, "values").join(",");
        match text(term, "operator") {
            "In" => format!("{key} in ({values})"),
            "NotIn" => format!("{key} notin ({values})"),
            "DoesNotExist" => format!("!{key}"),
            _ => key.to_owned(),
        }
    })
}

impl Requirement {
    fn fits(&self, value: Option<&str>) -> bool {
        let is_in =
            |values: &[String]| value.is_some_and(|value| values.iter().any(|wanted| wanted == value));
        let number = || value.and_then(|value| value.parse::<i64>().ok());
        match &self.test {
            Test::Exists => value.is_some(),
            Test::Absent => value.is_none(),
            Test::In(values) => is_in(values),
            Test::NotIn(values) => !is_in(values),
            Test::Greater(min) => number().is_some_and(|number| number > *min),
            Test::Less(max) => number().is_some_and(|number| number < *max),
        }
    }
}

/// The value of a field as text.
pub fn field(object: &Value, path: &str) -> String {
    let value = match path {
        "metadata.name" => return name(object).to_owned(),
        "metadata.namespace" => return namespace(object).to_owned(),
        path => paths_of(path).find_map(|path| at(object, path)),
    };
    match (value, path) {
        (Some(Value::String(text)), _) => text.to_string(),
        (Some(value), _) => value.to_string(),
        (None, "spec.unschedulable" | "spec.hostNetwork") => "false".to_owned(),
        (None, "status.replicas" | "status.successful") => "0".to_owned(),
        (None, _) => String::new(),
    }
}

/// The single value that a field selector requires for a field, if there is one.
pub fn only_value(text: &str, field: &str) -> Option<String> {
    Selector { labels: Vec::new(), fields: syntax::fields(text).ok()? }.required(field).map(str::to_owned)
}

/// The requirements of a field selector, in the form that an access review uses. An invalid selector has none.
pub fn field_requirements(text: &str) -> Vec<Value> {
    let mut terms = syntax::fields(text).unwrap_or_default();
    terms.sort_by_cached_key(|term| {
        format!("{}{}{}", term.path, if term.is_equal { "=" } else { "!=" }, term.value)
    });
    let operator = |term: &Term| if term.is_equal { "In" } else { "NotIn" };
    terms
        .iter()
        .map(|term| json!({"key": term.path, "operator": operator(term), "values": [term.value]}))
        .collect()
}

/// Like `field_requirements`, for a label selector. Numeric comparisons cannot be expressed in that form, and are left
/// out.
pub fn label_requirements(text: &str) -> Vec<Value> {
    let mut requirements = syntax::labels(text).unwrap_or_default();
    requirements.sort_by(|one, other| one.key.cmp(&other.key));
    let shown = |Requirement { key, test }| match test {
        Test::Exists => Some(json!({"key": key, "operator": "Exists", "values": []})),
        Test::Absent => Some(json!({"key": key, "operator": "DoesNotExist", "values": []})),
        Test::In(values) => Some(json!({"key": key, "operator": "In", "values": values})),
        Test::NotIn(values) => Some(json!({"key": key, "operator": "NotIn", "values": values})),
        Test::Greater(_) | Test::Less(_) => None,
    };
    requirements.into_iter().filter_map(shown).collect()
}

#[cfg(test)]
mod tests {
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
            ("x/y in (,a),x/y=,in!=in", "=,metadata.name!=a\\,b", true),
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
            ("a=b,", ""),
            ("a=-b", ""),
            ("-a", ""),
            ("!a=b", ""),
            ("a in (b c)", ""),
            ("", "metadata.name=a=b"),
            ("", "metadata.name=a\\b"),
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
