//! Decodes only some fields of stored objects.

use kube_json::Value;

use super::{
    members::{self, is_named, members},
    stored::{COMMON, Raw, current, decode, opened, unreadable},
};
use crate::{
    catalog::{Encoding, Resource, Schema},
    object::set,
    protobuf::{self, Mask},
    status::Result,
    types::TypeId,
};

/// Decodes the fields of one object that [`Mask::new`] keeps for these paths. The result may contain additional fields.
///
/// # Errors
/// `InternalError` when the bytes cannot be decoded.
pub fn glance(resource: &Resource, raw: Raw<'_>, paths: &[&str]) -> Result<Value> {
    Projection::new(resource, paths).read(raw)
}

/// Does the work of [`glance`] for many objects.
#[derive(Debug)]
pub struct Projection<'a> {
    resource: &'a Resource,
    paths: Vec<&'a str>,
    /// `None` for a custom resource, and if nothing is left out.
    mask: Option<(TypeId, Mask)>,
}

impl<'a> Projection<'a> {
    pub fn new(resource: &'a Resource, paths: &'a [&'a str]) -> Projection<'a> {
        let mask = match resource.schema {
            Schema::BuiltIn(id) => Some((id, Mask::new(id, paths))),
            Schema::Custom(_) => None,
        };
        Projection { resource, paths: paths.to_vec(), mask }
    }

    /// For objects that clients get: `metadata` includes `managedFields`. Without paths, it reads as [`super::load`].
    pub fn exact(resource: &'a Resource, paths: Vec<&'a str>) -> Projection<'a> {
        let mask = match resource.schema {
            Schema::BuiltIn(id) if !paths.is_empty() => Some((id, Mask::exact(id, &paths))),
            _ => None,
        };
        Projection { resource, paths, mask }
    }

    /// # Errors
    /// As for [`glance`].
    pub fn read(&self, raw: Raw<'_>) -> Result<Value> {
        let Projection { resource, paths, mask } = self;
        let plain = opened(resource, raw)?;
        let revision = raw.revision;
        if let Some((id, mask)) = mask
            && let Ok(Some(message)) = current(resource, &plain)
        {
            let decoded = mask.apply(message).and_then(|part| protobuf::decode(*id, &part));
            let mut object = decoded.map_err(|why| unreadable(resource, &why))?;
            set(&mut object, "metadata.resourceVersion", revision.to_string());
            set(&mut object, "kind", resource.kind.as_str());
            set(&mut object, "apiVersion", resource.api_version());
            return Ok(object);
        }
        // Other built-in kinds may need all their fields for a conversion.
        let is_json = resource.storage.encoding == Encoding::Json && !paths.is_empty();
        let Some(all) = is_json.then(|| members(&plain)).flatten() else {
            return decode(resource, &plain, revision);
        };
        let mut part = Vec::new();
        let tops = || paths.iter().chain(&COMMON).filter_map(|path| path.split('.').next());
        members::write(all.into_iter().filter(|member| tops().any(|name| is_named(member, name))), &mut part);
        decode(resource, &part, revision)
    }

    /// Whether two stored objects are known to have the same values in the projected fields. Compares their bytes
    /// without decoding them.
    pub fn is_unchanged(&self, old: Raw<'_>, new: Raw<'_>) -> bool {
        let part = |raw| {
            let plain = opened(self.resource, raw).ok()?;
            self.mask.as_ref()?.1.apply(current(self.resource, &plain).ok()??).ok()
        };
        part(old).is_some_and(|old| Some(old) == part(new))
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::{catalog::Catalog, codec::store};

    #[test]
    fn only_readable_objects_with_equal_fields_are_unchanged() {
        let catalog = Catalog::built_in();
        let pods = catalog.resource("", "v1", "pods").unwrap();
        let pod = |node: &str, phase: &str| {
            store(pods, "", &json!({"spec": {"nodeName": node}, "status": {"phase": phase}})).unwrap()
        };
        let parts = Projection::new(pods, &["spec.nodeName"]);
        let is_unchanged = |old: &[u8], new: &[u8]| parts.is_unchanged(Raw::bare(old, 1), Raw::bare(new, 2));
        assert!(is_unchanged(&pod("a", "Pending"), &pod("a", "Running")));
        assert!(!is_unchanged(&pod("a", "Pending"), &pod("b", "Pending")));
        assert!(!is_unchanged(b"k8s\0\x7f", b"k8s\0\x7f"));
    }
}
