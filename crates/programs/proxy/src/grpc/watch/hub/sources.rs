//! Assigns each watcher to a source, which is a watch at etcd.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    ResponseHeader, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
    WatchResponse, watch_request::RequestUnion,
};
use tokio::sync::{Notify, mpsc::UnboundedSender};

use super::{
    super::{ClientId, SessionId, SourceId},
    Hub, Identity,
};

type Range = (Bytes, Bytes);

#[derive(Debug)]
pub(super) struct Session {
    pub(super) identity: Identity,
    /// The channel for requests. `None` while there is no stream to etcd.
    pub(super) requests: Option<UnboundedSender<Bytes>>,
    /// Sources whose creation etcd has not confirmed yet, in the order in which etcd will reply.
    pub(super) creating: VecDeque<SourceId>,
    pub(super) groups: BTreeMap<Range, Group>,
    pub(super) clients: BTreeSet<ClientId>,
    /// Clients that have requested the progress of their watchers.
    pub(super) progress: BTreeSet<ClientId>,
    /// The last header from etcd.
    pub(super) header: ResponseHeader,
    /// Notified when the last client has disconnected.
    pub(super) over: Arc<Notify>,
}

/// The sources of one range.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// The source into which the range's other sources are merged once they have caught up.
    pub(super) main: Option<SourceId>,
    /// The newest source.
    pub(super) latest: Option<SourceId>,
    pub(super) count: usize,
}

#[derive(Debug)]
pub(super) struct Source {
    pub(super) session: SessionId,
    pub(super) range: Range,
    pub(super) prev_kv: bool,
    /// The requested start revision; 0 for the current one.
    pub(super) start: i64,
    /// The revision at which the watch resumes on a new stream. 0 if it was never created.
    pub(super) next: i64,
    /// Watchers have not received any event at or after this revision.
    pub(super) given: i64,
    pub(super) created: bool,
    /// The revision of the store when it created the watch.
    pub(super) created_at: i64,
    /// Whether the source has caught up with the current revision.
    pub(super) live: bool,
    pub(super) watchers: BTreeSet<(ClientId, i64)>,
}

impl Source {
    /// Whether a watcher that needs all events from `next` on can join.
    pub(super) fn fits(&self, next: i64, prev_kv: bool) -> bool {
        let in_time = if self.created {
            self.live && next > 0 && self.given <= next
        } else {
            self.start == next && self.next == next
        };
        in_time && (self.prev_kv || !prev_kv)
    }

    pub(super) fn create_request(&self, id: SourceId) -> RequestUnion {
        RequestUnion::CreateRequest(WatchCreateRequest {
            key: self.range.0.clone(),
            range_end: self.range.1.clone(),
            start_revision: self.next,
            progress_notify: true,
            prev_kv: self.prev_kv,
            watch_id: id,
            ..WatchCreateRequest::default()
        })
    }
}

impl Session {
    /// Sends a request if there is a stream. Without one, [`Hub::connect`] creates the needed watches later.
    pub(super) fn send(&self, request: RequestUnion) {
        if let Some(requests) = &self.requests {
            // An error means that the stream has just broken.
            let _ = requests.send(WatchRequest { request_union: Some(request) }.encode_to_vec().into());
        }
    }
}

