//! The state of another member: its addresses, its queues, and whether it can be reached.

use std::sync::Mutex;

use consensus::{Message, MessageKind};
use os::IgnorePoison;
use telemetry::{log, metrics};
use tokio::task::AbortHandle;
use types::MemberId;

use crate::{
    Stream,
    certificates::Certificates,
    confirmations::Confirmations,
    queue::{Pushed, Queue},
    status::Status,
    stranger::Stranger,
    urls::Picker,
};

/// Maximum number of messages queued for a stream.
const STREAM_MESSAGES_MAX: usize = 4096;
/// Maximum number of bytes queued for a stream. etcd has no such limit, but its leader has at most 512
/// appends of 1 MiB in flight.
const STREAM_BYTES_MAX: usize = 128 << 20;
/// Maximum number of queued messages that are sent as separate requests.
const PIPELINE_MESSAGES_MAX: usize = 64;
const PIPELINE_BYTES_MAX: usize = 64 << 20;

/// One other member.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: MemberId,
    local: MemberId,
    pub(crate) picker: Picker,
    pub(crate) status: Status,
    pub(crate) confirmations: Confirmations,
    pub(crate) certificates: Mutex<Certificates>,
    msgapp: Queue,
    message: Queue,
    pub(crate) pipeline: Queue,
    tasks: Mutex<Vec<AbortHandle>>,
    probes: Mutex<Vec<AbortHandle>>,
    stranger: Mutex<Option<Stranger>>,
}

impl Peer {
    pub(crate) fn new(local: MemberId, id: MemberId, picker: Picker) -> Peer {
        Peer {
            id,
            local,
            picker,
            status: Status::new(local, id),
            confirmations: Confirmations::new(),
            certificates: Mutex::default(),
            msgapp: Queue::new(STREAM_MESSAGES_MAX, STREAM_BYTES_MAX),
            message: Queue::new(STREAM_MESSAGES_MAX, STREAM_BYTES_MAX),
            pipeline: Queue::new(PIPELINE_MESSAGES_MAX, PIPELINE_BYTES_MAX),
            tasks: Mutex::default(),
            probes: Mutex::default(),
            stranger: Mutex::default(),
        }
    }

    /// The server that answered the last dial, if it belongs to another cluster.
    pub(crate) fn stranger(&self) -> Option<Stranger> {
        self.stranger.lock().ignore_poison().clone()
    }

    pub(crate) fn set_stranger(&self, stranger: Option<Stranger>) {
        *self.stranger.lock().ignore_poison() = stranger;
    }

    pub(crate) fn queue(&self, stream: Stream) -> &Queue {
        match stream {
            Stream::MsgApp => &self.msgapp,
            Stream::Message => &self.message,
        }
    }

    /// Registers tasks that are aborted when the peer is stopped.
    pub(crate) fn own(&self, tasks: impl IntoIterator<Item = AbortHandle>) {
        let mut owned = self.tasks.lock().ignore_poison();
        // Finished tasks are dropped, because each handle keeps the memory of its task, and failing snapshots
        // are retried ten times a second.
        owned.retain(|task| !task.is_finished());
        owned.extend(tasks);
    }

    /// Registers tasks that are replaced when the peer's addresses change.
    pub(crate) fn own_probes(&self, tasks: impl IntoIterator<Item = AbortHandle>) {
        let mut probes = self.probes.lock().ignore_poison();
        probes.drain(..).for_each(|task| task.abort());
        probes.extend(tasks);
    }

    /// Closes all connections to this member and aborts its tasks.
    pub(crate) fn stop(&self) {
        for tasks in [&self.tasks, &self.probes] {
            tasks.lock().ignore_poison().drain(..).for_each(|task| task.abort());
        }
        [&self.msgapp, &self.message, &self.pipeline].into_iter().for_each(Queue::close);
    }

    /// Queues a message for the stream or pipeline that suits it. Returns `false` if the queue is full.
    pub(crate) fn send(&self, message: Message) -> bool {
        let kind = message.kind;
        let mut message = message;
        let ways =
            [(&self.msgapp, "streamMsgAppV2"), (&self.message, "streamMsg"), (&self.pipeline, "pipeline")];
        let skipped = usize::from(kind != MessageKind::Append);
        for (queue, name) in ways.into_iter().skip(skipped) {
            match queue.push(message) {
                Pushed::Taken => return true,
                Pushed::Closed(back) => message = back,
                Pushed::Full => {
                    log!(Warn, "dropped internal Raft message since sending buffer is full",
                        "message-type" => kind.to_string(), "local-member-id" => self.local.to_string(),
                        "remote-peer-id" => self.id.to_string(), "remote-peer-name" => name,
                        "remote-peer-active" => self.status.active_since().is_some());
                    break;
                }
            }
        }
        self.count_failure();
        false
    }

    /// Sends the queued messages.
    pub(crate) fn flush(&self) {
        [&self.msgapp, &self.message, &self.pipeline].into_iter().for_each(Queue::flush);
    }

    pub(crate) fn count_failure(&self) {
        metrics().network_peer_sent_failures_total.with(&[&self.id.to_string()]).inc();
    }

    pub(crate) fn count_sent(&self, bytes: u64) {
        metrics().network_peer_sent_bytes_total.with(&[&self.id.to_string()]).add(bytes);
    }
}
