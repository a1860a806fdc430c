//! Lists of built-in kinds, which are copied from the stored bytes without decoding the objects.

use bytes::Bytes;
use mainstay_client::Entry;
use serde_json::Value;

use crate::{
    catalog::Resource,
    codec::{self, envelope_head},
    media::Media,
    protobuf::{encode, put_bytes, put_varint},
    status::Result,
    types::{TYPES, TypeId},
};

/// Space for the beginning of the list, which is only known after the objects are written.
const HEAD: usize = 4 << 10;
/// The number of the field `items` in list messages.
const ITEMS: u32 = 2;

/// A list that is being written.
pub(crate) struct Copies<'r> {
    resource: &'r Resource,
    id: TypeId,
    media: Media,
    out: Vec<u8>,
}

impl<'r> Copies<'r> {
    /// `media` is JSON or protobuf.
    pub(crate) fn new(resource: &'r Resource, id: TypeId, media: Media) -> Copies<'r> {
        Copies { resource, id, media, out: vec![0; HEAD] }
    }

    /// # Errors
    /// `InternalError` when the stored object cannot be read.
    pub(crate) fn add(&mut self, entry: &Entry) -> Result<()> {
        let (bytes, revision) = (&entry.value[..], entry.mod_revision.0);
        if self.media == Media::Protobuf {
            let message = codec::message(self.resource, self.id, bytes, revision)?;
            put_bytes(&mut self.out, ITEMS, &message);
            return Ok(());
        }
        if self.out.len() > HEAD {
            self.out.push(b',');
        }
        // In lists of built-in kinds, the items have neither `kind` nor `apiVersion`.
        codec::put_json(self.resource, self.id, bytes, revision, false, &mut self.out)
    }

    /// Returns the list with its metadata.
    pub(crate) fn finish(mut self, metadata: &Value) -> Bytes {
        let (kind, version) = (&self.resource.list_kind, self.resource.api_version());
        let head = if self.media == Media::Protobuf {
            let id = TYPES.named("meta.v1.ListMeta");
            let mut first = Vec::new();
            put_bytes(&mut first, 1, &id.map(|id| encode(id, metadata)).unwrap_or_default());
            let mut head = envelope_head(kind, &version);
            put_varint(&mut head, (first.len() + self.out.len() - HEAD) as u64);
            head.extend(first);
            self.out.extend_from_slice(codec::ENVELOPE_TAIL);
            head
        } else {
            self.out.extend_from_slice(b"]}\n");
            format!("{{\"kind\":\"{kind}\",\"apiVersion\":\"{version}\",\"metadata\":{metadata},\"items\":[")
                .into_bytes()
        };
        let Some(start) = HEAD.checked_sub(head.len()) else {
            return [&head, &self.out[HEAD..]].concat().into();
        };
        self.out[start..HEAD].copy_from_slice(&head);
        Bytes::from(self.out).slice(start..)
    }
}