impl Hub {
    /// Assigns a watcher to a source that delivers all events it still needs, or else to a new source.
    pub(super) fn attach(&mut self, id: ClientId, watcher_id: i64) {
        let Some(client) = self.clients.get_mut(&id) else { return };
        let Some(watcher) = client.watchers.get_mut(&watcher_id) else { return };
        let Some(session) = self.sessions.get_mut(&client.session) else { return };
        let group = session.groups.entry(watcher.range.clone()).or_default();
        // A watch without a start revision cannot join an existing source while connected: etcd may already have
        // created that source, at an earlier revision.
        let may_share = watcher.next > 0 || session.requests.is_none();
        let found = [group.main, group.latest].into_iter().flatten().filter(|_| may_share).find(|source| {
            self.sources.get(source).is_some_and(|source| source.fits(watcher.next, watcher.prev_kv))
        });
        self.attached += 1;
        if let Some(found) = found {
            watcher.source = Some(found);
            let Some(source) = self.sources.get_mut(&found) else { return };
            source.watchers.insert((id, watcher_id));
            if source.created && !watcher.acknowledged {
                watcher.acknowledged = true;
                let created = WatchResponse { created: true, ..WatchResponse::default() };
                client.send(&session.header, watcher_id, created);
            }
            return;
        }
        self.last_source += 1;
        let source = Source {
            session: client.session,
            range: watcher.range.clone(),
            prev_kv: watcher.prev_kv,
            start: watcher.next,
            next: watcher.next,
            given: watcher.next,
            created: false,
            created_at: 0,
            live: false,
            watchers: BTreeSet::from([(id, watcher_id)]),
        };
        watcher.source = Some(self.last_source);
        group.latest = Some(self.last_source);
        group.count += 1;
        if session.requests.is_some() {
            session.send(source.create_request(self.last_source));
            session.creating.push_back(self.last_source);
            if watcher.acknowledged && session.progress.contains(&id) {
                session.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
        }
        self.sources.insert(self.last_source, source);
    }

    /// Removes a watcher from its source. A source without watchers ends.
    pub(super) fn detach(&mut self, id: ClientId, watcher_id: i64) {
        let Some(client) = self.clients.get_mut(&id) else { return };
        client.lagging.remove(&watcher_id);
        let Some(watcher) = client.watchers.get_mut(&watcher_id) else { return };
        let Some(source_id) = watcher.source.take() else { return };
        let Some(source) = self.sources.get_mut(&source_id) else { return };
        source.watchers.remove(&(id, watcher_id));
        self.attached -= 1;
        if source.watchers.is_empty() {
            self.end_source(source_id, true);
        }
    }

    /// Removes a source. With `cancel`, the watch at etcd is canceled.
    pub(super) fn end_source(&mut self, id: SourceId, cancel: bool) -> BTreeSet<(ClientId, i64)> {
        let Some(source) = self.sources.remove(&id) else { return BTreeSet::new() };
        self.attached -= source.watchers.len();
        if let Some(session) = self.sessions.get_mut(&source.session) {
            if cancel {
                session.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: id }));
            }
            if let Some(group) = session.groups.get_mut(&source.range) {
                group.count -= 1;
                group.main = group.main.filter(|main| *main != id);
                group.latest = group.latest.filter(|latest| *latest != id);
                if group.count == 0 {
                    session.groups.remove(&source.range);
                }
            }
        }
        source.watchers
    }

    /// Once a source has caught up, moves its watchers to the main source of its range.
    pub(super) fn join_main(&mut self, id: SourceId) {
        let Some(source) = self.sources.get(&id) else { return };
        let Some(session) = self.sessions.get_mut(&source.session) else { return };
        let Some(group) = session.groups.get_mut(&source.range) else { return };
        let main =
            group.main.filter(|main| *main != id).and_then(|main| Some((main, self.sources.get(&main)?)));
        let Some((main_id, main)) = main else {
            if source.live {
                group.main = Some(id);
            }
            return;
        };
        if main.created && main.given <= source.next && (main.prev_kv || !source.prev_kv) {
            self.move_watchers(id, main_id);
        } else if source.live && source.given <= main.next && source.prev_kv && !main.prev_kv {
            group.main = Some(id);
            self.move_watchers(main_id, id);
        }
    }

    /// Moves watchers from one source to another. `to` must deliver all events that they still need.
    pub(super) fn move_watchers(&mut self, from: SourceId, to: SourceId) {
        let next = self.sources.get(&from).map_or(0, |source| source.next);
        let watchers = self.end_source(from, true);
        for (client, watcher_id) in &watchers {
            let watchers = self.clients.get_mut(client).map(|client| &mut client.watchers);
            if let Some(watcher) = watchers.and_then(|watchers| watchers.get_mut(watcher_id)) {
                watcher.source = Some(to);
                watcher.next = watcher.next.max(next);
            }
        }
        if let Some(source) = self.sources.get_mut(&to) {
            self.attached += watchers.len();
            source.watchers.extend(watchers);
        }
    }
}
