//! The part of an aggregated server's `/openapi/v2` that describes one group and version.

use std::collections::BTreeMap;

use kube_json::Value;

/// A shared parameter is copied to each place that refers to it, so its size is limited.
const PARAMETER_BYTES_MAX: usize = 256;

/// Paths, and the definitions that they need.
#[derive(Debug, Default)]
pub struct Foreign {
    pub(super) paths: BTreeMap<String, Value>,
    pub(super) definitions: BTreeMap<String, Value>,
}

impl Foreign {
    /// Takes the paths of a version from a document. A definition loses its claims to the kinds of other groups.
    ///
    /// # Errors
    /// Names a reference that leads nowhere. With one such reference, kubectl would refuse the schemas of all kinds.
    pub fn of(document: &Value, group: &str, version: &str) -> Result<Foreign, String> {
        let prefix = format!("/apis/{group}/{version}/");
        let mut shared = BTreeMap::new();
        for (name, parameter) in document["parameters"].as_object().into_iter().flatten() {
            let mut short = parameter.clone();
            short.as_object_mut().map(|members| members.remove("description"));
            if short.to_string().len() <= PARAMETER_BYTES_MAX {
                shared.insert(format!("#/parameters/{}", name.as_str()), short);
            }
        }
        let mut foreign = Foreign::default();
        let mut wanted = Vec::new();
        let paths = document["paths"].as_object().into_iter().flatten();
        for (path, item) in paths.filter(|(path, _)| path.as_str().starts_with(&prefix)) {
            let mut item = item.clone();
            inline(&mut item, &shared);
            references(&item, &mut wanted);
            foreign.paths.insert(path.as_str().to_owned(), item);
        }
        while let Some(reference) = wanted.pop() {
            let name = reference.strip_prefix("#/definitions/");
            let Some((name, schema)) = name.and_then(|name| Some((name, document["definitions"].get(name)?)))
            else {
                return Err(format!("the reference {reference:?} cannot be resolved"));
            };
            if !foreign.definitions.contains_key(name) {
                references(schema, &mut wanted);
                let mut schema = schema.clone();
                if let Some(kinds) = schema.get_mut("x-kubernetes-group-version-kind") {
                    let own = kinds.as_array().into_iter().flatten().filter(|kind| kind["group"] == group);
                    *kinds = own.cloned().collect();
                }
                foreign.definitions.insert(name.to_owned(), schema);
            }
        }
        Ok(foreign)
    }
}

/// Replaces the references to shared parameters.
fn inline(value: &mut Value, shared: &BTreeMap<String, Value>) {
    if let Some(parameter) = value["$ref"].as_str().and_then(|reference| shared.get(reference)) {
        *value = parameter.clone();
    } else if let Some(elements) = value.as_array_mut() {
        elements.iter_mut().for_each(|element| inline(element, shared));
    } else if let Some(members) = value.as_object_mut() {
        members.values_mut().for_each(|member| inline(member, shared));
    }
}

fn references(value: &Value, found: &mut Vec<String>) {
    found.extend(value["$ref"].as_str().map(str::to_owned));
    value.as_array().into_iter().flatten().for_each(|element| references(element, found));
    value.as_object().into_iter().flatten().for_each(|(_, member)| references(member, found));
}
