//! The key in which all API servers reserve node ports.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kube_json::json;
use kube_model::{catalog::Resource, codec, object::text, status::Result};
use kube_storage::{Seen, Snapshot, Write, raw};

use crate::{engine::Engine, ranges::PortRange};

const KEY: &str = "ranges/servicenodeports";

pub(super) struct Bitmap {
    resource: Resource,
    seen: Seen,
    /// `None` if the key is missing or unreadable. The services then show which ports are in use.
    range: Option<PortRange>,
    pub(super) ports: BTreeSet<i64>,
    /// Whether the value must be written again, although its ports are right.
    pub(super) is_stale: bool,
}

impl Bitmap {
    pub(super) fn read(engine: &Engine, state: &Snapshot) -> Result<Bitmap> {
        let resource = engine.registry.internal("servicenodeportallocations", "RangeAllocation")?;
        let key = engine.store.own_key(KEY);
        let entry = state.get(&key);
        let object = entry.and_then(|entry| codec::load(&resource, raw(entry)).ok()).unwrap_or_default();
        let range: Option<PortRange> = text(&object, "range").parse().ok();
        let bits = STANDARD.decode(text(&object, "data")).unwrap_or_default();
        let ports = range.iter().flat_map(|range| range.ports(&bits)).collect();
        let has_old_key = resource
            .storage
            .cipher
            .as_ref()
            .zip(entry)
            .is_some_and(|(cipher, entry)| !cipher.is_current(&entry.value));
        let seen = (key, entry.map(|entry| entry.mod_revision).unwrap_or_default());
        Ok(Bitmap { resource, seen, range, ports, is_stale: range.is_none() || has_old_key })
    }

    /// Stores `ports`, unless the key has changed since it was read.
    pub(super) fn write(self, range: PortRange) -> Result<Write> {
        let bits = STANDARD.encode(range.bits(self.ports.into_iter()));
        let object = json!({"metadata": {}, "range": range.to_string(), "data": bits});
        let value = codec::store(&self.resource, &self.seen.0, &object)?;
        Ok(Write::new(self.seen, value))
    }
}

/// The range of node ports of the server that has last reserved one.
pub(crate) fn stored_port_range(engine: &Engine) -> Option<PortRange> {
    Bitmap::read(engine, &engine.store.cache.any()).ok()?.range
}
