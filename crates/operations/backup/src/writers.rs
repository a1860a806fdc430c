//! Whether a continuous backup is still written, by what its writers leave in the cluster: the memory of the location stays,
//! and the lock ends with its lease.

use keyspace::Own;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use crate::decide::memory::Memory;

/// The continuous backups of a cluster that no process writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Writers {
    /// The ids of their locations, which end the keys below [`Writers::MARKS`].
    pub stopped: Vec<String>,
}

impl Writers {
    /// The prefix of the keys that stay.
    pub const MARKS: &str = "mainstay/backup/memory/";

    /// The read whose reply [`Writers::of`] takes.
    #[must_use]
    pub fn request() -> pb::RangeRequest {
        let (key, range_end) = (Own::Backup.prefix().into(), Own::Backup.end().into());
        pb::RangeRequest { key, range_end, ..Default::default() }
    }

    /// A restored cluster inherits the keys of the original, which do not count.
    #[must_use]
    pub fn of(reply: &pb::RangeResponse) -> Writers {
        let cluster = format!("{:x}", reply.header.as_ref().map_or(0, |header| header.cluster_id));
        let is_locked = |id: &str| {
            let lock = format!("{}{id}/", Own::Backup.prefix());
            reply.kvs.iter().any(|pair| pair.lease != 0 && pair.key.starts_with(lock.as_bytes()))
        };
        let stopped = |pair: &KeyValue| {
            let id = str::from_utf8(&pair.key).ok()?.strip_prefix(Writers::MARKS)?;
            let memory: Memory = serde_json::from_slice(&pair.value).ok()?;
            (memory.cluster == cluster && !is_locked(id)).then(|| id.to_owned())
        };
        Writers { stopped: reply.kvs.iter().filter_map(stopped).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_location_needs_its_own_writer() {
        let mark = |id: &str, cluster: &str| KeyValue {
            key: format!("{}{id}", Writers::MARKS).into(),
            value: serde_json::to_vec(&Memory { cluster: cluster.into(), ..Memory::default() })
                .unwrap()
                .into(),
            ..KeyValue::default()
        };
        let lock = |id: &str, lease| KeyValue {
            key: format!("mainstay/backup/{id}/7").into(),
            lease,
            ..KeyValue::default()
        };
        let marks = [mark("written", "c"), mark("ended", "c"), mark("copied", "c"), mark("inherited", "b")];
        let reply = pb::RangeResponse {
            header: Some(pb::ResponseHeader { cluster_id: 0xc, ..Default::default() }),
            kvs: [&marks[..], &[lock("written", 7), lock("copied", 0)]].concat(),
            ..Default::default()
        };
        assert_eq!(Writers::of(&reply).stopped, ["ended", "copied"]);
    }
}
