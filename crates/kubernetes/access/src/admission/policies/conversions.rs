//! Converts parameter objects to the version that their policy names.
//!
//! The results are kept, so that a conversion webhook is called when a parameter changes, and not for every write.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard},
};

use kube_json::Value;
use kube_model::{
    catalog::Resource,
    object::{api_version_of, memory_of, meta},
    status::Result,
};
use os::IgnorePoison;

use crate::cluster::Cluster;

/// When the kept objects take more memory than this, all of them are dropped.
const BYTES_MAX: usize = 32 << 20;

#[derive(Default)]
pub(super) struct Conversions(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    objects: HashMap<Key, Value>,
    bytes: usize,
}

/// A state of an object, in a version of a state of its definition.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    definition: Option<(String, i64)>,
    version: String,
    namespace: String,
    name: String,
    revision: String,
}

impl Conversions {
    /// Converts objects from the cache to the version of `resource`.
    ///
    /// # Errors
    /// When the conversion webhook fails.
    pub(super) async fn convert(
        &self,
        cluster: &dyn Cluster,
        resource: &Resource,
        objects: &mut [Value],
    ) -> Result<()> {
        if resource.converter.is_none() {
            return Ok(());
        }
        let wanted = resource.api_version();
        for object in
            objects.iter_mut().filter(|object| !object.is_null() && api_version_of(object) != wanted)
        {
            let key = Key {
                definition: resource.definition.clone(),
                version: resource.version.clone(),
                namespace: meta(object).namespace().to_string(),
                name: meta(object).name().to_string(),
                revision: meta(object).resource_version().to_string(),
            };
            let known = self.kept().objects.get(&key).cloned();
            if let Some(known) = known {
                *object = known;
                continue;
            }
            cluster.convert(resource, object).await?;
            let mut kept = self.kept();
            if kept.bytes > BYTES_MAX {
                *kept = Kept::default();
            }
            kept.bytes += memory_of(object);
            kept.objects.insert(key, object.clone());
        }
        Ok(())
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().ignore_poison()
    }
}
