//! The hub: see [`super`]. This module has the clients and their streams, and the streams to etcd.

mod answers;
mod sources;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use proto::etcdserverpb::{
    ResponseHeader, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use serve::Code;
use tokio::sync::{
    Notify,
    mpsc::{UnboundedReceiver, unbounded_channel},
};

use self::sources::{Session, Source};
use super::{
    ClientId, SessionId, SourceId,
    client::{Client, NO_WATCHER, Next, Watcher},
};
use crate::grpc::namespace::Namespace;

/// etcd's message for a watch id that the client has already used.
const DUPLICATE: &str = "mvcc: duplicate watch ID provided on the WatchStream";

/// The credentials with which a request is sent to etcd. Callers with different identities never share watches, so etcd
/// checks each identity's permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Identity {
    pub(crate) token: Option<String>,
    /// Whether the stream must end if its member has no leader.
    pub(crate) needs_leader: bool,
}

/// See [`super`].
#[derive(Debug, Default)]
pub(crate) struct Hub {
    namespace: Namespace,
    clients: BTreeMap<ClientId, Client>,
    sessions: BTreeMap<SessionId, Session>,
    by_identity: BTreeMap<Identity, SessionId>,
    sources: BTreeMap<SourceId, Source>,
    /// Number of watchers that have a source.
    attached: usize,
    last_id: u64,
    last_source: SourceId,
    /// Number of replies sent to watchers that share a source.
    replies_shared: u64,
}

impl Hub {
    pub(crate) fn new(namespace: Namespace) -> Hub {
        Hub { namespace, ..Hub::default() }
    }

    /// Opens a watch stream for a client. If this creates a new session, the caller has to run that session.
    pub(crate) fn open(&mut self, identity: Identity) -> (ClientId, Arc<Notify>, Option<SessionId>) {
        self.last_id += 1;
        let id = self.last_id;
        let session_id = *self.by_identity.entry(identity.clone()).or_insert(id);
        let session = self.sessions.entry(session_id).or_insert_with(|| Session {
            identity,
            requests: None,
            creating: VecDeque::new(),
            groups: BTreeMap::new(),
            clients: BTreeSet::new(),
            progress: BTreeSet::new(),
            header: ResponseHeader::default(),
            over: Arc::default(),
        });
        session.clients.insert(id);
        let client = Client::new(session_id);
        let wake = Arc::clone(&client.wake);
        self.clients.insert(id, client);
        (id, wake, (session_id == id).then_some(id))
    }

    /// Closes a client's stream. A session ends with its last client.
    pub(crate) fn close(&mut self, id: ClientId) {
        let watchers: Vec<i64> =
            self.clients.get(&id).into_iter().flat_map(|client| client.watchers.keys().copied()).collect();
        watchers.into_iter().for_each(|watcher| self.detach(id, watcher));
        let Some(client) = self.clients.remove(&id) else { return };
        if let Some(session) = self.sessions.get_mut(&client.session) {
            session.clients.remove(&id);
            session.progress.remove(&id);
            if session.clients.is_empty() {
                session.over.notify_one();
                self.by_identity.remove(&session.identity);
                self.sessions.remove(&client.session);
            }
        }
    }

