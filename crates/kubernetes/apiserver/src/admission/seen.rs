//! The objects of a write, in the version that a webhook or a policy requests.

use serde_json::Value;

use super::{Asked, matching::Version};
use crate::{
    catalog::{Resource, Schema},
    codec, converters, defaults,
    object::{check_depth, check_paths_at, memory_of},
    status::{Result, Status},
};

/// Maximum memory of a mutated object, in bytes. Objects that fit into the store need less.
const MEMORY_MAX: usize = 256 << 20;

/// Converts a changed object to the schema of its kind, and sets defaults.
///
/// # Errors
/// When the object does not fit the schema, or has grown beyond the limits.
pub(super) fn complete(resource: &Resource, object: Value) -> std::result::Result<Value, String> {
    // Each mutation starts from the result of the one before, so together they could grow an object without end.
    check_depth(&object)?;
    check_paths_at(0, &object)?;
    if memory_of(&object) > MEMORY_MAX {
        return Err(format!("the mutated object takes more than {} MiB of memory", MEMORY_MAX >> 20));
    }
    if object["kind"] != *resource.kind {
        return Ok(object);
    }
    let mut object = codec::shaped(resource, object, &mut Vec::new())?;
    if let Schema::BuiltIn(id) = &resource.schema {
        defaults::fill_in(*id, &mut object);
    }
    Ok(object)
}

/// The new and the old object.
pub(super) struct Seen<'a> {
    version: Version,
    given: [Option<&'a Value>; 2],
    /// Converted copies, if the version differs from that of the request.
    converted: [Option<Value>; 2],
}

impl<'a> Seen<'a> {
    pub(super) async fn new(
        asked: &Asked<'_>,
        version: Version,
        object: Option<&'a Value>,
        old: Option<&'a Value>,
    ) -> Result<Seen<'a>> {
        let (given, mut converted) = ([object, old], [None, None]);
        if let Some(version) = &version {
            for (converted, given) in converted.iter_mut().zip(given) {
                // Other kinds, such as `Scale`, are the same in all versions.
                let Some(given) = given.filter(|given| given["kind"] == *version.kind) else { continue };
                let mut object = given.clone();
                converters::bring(asked.call.shared, version, std::slice::from_mut(&mut object)).await?;
                *converted = Some(object);
            }
        }
        Ok(Seen { version, given, converted })
    }

    /// The resource in the requested version.
    pub(super) fn resource<'s>(&'s self, asked: &Asked<'s>) -> &'s Resource {
        self.version.as_deref().unwrap_or(asked.resource())
    }

    pub(super) fn object(&self) -> Option<&Value> {
        self.converted[0].as_ref().or(self.given[0])
    }

    pub(super) fn old(&self) -> Option<&Value> {
        self.converted[1].as_ref().or(self.given[1])
    }

    /// Converts a changed copy of the new object back to the version of the request. Returns `None` if nothing has changed.
    pub(super) async fn changed(&self, asked: &Asked<'_>, copy: Value) -> Result<Option<Value>> {
        let mut copy = complete(self.resource(asked), copy).map_err(Status::internal)?;
        if self.object() == Some(&copy) {
            return Ok(None);
        }
        if self.converted[0].is_some() {
            converters::bring(asked.call.shared, asked.resource(), std::slice::from_mut(&mut copy)).await?;
        }
        Ok(Some(copy))
    }
}
