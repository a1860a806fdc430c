//! Watches: initial events, changes, and bookmarks.

use std::{collections::VecDeque, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use mainstay_cache::Follower;
use mainstay_client::{Changes, Entry, Error, Event, Revision};
use serde_json::{Value, json};
use tokio::time::{Instant, Sleep, sleep_until};

use super::{
    Call,
    list::{selector, state_of},
    told::Place,
};
use crate::{
    catalog::{Resource, Schema},
    codec, converters,
    media::{Form, Media, View},
    object::set,
    selector::Selector,
    shared::Shared,
    status::{Result, Status},
    store::At,
    types::TYPES,
    view,
};

/// Duration of a watch without `timeoutSeconds`. The client then opens a new one.
const TIME: Duration = Duration::from_secs(40 * 60);
/// The interval of bookmarks.
const BOOKMARKS: Duration = Duration::from_secs(60);
/// The last bookmark is sent this long before the watch ends.
const BEFORE_END: Duration = Duration::from_secs(2);
/// Initial events are sent in chunks of about this size, in bytes.
const PIECE: usize = 64 << 10;

/// An open watch.
pub(crate) struct Watching {
    shared: Arc<Shared>,
    resource: Arc<Resource>,
    api_version: Arc<str>,
    prefix: String,
    selector: Selector,
    form: Form,
    bookmarks: bool,
    /// Existing objects that have not been sent yet.
    present: VecDeque<Entry>,
    /// Whether to send a bookmark after the initial events.
    announce: bool,
    /// All changes up to this revision have been sent.
    position: Revision,
    changes: Follower,
    /// Ends at the time of the next bookmark, or of the end.
    timer: Pin<Box<Sleep>>,
    /// A bookmark is due. It is sent when there are no changes that come before it.
    bookmark_due: bool,
    ends: Instant,
    begun: bool,
    over: bool,
}

pub(crate) async fn watch(
    call: &Call<'_>,
    shared: Arc<Shared>,
    resource: Arc<Resource>,
    form: Form,
) -> Result<Watching> {
    let selector = selector(call)?;
    let wants_present = call.query.flag("sendInitialEvents");
    let at = match (wants_present, call.query.get("resourceVersion")) {
        (true, version) if call.query.get("resourceVersionMatch") != Some("NotOlderThan") => {
            let why = format!(
                "sendInitialEvents needs resourceVersionMatch=NotOlderThan (resourceVersion is {version:?})"
            );
            return Err(Status::bad_request(why));
        }
        (true, None) => At::Latest,
        _ => state_of(call.query)?,
    };
    let prefix = shared.store.prefix_of(&resource.storage, call.namespace());
    // A request with a revision gets only later changes. Otherwise the existing objects are sent first.
    let (position, present) = match at {
        At::NotOlder(revision) | At::Exactly(revision) if !wants_present => {
            (Revision(revision), VecDeque::new())
        }
        at => {
            let state = shared.store.state(at).await?;
            let mut present: VecDeque<Entry> = state.prefix(&prefix).cloned().collect();
            converters::entries(&shared, &resource, present.iter_mut()).await?;
            (state.revision(), present)
        }
    };
    let time =
        call.query.get("timeoutSeconds").and_then(|text| text.parse().ok()).filter(|seconds| *seconds > 0);
    let ends = Instant::now() + time.map_or(TIME, Duration::from_secs).min(TIME * 10);
    let bookmarks = call.query.flag("allowWatchBookmarks");
    Ok(Watching {
        // A client resumes after the last revision that it has seen, so events must come in the order of their revisions.
        changes: shared.store.cache.follow(position).without_gaps(),
        shared,
        api_version: resource.api_version().into(),
        resource,
        prefix,
        selector,
        form,
        bookmarks,
        present,
        announce: wants_present && bookmarks,
        position,
        timer: Box::pin(sleep_until(next_bookmark(ends))),
        bookmark_due: false,
        ends,
        begun: false,
        over: false,
    })
}

/// The time of the next bookmark, or the end if there is none before.
fn next_bookmark(ends: Instant) -> Instant {
    let usual = Instant::now() + BOOKMARKS;
    let last = ends.checked_sub(BEFORE_END).unwrap_or(ends);
    if Instant::now() < last { usual.min(last) } else { ends }
}

impl Watching {
    /// Returns the next events, or `None` when the watch has ended.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        let mut piece = Vec::new();
        while !self.over {
            while piece.len() < PIECE
                && let Some(entry) = self.present.pop_front()
            {
                self.told(|watch| watch.added(&entry), &mut piece);
            }
            if self.present.is_empty() && std::mem::take(&mut self.announce) {
                self.told(|watch| watch.bookmark(true), &mut piece);
            }
            if !piece.is_empty() {
                return Some(piece.into());
            }
            // The revision is read before the changes are polled. If there are no changes, all of them up to
            // this revision have been sent.
            let seen =
                if self.bookmark_due { self.shared.store.cache.any().revision() } else { self.position };
            tokio::select! {
                biased;
                changes = self.changes.next() => match changes {
                    Ok(changes) => {
                        self.position = changes.revision;
                        let changes = converters::changes(&self.shared, &self.resource, &self.prefix, changes);
                        match changes.await.and_then(|changes| self.changed(&changes)) {
                            Ok(events) if !events.is_empty() => return Some(events),
                            Ok(_) => {}
                            Err(status) => self.end(&status, &mut piece),
                        }
                    }
                    Err(error) => self.fail(error, &mut piece),
                },
                () = std::future::ready(()), if self.bookmark_due => {
                    self.bookmark_due = false;
                    self.timer.as_mut().reset(next_bookmark(self.ends));
                    self.position = self.position.max(seen);
                    if self.bookmarks {
                        self.told(|watch| watch.bookmark(false), &mut piece);
                    }
                }
                () = self.timer.as_mut(), if !self.bookmark_due => {
                    self.over = Instant::now() >= self.ends;
                    self.bookmark_due = !self.over;
                }
            }
        }
        (!piece.is_empty()).then(|| piece.into())
    }

    /// Adds events to the output. If `tell` fails, adds the error instead and ends the watch.
    fn told(&mut self, tell: impl FnOnce(&mut Watching) -> Result<Vec<u8>>, piece: &mut Vec<u8>) {
        match tell(self) {
            Ok(events) => piece.extend(events),
            Err(status) => self.end(&status, piece),
        }
    }

    fn fail(&mut self, error: Error, piece: &mut Vec<u8>) {
        let status = match error {
            Error::Compacted { oldest } => {
                Status::expired(format!("too old resource version: {} ({oldest})", self.position))
            }
            other => other.into(),
        };
        self.end(&status, piece);
    }

    fn end(&mut self, status: &Status, piece: &mut Vec<u8>) {
        self.over = true;
        piece.extend(codec::write_event(self.form.media, "ERROR", &status.to_json()).unwrap_or_default());
    }

    fn added(&mut self, entry: &Entry) -> Result<Vec<u8>> {
        if self.selector.is_empty() && self.form.view != View::Table {
            return self.encoded("ADDED", entry, entry.mod_revision);
        }
        let object = codec::load(&self.resource, &entry.value, entry.mod_revision.0)?;
        if self.selector.fits(&object) { self.event("ADDED", object) } else { Ok(Vec::new()) }
    }

    fn changed(&mut self, changes: &Changes) -> Result<Bytes> {
        let mut events: Vec<Bytes> = Vec::new();
        let prefix = self.prefix.clone();
        for event in changes.events.iter().filter(|event| event.key().starts_with(prefix.as_bytes())) {
            let (entry, previous) = match event {
                Event::Put { entry, previous } => (Some(entry), previous),
                Event::Delete { previous, .. } => (None, previous),
            };
            if self.selector.is_empty() && self.form.view != View::Table {
                events.push(self.told_to_all(event, changes.revision)?);
                continue;
            }
            // The previous state is decoded only when the selector or a deletion needs it.
            let old = match previous.as_ref().filter(|_| entry.is_none() || !self.selector.is_empty()) {
                Some(old) => Some(codec::load(&self.resource, &old.value, changes.revision.0)?),
                None => None,
            };
            let new = entry
                .map(|entry| codec::load(&self.resource, &entry.value, entry.mod_revision.0))
                .transpose()?;
            let was =
                old.as_ref().map_or(previous.is_some() && entry.is_some(), |old| self.selector.fits(old));
            let is = new.as_ref().is_some_and(|new| self.selector.fits(new));
            let told = match (was, is) {
                (false, true) => new.map(|new| ("ADDED", new)),
                (true, true) => new.map(|new| ("MODIFIED", new)),
                (true, false) => old.map(|old| ("DELETED", old)),
                (false, false) => None,
            };
            if let Some((kind, object)) = told {
                events.push(self.event(kind, object)?.into());
            }
        }
        // Usually there is only one event. It is not copied, since all watches share it.
        Ok(if events.len() > 1 { events.concat().into() } else { events.pop().unwrap_or_default() })
    }

    /// The event for watches without a selector, which share its encoding.
    fn told_to_all(&self, event: &Event, revision: Revision) -> Result<Bytes> {
        let (kind, entry, revision) = match event {
            Event::Put { entry, previous: None } => ("ADDED", entry, entry.mod_revision),
            Event::Put { entry, previous: Some(_) } => ("MODIFIED", entry, entry.mod_revision),
            Event::Delete { previous: Some(previous), .. } => ("DELETED", previous, revision),
            Event::Delete { previous: None, .. } => return Ok(Bytes::new()),
        };
        let place = Place {
            revision,
            key: entry.key.clone(),
            api_version: Arc::clone(&self.api_version),
            form: self.form,
        };
        self.shared.told.get(&place, || self.encoded(kind, entry, revision))
    }

    /// Encodes an event that is the same for all watches with this media type.
    fn encoded(&self, kind: &str, entry: &Entry, revision: Revision) -> Result<Vec<u8>> {
        let (resource, bytes, revision) = (&*self.resource, &entry.value[..], revision.0);
        if let (View::Whole, Schema::BuiltIn(id)) = (self.form.view, &resource.schema) {
            if self.form.media == Media::Protobuf {
                let message = codec::message(resource, *id, bytes, revision)?;
                return codec::write_message_event(resource, kind, &message);
            }
            let mut event = format!("{{\"type\":{kind:?},\"object\":").into_bytes();
            codec::put_json(resource, *id, bytes, revision, true, &mut event)?;
            event.extend_from_slice(b"}\n");
            return Ok(event);
        }
        let object = codec::load(resource, bytes, revision)?;
        codec::write_event(self.form.media, kind, &view::one(resource, self.form.view, object, false))
    }

    fn bookmark(&mut self, of_present: bool) -> Result<Vec<u8>> {
        let mut object = match &self.resource.schema {
            Schema::BuiltIn(id) => Value::Object(TYPES.get(*id).zero.clone()),
            Schema::Custom(_) => json!({"metadata": {}}),
        };
        set(&mut object, "kind", self.resource.kind.as_str());
        set(&mut object, "apiVersion", self.resource.api_version());
        set(&mut object, "metadata.resourceVersion", self.position.to_string());
        if of_present {
            object["metadata"]["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        self.event("BOOKMARK", object)
    }

    fn event(&mut self, kind: &str, object: Value) -> Result<Vec<u8>> {
        let with_columns = !std::mem::replace(&mut self.begun, true);
        let object = view::one(&self.resource, self.form.view, object, with_columns);
        codec::write_event(self.form.media, kind, &object)
    }
}
