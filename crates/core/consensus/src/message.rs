//! Messages between members. They have the same fields as `raftpb.Message`, except those that are never sent.

use std::fmt;

use bytes::Bytes;
use types::raft::{Entry, Snapshot};

/// The id that means no member.
pub const NO_NODE: u64 = 0;

/// Ids that upstream reserves for its storage threads. Members must not have them.
pub(crate) const RESERVED_IDS: [u64; 2] = [u64::MAX, u64::MAX - 1];

/// The highest index that a leader may send. It is far more than a cluster can reach, and low enough that
/// additions never overflow.
pub(crate) const INDEX_MAX: u64 = 1 << 62;

/// The kinds of messages between members, with the numbers of `raftpb.MessageType`. The missing numbers are
/// upstream's local inputs. Here those inputs are methods of [`crate::RawNode`], and are refused if they arrive over
/// the network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageKind {
    /// Forwards proposals to the leader.
    #[default]
    Propose = 2,
    /// Sends the leader's entries that follow the position (`log_term`, `index`).
    Append = 3,
    /// Acknowledges that entries up to `index` are durable on the follower, or rejects an append with a hint.
    AppendResp = 4,
    /// Requests a vote. (`log_term`, `index`) is the candidate's last entry.
    Vote = 5,
    /// Grants or refuses a vote.
    VoteResp = 6,
    /// Sends a raft snapshot to a follower that is too far behind.
    Snapshot = 7,
    /// Maintains the leadership. The response confirms the reads whose numbers are in `context`.
    Heartbeat = 8,
    /// Answers a heartbeat with the same `context`.
    HeartbeatResp = 9,
    /// Asks the leader to transfer leadership to `from`.
    TransferLeader = 13,
    /// Asks a follower to start a campaign immediately.
    TimeoutNow = 14,
    /// Requests the index for a read. The data of the only entry identifies the read.
    ReadIndex = 15,
    /// Returns the `index` for a read, with the entry of the request.
    ReadIndexResp = 16,
    /// Asks whether the member would vote for the sender in `term`.
    PreVote = 17,
    /// Answers a pre-vote.
    PreVoteResp = 18,
}

impl MessageKind {
    /// All kinds.
    pub const ALL: [MessageKind; 14] = [
        MessageKind::Propose,
        MessageKind::Append,
        MessageKind::AppendResp,
        MessageKind::Vote,
        MessageKind::VoteResp,
        MessageKind::Snapshot,
        MessageKind::Heartbeat,
        MessageKind::HeartbeatResp,
        MessageKind::TransferLeader,
        MessageKind::TimeoutNow,
        MessageKind::ReadIndex,
        MessageKind::ReadIndexResp,
        MessageKind::PreVote,
        MessageKind::PreVoteResp,
    ];

    /// The number in `raftpb.MessageType`.
    pub fn number(self) -> i32 {
        self as i32
    }

    /// The kind with this number in `raftpb.MessageType`; `None` for local inputs and unknown numbers.
    pub fn from_number(number: i32) -> Option<MessageKind> {
        MessageKind::ALL.into_iter().find(|kind| kind.number() == number)
    }

    /// Whether it is a response to a request. Responses from senders outside the configuration are ignored.
    pub fn is_response(self) -> bool {
        use MessageKind::{AppendResp, HeartbeatResp, PreVoteResp, ReadIndexResp, VoteResp};
        matches!(self, AppendResp | VoteResp | HeartbeatResp | ReadIndexResp | PreVoteResp)
    }

    /// Whether only a leader sends it, to followers in its term.
    pub(crate) fn is_from_leader(self) -> bool {
        matches!(self, MessageKind::Append | MessageKind::Heartbeat | MessageKind::Snapshot)
    }

    /// Whether it may only be sent after the current state is durable.
    pub(crate) fn needs_durable_state(self) -> bool {
        matches!(self, MessageKind::AppendResp | MessageKind::VoteResp | MessageKind::PreVoteResp)
    }

    /// Whether it is a forwarded request, which needs no term and keeps its original sender.
    pub(crate) fn is_forwarded_request(self) -> bool {
        matches!(self, MessageKind::Propose | MessageKind::ReadIndex | MessageKind::TransferLeader)
    }
}

impl fmt::Display for MessageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MessageKind::Propose => "MsgProp",
            MessageKind::Append => "MsgApp",
            MessageKind::AppendResp => "MsgAppResp",
            MessageKind::Vote => "MsgVote",
            MessageKind::VoteResp => "MsgVoteResp",
            MessageKind::Snapshot => "MsgSnap",
            MessageKind::Heartbeat => "MsgHeartbeat",
            MessageKind::HeartbeatResp => "MsgHeartbeatResp",
            MessageKind::TransferLeader => "MsgTransferLeader",
            MessageKind::TimeoutNow => "MsgTimeoutNow",
            MessageKind::ReadIndex => "MsgReadIndex",
            MessageKind::ReadIndexResp => "MsgReadIndexResp",
            MessageKind::PreVote => "MsgPreVote",
            MessageKind::PreVoteResp => "MsgPreVoteResp",
        })
    }
}

/// A message. Fields that its kind does not use are zero or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The kind.
    pub kind: MessageKind,
    /// The receiver.
    pub to: u64,
    /// The sender. In forwarded requests, the member that received the request.
    pub from: u64,
    /// The sender's term, or the term of the planned campaign in pre-votes; 0 in forwarded requests, unless
    /// they are proposals that are bound to a term.
    pub term: u64,
    /// The term of the entry at `index`. In a rejecting [`MessageKind::AppendResp`], the term at
    /// `reject_hint`.
    pub log_term: u64,
    /// A position in the log, depending on the kind.
    pub index: u64,
    /// Entries after `index`, proposals, or the identifier of a read.
    pub entries: Vec<Entry>,
    /// The sender's commit index, capped at what is safe for the receiver to commit.
    pub commit: u64,
    /// Only in [`MessageKind::Snapshot`].
    pub snapshot: Option<Box<Snapshot>>,
    /// Whether a response is negative.
    pub reject: bool,
    /// The last index at which the follower's log may match the leader's.
    pub reject_hint: u64,
    /// Context for heartbeats and votes. Vote requests use it to mark a campaign caused by a leadership transfer.
    pub context: Bytes,
}

/// Marks vote requests of a campaign that the leader has asked for.
pub(crate) const TRANSFER_MARK: &[u8] = b"CampaignTransfer";

impl Message {
    /// Whether this vote request belongs to a campaign that the leader has asked for.
    pub fn has_transfer_mark(&self) -> bool {
        self.context == TRANSFER_MARK
    }

    /// Creates a message. The sender and its term are filled in when it is sent.
    pub(crate) fn new(kind: MessageKind, to: u64) -> Message {
        Message { kind, to, ..Message::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_converted_and_local_inputs_are_refused() {
        for kind in MessageKind::ALL {
            assert_eq!(MessageKind::from_number(kind.number()), Some(kind));
        }
        for local in [0, 1, 10, 11, 12, 19, 20, 21, 22, 23, 24, -1] {
            assert_eq!(MessageKind::from_number(local), None);
        }
    }
}
