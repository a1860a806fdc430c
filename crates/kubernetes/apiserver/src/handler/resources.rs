//! An authorized request for a resource: decodes its body, calls the engine, and encodes the result.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http::HeaderMap;
use kube_access::{audit::Record, authorization::Effort};
use kube_json::Value;
use kube_model::user::User;
use kube_storage::{Object, raw};

use super::reply::Reply;
use crate::{
    engine::{self, Call, Deletion, Engine, Listed, PatchKind, Take, Watching, Written},
    list_writer::{ListWriter, Shown},
    media::{self, Form, Media, View},
    memory::{Access, RequestMemory},
    view,
};
use kube_model::{
    catalog::{Resource, Schema},
    codec::{self, Body, BodyKind},
    query::Query,
    request::{Target, Verb},
    status::Result,
};

/// A request that owns all its data, so that it can be moved to a worker.
pub(super) struct Incoming {
    pub(super) engine: Arc<Engine>,
    pub(super) resource: Arc<Resource>,
    pub(super) target: Target,
    pub(super) query: Query,
    pub(super) user: User,
    pub(super) headers: HeaderMap,
    pub(super) form: Form,
    pub(super) record: Option<Record>,
    pub(super) memory: RequestMemory,
    pub(super) webhook_time: Mutex<Duration>,
}

