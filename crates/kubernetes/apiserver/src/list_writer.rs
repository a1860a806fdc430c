//! Writes a list object by object, so that it needs little more memory than its reply.
//!
//! Objects are copied from their stored bytes where possible. Otherwise they are decoded one at a time, as far as the
//! list shows them.

use bytes::Bytes;
use kube_json::{Value, json};
use kube_storage::Entry;

use crate::{
    flow_control::{GROUP, SCHEMAS},
    media::{Form, Media, View},
    view,
};
use kube_model::{
    catalog::{Resource, Schema},
    codec::{self, Projection, envelope_head},
    object::number,
    protobuf::{encode, put_bytes, put_varint},
    status::{Result, Status},
    types::{TYPES, TypeId},
    yaml,
};

/// A new piece of the reply is started when the current one reaches this size, in bytes.
const PIECE_BYTES: usize = 64 << 10;
/// The number of the field `items` in list messages.
const ITEMS: u32 = 2;

/// A list that is being written.
pub(crate) struct ListWriter<'r> {
    resource: &'r Resource,
    form: Form,
    /// Whether stored bytes can be copied.
    copies: bool,
    projection: Projection<'r>,
    pieces: Vec<Bytes>,
    /// The size of all pieces.
    piece_bytes: usize,
    out: Vec<u8>,
    is_empty: bool,
    /// If the audit log needs the list: the function that formats an item, and the items so far.
    kept: Option<(Shown<'r>, String)>,
    /// The table of flow schemas is sorted by precedence, so its entries are buffered here until the end.
    ranked: Option<Vec<(i64, Entry)>>,
}

pub(crate) type Shown<'r> = &'r dyn Fn(&Value) -> String;

impl<'r> ListWriter<'r> {
    pub(crate) fn new(resource: &'r Resource, form: Form, shown: Option<Shown<'r>>) -> ListWriter<'r> {
        let is_plain = form.media == Media::Protobuf || (form.media == Media::Json && !form.pretty);
        let copies = is_plain && shown.is_none() && resource.converter.is_none();
        let kept = shown.map(|shown| (shown, String::new()));
        let is_ranked = form.view == View::Table && resource.group == GROUP && resource.plural == SCHEMAS;
        let ranked = is_ranked.then(Vec::new);
        ListWriter {
            resource,
            form,
            copies,
            projection: view::projection(resource, form),
            pieces: Vec::new(),
            piece_bytes: 0,
            out: Vec::new(),
            is_empty: true,
            kept,
            ranked,
        }
    }

    /// Adds an object. `converted` is its form in the requested version, if a webhook was needed for that.
    ///
    /// # Errors
    /// `InternalError` when the stored object cannot be read.
    pub(crate) fn add(&mut self, entry: &Entry, converted: Option<Value>) -> Result<()> {
        let resource = self.resource;
        let raw = kube_storage::raw(entry);
        if let Some(ranked) = &mut self.ranked {
            let precedence = number(&codec::glance(resource, raw, &["spec"])?, "spec.matchingPrecedence");
            ranked.push((precedence.unwrap_or_default(), entry.clone()));
            return Ok(());
        }
        if !std::mem::take(&mut self.is_empty) && self.form.media == Media::Json {
            self.out.push(b',');
        }
        match (self.copies.then_some(self.form.view), self.form.media, &resource.schema) {
            (Some(View::Whole), Media::Protobuf, Schema::BuiltIn(id)) => {
                put_bytes(&mut self.out, ITEMS, &codec::message(resource, *id, raw)?);
            }
            (Some(View::Whole), _, Schema::Custom(_)) => {
                codec::put_whole_json(resource, raw, &mut self.out)?;
            }
            (Some(View::Whole), _, Schema::BuiltIn(id)) => {
                codec::put_json(resource, *id, raw, false, &mut self.out)?;
            }
            (Some(View::Metadata), Media::Protobuf, Schema::BuiltIn(_))
                if let Some(message) = codec::metadata_message(resource, raw) =>
            {
                put_bytes(&mut self.out, ITEMS, &message);
            }
            _ => {
                let object = converted.map_or_else(|| self.projection.read(raw), Ok)?;
                let item = view::item(resource, self.form, object);
                self.write(&item)?;
                if let Some((shown, items)) = &mut self.kept {
                    items.extend([if items.is_empty() { "" } else { "," }, shown(&item).as_str()]);
                }
            }
        }
        if self.out.len() >= PIECE_BYTES {
            // Copying leaves the piece without spare capacity.
            self.pieces.push(Bytes::copy_from_slice(&self.out));
            self.piece_bytes += self.out.len();
            self.out.clear();
        }
        Ok(())
    }

    /// The memory that the list takes so far. The text for the audit log is copied once more at the end.
    pub(crate) fn bytes(&self) -> usize {
        self.piece_bytes + self.out.len() + self.kept.as_ref().map_or(0, |(_, items)| 2 * items.len())
    }

    fn write(&mut self, item: &Value) -> Result<()> {
        match self.form.media {
            // JSON has no line breaks inside of its strings.
            Media::Json if self.form.pretty => {
                self.out.extend(format!("\n{item:#}").replace('\n', "\n    ").bytes());
            }
            Media::Json => item.write(&mut self.out),
            Media::Yaml => {
                let text = yaml::write(&json!({"items": [item]}));
                self.out.extend(text.split_once('\n').map_or("", |(_, item)| item).bytes());
            }
            Media::Protobuf => {
                let id = match &self.resource.schema {
                    Schema::BuiltIn(id) if self.form.view == View::Whole => *id,
                    _ => meta_type(view::METADATA_KIND)?,
                };
                put_bytes(&mut self.out, ITEMS, &encode(id, item));
            }
        }
        Ok(())
    }

    /// Returns the reply in pieces, and its JSON if that was kept for the audit log.
    pub(crate) fn finish(mut self, metadata: Value) -> Result<(Vec<Bytes>, Option<String>)> {
        let mut ranked = self.ranked.take().unwrap_or_default();
        ranked.sort_by_key(|(precedence, _)| *precedence);
        ranked.iter().try_for_each(|(_, entry)| self.add(entry, None))?;
        let mut list = view::list(self.resource, self.form, Vec::new(), metadata);
        let field = if list.get("rows").is_some() { "rows" } else { "items" };
        if self.is_empty {
            return Ok((
                vec![codec::write(self.form.media, &list, self.form.pretty)?.into()],
                self.kept.map(|_| list.to_string()),
            ));
        }
        list.as_object_mut().map(|list| list.remove(field));
        let unclosed = |text: String| text.strip_suffix('}').unwrap_or_default().trim_end().to_owned();
        let (head, tail): (Vec<u8>, &[u8]) = match self.form.media {
            Media::Json if self.form.pretty => {
                (format!("{},\n  \"{field}\": [", unclosed(format!("{list:#}"))).into(), b"\n  ]\n}\n")
            }
            Media::Json => {
                let kind = list["kind"].clone();
                let rest = list.as_object().into_iter().flatten();
                let rest: String = rest
                    .filter(|(name, _)| *name != "kind")
                    .map(|(name, value)| format!("\"{name}\":{value},"))
                    .collect();
                (format!("{{\"kind\":{kind},{rest}\"{field}\":[").into(), b"]}\n")
            }
            Media::Yaml => (format!("{}{field}:\n", yaml::write(&list)).into(), b""),
            Media::Protobuf => (self.message_head(&list)?, codec::ENVELOPE_TAIL),
        };
        self.out.extend_from_slice(tail);
        if self.pieces.is_empty() {
            self.pieces.push([head, self.out].concat().into());
        } else {
            self.pieces.insert(0, head.into());
            self.pieces.push(Bytes::copy_from_slice(&self.out));
        }
        let kept =
            self.kept.map(|(_, items)| format!("{},\"{field}\":[{items}]}}", unclosed(list.to_string())));
        Ok((self.pieces, kept))
    }

    /// The envelope and the metadata of a list in protobuf. The length prefix also covers the items.
    fn message_head(&self, list: &Value) -> Result<Vec<u8>> {
        let mut metadata = Vec::new();
        put_bytes(&mut metadata, 1, &encode(meta_type("ListMeta")?, &list["metadata"]));
        let [kind, version] = ["kind", "apiVersion"].map(|name| list[name].as_str().unwrap_or_default());
        let mut head = envelope_head(kind, version);
        let items = self.piece_bytes + self.out.len();
        put_varint(&mut head, (metadata.len() + items) as u64);
        head.extend(metadata);
        Ok(head)
    }
}

