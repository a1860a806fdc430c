//! Sends parts of this member's log and database to other members that have lost them.

use std::sync::Arc;

use node::{Caller, EntryName, NodeHandle, SnapshotImage};
use proto::etcdserverpb::SnapshotRequest;
use types::raft::Entry;
use vfs::Disk;

/// Reads this member's log, and requests the database from its core.
pub(crate) struct Donation {
    pub(crate) config: Arc<node::Config>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) handle: NodeHandle,
}

impl peer::Donor for Donation {
    fn entries(&self, named: &[EntryName], bytes_max: usize) -> Result<Vec<Entry>, String> {
        node::find_entries(&self.config, &*self.disk, named, bytes_max).map_err(|error| error.to_string())
    }

    fn database(&self) -> Result<SnapshotImage, String> {
        let port = self.handle.port();
        port.block_on(port.snapshot(Caller::internal(), SnapshotRequest {}))
            .map_err(|error| error.to_string())
    }
}
