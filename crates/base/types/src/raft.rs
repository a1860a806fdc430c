//! Records of raft that the log, the WAL and consensus share. `proto::raft` contains their wire formats.

use bytes::Bytes;

/// The type of an entry's payload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EntryKind {
    /// An `InternalRaftRequest`, or nothing in the first entry of a new leader.
    #[default]
    Normal,
    /// A `raftpb.ConfChange`.
    ConfChange,
    /// A `raftpb.ConfChangeV2`, which etcd never writes.
    ConfChangeV2,
}

/// An entry of the replicated log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The term of the leader that proposed it.
    pub term: u64,
    /// The position in the log, starting at 1.
    pub index: u64,
    /// The type of `data`.
    pub kind: EntryKind,
    /// The payload. It is shared, and never copied after encoding.
    pub data: Bytes,
}

/// The total payload size of `entries`. Empty entries of new leaders do not count.
pub fn data_len<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> u64 {
    entries.into_iter().map(|entry| entry.data.len() as u64).sum()
}

/// The state that a member must keep across restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The highest known term.
    pub term: u64,
    /// The member that it has voted for in that term; 0 if there is none.
    pub vote: u64,
    /// The highest index that is known to be committed.
    pub commit: u64,
}

/// The members in a configuration. If `voters_outgoing` is not empty, it is a joint configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfState {
    /// The voters of the incoming configuration.
    pub voters: Vec<u64>,
    /// Members that receive the log but do not vote.
    pub learners: Vec<u64>,
    /// The voters of the outgoing configuration, while the configuration is joint.
    pub voters_outgoing: Vec<u64>,
    /// Outgoing voters that become learners when the joint configuration ends.
    pub learners_next: Vec<u64>,
    /// Whether the leader ends the joint configuration automatically.
    pub auto_leave: bool,
}

/// The position of a snapshot in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last included index.
    pub index: u64,
    /// The term of that index.
    pub term: u64,
    /// The configuration at that index.
    pub conf_state: ConfState,
}

/// A snapshot for raft: its position, and opaque data of the application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The position in the log.
    pub meta: SnapshotMeta,
    /// Opaque to raft (in etcd: the v2 membership tree in JSON).
    pub data: Bytes,
}
