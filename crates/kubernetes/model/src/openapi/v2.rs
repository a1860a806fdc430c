//! `/openapi/v2`: one document for everything, in JSON or protobuf.

use std::collections::BTreeSet;

use kube_json::{Value, json};

pub use super::foreign::Foreign;
use super::{
    Dialect,
    built_in::BuiltIn,
    custom,
    gnostic::{self, Part},
    info, paths, push_member, security_schemes,
};
use crate::catalog::Catalog;

/// Media type of the protobuf form.
pub const PROTOBUF: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
/// The spelling that clients use in requests. It is not a valid media type, so clients could not parse it in
/// a response.
const PROTOBUF_ASKED: &str = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";

/// Whether the client prefers protobuf to JSON.
pub fn wants_protobuf(accept: &str) -> bool {
    let first = accept.split(',').next().unwrap_or_default().split(';').next().unwrap_or_default().trim();
    matches!(first, PROTOBUF | PROTOBUF_ASKED)
}

/// The document as JSON.
pub fn document(catalog: &Catalog, foreign: &[&Foreign]) -> Vec<u8> {
    let head = head().to_string();
    let mut paths = format!(r#"{},"paths":{{"#, head.strip_suffix('}').unwrap_or_default()).into_bytes();
    let mut definitions = br#"},"definitions":{"#.to_vec();
    each_part(catalog, foreign, &mut |part, name, value| match part {
        Part::Path => push_member(&mut paths, name, value),
        Part::Definition => push_member(&mut definitions, name, value),
    });
    [&paths[..], &definitions, b"}}"].concat()
}

/// The document in protobuf.
pub fn encoded(catalog: &Catalog, foreign: &[&Foreign]) -> Vec<u8> {
    let mut document = gnostic::Document::default();
    each_part(catalog, foreign, &mut |part, name, value| document.push(part, name, value));
    document.finish(&head())
}

/// The document without its paths and definitions.
fn head() -> Value {
    json!({"swagger": "2.0", "info": info(), "securityDefinitions": security_schemes(), "security": [{"BearerToken": []}]})
}

/// Of two parts with one name, the first counts. Ours come first, so that no other server can replace them.
fn each_part(catalog: &Catalog, foreign: &[&Foreign], write: &mut dyn FnMut(Part, &str, &Value)) {
    let mut written = BTreeSet::new();
    let mut write_once = |part: Part, name: &str, value: &Value| {
        if written.insert((part, name.to_owned())) {
            write(part, name, value);
        }
    };
    each_own_part(catalog, &mut write_once);
    for Foreign { paths, definitions } in foreign {
        paths.iter().for_each(|(path, item)| write_once(Part::Path, path, item));
        definitions.iter().for_each(|(name, schema)| write_once(Part::Definition, name, schema));
    }
}

/// Builds the parts one at a time, since the whole tree would take many times the memory of its text.
fn each_own_part(catalog: &Catalog, write: &mut dyn FnMut(Part, &str, &Value)) {
    let mut types = BuiltIn::new(Dialect::V2);
    for group in &catalog.groups {
        for version in &group.versions {
            paths::each(&group.name, version, &mut types, &mut |path, item| write(Part::Path, &path, &item));
            for resource in &version.resources {
                for (name, schema) in custom::schemas(resource, &mut types) {
                    write(Part::Definition, &name, &schema);
                }
            }
        }
    }
    while let Some((name, schema)) = types.next_schema() {
        write(Part::Definition, &name, &schema);
    }
}
