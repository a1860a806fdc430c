//! The objects of a write, in the version that a webhook or a policy requests.

use kube_json::Value;
use kube_model::{
    api::meta_v1::PartialObjectMetadata,
    catalog::{Resource, split_api_version},
    codec,
    object::{check_depth, check_paths_at, memory_of},
    status::Result,
    typed,
    types::{TYPES, TypeId},
    view::View,
};

use super::{attributes::Attributes, matching::Version};

/// Maximum memory of a mutated object, in bytes. Objects that fit into the store need less.
const MEMORY_MAX: usize = 256 << 20;

/// The `apiVersion` and the `kind` of an object.
pub(super) fn type_of(object: &Value) -> (&str, &str) {
    let object = PartialObjectMetadata::of(object);
    (object.api_version().get(), object.kind().get())
}

/// The type of an object that belongs to a subresource, such as a `Scale`.
pub(super) fn foreign_type(resource: &Resource, object: &Value) -> Option<TypeId> {
    let (version, kind) = type_of(object);
    let (group, version) = split_api_version(version);
    TYPES.of_kind(group, version, kind).filter(|_| kind != resource.kind)
}

/// The new and the old object.
pub(super) struct Versioned<'a> {
    attributes: &'a Attributes<'a>,
    version: Version,
    given: [Option<&'a Value>; 2],
    /// Converted copies, if the version differs from the request's version.
    converted: [Option<Value>; 2],
}

impl<'a> Versioned<'a> {
    pub(super) async fn new(
        attributes: &'a Attributes<'a>,
        version: Version,
        object: Option<&'a Value>,
        old: Option<&'a Value>,
    ) -> Result<Versioned<'a>> {
        let given = [object, old];
        let mut converted = [None, None];
        if let Some(version) = &version {
            for (converted, given) in converted.iter_mut().zip(given) {
                // Other kinds, such as `Scale`, are the same in all versions.
                if let Some(given) = given.filter(|given| type_of(given).1 == version.kind) {
                    attributes.cluster.convert(version, converted.insert(given.clone())).await?;
                }
            }
        }
        Ok(Versioned { attributes, version, given, converted })
    }

    pub(super) fn attributes(&self) -> &'a Attributes<'a> {
        self.attributes
    }

    /// The resource in the requested version.
    pub(super) fn resource(&self) -> &Resource {
        self.version.as_deref().unwrap_or(self.attributes.resource)
    }

    pub(super) fn object(&self) -> Option<&Value> {
        self.converted[0].as_ref().or(self.given[0])
    }

    pub(super) fn old(&self) -> Option<&Value> {
        self.converted[1].as_ref().or(self.given[1])
    }

    /// Fits a changed copy of the new object to the schema of its kind. Fields that are not in the schema go into
    /// `unknown`.
    ///
    /// # Errors
    /// When the copy has another kind or a value of the wrong type, or has grown beyond the limits.
    pub(super) fn shaped(
        &self,
        copy: Value,
        unknown: &mut Vec<String>,
    ) -> std::result::Result<Value, String> {
        // Each mutation starts from the previous result, so together they could grow an object without bound.
        check_depth(&copy)?;
        check_paths_at(0, &copy)?;
        if memory_of(&copy) > MEMORY_MAX {
            return Err(format!("the mutated object takes more than {} MiB of memory", MEMORY_MAX >> 20));
        }
        if self.object().map(type_of) != Some(type_of(&copy)) {
            return Err("the mutation has changed the kind of the object".to_owned());
        }
        match foreign_type(self.resource(), &copy) {
            Some(id) => typed::read(id, copy, unknown),
            None => codec::shaped(self.resource(), copy, unknown),
        }
    }

    /// Like [`Versioned::shaped`], and sets defaults.
    pub(super) fn completed(
        &self,
        copy: Value,
        unknown: &mut Vec<String>,
    ) -> std::result::Result<Value, String> {
        let mut copy = self.shaped(copy, unknown)?;
        self.attributes.cluster.set_defaults(self.resource(), self.attributes.subresource(), &mut copy);
        Ok(copy)
    }

    /// Converts a completed copy back to the version of the request. Returns `None` if nothing has changed.
    pub(super) async fn changed(&self, mut copy: Value) -> Result<Option<Value>> {
        if self.object() == Some(&copy) {
            return Ok(None);
        }
        if self.converted[0].is_some() {
            self.attributes.cluster.convert(self.attributes.resource, &mut copy).await?;
        }
        Ok(Some(copy))
    }
}