    /// Handles a client's request.
    pub(crate) fn ask(&mut self, id: ClientId, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(id, create),
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(id, cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => {
                let Some(client) = self.clients.get(&id) else { return };
                let Some(session) = self.sessions.get_mut(&client.session) else { return };
                session.progress.insert(id);
                session.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
            // etcd ignores unknown requests.
            None => {}
        }
    }

    fn create(&mut self, id: ClientId, mut create: WatchCreateRequest) {
        if !self.namespace.is_empty() {
            self.namespace.watch(&mut create);
        }
        let Some(client) = self.clients.get_mut(&id) else { return };
        let watcher = match create.watch_id {
            0 => client.free_id(),
            taken if client.watchers.contains_key(&taken) => {
                let header = self.sessions.get(&client.session).map(|session| session.header);
                let refusal = WatchResponse {
                    created: true,
                    canceled: true,
                    cancel_reason: DUPLICATE.to_owned(),
                    ..WatchResponse::default()
                };
                return client.send(&header.unwrap_or_default(), NO_WATCHER, refusal);
            }
            free => free,
        };
        client.watchers.insert(watcher, Watcher::new(&create));
        self.attach(id, watcher);
    }

    fn cancel(&mut self, id: ClientId, watcher: i64) {
        if self.clients.get(&id).is_some_and(|client| client.watchers.contains_key(&watcher)) {
            self.detach(id, watcher);
            let canceled = WatchResponse { canceled: true, ..WatchResponse::default() };
            self.end_watcher(id, watcher, canceled);
        }
    }

    /// Tells a client that a watcher has ended.
    fn end_watcher(&mut self, id: ClientId, watcher: i64, reply: WatchResponse) {
        let Some(client) = self.clients.get_mut(&id) else { return };
        client.watchers.remove(&watcher);
        let known = self.sessions.get(&client.session).map(|session| session.header);
        let header = reply.header.or(known).unwrap_or_default();
        client.send(&header, watcher, reply);
    }

    /// Returns the `Notify` that signals the end of a session, or `None` if the session has already ended. Members keep
    /// a stream open after its last request, so the caller must close the stream.
    pub(crate) fn over(&self, id: SessionId) -> Option<Arc<Notify>> {
        self.sessions.get(&id).map(|session| Arc::clone(&session.over))
    }

    /// The identity of a session, or `None` if no client needs it any more.
    pub(crate) fn identity(&self, id: SessionId) -> Option<Identity> {
        self.sessions.get(&id).map(|session| session.identity.clone())
    }

    /// Starts a stream to etcd. Returns the receiver of its requests, or `None` if no client needs the
    /// session any more.
    pub(crate) fn connect(&mut self, id: SessionId) -> Option<UnboundedReceiver<Bytes>> {
        let session = self.sessions.get_mut(&id)?;
        let (sender, receiver) = unbounded_channel();
        session.requests = Some(sender);
        session.creating.clear();
        for (source_id, source) in self.sources.iter().filter(|(_, source)| source.session == id) {
            session.send(source.create_request(*source_id));
            session.creating.push_back(*source_id);
        }
        if !session.progress.is_empty() {
            session.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
        Some(receiver)
    }

    /// Handles the end of a stream to etcd. With `refusal`, the clients' streams also end, because another
    /// stream would be refused as well.
    pub(crate) fn disconnected(&mut self, id: SessionId, refusal: Option<(Code, &str)>) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.requests = None;
        session.creating.clear();
        if let Some((code, message)) = refusal {
            for client in &session.clients {
                if let Some(client) = self.clients.get_mut(client) {
                    client.end(code, message);
                }
            }
        }
    }

    /// The revision in the last reply on a session's stream.
    pub(crate) fn revision(&self, id: SessionId) -> i64 {
        self.sessions.get(&id).map_or(0, |session| session.header.revision)
    }

    /// A key that the identity of a session may read, including the namespace.
    pub(crate) fn watched_key(&self, id: SessionId) -> Option<Bytes> {
        let source = self.sources.values().find(|source| source.session == id && source.created)?;
        Some(source.range.0.clone())
    }

    /// Ends the watchers of a session as after a compaction, because the cluster was restored to an earlier revision.
    /// They would stay silent until it reaches their revisions again, and their clients have seen no reconnection.
    pub(crate) fn restored(&mut self, id: SessionId) {
        let Some(session) = self.sessions.get(&id) else { return };
        let compact_revision = session.header.revision.max(1);
        for client in session.clients.clone() {
            let watchers = self.clients.get(&client).into_iter().flat_map(|client| &client.watchers);
            let watchers: Vec<i64> =
                watchers.filter(|(_, watcher)| watcher.acknowledged).map(|(id, _)| *id).collect();
            for watcher in watchers {
                self.detach(client, watcher);
                let canceled = WatchResponse { canceled: true, compact_revision, ..WatchResponse::default() };
                self.end_watcher(client, watcher, canceled);
            }
        }
    }

    /// Whether the client's queue has room for the reply to another request.
    pub(crate) fn takes_requests(&self, id: ClientId) -> bool {
        self.clients.get(&id).is_none_or(|client| client.has_room(0))
    }

    /// Takes the next reply for a client.
    pub(crate) fn take(&mut self, id: ClientId) -> Next {
        let Some(client) = self.clients.get_mut(&id) else { return Next::Later };
        let next = client.take();
        if client.is_idle() && !client.lagging.is_empty() {
            let lagging = std::mem::take(&mut client.lagging);
            lagging.into_iter().for_each(|watcher| self.attach(id, watcher));
        }
        next
    }

    /// Number of watchers that share a source with others.
    pub(crate) fn coalesced(&self) -> usize {
        self.attached - self.sources.len()
    }

    /// Number of replies sent to watchers that share a source.
    pub(crate) fn replies_shared(&self) -> u64 {
        self.replies_shared
    }
}
