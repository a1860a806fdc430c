//! The upgrade from client-side apply, which keeps its configuration in an annotation.
//!
//! `kubectl apply --server-side` takes over the fields of that configuration without conflicts. It keeps the
//! annotation current, so that users can go back to client-side apply.

use kube_json::Value;

use super::{
    compare::{compare, fields_of},
    node::Node,
    set::Set,
};
use crate::object::{api_version_of, meta, meta_mut};

/// The manager that this upgrade applies to.
pub(super) const KUBECTL: &str = "kubectl";
const ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Maximum size of all annotations of an object, in bytes.
const ANNOTATIONS_MAX: usize = 256 << 10;

/// The fields of the last client-side apply that have not changed since then.
pub(super) fn unchanged_fields(node: Node<'_>, object: &Value) -> Set {
    let config = serde_json::from_str::<Value>(meta(object).annotations().get(ANNOTATION).get()).ok();
    let Some(config) = config.filter(|config| api_version_of(config) == api_version_of(object)) else {
        return Set::default();
    };
    let mut fields = fields_of(node, &config);
    let difference = compare(node, Some(&config), Some(object));
    fields.subtract(&difference.changed);
    fields.subtract(&difference.removed);
    fields
}

/// Puts a configuration into the annotation, if the object has that annotation. If the annotations would exceed their
/// size limit, it is removed instead.
pub(super) fn record(object: &mut Value, config: &Value) {
    if meta(object).annotations().get(ANNOTATION).get().is_empty() {
        return;
    }
    let mut config = config.clone();
    if meta(&config).annotations().contains(ANNOTATION) {
        meta_mut(&mut config).annotations().remove(ANNOTATION);
    }
    meta_mut(object).annotations().insert(ANNOTATION, &(kube_json::go::json(&config) + "\n"));
    let size: usize =
        meta(object).annotations().iter().map(|(key, value)| key.len() + value.get().len()).sum();
    if size > ANNOTATIONS_MAX {
        meta_mut(object).annotations().remove(ANNOTATION);
    }
}
