//! Definitions of custom resources.

use serde_json::{Value, json};

use super::Kind;
use crate::schema;
use kube_model::{
    clock::Moment,
    jsonpath, names,
    names::Format,
    object::{at, copy, list, set, text},
    status::Cause,
};

/// Keeps a definition until its objects are gone. It gets this finalizer when it is deleted.
pub const FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

pub(super) const KIND: Kind = Kind { prepare, check, ..Kind::PLAIN };

fn prepare(definition: &mut Value, old: Option<&Value>) {
    let kind = text(definition, "spec.names.kind").to_owned();
    for (part, usual) in [("singular", kind.to_ascii_lowercase()), ("listKind", format!("{kind}List"))] {
        let path = format!("spec.names.{part}");
        if text(definition, &path).is_empty() {
            set(definition, &path, usual);
        }
    }
    if at(definition, "spec.conversion").is_none() {
        set(definition, "spec.conversion", json!({"strategy": "None"}));
    }
    if let Some(old) = old {
        copy(old, definition, "status");
    }
    // `check` refuses names that are in use. The definition can therefore be served as soon as it is stored.
    let mut stored = list(definition, "status.storedVersions").to_vec();
    let version = json!(crate::definitions::stored_version(definition));
    if !stored.contains(&version) {
        stored.push(version);
    }
    set(definition, "status.storedVersions", stored);
    let names = definition["spec"]["names"].clone();
    set(definition, "status.acceptedNames", names);
    if list(definition, "status.conditions").is_empty() {
        let now = Moment::now().text();
        let condition = |kind: &str, reason: &str, message: &str| json!({"type": kind, "status": "True", "lastTransitionTime": now, "reason": reason, "message": message});
        let conditions = [
            condition("NamesAccepted", "NoConflicts", "no conflicts found"),
            condition("Established", "InitialNamesAccepted", "the initial names have been accepted"),
        ];
        set(definition, "status.conditions", conditions.to_vec());
    }
}

fn check(definition: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    let (group, plural) = (text(definition, "spec.group"), text(definition, "spec.names.plural"));
    for path in ["spec.group", "spec.scope", "spec.names.plural", "spec.names.kind"] {
        if text(definition, path).is_empty() {
            causes.push(Cause::required(path, ""));
        }
    }
    // Groups without a dot are reserved for Kubernetes.
    if !group.is_empty() && (!group.contains('.') || names::problem(Format::DnsSubdomain, group).is_some()) {
        causes.push(Cause::invalid("spec.group", &group.into(), "should be a domain with at least one dot"));
    }
    if let Some(why) = names::problem(Format::Dns1035Label, plural).filter(|_| !plural.is_empty()) {
        causes.push(Cause::invalid("spec.names.plural", &plural.into(), &why));
    }
    let name = text(definition, "metadata.name");
    if name != format!("{plural}.{group}") {
        let why = "must be spec.names.plural+\".\"+spec.group";
        causes.push(Cause::invalid("metadata.name", &name.into(), why));
    }
    if !matches!(text(definition, "spec.scope"), "" | "Cluster" | "Namespaced") {
        causes.push(Cause::unsupported(
            "spec.scope",
            &definition["spec"]["scope"],
            &["Cluster", "Namespaced"],
        ));
    }
    let versions = list(definition, "spec.versions");
    let stored = versions.iter().filter(|version| version["storage"] == json!(true)).count();
    if stored != 1 {
        let why = "must have exactly one version marked as storage version";
        causes.push(Cause::invalid("spec.versions", &json!(versions.len()), why));
    }
    // If all versions have the same schema, Kubernetes reports its errors only once.
    let is_shared = versions.windows(2).all(|pair| pair[0]["schema"] == pair[1]["schema"]);
    for (index, version) in versions.iter().enumerate() {
        let here = format!("spec.versions[{index}]");
        let mut before = old.into_iter().flat_map(|old| list(old, "spec.versions"));
        let is_new = !before.any(|old| old["name"] == version["name"] && old["schema"] == version["schema"]);
        match at(version, "schema.openAPIV3Schema") {
            None => {
                causes
                    .push(Cause::required(format!("{here}.schema.openAPIV3Schema"), "schemas are required"));
            }
            Some(root) if !is_shared => {
                check_schema(root, is_new, &format!("{here}.schema.openAPIV3Schema"), causes);
            }
            Some(root) if index == 0 => {
                check_schema(root, is_new, "spec.validation.openAPIV3Schema", causes);
            }
            Some(_) => {}
        }
        check_columns(version, &here, causes);
        if at(version, "subresources.scale").is_some_and(|scale| !crate::definitions::can_be_scaled(scale)) {
            let why = "has more levels than an object may have";
            causes.push(Cause::forbidden(format!("{here}.subresources.scale.specReplicasPath"), why));
        }
    }
    let is_gone = |stored: &&Value| !versions.iter().any(|version| version["name"] == **stored);
    // There can still be objects in this version. Without it, they could not be converted.
    if let Some(gone) =
        list(definition, "status.storedVersions").iter().find(is_gone).filter(|_| old.is_some())
    {
        let name = gone.as_str().unwrap_or_default();
        let why = format!(
            "missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in {name} and removes {name} from status.storedVersions"
        );
        causes.push(Cause::invalid("status.storedVersions", gone, &why));
    }
    super::webhooks::check_conversion(definition, causes);
    for path in ["spec.group", "spec.scope", "spec.names.plural", "spec.names.kind"] {
        super::fixed(definition, old, path, causes);
    }
}

