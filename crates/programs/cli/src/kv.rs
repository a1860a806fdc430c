//! Key-value pairs as rows, and ranges of keys.

use advice::mainstay;
use base64::{Engine, engine::general_purpose::STANDARD};
use client::{Client, Pages, prefix_end};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use serde_json::{Map, Value, json};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{Format, shown},
    table::Row,
};

pub(crate) const HEADS: &[&str] = &["KEY", "VALUE", "REVISION", "VERSION", "LEASE"];
/// Maximum number of keys in a response. Long lists are read page by page.
const PAGE: i64 = 1000;

/// Adds bytes under a name: as text, or as base64 under `NAME_base64` when they are not UTF-8.
pub(crate) fn put_bytes(fields: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => fields.insert(name.to_owned(), json!(text)),
        Err(_) => fields.insert(format!("{name}_base64"), json!(STANDARD.encode(bytes))),
    };
}

/// Reads a field that [`put_bytes`] has written; `None` if it is missing.
pub(crate) fn take_bytes(fields: &Map<String, Value>, name: &str) -> Option<Result<Vec<u8>, String>> {
    if let Some(value) = fields.get(name) {
        return Some(
            value
                .as_str()
                .map(|text| text.as_bytes().to_vec())
                .ok_or_else(|| format!("{name:?} must be a quoted string")),
        );
    }
    let encoded = fields.get(&format!("{name}_base64"))?;
    let text = encoded.as_str().ok_or_else(|| format!("\"{name}_base64\" must be a quoted string"));
    Some(text.and_then(|text| STANDARD.decode(text).map_err(|error| format!("\"{name}_base64\": {error}"))))
}

pub(crate) fn lease_text(lease: i64) -> String {
    if lease == 0 { String::new() } else { format!("{lease:x}") }
}

/// Parses a lease id, which users type as hexadecimal digits.
pub(crate) fn lease_id(text: &str) -> Done<i64> {
    i64::from_str_radix(text, 16).map_err(|_| {
        Failed::misused(format!("{text:?} is not a lease: leases are hexadecimal numbers"))
            .next(mainstay!("lease list"))
    })
}

/// A key-value pair as a row. With `keys_only`, the value is omitted.
pub(crate) fn row(kv: &KeyValue, keys_only: bool) -> Row {
    Row { fields: fields(kv, keys_only), cells: cells(kv, keys_only), tone: None }
}

/// The half of [`row`] that a format prints.
pub(crate) fn row_in(format: Format, kv: &KeyValue, keys_only: bool) -> Row {
    match format {
        Format::Json | Format::Jsonl | Format::Yaml => {
            Row { fields: fields(kv, keys_only), ..Row::default() }
        }
        Format::Plain | Format::Table | Format::Name => Row { cells: cells(kv, keys_only), ..Row::default() },
    }
}

fn fields(kv: &KeyValue, keys_only: bool) -> Map<String, Value> {
    let mut fields = Map::new();
    put_bytes(&mut fields, "key", &kv.key);
    if !keys_only {
        put_bytes(&mut fields, "value", &kv.value);
    }
    fields.insert("create_revision".into(), json!(kv.create_revision));
    fields.insert("mod_revision".into(), json!(kv.mod_revision));
    fields.insert("version".into(), json!(kv.version));
    if kv.lease != 0 {
        fields.insert("lease".into(), json!(lease_text(kv.lease)));
    }
    fields
}

fn cells(kv: &KeyValue, keys_only: bool) -> Vec<String> {
    let value = if keys_only { String::new() } else { shown(&kv.value) };
    vec![shown(&kv.key), value, kv.mod_revision.to_string(), kv.version.to_string(), lease_text(kv.lease)]
}

/// The key or range of keys that a command line selects.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) key: Vec<u8>,
    pub(crate) end: Vec<u8>,
}

impl Span {
    /// Reads `KEY`, `KEY END` or `--prefix KEY`. An empty prefix selects all keys.
    pub(crate) fn of(context: &Context) -> Done<Span> {
        let key = context.bytes(0);
        match (context.flags.get(flag::PREFIX), context.args.len()) {
            (true, 2) => Err(Failed::misused("END and --prefix cannot be used together")),
            (true, _) => Ok(Span::below(key)),
            (false, 2) => Ok(Span { key, end: context.bytes(1) }),
            (false, _) => Ok(Span { key, end: Vec::new() }),
        }
    }

    /// The keys with a prefix.
    pub(crate) fn below(key: Vec<u8>) -> Span {
        if key.is_empty() { Span { key: vec![0], end: vec![0] } } else { Span { end: prefix_end(&key), key } }
    }

    pub(crate) fn is_one(&self) -> bool {
        self.end.is_empty()
    }

    /// Adds the keys and the permission to a member's refusal, which names neither.
    pub(crate) fn needs(&self, permission: &str, failed: impl Into<Failed>) -> Failed {
        let failed = failed.into();
        if failed.reason != Some(client::Reason::PermissionDenied) {
            return failed;
        }
        let keys = match &self.end[..] {
            [] => format!("the key {:?}", shown(&self.key)),
            [0] if self.key == [0] => "all keys".to_owned(),
            end if end == prefix_end(&self.key) => format!("the prefix {:?}", shown(&self.key)),
            end => format!("the keys from {:?} to {:?}", shown(&self.key), shown(end)),
        };
        let what = format!("{}: this needs the permission {permission} for {keys}", failed.what);
        failed.about(what)
    }

    pub(crate) fn request(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.key.clone().into(),
            range_end: self.end.clone().into(),
            ..Default::default()
        }
    }
}

/// Reads a range page by page at one revision, up to `limit` keys; 0 means all. Calls `page` with each page and the
/// number of keys in the range. Returns the revision.
pub(crate) async fn pages(
    client: &Client,
    request: pb::RangeRequest,
    limit: i64,
    page: impl FnMut(Vec<KeyValue>, i64) -> Done,
) -> Done<i64> {
    pages_of(async |request| Ok(client.range(request).await?), request, limit, page).await
}

/// Like [`pages`], with a function that answers the requests.
pub(crate) async fn pages_of(
    range: impl AsyncFn(pb::RangeRequest) -> Done<pb::RangeResponse>,
    request: pb::RangeRequest,
    limit: i64,
    mut page: impl FnMut(Vec<KeyValue>, i64) -> Done,
) -> Done<i64> {
    let mut pages = Pages::new(pb::RangeRequest { limit, ..request }, PAGE);
    while let Some(request) = pages.request() {
        page(pages.hear(range(request).await?), pages.total())?;
    }
    Ok(pages.revision())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_come_back_as_they_were() {
        for bytes in [&b"text"[..], b"\xff\x00", b""] {
            let mut fields = Map::new();
            put_bytes(&mut fields, "value", bytes);
            assert_eq!(take_bytes(&fields, "value"), Some(Ok(bytes.to_vec())));
        }
        let mut fields = Map::new();
        assert_eq!(take_bytes(&fields, "value"), None);
        fields.insert("value_base64".into(), json!("*"));
        assert!(take_bytes(&fields, "value").unwrap().is_err());
    }
}
