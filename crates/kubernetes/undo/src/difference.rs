//! The fields in which two versions of an object differ, and who has set them. `history` and the plan of an undo show these.

use std::{collections::BTreeSet, fmt};

use kube_json::{Value, json};
use kube_model::object::{list, text};

/// The API server changes these with every write.
const BOOKKEEPING: [&str; 3] = ["metadata.resourceVersion", "metadata.generation", "metadata.managedFields"];
/// `kubectl apply` keeps a copy of the object here.
pub(crate) const LAST_APPLIED: &str = "metadata.annotations.kubectl.kubernetes.io/last-applied-configuration";
/// A longer string is not shown.
const SHOWN_BYTES_MAX: usize = 60;

/// A field that differs.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Such as `spec.template.spec.containers[web].image`.
    pub path: String,
    /// Null if the field was absent. `None` for a secret, a long text, a list or a map.
    pub before: Option<Value>,
    /// Like `before`.
    pub after: Option<Value>,
    /// The field managers that own the later value. Kubernetes does not record who has removed a field.
    pub managers: BTreeSet<String>,
}

/// A field manager, and its part of `fieldsV1` for the value that is being compared.
type Manager<'a> = (&'a str, &'a Value);

/// The fields that differ, in the order of their paths.
pub(crate) fn between(before: &Value, after: &Value, shows_secrets: bool) -> Vec<Field> {
    let entries = list(after, "metadata.managedFields").iter();
    let managers = Vec::from_iter(entries.map(|entry| (text(entry, "manager"), &entry["fieldsV1"])));
    let mut fields = Vec::new();
    compare(String::new(), before, after, &managers, &mut fields);
    if fields.len() > 1 {
        fields.retain(|field| field.path != LAST_APPLIED);
    }
    if !shows_secrets && [before, after].iter().any(|object| object["kind"] == "Secret") {
        fields.iter_mut().for_each(|field| (field.before, field.after) = (None, None));
    }
    fields
}

fn compare(path: String, before: &Value, after: &Value, managers: &[Manager<'_>], fields: &mut Vec<Field>) {
    if BOOKKEEPING.contains(&path.as_str()) || before == after {
        return;
    }
    let is_map = |value: &Value| value.is_object() || value.is_null();
    let members = [before, after].into_iter().filter_map(Value::as_object).flat_map(|map| map.keys());
    let members: BTreeSet<&str> = members.map(|name| name.as_str()).collect();
    if is_map(before) && is_map(after) && !members.is_empty() {
        for name in members {
            let path = if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
            compare(path, &before[name], &after[name], &below(managers, &format!("f:{name}")), fields);
        }
    } else if let Some(names) = names(before).filter(|own| names(after).as_ref() == Some(own)) {
        for (index, name) in names.into_iter().enumerate() {
            // A list with other keys, such as one of ports, is taken as a whole.
            let own = below(managers, &format!("k:{}", json!({"name": name})));
            let whole = || managers.iter().map(|(manager, _)| (*manager, &Value::Null)).collect();
            let own = if own.is_empty() { whole() } else { own };
            compare(format!("{path}[{name}]"), &before[index], &after[index], &own, fields);
        }
    } else {
        let managers = managers.iter().filter(|_| !after.is_null()).map(|(name, _)| (*name).to_owned());
        fields.push(Field { path, before: shown(before), after: shown(after), managers: managers.collect() });
    }
}

/// The managers that list a member. If none does, it belongs to those that list no members, and so own the value as a whole.
fn below<'a>(managers: &[Manager<'a>], member: &str) -> Vec<Manager<'a>> {
    let listing = Vec::from_iter(managers.iter().filter_map(|&(name, set)| Some((name, set.get(member)?))));
    let is_whole = |(_, set): &Manager<'a>| set.as_object().is_none_or(|members| members.is_empty());
    if listing.is_empty() { managers.iter().copied().filter(is_whole).collect() } else { listing }
}

/// The names of the elements of a list, if all have one.
fn names(value: &Value) -> Option<Vec<&str>> {
    value.as_array()?.iter().map(|element| element["name"].as_str()).collect()
}

fn shown(value: &Value) -> Option<Value> {
    let is_long = value.as_str().is_some_and(|text| text.len() > SHOWN_BYTES_MAX);
    (!is_long && !value.is_object() && !value.is_array()).then(|| value.clone())
}

impl Field {
    /// Whether it is this field, or a part of it.
    pub(crate) fn is_in(&self, path: &str) -> bool {
        self.path.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |value: &Value| match value.as_str() {
            Some(text) => text.to_owned(),
            None if value.is_null() => "<none>".to_owned(),
            None => value.to_string(),
        };
        f.write_str(&self.path)?;
        if let (Some(before), Some(after)) = (&self.before, &self.after) {
            write!(f, ": {} -> {}", word(before), word(after))?;
        }
        if !self.managers.is_empty() {
            write!(f, " by {}", Vec::from_iter(self.managers.iter().cloned()).join(" and "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(before: &Value, after: &Value, shows_secrets: bool) -> Vec<String> {
        between(before, after, shows_secrets).iter().map(Field::to_string).collect()
    }

    #[test]
    fn each_field_has_its_values_and_its_manager() {
        let before = json!({"metadata": {"generation": 1}, "spec": {"replicas": 2, "gone": true, "args": ["a"],
            "containers": [{"name": "web", "image": "web:1"}], "ports": [{"name": "http", "port": 80}]}});
        let owned = json!({"f:containers": {"k:{\"name\":\"web\"}": {"f:image": {}}}, "f:ports": {"k:{\"port\":81}": {}}});
        let managed = json!([{"manager": "helm", "fieldsV1": {"f:spec": owned}},
            {"manager": "creator", "fieldsV1": {"f:spec": {"f:containers": {}}}},
            {"manager": "hpa", "fieldsV1": {"f:spec": {"f:replicas": {}}}}]);
        let after = json!({"metadata": {"generation": 2, "managedFields": managed}, "spec": {"replicas": 5, "args": ["b"],
            "emptyDir": {}, "containers": [{"name": "web", "image": "web:2"}], "ports": [{"name": "http", "port": 81}]}});
        let expected = [
            "spec.args",
            "spec.containers[web].image: web:1 -> web:2 by helm",
            "spec.emptyDir",
            "spec.gone: true -> <none>",
            "spec.ports[http].port: 80 -> 81 by helm",
            "spec.replicas: 2 -> 5 by hpa",
        ];
        assert_eq!(texts(&before, &after, false), expected);
    }

    #[test]
    fn the_values_of_a_secret_are_shown_only_if_asked_for() {
        let secret = |password: &str| json!({"kind": "Secret", "data": {"password": password}});
        assert_eq!(texts(&secret("b25l"), &secret("dHdv"), false), ["data.password"]);
        assert_eq!(texts(&secret("b25l"), &secret("dHdv"), true), ["data.password: b25l -> dHdv"]);
    }
}