fn meta_type(name: &str) -> Result<TypeId> {
    TYPES
        .named(&format!("meta.v1.{name}"))
        .ok_or_else(|| Status::internal(format!("{name} has no protobuf encoding")))
}

#[cfg(test)]
mod tests {
    use kube_storage::Revision;

    use super::*;
    use kube_model::catalog::Catalog;

    #[test]
    fn lists_in_pieces_equal_whole_lists() {
        let catalog = Catalog::built_in();
        let maps = catalog.resource("", "v1", "configmaps").unwrap();
        let map =
            json!({"metadata": {}, "data": {"text": "one\n  two\n", "long": "x".repeat(PIECE_BYTES / 2)}});
        let value = codec::store(maps, "", &map).unwrap().into();
        let revision = Revision(7);
        let entry = Entry {
            key: "a".into(),
            value,
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: None,
        };
        let object = codec::load(maps, kube_storage::raw(&entry)).unwrap();
        let metadata = json!({"resourceVersion": "9", "continue": "more"});
        for (media, pretty) in
            [(Media::Json, false), (Media::Json, true), (Media::Yaml, false), (Media::Protobuf, false)]
        {
            let forms = [View::Whole, View::Metadata, View::Table].map(|view| Form {
                media,
                view,
                pretty,
                ..Form::default()
            });
            for form in
                forms.into_iter().filter(|form| (form.media, form.view) != (Media::Protobuf, View::Table))
            {
                for (count, keeps) in [(0, false), (1, true), (3, true), (5, false)] {
                    let mut writer =
                        ListWriter::new(maps, form, keeps.then_some(&Value::to_string as Shown<'_>));
                    (0..count).for_each(|_| writer.add(&entry, None).unwrap());
                    let (pieces, kept) = writer.finish(metadata.clone()).unwrap();
                    let whole = view::list(maps, form, vec![object.clone(); count], metadata.clone());
                    assert_eq!(
                        kept.map(|text| serde_json::from_str::<Value>(&text).unwrap()),
                        keeps.then(|| whole.clone())
                    );
                    assert!(pieces.iter().all(|piece| piece.len() < 2 * PIECE_BYTES), "{form:?}");
                    let read = |bytes: &[u8]| codec::read_body(media, bytes, "", "").unwrap().object;
                    assert_eq!(
                        read(&pieces.concat()),
                        read(&codec::write(media, &whole, pretty).unwrap()),
                        "{form:?}"
                    );
                }
            }
        }
    }
}
