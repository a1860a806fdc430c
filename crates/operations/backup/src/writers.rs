//! Whether a continuous backup is still written, by what its writers leave in the cluster: the memory of the location stays,
//! and the lock ends with its lease.

use keyspace::Own;
use proto::etcdserverpb as pb;

use crate::decide::memory::Memory;

/// The state of a cluster's continuous backups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Writers {
    /// There was none, or the operator has ended it.
    #[default]
    None,
    /// A process holds the lock of a location.
    Running,
    /// There was one, and no process holds a lock.
    Stopped,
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
        let marks = reply.kvs.iter().filter(|pair| pair.key.starts_with(Writers::MARKS.as_bytes()));
        let mut memories = marks.filter_map(|pair| serde_json::from_slice::<Memory>(&pair.value).ok());
        if reply.kvs.iter().any(|pair| pair.lease != 0) {
            Writers::Running
        } else if memories.any(|memory| memory.cluster == cluster) {
            Writers::Stopped
        } else {
            Writers::None
        }
    }
}
