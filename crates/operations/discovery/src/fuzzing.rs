//! Access to the parser of a discovery service's responses, for `tests/fuzz`.

use proto::mvccpb::KeyValue;

use crate::registry::{Keys, Registry, size};

/// Parses the size of the cluster and the registered members.
pub fn registered(token: &str, size_row: &[u8], rows: &[KeyValue]) {
    let keys = Keys::of(token);
    let size = size(size_row).unwrap_or(3);
    let mut registry = Registry::default();
    for row in rows {
        registry.add(row);
        if registry.len() >= size {
            break;
        }
    }
    let _ = registry.has_room_for(&keys.member(types::MemberId(1)), size);
    let _ = registry.initial_cluster(size);
}
