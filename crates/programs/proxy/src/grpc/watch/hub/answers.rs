//! Handles etcd's replies on a watch stream, and passes them to clients.

use bytes::Bytes;
use prost::DecodeError;
use proto::etcdserverpb::{ResponseHeader, WatchResponse};
use serve::Code;

use super::{
    super::{
        SessionId, SourceId,
        client::{Client, FRAGMENT_BYTES, NO_WATCHER, Watcher},
        reply::{Events, Reply, pieces},
    },
    Hub,
};

impl Hub {
    /// Handles a reply on the stream of a session.
    ///
    /// # Errors
    /// When it is not a valid `WatchResponse`.
    pub(crate) fn receive(&mut self, id: SessionId, message: Bytes) -> Result<(), DecodeError> {
        let Reply { head, events } = Reply::read(message, &self.namespace)?;
        let Some(session) = self.sessions.get_mut(&id) else { return Ok(()) };
        let header = head.header.unwrap_or_default();
        // A reply for a watch that is catching up may name an old revision.
        if header.revision > if events.is_some() { session.header.revision } else { 0 } {
            session.header = header;
        }
        let source = head.watch_id;
        match (head.created, head.canceled, events) {
            (true, canceled, _) => match session.creating.pop_front() {
                Some(source) if canceled => self.refused(source, &head),
                Some(source) => self.created(source, &header),
                None => {}
            },
            (_, true, _) => self.canceled(source, &head),
            (_, _, Some(events)) => self.happened(source, &header, events),
            _ if source == NO_WATCHER => self.all_progressed(id, &header),
            _ => self.progressed(source, &header),
        }
        Ok(())
    }

    fn created(&mut self, id: SourceId, header: &ResponseHeader) {
        let Some(source) = self.sources.get_mut(&id) else { return };
        source.created = true;
        source.created_at = header.revision;
        if source.next == 0 {
            source.next = header.revision + 1;
            source.given = source.next;
        }
        source.live |= source.next > header.revision;
        for (client_id, watcher_id) in &source.watchers {
            let Some(client) = self.clients.get_mut(client_id) else { continue };
            let Some(watcher) = client.watchers.get_mut(watcher_id) else { continue };
            if watcher.next == 0 {
                watcher.next = source.next;
            }
            if !std::mem::replace(&mut watcher.acknowledged, true) {
                client.send(header, *watcher_id, WatchResponse { created: true, ..WatchResponse::default() });
            }
        }
        self.join_main(id);
    }

    /// Handles a watch that etcd refused to create.
    fn refused(&mut self, id: SourceId, head: &WatchResponse) {
        for (client_id, watcher_id) in self.end_source(id, false) {
            let Some(client) = self.clients.get_mut(&client_id) else { continue };
            let Some(watcher) = client.watchers.get_mut(&watcher_id) else { continue };
            watcher.source = None;
            if watcher.acknowledged {
                // etcd accepted this watch earlier, so the refusal means that the client's token has expired. The
                // client has to start again with a new token.
                client.end(Code::Unavailable, &head.cancel_reason);
                continue;
            }
            client.watchers.remove(&watcher_id);
            let reply = WatchResponse { events: Vec::new(), ..head.clone() };
            client.send(&head.header.unwrap_or_default(), NO_WATCHER, reply);
        }
    }

    /// Handles a watch that etcd has canceled, usually because of a compaction.
    fn canceled(&mut self, id: SourceId, head: &WatchResponse) {
        for (client_id, watcher_id) in self.end_source(id, false) {
            let Some(client) = self.clients.get_mut(&client_id) else { continue };
            let Some(watcher) = client.watchers.get_mut(&watcher_id) else { continue };
            watcher.source = None;
            if head.compact_revision > 0 && watcher.next >= head.compact_revision {
                // Unlike the other watchers of the source, this watcher needs no compacted revision, so it can
                // continue.
                self.attach(client_id, watcher_id);
            } else {
                self.end_watcher(client_id, watcher_id, head.clone());
            }
        }
    }

    fn happened(&mut self, id: SourceId, header: &ResponseHeader, mut events: Events) {
        let Some(source) = self.sources.get_mut(&id) else { return };
        source.next = events.last + 1;
        source.given = source.next;
        source.live |= header.revision.max(source.created_at) <= events.last;
        self.replies_shared += source.watchers.len().saturating_sub(1) as u64;
        let mut behind = Vec::new();
        for &(client_id, watcher_id) in &source.watchers {
            let Some(client) = self.clients.get_mut(&client_id) else { continue };
            let Some(watcher) = client.watchers.get(&watcher_id) else { continue };
            if events.last < watcher.next {
                continue;
            }
            let fields = events.view(watcher.view(source.prev_kv));
            let fragment = watcher.fragment;
            if !fields.is_empty() && !client.has_room(fields.len()) {
                behind.push((client_id, watcher_id));
                continue;
            }
            client
                .watchers
                .get_mut(&watcher_id)
                .into_iter()
                .for_each(|watcher| watcher.next = events.last + 1);
            if !fields.is_empty() {
                let head =
                    WatchResponse { header: Some(*header), watch_id: watcher_id, ..WatchResponse::default() };
                push(client, head, fields, fragment);
            }
        }
        for (client_id, watcher_id) in behind {
            self.detach(client_id, watcher_id);
            if let Some(client) = self.clients.get_mut(&client_id) {
                client.lagging.insert(watcher_id);
            }
        }
        self.join_main(id);
    }

    /// Handles a progress notification: all events up to the header's revision have been sent.
    fn progressed(&mut self, id: SourceId, header: &ResponseHeader) {
        let Some(source) = self.sources.get_mut(&id) else { return };
        source.next = source.next.max(header.revision + 1);
        source.live = true;
        for (client_id, watcher_id) in &source.watchers {
            let Some(client) = self.clients.get_mut(client_id) else { continue };
            let Some(watcher) = client.watchers.get_mut(watcher_id) else { continue };
            watcher.next = watcher.next.max(header.revision + 1);
            if watcher.progress {
                client.send(header, *watcher_id, WatchResponse::default());
            }
        }
        self.join_main(id);
    }

    /// Handles the reply to a progress request, which covers all watches of a session except those being recreated.
    /// Clients with such a watch get the reply to the next progress request instead.
    fn all_progressed(&mut self, id: SessionId, header: &ResponseHeader) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let creating = &session.creating;
        session.progress.retain(|client| {
            let Some(client) = self.clients.get_mut(client) else { return false };
            let begins_anew = |watcher: &Watcher| {
                watcher.acknowledged && watcher.source.is_some_and(|source| creating.contains(&source))
            };
            let ready = client.lagging.is_empty()
                && (creating.is_empty() || !client.watchers.values().any(begins_anew));
            if ready {
                client.send(header, NO_WATCHER, WatchResponse::default());
            }
            !ready
        });
    }
}

/// Queues events. They are split into fragments if the watcher has requested that.
fn push(client: &mut Client, head: WatchResponse, fields: Bytes, fragment: bool) {
    if !fragment || fields.len() <= FRAGMENT_BYTES {
        return client.push(&head, fields);
    }
    let mut pieces = pieces(fields, FRAGMENT_BYTES).into_iter().peekable();
    while let Some(piece) = pieces.next() {
        let head = WatchResponse { fragment: pieces.peek().is_some(), ..head.clone() };
        client.push(&head, piece);
    }
}
