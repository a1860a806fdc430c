//! Turns objects and changes into the events that a watch sends. Encoded events are shared by all watches.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use kube_json::{Value, json};
use kube_storage::{Encoding, Event, Object, Revision, Selection};

use crate::{
    cluster::converters,
    engine::{Engine, list::selected},
    media::{Form, Media, View},
    memory::{Account, Stage},
    view,
};
use kube_model::{
    catalog::{Resource, Schema},
    codec,
    object::set,
    status::{Result, Status},
    types::TYPES,
};

/// A larger event is charged once, to the watch that has encoded it. A smaller one is charged to each watch that sends
/// it, and not while it is only cached.
pub(super) const SHARED_BYTES_MIN: usize = 32 << 10;

/// The part of a watch that does not change. Workers use it, too.
pub(super) struct Encoder {
    pub(super) engine: Arc<Engine>,
    pub(super) resource: Arc<Resource>,
    pub(super) selection: Selection,
    pub(super) form: Form,
    /// Pays for the events until they are sent.
    pub(super) account: Arc<Account>,
    /// Only the first table of a watch includes the column definitions.
    pub(super) has_begun: AtomicBool,
}

impl Encoder {
    /// The events for existing objects.
    pub(super) async fn initial(&self, batch: &[Arc<Object>]) -> Result<Vec<Bytes>> {
        let batch: Vec<&Arc<Object>> = batch.iter().collect();
        let selected =
            selected(&self.engine.cluster, &self.resource, &self.selection, &batch, usize::MAX).await?;
        let event = |(object, converted): (&Object, _)| {
            let event = self.encode("ADDED", object, object.mod_revision, converted)?;
            // With its defaults, an object can be much larger than its stored form.
            if event.len() < SHARED_BYTES_MIN || self.account.has_room(Stage::Finish) {
                Ok(self.charged(event))
            } else {
                Err(Account::exhausted())
            }
        };
        selected.into_iter().map(event).collect()
    }

    /// Whether [`Encoder::change`] has nothing to decode or encode.
    pub(super) fn is_prepared(&self, event: &Event) -> bool {
        event.object.iter().chain(&event.previous).all(|object| self.selection.knows(object))
            && self
                .shown(event)
                .is_ok_and(|shown| shown.is_none_or(|(kind, _)| self.cached(event, kind).is_some()))
    }

    /// The event for a change. `None` if the object matches the selector neither before nor after the change.
    pub(super) async fn change(&self, event: &Event) -> Result<Option<Bytes>> {
        let has_webhook = self.resource.converter.is_some();
        for object in event.object.iter().chain(&event.previous) {
            if has_webhook && !self.selection.knows(object) {
                selected(&self.engine.cluster, &self.resource, &self.selection, &[object], 0).await?;
            }
        }
        let Some((kind, object)) = self.shown(event)? else { return Ok(None) };
        if let Some(bytes) = self.cached(event, kind) {
            return Ok(Some(bytes));
        }
        let converted = if has_webhook {
            converters::load(&self.engine.cluster, &self.resource, &[object]).await?.pop()
        } else {
            None
        };
        let bytes = self.charged(self.encode(kind, object, event.revision, converted)?);
        self.encoding(kind).into_iter().for_each(|encoding| event.keep(encoding, &bytes));
        Ok(Some(bytes))
    }

    fn charged(&self, event: Bytes) -> Bytes {
        if event.len() < SHARED_BYTES_MIN { event } else { self.account.attach(event) }
    }

    /// The type of the event, and its object. An object that leaves the selection counts as deleted.
    fn shown<'e>(&self, event: &'e Event) -> Result<Option<(&'static str, &'e Object)>> {
        let selected = |object: &'e Option<Arc<Object>>| match object {
            Some(object) => {
                Ok::<_, Status>(self.selection.matches(&self.resource, object)?.then_some(&**object))
            }
            None => Ok(None),
        };
        Ok(match (selected(&event.previous)?, selected(&event.object)?) {
            (None, Some(new)) => Some(("ADDED", new)),
            (Some(_), Some(new)) => Some(("MODIFIED", new)),
            (Some(old), None) => Some(("DELETED", old)),
            (None, None) => None,
        })
    }

    /// `None` for tables, whose cells depend on the time.
    fn encoding(&self, kind: &'static str) -> Option<Encoding> {
        let form = u32::from(self.form.media == Media::Protobuf) << 9
            | u32::from(self.form.is_beta) << 8
            | self.form.view as u32;
        let is_shared = matches!(self.form.view, View::Whole | View::Metadata);
        is_shared.then(|| Encoding { version_id: self.selection.version_id(), form, kind })
    }

    fn cached(&self, event: &Event, kind: &'static str) -> Option<Bytes> {
        event.encoded(self.encoding(kind)?)
    }

    fn encode(
        &self,
        kind: &str,
        object: &Object,
        revision: Revision,
        converted: Option<Value>,
    ) -> Result<Bytes> {
        let resource = &*self.resource;
        let raw = codec::Raw { revision: revision.0, ..kube_storage::raw(object) };
        if self.form.view == View::Whole && converted.is_none() {
            if let (Media::Protobuf, Schema::BuiltIn(id)) = (self.form.media, &resource.schema) {
                let message = codec::message(resource, *id, raw)?;
                return codec::write_message_event(kind, &resource.kind, &resource.api_version(), &message)
                    .map(Bytes::from);
            }
            // JSON takes about half as much again as protobuf.
            let mut event = Vec::with_capacity(raw.bytes.len() / 2 * 3);
            for part in [r#"{"type":""#, kind, r#"","object":"#] {
                event.extend_from_slice(part.as_bytes());
            }
            codec::put_whole_json(resource, raw, &mut event)?;
            event.extend_from_slice(b"}\n");
            return Ok(event.into());
        }
        if let (View::Metadata, Media::Protobuf, Schema::BuiltIn(_)) =
            (self.form.view, self.form.media, &resource.schema)
            && let Some(message) = codec::metadata_message(resource, raw)
        {
            let version = view::meta_version(self.form);
            return codec::write_message_event(kind, view::METADATA_KIND, version, &message).map(Bytes::from);
        }
        let mut object = converted.map_or_else(|| view::projection(resource, self.form).read(raw), Ok)?;
        set(&mut object, "metadata.resourceVersion", raw.revision.to_string());
        self.event(kind, object)
    }

    /// `ends_initial` marks the bookmark after the initial events.
    pub(super) fn bookmark(&self, revision: Revision, ends_initial: bool) -> Result<Bytes> {
        let mut object = match &self.resource.schema {
            Schema::BuiltIn(id) => Value::Object(TYPES.get(*id).zero.clone()),
            Schema::Custom(_) => json!({"metadata": {}}),
        };
        object["kind"] = self.resource.kind.as_str().into();
        object["apiVersion"] = self.resource.api_version().into();
        object["metadata"] = json!({"resourceVersion": revision.to_string()});
        if ends_initial {
            object["metadata"]["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        self.event("BOOKMARK", object)
    }

    pub(super) fn error(&self, status: &Status) -> Bytes {
        codec::write_event(self.form.media, "ERROR", &status.to_json()).unwrap_or_default().into()
    }

    fn event(&self, kind: &str, object: Value) -> Result<Bytes> {
        let with_columns = !self.has_begun.swap(true, Ordering::Relaxed);
        let object = view::one(&self.resource, self.form, object, with_columns);
        codec::write_event(self.form.media, kind, &object).map(Bytes::from)
    }
}
