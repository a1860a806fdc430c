//! `/openapi/v3`: an index, and a document for each group and version.

use crypto::digest;
use kube_json::{Map, Value, json};

use super::{Dialect, built_in::BuiltIn, custom, info, paths, push_member, security_schemes};
use crate::{
    catalog::{Catalog, Schema, Version},
    release::Release,
};

/// The list of documents. Each URL contains a hash that changes with the document, so that clients can cache
/// it.
pub fn index(catalog: &Catalog) -> Value {
    let mut paths = Map::new();
    for group in &catalog.groups {
        for version in &group.versions {
            let path = match group.name.as_str() {
                "" => format!("api/{}", version.name),
                name => format!("apis/{name}/{}", version.name),
            };
            let url = format!("/openapi/v3/{path}?hash={}", hash(version));
            paths.insert(path, json!({"serverRelativeURL": url}));
        }
    }
    json!({"paths": paths})
}

/// Changes with the [`document`].
pub fn hash(version: &Version) -> String {
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(concat!(env!("CARGO_PKG_VERSION"), " ").as_bytes());
    context.update(Release::current().page().to_string().as_bytes());
    for resource in &version.resources {
        let subresources: Vec<&String> = resource.subresources.iter().map(|own| &own.name).collect();
        let names = [&resource.plural, &resource.kind, &resource.list_kind];
        context.update(
            json!([names, resource.namespaced, resource.verbs, subresources, resource.selectable])
                .to_string()
                .as_bytes(),
        );
        if let Schema::Custom(schema) = &resource.schema {
            context.update(schema.root.digest());
        }
    }
    context.finish().as_ref().iter().map(|byte| format!("{byte:02X}")).collect()
}

/// The document of one group and version, as JSON. It is written path by path, since the whole tree would take
/// many times the memory of its text.
pub fn document(group: &str, version: &Version) -> Vec<u8> {
    let mut types = BuiltIn::new(Dialect::V3);
    let mut text = format!(r#"{{"openapi":"3.0.0","info":{},"paths":{{"#, info()).into_bytes();
    paths::each(group, version, &mut types, &mut |path, item| push_member(&mut text, &path, &item));
    text.extend_from_slice(br#"},"components":{"schemas":{"#);
    for resource in &version.resources {
        for (name, schema) in custom::schemas(resource, &mut types) {
            push_member(&mut text, &name, &schema);
        }
    }
    while let Some((name, schema)) = types.next_schema() {
        push_member(&mut text, &name, &schema);
    }
    text.push(b'}');
    push_member(&mut text, "securitySchemes", &security_schemes());
    text.extend_from_slice(b"}}");
    text
}
