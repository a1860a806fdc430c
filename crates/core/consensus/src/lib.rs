//! The Raft consensus algorithm without I/O. Messages and ticks are its inputs, and the work for the caller
//! is its output.
//!
//! [`RawNode`] implements one member with the behaviour of etcd-io/raft 3.7, which is verified with
//! upstream's recorded scripts (see `tests/scripts`). It supports elections with pre-votes, check-quorum,
//! replication with flow control, conf changes with joint consensus, learners, snapshots, linearizable reads
//! and leadership transfer. It uses no disk, socket, clock or thread: time advances with [`RawNode::tick`],
//! random numbers depend on [`Config::seed`], and log lines are outputs. The same inputs always produce the
//! same outputs.
//!
//! # The driver
//! With asynchronous storage writes ([`Config::async_storage_writes`], the default), entries are sent to
//! followers before the local write starts. An entry counts towards the quorum only after it is durable, even on the
//! leader:
//! ```
//! # use consensus::*;
//! # use bytes::Bytes;
//! # use types::raft::*;
//! # let conf_state = ConfState { voters: vec![1], ..ConfState::default() };
//! # let meta = SnapshotMeta { index: 1, term: 1, conf_state };
//! # let store = MemLog::restore(HardState::default(), Snapshot { meta, data: Bytes::new() }, vec![]).unwrap();
//! # let send = |_: Message| {};
//! let mut node = RawNode::new(Config { applied: 1, ..Config::new(1) }, store)?;
//! node.campaign()?;
//! # let mut applied = Vec::new();
//! # for round in 0..9 {
//! # if round == 3 { node.propose(Bytes::from_static(b"x"))?; }
//! while node.has_ready() {
//!     let ready = node.ready();
//!     ready.messages.into_iter().for_each(send);
//!     if let Some(AppendWork { hard_state, entries, responses, ack, .. }) = ready.append {
//!         // Here the log thread writes and syncs. The following lines report it, in the same order.
//!         hard_state.into_iter().for_each(|state| node.store_mut().set_hard_state(state));
//!         node.store_mut().append(entries)?;
//!         node.persisted(responses, ack).into_iter().for_each(send);
//!     }
//!     if let Some(ApplyWork { entries, ack: Some(ack) }) = ready.apply {
//!         // Here the state machine applies the entries, and conf changes call `apply_conf_change`.
//!         # applied.extend(entries);
//!         node.applied(&ack);
//!     }
//! }
//! # }
//! # assert_eq!(applied.len(), 2);
//! # assert_eq!(node.basic_status().soft_state.role, RoleKind::Leader);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//! # Duties of the driver
//! Each of these rules was discovered by `tests/simulated`, or is checked there.
//! - Work of one kind must be reported in the order in which it was handed out. The two kinds are
//!   independent, with one exception: a snapshot in [`AppendWork::snapshot`] replaces the log and the state
//!   machine, and all earlier [`ApplyWork`] becomes obsolete. Whatever remains of that work must be reported without
//!   being applied.
//! - Entries are applied before the commit index that covers them is durable. Snapshots and compactions must not exceed
//!   the durable commit index; otherwise, after a restart, the first index of the log could be past the commit index.
//!   Conf changes must also wait for the durable commit index: a member that restarts with an older configuration may
//!   wait for votes of removed members.
//! - At startup, [`Config::applied`] must be at least the index of the snapshot that the store's
//!   [`types::raft::ConfState`] belongs to.
//! - Snapshots for followers should contain the newest applied state. A follower that is not yet a member in an older
//!   snapshot's configuration would refuse that snapshot repeatedly. The outcome of sending each snapshot must be
//!   reported, whether it was delivered or not.
//! - After [`Error::Diverged`] or [`Error::Store`], the member must stop.
//!
//! # Modules
//! `raft` contains the algorithm: `raft/core` has the state that exists in every role, and
//! `raft/{follower,candidate,leader}` are the roles with their own state. `log` combines the entries in
//! memory with the [`LogStore`], `tracker` has the configuration and the progress of each follower, and
//! `quorum` computes majorities.
//!
//! # Limits
//! The WAL, the wire format of messages, the names and addresses of members, and the first entries of a new
//! cluster are outside of this crate. Messages are not authenticated: all senders are trusted to be members,
//! but no message can make a node panic.
//!
//! # Differences from upstream
//! Messages that no correct member sends cause errors, while upstream panics or accepts them. A leader that
//! is the only voter also commits an entry of its term before it answers reads, because a crash may have left its
//! commit index stale. Waiting reads are dropped when the leader steps down; readers retry anyway. A candidate that is
//! removed while votes are counted does not become leader. The driver may bind proposals to a term
//! ([`RawNode::propose_in_term`]), and apply entries before its own write has completed ([`RawNode::apply_unstable`]).
//! It may supply a follower with entries that the store has dropped ([`RawNode::open_backlog`]).
//! Two settings reduce the number of messages: [`Config::acknowledge_commits`] and [`Config::reader_confirms`].
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod conf_change;
mod config;
pub mod describe;
mod entry_id;
mod error;
mod journal;
mod log;
mod message;
mod prng;
pub mod quorum;
mod raft;
mod raw_node;
mod status;
pub mod tracker;

pub use conf_change::{
    AnyConfChange, Change, ChangeKind, CodecError, ConfChange, ConfChangeError, ConfChangeV2, Transition,
};
pub use config::{Config, ReadMode};
pub use entry_id::EntryId;
pub use error::{Divergence, Error, StartError, StoreError};
pub use journal::{Level, LogLine};
pub use log::{BacklogStatus, LogStore, MemLog};
pub use message::{Message, MessageKind, NO_NODE};
pub use raft::ready::{AppendWork, ApplyWork, ReadState, Ready, SoftState};
pub use raft::{AppendAck, ApplyAck, RoleKind};
pub use raw_node::RawNode;
pub use status::{BasicStatus, Status};
