//! The schemas of custom resources, and how they shape objects: unknown fields are pruned, and defaults are applied.

mod defaults;
mod pruning;
mod root;

use std::{collections::BTreeMap, fmt, sync::Arc};

pub use defaults::{DEFAULTS_MAX, fill_in};
use kube_json::Value;
pub use pruning::{prune, prune_sent};
pub use root::Root;

use self::pruning::{FAULTS_MAX, malformed};
use crate::{
    api::apiextensions_v1::JSONSchemaProps,
    status::Cause,
    view::{Node, View},
};

/// The schema of one version of a custom resource.
#[derive(Debug)]
pub struct Schema {
    /// `openAPIV3Schema`.
    pub root: Arc<Root>,
    /// The schemas of all versions by `apiVersion`. Empty if they are all the same.
    pub versions: Arc<BTreeMap<String, Arc<Root>>>,
    /// Its patterns and rules. Versions with the same schema share them.
    pub validator: Arc<dyn Validator>,
    /// `spec.preserveUnknownFields`, the default of CRDs that were created as `v1beta1`: the schema only validates. It has no
    /// defaults, and neither unknown fields nor nulls are pruned.
    pub only_validates: bool,
}

/// Validates custom resources. Implemented by the crate that compiles schemas. `root` is the schema, and `old` the
/// object that is replaced.
pub trait Validator: fmt::Debug + Send + Sync {
    /// The validation errors in the values of an object, or only in its `status`.
    fn values(&self, root: &Value, object: &Value, old: Option<&Value>, only_status: bool) -> Vec<Cause>;

    /// Whether the next validation has nothing to compile, and no CEL rules to evaluate.
    fn is_quick(&self) -> bool;

    /// The CEL rules that an object violates. The rules are skipped if `faulty` is set, which means that the object's
    /// values have serious errors.
    fn rules(&self, root: &Value, object: &Value, old: Option<&Value>, faulty: bool) -> Vec<Cause>;
}

impl Schema {
    /// Shapes an object that a client has sent, and adds the paths of its unknown fields to `unknown`. Errors that the
    /// `stored` object also has are tolerated, since an earlier release accepted them.
    ///
    /// # Errors
    /// When an embedded object has a metadata field of the wrong type, or the defaults are too large.
    pub fn shape(
        &self,
        object: &mut Value,
        stored: Option<&Value>,
        unknown: &mut Vec<String>,
    ) -> Result<(), String> {
        if self.only_validates {
            return Ok(());
        }
        let mut faults = malformed(&self.root, object, true, unknown);
        if let Some(stored) = stored.filter(|_| (1..FAULTS_MAX).contains(&faults.len())) {
            let known = malformed(&self.root, &mut stored.clone(), true, &mut Vec::new());
            faults.retain(|fault| !known.contains(fault));
        }
        faults.into_iter().next().map_or(Ok(()), Err)?;
        if fill_in(&self.root, object, true) {
            Ok(())
        } else {
            Err(format!("its defaults take more than {} MiB: use fewer empty objects", DEFAULTS_MAX >> 20))
        }
    }

    /// The schema of a version. A version that was removed from the definition falls back to `self.root`.
    pub fn of_version(&self, api_version: &str) -> &Value {
        self.versions.get(api_version).unwrap_or(&self.root)
    }

    /// Shapes an object that was stored in the version `stored`. It gets the defaults of that version only. If the
    /// defaults exceed their size limit, some are omitted, but the object stays readable.
    pub fn shape_stored(&self, object: &mut Value, stored: &str) {
        if !self.only_validates {
            fill_in(self.of_version(stored), object, true);
            prune(&self.root, object);
        }
    }
}

/// The schema in `items` or `additionalProperties`, or `None` if the field holds something other than a single schema.
fn single(field: Node<'_>) -> Option<JSONSchemaProps<'_>> {
    field.json().is_object().then(|| field.cast())
}

impl<'a> JSONSchemaProps<'a> {
    /// The schema of the elements of a list.
    pub fn item_schema(self) -> Option<JSONSchemaProps<'a>> {
        single(self.items())
    }

    /// The schema of the values of a map.
    pub fn value_schema(self) -> Option<JSONSchemaProps<'a>> {
        single(self.additional_properties())
    }

    /// The schema of a property, or of the value of a key.
    pub fn field_schema(self, name: &'a str) -> Option<JSONSchemaProps<'a>> {
        self.properties().get(name).given().or_else(|| self.value_schema())
    }
}

/// Calls `work` with the path extended by `part`. The same string is reused: allocating a string for each element of a
/// long list would take seconds if the path is long.
pub fn within<T>(path: &mut String, part: fmt::Arguments<'_>, work: impl FnOnce(&mut String) -> T) -> T {
    let len = path.len();
    // Writing to a `String` does not fail.
    let _ = fmt::write(path, part);
    let done = work(path);
    path.truncate(len);
    done
}

/// Like [`within`], for a field.
pub fn within_field<T>(path: &mut String, name: &str, work: impl FnOnce(&mut String) -> T) -> T {
    let dot = if path.is_empty() { "" } else { "." };
    within(path, format_args!("{dot}{name}"), work)
}

#[cfg(test)]
mod tests;
