//! One watch stream of a client: its watchers and its queue of replies.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    ResponseHeader, WatchCreateRequest, WatchResponse, watch_create_request::FilterType,
};
use serve::Code;
use tokio::sync::Notify;

use super::{SessionId, SourceId, reply::View};

/// Maximum number of bytes in a client's queue. Watchers whose events do not fit leave their source, and resume later
/// from the same revision.
const QUEUE_BYTES_MAX: usize = 4 << 20;
/// Memory overhead of a queued reply, on top of its payload.
const REPLY_BYTES: usize = 128;
/// Approximate size of a fragment, for clients that request fragments. It is the same as in etcd with default
/// settings.
pub(crate) const FRAGMENT_BYTES: usize = 2 << 20;

/// The watch id in replies that concern no watcher.
pub(crate) const NO_WATCHER: i64 = -1;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) session: SessionId,
    pub(crate) watchers: BTreeMap<i64, Watcher>,
    /// Watchers without a source, because the client is too slow.
    pub(crate) lagging: BTreeSet<i64>,
    queue: VecDeque<Waiting>,
    bytes: usize,
    next_id: i64,
    /// The status that ends the stream.
    ended: Option<(Code, String)>,
    /// Notified when there is a reply to take.
    pub(crate) wake: Arc<Notify>,
}

/// A queued reply. The encoded events are shared by all clients that receive them.
#[derive(Debug)]
struct Waiting {
    head: Vec<u8>,
    events: Bytes,
}

/// The next step for a client's stream.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// A `WatchResponse`.
    Reply(Bytes),
    /// Nothing is queued.
    Later,
    /// The stream has ended with this status.
    Ended(Code, String),
}

/// One watch of a client.
#[derive(Debug)]
pub(crate) struct Watcher {
    /// Key and `range_end`.
    pub(crate) range: (Bytes, Bytes),
    pub(crate) prev_kv: bool,
    pub(crate) no_puts: bool,
    pub(crate) no_deletes: bool,
    pub(crate) progress: bool,
    pub(crate) fragment: bool,
    /// Next revision to deliver; 0 for events after the watch is created.
    pub(crate) next: i64,
    /// Whether the client has been told that the watch exists.
    pub(crate) acknowledged: bool,
    pub(crate) source: Option<SourceId>,
}

impl Watcher {
    pub(crate) fn new(request: &WatchCreateRequest) -> Watcher {
        let filters = |kind: FilterType| request.filters.contains(&kind.into());
        Watcher {
            range: (Bytes::copy_from_slice(&request.key), Bytes::copy_from_slice(&request.range_end)),
            prev_kv: request.prev_kv,
            no_puts: filters(FilterType::Noput),
            no_deletes: filters(FilterType::Nodelete),
            progress: request.progress_notify,
            fragment: request.fragment,
            next: request.start_revision,
            acknowledged: false,
            source: None,
        }
    }

    /// Which events of a source this watcher gets.
    pub(crate) fn view(&self, source_has_prev: bool) -> View {
        View {
            from: self.next,
            no_puts: self.no_puts,
            no_deletes: self.no_deletes,
            no_prev: source_has_prev && !self.prev_kv,
        }
    }
}

impl Client {
    pub(crate) fn new(session: SessionId) -> Client {
        Client {
            session,
            watchers: BTreeMap::new(),
            lagging: BTreeSet::new(),
            queue: VecDeque::new(),
            bytes: 0,
            next_id: 0,
            ended: None,
            wake: Arc::default(),
        }
    }

    /// Returns an id for a watcher whose client did not choose an id.
    pub(crate) fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    /// Whether events of this size fit into the queue. An empty queue accepts a reply of any size.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.queue.is_empty() || self.bytes + bytes <= QUEUE_BYTES_MAX
    }

    /// Queues a reply. The events are appended to `head` as fields of the same message.
    pub(crate) fn push(&mut self, head: &WatchResponse, events: Bytes) {
        let waiting = Waiting { head: head.encode_to_vec(), events };
        self.bytes += waiting.size();
        self.queue.push_back(waiting);
        self.wake.notify_one();
    }

    /// Queues a reply without events.
    pub(crate) fn send(&mut self, header: &ResponseHeader, watch_id: i64, reply: WatchResponse) {
        self.push(&WatchResponse { header: Some(*header), watch_id, ..reply }, Bytes::new());
    }

    /// Ends the stream after the queued replies.
    pub(crate) fn end(&mut self, code: Code, message: &str) {
        self.ended.get_or_insert_with(|| (code, message.to_owned()));
        self.wake.notify_one();
    }

    pub(crate) fn take(&mut self) -> Next {
        match (self.queue.pop_front(), &self.ended) {
            (Some(waiting), _) => {
                self.bytes -= waiting.size();
                if self.queue.is_empty() {
                    self.queue = VecDeque::new();
                }
                let Waiting { mut head, events } = waiting;
                head.extend_from_slice(&events);
                Next::Reply(head.into())
            }
            (None, Some((code, message))) => Next::Ended(*code, message.clone()),
            (None, None) => Next::Later,
        }
    }

    /// Whether the queue is empty.
    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }
}

impl Waiting {
    fn size(&self) -> usize {
        REPLY_BYTES + self.head.len() + self.events.len()
    }
}
