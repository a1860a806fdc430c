//! All inputs of the core thread.

use std::{sync::mpsc::SyncSender, time::Duration};

use bolt::Snapshot;
use bytes::Bytes;
use consensus::{AppendWork, Message};
use mvcc::KvHash;
use proto::etcdserverpb::WatchRequest;
use state::State;
use types::raft::HardState;
use watch::{HistoryChunk, JobId};

use crate::{
    api::{
        MaybeCaller,
        call::{Reply, Request},
        peers::PeerInput,
        port::{PortId, ReplyBox, ReplyTo},
        range_reply::RangeId,
        watch::StreamId,
        write::Draft,
    },
    file_size::FileSize,
};

/// An input of the core thread.
#[derive(Debug)]
pub(crate) enum Input {
    /// A call of a network thread that becomes an entry of the log.
    Write { reply_to: ReplyTo, caller: MaybeCaller, draft: Draft },
    /// Another call of a network thread.
    Call { reply_to: ReplyTo, caller: MaybeCaller, request: Request },
    /// A network thread opened a watch stream.
    WatchOpened { port: PortId, stream: StreamId, caller: MaybeCaller },
    /// A watch stream wants its events in batches, at this interval. Sent before its requests.
    WatchGathers { stream: StreamId, interval: Duration },
    /// A request on an open watch stream.
    Watch { stream: StreamId, request: WatchRequest },
    /// A request to create a watcher, for which there is no memory. It is refused in its turn.
    WatchOverBudget { stream: StreamId },
    /// The network has taken the next frames of a stream.
    WatchTaken { stream: StreamId, frames: usize },
    /// A stream was closed.
    WatchClosed { stream: StreamId },
    /// The caller of a large range is gone, so the remaining rows are not needed.
    RangeDropped(RangeId),
    /// A caller is gone before its answer: its write must not be proposed, and its large read need not continue.
    CallDropped(ReplyTo),
    /// The port has received the answer for such a caller. The core cannot tell, because that answer may have crossed
    /// [`Input::CallDropped`].
    DroppedCallEnded(ReplyTo),
    /// A network thread could not read a row that it had to send.
    ReadFailed(String),
    /// A network thread has opened a port.
    PortOpened(PortId, ReplyBox),
    /// The log thread finished a batch.
    Log(LogDone),
    /// The backend thread finished a job.
    Backend(BackendDone),
    /// The reader thread finished a job.
    Read(ReadDone),
    /// Messages from other members, or events of their connections.
    Peer(PeerInput),
    /// Another member reports that this one was removed.
    Removed,
    /// See [`crate::NodeHandle::hold_leadership`].
    HoldLeadership(std::time::Duration),
    /// Stop gracefully.
    Stop,
    /// Stop immediately, without handing over the leadership and without a last commit.
    Kill,
    /// Do nothing; see [`crate::NodeHandle::pause`].
    Pause(SyncSender<()>),
}

impl Input {
    /// Whether it is a range. Most ranges are answered at once and change nothing.
    pub(crate) fn is_range(&self) -> bool {
        matches!(self, Input::Call { request: Request::Range(_), .. })
    }
}

/// A report of the log thread.
#[derive(Debug)]
pub(crate) enum LogDone {
    /// Everything up to this hard state is written, and durable if `synced`. Raft must be notified of all
    /// `works`. All their entries were moved into the first element.
    Appended { works: Vec<AppendWork>, hard_state: HardState, synced: bool, timing: LogTiming },
    /// The `.snap` file for this index is durable, so its record can be written.
    SnapFileWritten { index: u64 },
    /// The snapshot record at this index is durable.
    SnapshotSaved { index: u64 },
    /// Whether the database of this snapshot from a leader still exists.
    ReceivedFound { message: Box<Message>, exists: bool },
    /// The database received for this index is removed.
    ReceivedRemoved { index: u64 },
    /// The segments that still have old data keys.
    OldSegments(Option<wal::OldSegments>),
    /// The WAL is no longer reliable, so the member must stop.
    Failed(String),
}

/// Size and duration of one batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogTiming {
    pub(crate) write_secs: f64,
    pub(crate) sync_secs: f64,
    /// Bytes of records.
    pub(crate) bytes: u64,
}

/// A report of the backend thread.
#[derive(Debug)]
pub(crate) enum BackendDone {
    /// Batch number `batch` is durable. `ops` is its emptied list of operations.
    Committed {
        batch: u64,
        snapshot: Snapshot,
        size: FileSize,
        secs: f64,
        deletes: Deletes,
        ops: Vec<types::Write>,
    },
    /// A step of a defragmentation is finished; `done` tells whether it was the last.
    Defragmented { done: bool, snapshot: Snapshot, size: FileSize },
    /// A step of a rotation of the data key is finished.
    Reencrypted { result: bolt::Reencryption, snapshot: Snapshot, size: FileSize },
    /// A frame of the checkpoint is durable, or the checkpoint was lost.
    Checkpointed { is_written: bool, snapshot: Snapshot, size: FileSize },
    /// The file was replaced. `state` was loaded from it.
    Installed { state: Box<State>, snapshot: Snapshot, size: FileSize },
    /// The file is no longer reliable, so the member must stop. `damaged` tells whether its content differs
    /// from what was written.
    Failed { error: String, damaged: bool },
}

/// The deletes of a batch, and how long they took.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deletes {
    pub(crate) count: usize,
    pub(crate) took: std::time::Duration,
}

/// A report of the reader thread.
#[derive(Debug)]
pub(crate) enum ReadDone {
    /// For [`watch::Hub::history_read`].
    History { job: JobId, result: Result<HistoryChunk, String> },
    /// For [`watch::Hub::rows_read`].
    Rows { job: JobId, result: Result<Vec<Bytes>, String> },
    /// For [`mvcc::Store::compaction_hashed`].
    CompactionHash { of: u64, result: Result<KvHash, String> },
    /// The answer to a client.
    HashKv { reply_to: ReplyTo, result: Result<KvHash, String> },
    /// The answer to a client.
    Hash { reply_to: ReplyTo, result: Result<u32, String> },
    /// The answer to a client.
    Answer { reply_to: ReplyTo, result: Result<Box<Reply>, String> },
    /// A job for the state machine has finished.
    Step { owner: JobOwner, result: Result<state::Job, state::Failure> },
    /// Too many hashes are waiting already.
    Busy { reply_to: ReplyTo },
    /// A part of the log, and the position after it.
    Log { read: LogRead, result: Result<Vec<types::raft::Entry>, String> },
}

/// A read of the log on disk, for a member that catches up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogRead {
    /// The number of the member's transfer.
    pub(crate) transfer: u64,
    /// The entries after this index are wanted. The log has at least one of them.
    pub(crate) after: u64,
    pub(crate) cursor: wal::Cursor,
}

/// The owner of a state machine job.
#[derive(Clone, Copy, Debug)]
pub(crate) enum JobOwner {
    /// The entry with this index.
    Entry(u64),
    /// A large read. The core has given its job this number.
    Read(u64),
}
