//! Writes selected fields of a message as JSON, without revealing the others.

use std::{collections::BTreeMap, fmt::Write};

use crate::{
    decode::{Key, value_start, varint},
    json::{Style, quote},
    schema::{Field, Kind, MESSAGES, Schema, schema, values},
};

/// Maximum nesting depth. Deeper messages are omitted.
const DEPTH_MAX: usize = 8;
/// Maximum number of elements of a list. More are omitted.
const ELEMENTS_MAX: usize = 64;

/// Selected fields by number, with their values.
type Chosen<'m> = BTreeMap<u32, (&'static Field, Vec<&'m [u8]>)>;

/// The options for an outline.
pub struct Outline<'a> {
    /// Names of the visible fields in all messages. All others are hidden, including fields of later
    /// versions.
    pub fields: &'a [&'a str],
    /// Writes a value of the kind `bytes` as JSON.
    pub bytes: &'a dyn Fn(&[u8], &mut Vec<u8>),
    /// The size after which no more elements are added to a list. Other fields are always written, so that a long
    /// value cannot hide the next one.
    pub list_bytes_max: usize,
    /// Texts are truncated to this many bytes.
    pub text_bytes_max: usize,
}

impl Outline<'_> {
    /// Appends an object with the selected fields of a message, sorted by number. An invalid message is read up to the
    /// first error. If anything was omitted because of its size, the object contains `"cut":true`. Returns whether the
    /// type is known.
    ///
    /// Repeated occurrences of a message field or a `oneof` are not merged as a decoder merges them. To show what was
    /// decoded, encode the decoded message again.
    pub fn write(&self, name: &str, message: &[u8], out: &mut Vec<u8>) -> bool {
        let Some(schema) = schema(name) else { return false };
        self.object(schema, message, DEPTH_MAX, out);
        true
    }

    fn object(&self, schema: &'static Schema, message: &[u8], depth: usize, out: &mut Vec<u8>) {
        let (found, mut cut) = self.chosen(schema, message);
        out.push(b'{');
        let mut first = true;
        for (field, elements) in found.values() {
            separate(&mut first, out);
            quote(field.name, Style::Within, out);
            out.push(b':');
            if !field.repeated {
                let last = elements.last().expect("a field that was found has a value");
                self.value(field, last, depth, out);
                continue;
            }
            out.push(b'[');
            let start = out.len();
            let mut first = true;
            for element in elements {
                if out.len() - start >= self.list_bytes_max {
                    cut = true;
                    break;
                }
                separate(&mut first, out);
                self.value(field, element, depth, out);
            }
            out.push(b']');
        }
        if cut {
            separate(&mut first, out);
            out.extend_from_slice(b"\"cut\":true");
        }
        out.push(b'}');
    }

    /// The values of the selected fields by number, and whether some were omitted.
    fn chosen<'m>(&self, schema: &'static Schema, message: &'m [u8]) -> (Chosen<'m>, bool) {
        let mut found = Chosen::new();
        let mut cut = false;
        let mut at = 0;
        while at < message.len() {
            let Ok(key) = Key::read(message, &mut at) else { break };
            let Ok(start) = value_start(message, &mut at, &key) else { break };
            let Some(field) = schema.field(key.number).filter(|field| key.wire == field.wire()) else {
                continue;
            };
            if !self.fields.contains(&field.name) {
                continue;
            }
            let (_, elements) = found.entry(key.number).or_insert((field, Vec::new()));
            if !field.repeated {
                elements.clear();
            }
            if elements.len() < ELEMENTS_MAX {
                elements.push(&message[start..at]);
            } else {
                cut = true;
            }
        }
        (found, cut)
    }

    fn value(&self, field: &Field, value: &[u8], depth: usize, out: &mut Vec<u8>) {
        match field.kind {
            Kind::Message(inner) => match depth.checked_sub(1) {
                Some(left) => self.object(&MESSAGES[usize::from(inner)], value, left, out),
                None => out.extend_from_slice(b"{\"cut\":true}"),
            },
            Kind::Bytes => (self.bytes)(value, out),
            Kind::Text => {
                let shown = &value[..value.len().min(self.text_bytes_max)];
                quote(&String::from_utf8_lossy(shown), Style::Within, out);
            }
            Kind::Bool | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Enum(_) => {
                number(field.kind, varint(value, &mut 0).unwrap_or(0), out);
            }
        }
    }
}

fn number(kind: Kind, number: u64, out: &mut Vec<u8>) {
    let text = match kind {
        Kind::Bool => (number != 0).to_string(),
        Kind::Uint32 | Kind::Uint64 => number.to_string(),
        Kind::Enum(index) => match values(index).iter().find(|(_, known)| *known == number as i32) {
            Some((name, _)) => return quote(name, Style::Within, out),
            None => (number as i32).to_string(),
        },
        _ => number.cast_signed().to_string(),
    };
    out.extend_from_slice(text.as_bytes());
}