fn check_schema(root: &Value, is_new: bool, path: &str, causes: &mut Vec<Cause>) {
    match text(root, "type") {
        "object" => {}
        "" => causes.push(Cause::required(format!("{path}.type"), "must not be empty at the root")),
        other => {
            causes.push(Cause::invalid(format!("{path}.type"), &other.into(), "must be object at the root"));
        }
    }
    schema::check(root, is_new, path, causes);
}

fn check_columns(version: &Value, path: &str, causes: &mut Vec<Cause>) {
    for (index, column) in list(version, "additionalPrinterColumns").iter().enumerate() {
        let json_path = text(column, "jsonPath");
        if json_path.is_empty() || !jsonpath::is_path(json_path) {
            let here = format!("{path}.additionalPrinterColumns[{index}].jsonPath");
            causes.push(Cause::invalid(here, &json_path.into(), "is an invalid path"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_are_served_at_once() {
        let mut definition = json!({"metadata": {"name": "tabs.g.io"}, "spec": {"group": "g.io", "scope": "Namespaced",
            "names": {"plural": "tabs", "kind": "Tab"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}});
        prepare(&mut definition, None);
        assert!(crate::definitions::is_established(&definition));
        assert_eq!(definition["status"]["storedVersions"], json!(["v1"]));
        assert_eq!(definition["spec"]["names"]["singular"], "tab");
        let fields = |definition: &Value| {
            let mut causes = Vec::new();
            check(definition, None, &mut causes);
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert!(fields(&definition).is_empty());
        let mut next = definition.clone();
        next["spec"]["versions"][0]["name"] = "v2".into();
        prepare(&mut next, Some(&definition));
        let mut causes = Vec::new();
        check(&next, Some(&definition), &mut causes);
        assert!(causes[0].message.contains("v1 was previously a storage version"), "{causes:?}");
        let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        // A stored definition can still be updated, even if its rules cost too much.
        let slow = json!([{"rule": "self.all(x, self.all(y, x == y))"}]);
        schema["properties"] =
            json!({"l": {"type": "array", "items": {"type": "string"}, "x-kubernetes-validations": slow}});
        let mut causes = Vec::new();
        check(&definition, None, &mut causes);
        assert!(causes[0].message.contains("estimated rule cost exceeds budget by factor of more than 100x"));
        causes.clear();
        check(&definition, Some(&definition), &mut causes);
        assert!(causes.is_empty(), "{causes:?}");
        let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        schema["properties"] =
            json!({"spec": {"type": "object", "x-kubernetes-validations": [{"rule": "self.a > 1"}]}});
        definition["metadata"]["name"] = "other".into();
        assert_eq!(
            fields(&definition),
            [
                "metadata.name",
                "spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule"
            ]
        );
    }
}
