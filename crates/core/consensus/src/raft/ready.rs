//! The work that a node hands out.

use bytes::Bytes;
use types::raft::{Entry, HardState, Snapshot};

use crate::{AppendAck, ApplyAck, Message, RoleKind};

/// The volatile state, which is not persisted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SoftState {
    /// The leader of the current term; 0 if it is unknown.
    pub leader: u64,
    /// The node's role.
    pub role: RoleKind,
}

/// The result for a read: after `index` is applied, the local state is at least as new as at the time of the
/// request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadState {
    /// The index that must be applied first.
    pub index: u64,
    /// The identifier of the read, as passed to `read_index`.
    pub context: Bytes,
}

/// All work of a node since the last call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ready {
    /// The leader and the role, if either has changed.
    pub soft_state: Option<SoftState>,
    /// Results for waiting reads.
    pub read_states: Vec<ReadState>,
    /// Messages for other members. With asynchronous storage writes they can be sent immediately, even before
    /// the write starts, except `Vote`: if a crash made the candidate forget its campaign, it could win the
    /// same term twice, so vote requests must wait for `append`. Without asynchronous storage writes, all messages
    /// must wait until `append` is durable.
    pub messages: Vec<Message>,
    /// Data that must become durable.
    pub append: Option<AppendWork>,
    /// Entries to apply.
    pub apply: Option<ApplyWork>,
    /// Whether `append` needs a sync. A change of the commit index alone does not.
    pub must_sync: bool,
}

/// Data that must become durable, in the order in which it is handed out. A snapshot replaces the log, and
/// entries replace all existing ones from their first index on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppendWork {
    /// Term, vote and commit index, if any of them has changed.
    pub hard_state: Option<HardState>,
    /// Entries to append. Empty if there is a snapshot.
    pub entries: Vec<Entry>,
    /// A snapshot that replaces the log and the state machine. All earlier [`ApplyWork`] becomes obsolete,
    /// and whatever remains of it must be reported without being applied.
    pub snapshot: Option<Snapshot>,
    /// Messages that acknowledge this write, addressed to other members or to this node. Pass them to
    /// `RawNode::persisted`. Empty without asynchronous storage writes.
    pub responses: Vec<Message>,
    /// For `RawNode::persisted`. `None` without asynchronous storage writes, or if no report is needed.
    pub ack: Option<AppendAck>,
}

/// Committed entries to apply, in the order in which they are handed out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplyWork {
    /// The entries; never empty.
    pub entries: Vec<Entry>,
    /// For `RawNode::applied`. `None` without asynchronous storage writes.
    pub ack: Option<ApplyAck>,
}

impl Ready {
    /// The hard state to write, if it has changed.
    pub fn hard_state(&self) -> Option<HardState> {
        self.append.as_ref().and_then(|append| append.hard_state)
    }

    /// The entries to write.
    pub fn entries(&self) -> &[Entry] {
        self.append.as_ref().map_or(&[], |append| &append.entries)
    }

    /// The snapshot to install.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.append.as_ref().and_then(|append| append.snapshot.as_ref())
    }

    /// The entries to apply.
    pub fn committed(&self) -> &[Entry] {
        self.apply.as_ref().map_or(&[], |apply| &apply.entries)
    }
}