fn separate(first: &mut bool, out: &mut Vec<u8>) {
    if !std::mem::take(first) {
        out.push(b',');
    }
}

/// Appends bytes as a string if they are valid UTF-8, otherwise as `{"base64":...}`.
pub fn show(bytes: &[u8], out: &mut Vec<u8>) {
    use base64::{Engine, engine::general_purpose::STANDARD};
    match std::str::from_utf8(bytes) {
        Ok(text) => quote(text, Style::Within, out),
        Err(_) => {
            let mut text = String::new();
            // Writing to memory does not fail.
            let _ = write!(text, "{{\"base64\":\"{}\"}}", STANDARD.encode(bytes));
            out.extend_from_slice(text.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::{Message, Name};

    use super::*;
    use crate::etcdserverpb as pb;

    const FIELDS: [&str; 9] =
        ["key", "range_end", "name", "success", "request_put", "request_txn", "ID", "result", "filters"];

    fn outline<M: Message + Name>(message: &M, list_bytes_max: usize) -> String {
        let mut out = Vec::new();
        let outline = Outline { fields: &FIELDS, bytes: &show, list_bytes_max, text_bytes_max: 8 };
        assert!(outline.write(&M::full_name(), &message.encode_to_vec(), &mut out));
        assert!(serde_json_like(&out), "{}", String::from_utf8_lossy(&out));
        String::from_utf8(out).unwrap()
    }

    /// Whether all brackets and quotes are closed.
    fn serde_json_like(json: &[u8]) -> bool {
        let mut values = crate::json::Values::default();
        values.push(json);
        matches!(values.next_value(), Ok(Some(value)) if value.len() == json.len())
    }

    #[test]
    fn only_chosen_fields_are_shown() {
        let put =
            pb::PutRequest { key: "k\"".into(), value: "secret".into(), lease: 7, ..Default::default() };
        assert_eq!(outline(&put, 1000), r#"{"key":"k\""}"#);
        let user = pb::AuthUserAddRequest {
            name: "u".into(),
            password: "secret".into(),
            hashed_password: "secret".into(),
            ..Default::default()
        };
        assert_eq!(outline(&user, 1000), r#"{"name":"u"}"#);
        let range =
            pb::RangeRequest { key: vec![0xff].into(), range_end: vec![0].into(), ..Default::default() };
        assert_eq!(outline(&range, 1000), r#"{"key":{"base64":"/w=="},"range_end":"\u0000"}"#);
        let revoke = pb::LeaseRevokeRequest { id: -1 };
        assert_eq!(outline(&revoke, 1000), r#"{"ID":-1}"#);
        let op = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
        let compare = pb::Compare { key: "c".into(), ..Default::default() };
        let txn =
            pb::TxnRequest { compare: vec![compare], success: vec![op.clone(), op], ..Default::default() };
        assert_eq!(
            outline(&txn, 1000),
            r#"{"success":[{"request_put":{"key":"k\""}},{"request_put":{"key":"k\""}}]}"#
        );
    }

    #[test]
    fn large_values_are_shortened() {
        let op = |key: &'static str| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                key: key.into(),
                ..Default::default()
            })),
        };
        let txn = pb::TxnRequest { success: vec![op("key"); 1000], ..Default::default() };
        let whole = outline(&txn, usize::MAX);
        assert!(whole.ends_with("],\"cut\":true}") && whole.len() < 3000, "{whole}");
        let short = outline(&txn, 100);
        assert!(short.len() < 200 && short.ends_with("}}],\"cut\":true}"), "{short}");
        let user = pb::AuthUserAddRequest { name: "0123456789".into(), ..Default::default() };
        assert_eq!(outline(&user, 1), r#"{"name":"01234567"}"#);
        let range = pb::RangeRequest { key: "long".into(), range_end: "z".into(), ..Default::default() };
        assert_eq!(outline(&range, 1), r#"{"key":"long","range_end":"z"}"#);
        let mut nested = pb::TxnRequest { success: vec![op("deep")], ..Default::default() };
        for _ in 0..20 {
            let inner = pb::RequestOp { request: Some(pb::request_op::Request::RequestTxn(nested)) };
            nested = pb::TxnRequest { success: vec![inner], ..Default::default() };
        }
        let text = outline(&nested, 10_000);
        assert!(!text.contains("deep") && text.contains("cut"), "{text}");
    }

    #[test]
    fn invalid_messages_are_shown_up_to_the_error() {
        let mut out = Vec::new();
        let outline = Outline { fields: &FIELDS, bytes: &show, list_bytes_max: 100, text_bytes_max: 8 };
        assert!(outline.write("etcdserverpb.PutRequest", &[0x0a, 1, b'a', 0x12, 9], &mut out));
        assert_eq!(out, br#"{"key":"a"}"#);
        assert!(!outline.write("etcdserverpb.Nope", &[], &mut out));
    }
}
