//! Validates names, labels and other metadata, with the error messages of Kubernetes.

use serde_json::Value;

use crate::{
    catalog::Resource,
    object::{at, list, name, text},
    rules::NameForm,
    status::Cause,
};

const LABEL_MAX: usize = 63;
const SUBDOMAIN_MAX: usize = 253;
const ANNOTATIONS_MAX: usize = 256 << 10;

const SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const DNS1035: &str = "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";
const NAME_PART: &str = "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
const LABEL_VALUE: &str = "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";

fn is_label(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !text.is_empty() && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

fn is_subdomain(text: &str) -> bool {
    text.split('.').all(is_label)
}

fn is_value(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let edge = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    text.bytes().all(inner) && edge(text.bytes().next()) && edge(text.bytes().next_back())
}

/// Why a text is not a valid name; `None` if it is.
pub fn problem(form: NameForm, text: &str) -> Option<String> {
    let too_long = |most| format!("must be no more than {most} characters");
    match form {
        NameForm::Subdomain if text.len() > SUBDOMAIN_MAX => Some(too_long(SUBDOMAIN_MAX)),
        NameForm::Label | NameForm::Dns1035 if text.len() > LABEL_MAX => Some(too_long(LABEL_MAX)),
        NameForm::Subdomain => (!is_subdomain(text)).then(|| SUBDOMAIN.to_owned()),
        NameForm::Label => (!is_label(text)).then(|| LABEL.to_owned()),
        NameForm::Dns1035 => {
            let fits = is_label(text) && text.starts_with(|c: char| c.is_ascii_lowercase());
            (!fits).then(|| DNS1035.to_owned())
        }
        NameForm::Path => match text {
            "." | ".." => Some(format!("may not be '{text}'")),
            _ => ['/', '%']
                .into_iter()
                .find(|sign| text.contains(*sign))
                .map(|sign| format!("may not contain '{sign}'")),
        },
    }
}

/// Why a text is not a valid label value; `None` if it is.
pub fn label_value(text: &str) -> Option<String> {
    match text.len() {
        0 => None,
        length if length > LABEL_MAX => Some(format!("must be no more than {LABEL_MAX} characters")),
        _ => (!is_value(text)).then(|| LABEL_VALUE.to_owned()),
    }
}

/// Why a text is not a valid key of a label or annotation; `None` if it is. Such a key can have a prefix, as
/// in `example.com/name`.
pub fn qualified(text: &str) -> Option<String> {
    let (prefix, name) = text.split_once('/').map_or((None, text), |(prefix, name)| (Some(prefix), name));
    match prefix {
        Some("") => return Some("prefix part must be non-empty".to_owned()),
        Some(prefix) if prefix.len() > SUBDOMAIN_MAX => {
            return Some(format!("prefix part must be no more than {SUBDOMAIN_MAX} characters"));
        }
        Some(prefix) if !is_subdomain(prefix) => return Some(format!("prefix part {SUBDOMAIN}")),
        _ => {}
    }
    match name {
        "" => Some("name part must be non-empty".to_owned()),
        name if name.len() > LABEL_MAX => {
            Some(format!("name part must be no more than {LABEL_MAX} characters"))
        }
        name => (!is_value(name)).then(|| NAME_PART.to_owned()),
    }
}

/// Validates the metadata of an object.
pub fn check(resource: &Resource, object: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    match name(object) {
        "" => causes.push(Cause::required("metadata.name", "name or generateName is required")),
        name => {
            if let Some(why) = problem(resource.rules.name, name) {
                causes.push(Cause::invalid("metadata.name", &name.into(), &why));
            }
        }
    }
    let entries = |path: &str| at(object, path).and_then(Value::as_object).into_iter().flatten();
    for (key, value) in entries("metadata.labels") {
        if let Some(why) = qualified(key) {
            causes.push(Cause::invalid("metadata.labels", &key.as_str().into(), &why));
        }
        if let Some(why) = label_value(value.as_str().unwrap_or_default()) {
            causes.push(Cause::invalid("metadata.labels", value, &why));
        }
    }
    let mut size = 0;
    for (key, value) in entries("metadata.annotations") {
        if let Some(why) = qualified(&key.to_ascii_lowercase()) {
            causes.push(Cause::invalid("metadata.annotations", &key.as_str().into(), &why));
        }
        size += key.len() + value.as_str().unwrap_or_default().len();
    }
    if size > ANNOTATIONS_MAX {
        causes.push(Cause::too_long("metadata.annotations", ANNOTATIONS_MAX));
    }
    owners(object, &mut causes);
    for (at, finalizer) in list(object, "metadata.finalizers").iter().enumerate() {
        if let Some(why) = qualified(finalizer.as_str().unwrap_or_default()) {
            causes.push(Cause::invalid(format!("metadata.finalizers[{at}]"), finalizer, &why));
        }
    }
    causes
}

fn owners(object: &Value, causes: &mut Vec<Cause>) {
    let mut controllers = 0;
    for (at, owner) in list(object, "metadata.ownerReferences").iter().enumerate() {
        for part in ["apiVersion", "kind", "name", "uid"] {
            if text(owner, part).is_empty() {
                let why =
                    if part == "apiVersion" { "version must not be empty" } else { "must not be empty" };
                causes.push(Cause::invalid(
                    format!("metadata.ownerReferences[{at}].{part}"),
                    &"".into(),
                    why,
                ));
            }
        }
        controllers += usize::from(owner["controller"] == Value::Bool(true));
    }
    if controllers > 1 {
        let why = "Only one reference can have Controller set to true.";
        causes.push(Cause::invalid("metadata.ownerReferences", &Value::from(controllers), why));
    }
}

/// Checks that an update does not change immutable metadata.
pub fn check_update(object: &Value, old: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    for part in ["name", "namespace", "uid"] {
        let path = format!("metadata.{part}");
        if text(object, &path) != text(old, &path) {
            causes.push(Cause::invalid(path.clone(), &text(object, &path).into(), "field is immutable"));
        }
    }
    let finalizers = |object| list(object, "metadata.finalizers").to_vec();
    if crate::object::is_deleting(old) {
        let old = finalizers(old);
        let new: Vec<Value> = finalizers(object).into_iter().filter(|name| !old.contains(name)).collect();
        if !new.is_empty() {
            let texts: Vec<String> = new.iter().map(Value::to_string).collect();
            let why = format!(
                "no new finalizers can be added if the object is being deleted, found new finalizers []string{{{}}}",
                texts.join(", ")
            );
            causes.push(Cause::forbidden("metadata.finalizers", &why));
        }
    }
    causes
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::catalog::Catalog;

    #[test]
    fn names_are_checked() {
        for (form, text, fits) in [
            (NameForm::Subdomain, "a.b-c", true),
            (NameForm::Subdomain, "A", false),
            (NameForm::Subdomain, "a..b", false),
            (NameForm::Label, "a.b", false),
            (NameForm::Label, "1a", true),
            (NameForm::Dns1035, "1a", false),
            (NameForm::Path, "system:node", true),
            (NameForm::Path, "a/b", false),
            (NameForm::Path, "..", false),
        ] {
            assert_eq!(problem(form, text).is_none(), fits, "{text}");
        }
        assert!(problem(NameForm::Subdomain, &"a".repeat(254)).is_some());
        assert!(qualified(&format!("{}/b", "a".repeat(254))).is_some() && qualified("a/b").is_none());
    }

    #[test]
    fn metadata() {
        let catalog = Catalog::built_in();
        let pods = catalog.resource("", "v1", "pods").unwrap();
        let good = json!({"metadata": {"name": "a", "labels": {"app.kubernetes.io/name": "Web_1", "e": ""}, "finalizers": ["a.b/c"],
            "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"}]}});
        assert!(check(pods, &good).is_empty());
        let bad = json!({"metadata": {"labels": {"/x": "a b"}, "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "p"}]}});
        let fields: Vec<String> = check(pods, &bad).into_iter().map(|cause| cause.field).collect();
        assert_eq!(
            fields,
            ["metadata.name", "metadata.labels", "metadata.labels", "metadata.ownerReferences[0].uid"]
        );
        let mut other = good.clone();
        other["metadata"]["name"] = "b".into();
        assert_eq!(check_update(&other, &good).len(), 1);
    }
}