impl Incoming {
    pub(super) fn call(&self) -> Result<Call<'_>> {
        let agent = media::agent(&self.headers);
        let mut call = Call::new(&self.engine, &self.resource, &self.target, &self.query, &self.user, agent)?;
        call.record = self.record.as_ref();
        call.memory = Some(&self.memory);
        call.webhook_time = Some(&self.webhook_time);
        let deprecations =
            [kube_validation::Rules::of(&self.resource).deprecated, &self.resource.deprecation];
        for warning in deprecations.into_iter().filter(|warning| !warning.is_empty()) {
            call.warn(warning);
            self.engine.cluster.metrics.deprecated(&self.resource, &self.target.subresource);
        }
        Ok(call)
    }

    /// Opens a watch. Returns the response status and headers, and the event stream.
    pub(super) async fn watch(&self) -> Result<(Reply, Watching)> {
        let call = self.call()?;
        let watching =
            engine::watch(&call, Arc::clone(&self.engine), Arc::clone(&self.resource), self.form).await?;
        Ok((Reply::of_watch(self.form.media).warn(&call.take_warnings()), watching))
    }

    /// Serves any other request. An engine error is returned as a `Reply`, since the response can also carry warnings.
    /// A lack of memory or of `effort` is returned as an error, since the request is then served again.
    pub(super) async fn run(&self, body: &[u8], effort: Option<&Effort>) -> Result<Reply> {
        let mut call = self.call()?;
        call.effort = effort;
        let reply = match self.dispatch(&call, body).await {
            Ok(reply) => reply,
            Err(status) if self.memory.is_short() || call.needs_worker() => return Err(status),
            Err(status) => Reply::recorded_refusal(&status, call.record),
        };
        Ok(reply.warn(&call.take_warnings()))
    }

    async fn dispatch(&self, call: &Call<'_>, body: &[u8]) -> Result<Reply> {
        match self.target.verb {
            Verb::Get if !self.target.subresource.is_empty() => {
                self.object(200, engine::get_below(call).await?)
            }
            Verb::Get if self.needs_no_tree() => self.get_json(call).await,
            Verb::Get => self.object(200, engine::get(call).await?),
            Verb::List => self.list(call).await,
            // Boxed, because every request would otherwise carry this large future.
            Verb::Delete | Verb::DeleteCollection => Box::pin(self.delete(call, body)).await,
            _ => self.write(call, body).await,
        }
    }

    /// Whether the reply can be written straight from the stored form.
    fn needs_no_tree(&self) -> bool {
        matches!(self.form, Form { media: Media::Json, view: View::Whole, pretty: false, .. })
            && matches!(self.resource.schema, Schema::BuiltIn(_))
            && !self.record.as_ref().is_some_and(Record::wants_answer)
    }

    async fn get_json(&self, call: &Call<'_>) -> Result<Reply> {
        let entry = engine::get_stored(call).await?;
        // An unusual stored form is decoded after all.
        call.charge_text(&entry.value, || codec::stored_footprint(&self.resource, raw(&entry)))?;
        let mut text = Vec::with_capacity(2 * entry.value.len());
        codec::put_whole_json(&self.resource, raw(&entry), &mut text)?;
        text.push(b'\n');
        Ok(Reply::new(200, media::JSON, text))
    }

    async fn list(&self, call: &Call<'_>) -> Result<Reply> {
        self.listed(self.form, async |take| engine::list(call, take).await).await
    }

    /// Builds the reply from the objects that `list` produces.
    async fn listed(
        &self,
        form: Form,
        list: impl AsyncFnOnce(&mut Take<'_>) -> Result<Listed>,
    ) -> Result<Reply> {
        let record = self.record.as_ref().filter(|record| record.wants_answer());
        let shown = record.map(|record| |item: &Value| record.text_of(item));
        let mut writer =
            ListWriter::new(&self.resource, form, shown.as_ref().map(|shown| shown as Shown<'_>));
        let mut take = |object: &Object, converted| {
            writer.add(object, converted)?;
            self.memory.charge_list(writer.bytes())
        };
        let metadata = match list(&mut take).await? {
            Listed::Page(metadata) => metadata,
            Listed::Expired(status) => return Ok(Reply::new(410, media::JSON, format!("{status}\n"))),
        };
        let (pieces, whole) = writer.finish(metadata)?;
        if let (Some(record), Some(whole)) = (record, whole) {
            record.answered_in_parts(whole);
        }
        Ok(Reply::of_pieces(200, form.media.name(), pieces))
    }

    async fn write(&self, call: &Call<'_>, bytes: &[u8]) -> Result<Reply> {
        let target = &self.target;
        if target.verb == Verb::Patch {
            let kind = PatchKind::of_body(&self.headers, call.resource)?;
            return self.finish(engine::patch(call, kind, bytes).await?);
        }
        let media = media::of_body(&self.headers)?;
        let expected = BodyKind::of(&self.resource, &target.subresource);
        let read = || decode(call, media, bytes, expected.kind, &expected.api_version);
        let body = read()?;
        match target.verb {
            Verb::Create => self.finish(engine::create(call, body).await?),
            _ => self.finish(engine::update(call, body, read).await?),
        }
    }

    async fn delete(&self, call: &Call<'_>, bytes: &[u8]) -> Result<Reply> {
        // A deletion is never too large, but its options can be.
        self.memory.set_access(Access::Write);
        let body = if bytes.is_empty() {
            None
        } else {
            Some(decode(call, media::of_body(&self.headers)?, bytes, "DeleteOptions", "v1")?.object)
        };
        self.memory.set_access(Access::Delete);
        let deletion = Deletion::read(call, body.as_ref())?;
        if let (Some(record), Some(body)) = (&self.record, &body) {
            record.sent(&deletion.in_version_of(body));
        }
        if self.target.verb == Verb::Delete {
            return self.finish(engine::delete(call, &deletion).await?);
        }
        let form = Form { view: View::Whole, ..self.form };
        self.listed(form, async |take| {
            engine::delete_collection(call, &deletion, take).await.map(Listed::Page)
        })
        .await
    }

    fn finish(&self, written: Written) -> Result<Reply> {
        self.object(written.code, written.object)
    }

    fn object(&self, code: u16, object: Value) -> Result<Reply> {
        // The response can also be a `Status` or another kind, which cannot be shown as a table.
        let is_own = object["kind"] == *self.resource.kind;
        self.written(code, &if is_own { view::one(&self.resource, self.form, object, true) } else { object })
    }

    fn written(&self, code: u16, object: &Value) -> Result<Reply> {
        if let Some(record) = &self.record {
            record.answered(object);
        }
        Ok(Reply::new(code, self.form.media.name(), codec::write(self.form.media, object, self.form.pretty)?))
    }
}

/// Decodes a body, within the memory of its request.
fn decode(call: &Call<'_>, media: Media, bytes: &[u8], kind: &str, version: &str) -> Result<Body> {
    call.charge_text(bytes, || codec::body_footprint(media, bytes, kind, version))?;
    let body = codec::read_body(media, bytes, kind, version)?;
    call.charge(&body.object).map(|()| body)
}
