//! Reports from the storage: entries and snapshots are durable, and entries are applied.

use types::raft::{Entry, data_len};

use super::{Raft, core::Core, role::Role};
use crate::{EntryId, LogStore, journal::note};

/// Acknowledges that a write from a `Ready`, and all earlier ones, are durable. Must be returned unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendAck {
    /// The term in which the write was handed out. In a later term, the acknowledgement must be ignored
    /// because of the ABA problem: the entries may have been replaced and then written again by a third write
    /// that is not finished.
    term: u64,
    /// The end of the log at that time, unless it was already known to be durable. Also set if the write has
    /// no entries, because an earlier acknowledgement may have been ignored.
    last: Option<EntryId>,
    /// The index of the written snapshot.
    snapshot: Option<u64>,
}

/// Acknowledges that entries from a `Ready`, and all earlier ones, are applied. Must be returned unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyAck {
    /// The index of the last entry.
    index: u64,
    /// The encoded size of the entries.
    bytes: u64,
    /// The payload size of the entries.
    payload: u64,
}

impl AppendAck {
    /// Acknowledges everything that was handed out so far; `None` if no report is needed.
    pub(crate) fn for_unstable<S: LogStore>(core: &Core<S>, snapshot: Option<u64>) -> Option<AppendAck> {
        let last = core.log.has_unstable().then(|| core.log.last());
        let needed = last.is_some() || snapshot.is_some();
        needed.then_some(AppendAck { term: core.term, last, snapshot })
    }

    /// The term in which the write was handed out.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The end of the log when the write was handed out.
    pub fn last(&self) -> Option<EntryId> {
        self.last
    }

    /// The index of the snapshot in the write.
    pub fn snapshot_index(&self) -> Option<u64> {
        self.snapshot
    }
}

impl ApplyAck {
    /// Acknowledges these entries, whose encoded size is `bytes`; `None` if there are none.
    pub(crate) fn for_entries(entries: &[Entry], bytes: u64) -> Option<ApplyAck> {
        let index = entries.last()?.index;
        Some(ApplyAck { index, bytes, payload: data_len(entries) })
    }

    /// The index of the last applied entry.
    pub fn index(&self) -> u64 {
        self.index
    }
}

impl<S: LogStore> Raft<S> {
    /// Records that a write is durable.
    pub(crate) fn on_appended(&mut self, ack: &AppendAck) {
        let core = &mut self.core;
        if let Some(last) = ack.last {
            if ack.term == core.term {
                core.log.stable_to(last, &mut core.journal);
            } else {
                note!(
                    core.journal,
                    Info,
                    "{:x} [term: {}] ignored entry appends from a MsgStorageAppendResp message with lower term \
                     [term: {}]",
                    core.id(),
                    core.term,
                    ack.term
                );
            }
        }
        // A snapshot contains only committed state, so its acknowledgement is valid in any term.
        if let Some(index) = ack.snapshot {
            core.log.stable_snapshot_to(index);
            self.applied_to(index, 0, 0);
        }
    }

    /// Records that entries are applied.
    pub(crate) fn on_applied(&mut self, ack: &ApplyAck) {
        self.applied_to(ack.index, ack.bytes, ack.payload);
    }

    fn applied_to(&mut self, index: u64, bytes: u64, payload: u64) {
        let core = &mut self.core;
        let index = index.max(core.log.applied());
        core.log.applied_to(index, bytes);
        if let Role::Leader(leader) = &mut self.role {
            leader.on_applied(core, index, payload);
        }
    }
}
