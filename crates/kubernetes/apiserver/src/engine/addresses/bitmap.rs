//! The key in which all API servers reserve node ports. It is never encrypted, whatever wildcards are configured.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kube_json::json;
use kube_model::{
    codec::{self, Media},
    object::text,
    status::Result,
};
use kube_storage::{Entry, Seen, Snapshot, Write};

use crate::{engine::Engine, ranges::PortRange};

const KEY: &str = "ranges/servicenodeports";

pub(super) struct Bitmap {
    seen: Seen,
    /// `None` if the key is missing or damaged. The services then show which ports are in use.
    pub(super) range: Option<PortRange>,
    pub(super) ports: BTreeSet<i64>,
}

impl Bitmap {
    pub(super) fn read(engine: &Engine, state: &Snapshot) -> Bitmap {
        let key = engine.store.own_key(KEY);
        let entry = state.get(&key);
        let decode = |entry: &Entry| {
            let plain = codec::decompressed(&entry.value[..]).ok()?;
            codec::read_stored(&plain).ok().or_else(|| serde_json::from_slice(&plain).ok())
        };
        let object = entry.and_then(decode).unwrap_or_default();
        let range: Option<PortRange> = text(&object, "range").parse().ok();
        let bits = STANDARD.decode(text(&object, "data")).unwrap_or_default();
        let ports = range.iter().flat_map(|range| range.ports(&bits)).collect();
        Bitmap { seen: (key, entry.map(|entry| entry.mod_revision).unwrap_or_default()), range, ports }
    }

    /// Stores `ports`, unless the key has changed since it was read.
    pub(super) fn write(self, range: PortRange) -> Result<Write> {
        let bits = STANDARD.encode(range.bits(self.ports.into_iter()));
        let object = json!({"kind": "RangeAllocation", "apiVersion": "v1", "metadata": {}, "range": range.to_string(), "data": bits});
        Ok(Write::new(self.seen, codec::write(Media::Protobuf, &object, false)?))
    }
}

/// The range of node ports of the server that has last reserved one.
pub(crate) fn stored_port_range(engine: &Engine) -> Option<PortRange> {
    Bitmap::read(engine, &engine.store.cache.any()).range
}
