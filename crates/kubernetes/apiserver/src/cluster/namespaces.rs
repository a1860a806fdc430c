//! Keeps recently used namespaces decoded. Most writes read their namespace, and creations do so several times.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex},
};

use kube_json::Value;
use kube_model::{catalog::Resource, codec, status::Result};
use kube_storage::{Entry, raw};
use os::IgnorePoison;

/// Namespaces share the slots.
const SLOTS: usize = 64;
/// The tree of a larger namespace is not kept, since no request pays for it.
const KEPT_BYTES_MAX: usize = 2 << 10;

type Slot = Mutex<Option<(Entry, Arc<Value>)>>;

#[derive(Debug)]
pub(crate) struct Namespaces([Slot; SLOTS]);

impl Default for Namespaces {
    fn default() -> Namespaces {
        Namespaces([const { Mutex::new(None) }; SLOTS])
    }
}

impl Namespaces {
    /// A namespace without its `managedFields`.
    pub(crate) fn decode(&self, resource: &Resource, entry: &Entry) -> Result<Arc<Value>> {
        let decode = || codec::glance(resource, raw(entry), &[]).map(Arc::new);
        // An encrypted object becomes unreadable without a change, when its key is lost.
        if resource.storage.cipher.is_some() || entry.value.len() > KEPT_BYTES_MAX {
            return decode();
        }
        let mut hasher = DefaultHasher::new();
        entry.key[..].hash(&mut hasher);
        let mut slot = self.0[hasher.finish() as usize % SLOTS].lock().ignore_poison();
        // The values are compared too, because a restored store uses its revisions again.
        if let Some((_, decoded)) = slot.as_ref().filter(|(known, _)| known == entry) {
            return Ok(Arc::clone(decoded));
        }
        let decoded = decode()?;
        *slot = Some((entry.clone(), Arc::clone(&decoded)));
        Ok(decoded)
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;
    use kube_model::catalog::Catalog;
    use kube_storage::{Options, Revision, Store};

    use super::*;

    #[tokio::test]
    async fn only_the_same_entry_is_not_decoded_again() {
        let catalog = Catalog::built_in();
        let resource = catalog.resource("", "v1", "namespaces").unwrap();
        let first_entry = async |phase: &str| {
            let store = Store::in_memory(Options::default()).await;
            let key = store.key(&resource.storage, "", "a");
            let value = codec::store(resource, &key, &json!({"status": {"phase": phase}})).unwrap();
            store.update_if(key.clone(), Revision(0), value).await.unwrap();
            store.get(key).await.unwrap().unwrap()
        };
        let namespaces = Namespaces::default();
        let decode = |entry: &Entry| namespaces.decode(resource, entry).unwrap();
        let active = first_entry("Active").await;
        assert!(Arc::ptr_eq(&decode(&active), &decode(&active)));

        let restored = first_entry("Terminating").await;
        assert_eq!(restored.mod_revision, active.mod_revision);
        assert_eq!(decode(&restored)["status"]["phase"], "Terminating");

        let large = first_entry(&"x".repeat(KEPT_BYTES_MAX)).await;
        assert!(!Arc::ptr_eq(&decode(&large), &decode(&large)));
    }
}
