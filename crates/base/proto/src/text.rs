//! Formats requests for the log like etcd: Protobuf's text format on a single line, with sizes instead of
//! values.

use std::collections::BTreeMap;

use crate::{
    decode::{Key, value_start, varint},
    schema::{Field, Kind, MESSAGES, Schema, schema, values},
};

/// Nothing more is added to a text of this size. The limit is needed because a key may be a megabyte long.
const TEXT_BYTES_MAX: usize = 4 << 10;
/// Requests in log entries that are shown only in part. As in etcd, they are enclosed in `<>` instead of `{}`.
const REDACTED: [&str; 7] = [
    "put",
    "txn",
    "lease_grant",
    "lease_revoke",
    "authenticate",
    "auth_user_add",
    "auth_user_change_password",
];
/// Maximum nesting depth. Deeper messages are omitted.
const DEPTH_MAX: usize = 8;

/// Formats a request: `key:"a" value_size:1 `. Empty for an unknown type.
pub fn request(name: &str, message: &[u8]) -> String {
    let mut text = String::new();
    if let Some(schema) = schema(name) {
        fields(schema, message, DEPTH_MAX, &mut text);
    }
    text
}

/// Appends the fields of a message, sorted by number.
fn fields(schema: &'static Schema, message: &[u8], depth: usize, out: &mut String) {
    match schema.name {
        "etcdserverpb.TxnRequest" => return transaction(schema, message, depth, out),
        "etcdserverpb.PutRequest" => return sized(schema, message, out),
        "etcdserverpb.InternalRaftRequest" => return proposal(schema, message, depth, out),
        "etcdserverpb.Compare" if found(schema, message).any(|(field, _)| field.name == "value") => {
            return sized(schema, message, out);
        }
        _ => {}
    }
    let mut first = true;
    for (field, value) in found(schema, message) {
        if !std::mem::take(&mut first) {
            out.push(' ');
        }
        if out.len() >= TEXT_BYTES_MAX {
            return out.push_str("...");
        }
        out.push_str(field.name);
        match field.kind {
            Kind::Message(inner) => inside(&MESSAGES[usize::from(inner)], value, depth, out),
            _ => {
                out.push(':');
                scalar(field, value, out);
            }
        }
    }
}

/// Formats a nested message. Puts and transactions are enclosed in `<>` instead of `{}`, as in an older version of Go's
/// library.
fn inside(schema: &'static Schema, message: &[u8], depth: usize, out: &mut String) {
    let Some(depth) = depth.checked_sub(1) else { return out.push_str(":{...}") };
    let (open, close) = match schema.name {
        "etcdserverpb.TxnRequest" | "etcdserverpb.PutRequest" => (":<", ">"),
        _ => (":{", "}"),
    };
    out.push_str(open);
    fields(schema, message, depth, out);
    out.push_str(close);
}

/// Appends the fields of a message, with `value_size` in place of `value`. Each field ends with a space.
fn sized(schema: &'static Schema, message: &[u8], out: &mut String) {
    for (field, value) in found(schema, message) {
        if out.len() >= TEXT_BYTES_MAX {
            return out.push_str("...");
        }
        if field.name == "value" {
            out.push_str(&format!("value_size:{} ", value.len()));
            continue;
        }
        out.push_str(field.name);
        out.push(':');
        scalar(field, value, out);
        out.push(' ');
    }
}

/// Formats a transaction: `compare:<...> success:<...> failure:<...>`, each with a list.
fn transaction(schema: &'static Schema, message: &[u8], depth: usize, out: &mut String) {
    for (index, list) in ["compare", "success", "failure"].into_iter().enumerate() {
        out.push_str(if index == 0 { "" } else { " " });
        out.push_str(list);
        out.push_str(":<");
        let mut first = true;
        for (field, value) in found(schema, message).filter(|(field, _)| field.name == list) {
            if !std::mem::take(&mut first) {
                out.push(' ');
            }
            if out.len() >= TEXT_BYTES_MAX {
                out.push_str("...");
                break;
            }
            if let Kind::Message(inner) = field.kind {
                fields(&MESSAGES[usize::from(inner)], value, depth, out);
            }
        }
        out.push('>');
    }
}

/// Formats a log entry: its header and its only request. The ids of leases have the format of etcd's tools,
/// and requests with a password show only the user name.
fn proposal(schema: &'static Schema, message: &[u8], depth: usize, out: &mut String) {
    let mut parts: Vec<_> = found(schema, message).collect();
    // The field number of the header is higher than those of most requests.
    parts.sort_by_key(|(field, _)| field.name != "header");
    let redacted = parts.iter().any(|(field, _)| REDACTED.contains(&field.name));
    let (open, close) = if redacted { (":<", '>') } else { (":{", '}') };
    let mut first = true;
    for (field, value) in parts {
        let Kind::Message(inner) = field.kind else { continue };
        let inner = &MESSAGES[usize::from(inner)];
        let part =
            |name: &str| found(inner, value).find(|(field, _)| field.name == name).map(|(_, value)| value);
        let number = |name: &str| part(name).and_then(|value| varint(value, &mut 0).ok()).unwrap_or(0);
        if !std::mem::take(&mut first) {
            out.push(' ');
        }
        out.push_str(field.name);
        out.push_str(open);
        match field.name {
            "lease_grant" => {
                out.push_str(&format!("ttl:{}-second id:{:016x}", number("TTL").cast_signed(), number("ID")));
            }
            "lease_revoke" => out.push_str(&format!("id:{:016x}", number("ID"))),
            "authenticate" | "auth_user_add" | "auth_user_change_password" => {
                out.push_str("name:");
                out.push_str(&String::from_utf8_lossy(part("name").unwrap_or_default()));
            }
            _ => fields(inner, value, depth.saturating_sub(1), out),
        }
        out.push(close);
    }
}

/// The known fields of a message that do not have their default value, sorted by number. Unless a field is a
/// list, only its last value counts.
fn found<'m>(schema: &'static Schema, message: &'m [u8]) -> impl Iterator<Item = (&'static Field, &'m [u8])> {
    let mut found: BTreeMap<u32, (&'static Field, Vec<&'m [u8]>)> = BTreeMap::new();
    let mut at = 0;
    while at < message.len() {
        let Ok(key) = Key::read(message, &mut at) else { break };
        let Ok(start) = value_start(message, &mut at, &key) else { break };
        let Some(field) = schema.field(key.number).filter(|field| key.wire == field.wire()) else { continue };
        let (_, values) = found.entry(key.number).or_insert((field, Vec::new()));
        if !field.repeated {
            values.clear();
        }
        values.push(&message[start..at]);
    }
    found.into_values().flat_map(|(field, values)| values.into_iter().map(move |value| (field, value)))
}

fn scalar(field: &Field, value: &[u8], out: &mut String) {
    let number = || varint(value, &mut 0).unwrap_or(0);
    match field.kind {
        Kind::Bytes | Kind::Text => quote(value, out),
        Kind::Bool => out.push_str(if number() != 0 { "true" } else { "false" }),
        Kind::Uint32 | Kind::Uint64 => out.push_str(&number().to_string()),
        Kind::Int64 => out.push_str(&number().cast_signed().to_string()),
        Kind::Enum(index) => {
            let number = number() as i32;
            match values(index).iter().find(|(_, known)| *known == number) {
                Some((name, _)) => out.push_str(name),
                None => out.push_str(&number.to_string()),
            }
        }
        // Written by `inside`, because it is not a scalar.
        Kind::Message(_) => {}
    }
}

/// Quotes bytes. Invalid UTF-8 and line ends are escaped.
fn quote(bytes: &[u8], out: &mut String) {
    let shown = &bytes[..bytes.len().min(TEXT_BYTES_MAX)];
    out.push('"');
    for chunk in shown.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' | '\\' => out.extend(['\\', c]),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                '\0'..' ' | '\u{7f}' => out.push_str(&format!("\\x{:02x}", u32::from(c))),
                '\u{80}'..='\u{9f}' => out.push_str(&format!("\\u{:04x}", u32::from(c))),
                _ => out.push(c),
            }
        }
        chunk.invalid().iter().for_each(|byte| out.push_str(&format!("\\x{byte:02x}")));
    }
    out.push('"');
    if shown.len() < bytes.len() {
        out.push_str("...");
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::request;
    use crate::etcdserverpb::{
        AuthUserAddRequest, Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest, PutRequest,
        RangeRequest, RequestHeader, RequestOp, TxnRequest,
        compare::{CompareTarget, TargetUnion},
        request_op::Request,
    };

    fn op(request: Request) -> RequestOp {
        RequestOp { request: Some(request) }
    }

    /// Texts recorded from etcd 3.7.4.
    #[test]
    fn requests_are_formatted_like_in_etcd() {
        let range = |key: &'static str| RangeRequest { key: key.into(), ..Default::default() };
        let ordered = RangeRequest { range_end: "b".into(), sort_target: 4, ..range("a") };
        let put = PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
        let compare = Compare {
            key: "a".into(),
            target: CompareTarget::Value as i32,
            target_union: Some(TargetUnion::Value("b".into())),
            ..Default::default()
        };
        let delete = DeleteRangeRequest { key: "z".into(), ..Default::default() };
        let txn = TxnRequest {
            compare: vec![compare],
            success: vec![
                op(Request::RequestPut(put.clone())),
                op(Request::RequestRange(range("a"))),
                op(Request::RequestDeleteRange(delete)),
            ],
            failure: vec![op(Request::RequestRange(range("b")))],
        };
        for (name, bytes, text) in [
            ("RangeRequest", ordered.encode_to_vec(), r#"key:"a" range_end:"b" sort_target:VALUE"#),
            ("PutRequest", put.encode_to_vec(), r#"key:"k" value_size:1 "#),
            (
                "TxnRequest",
                txn.encode_to_vec(),
                r#"compare:<target:VALUE key:"a" value_size:1 > success:<request_put:<key:"k" value_size:1 > request_range:{key:"a"} request_delete_range:{key:"z"}> failure:<request_range:{key:"b"}>"#,
            ),
        ] {
            assert_eq!(request(&format!("etcdserverpb.{name}"), &bytes), text);
        }
    }

    #[test]
    fn entries_show_no_passwords_and_no_values() {
        let header = || Some(RequestHeader { id: 5, ..Default::default() });
        let put = PutRequest { key: "k".into(), value: "secret".into(), ..Default::default() };
        let put = InternalRaftRequest { header: header(), put: Some(put), ..Default::default() };
        let add = AuthUserAddRequest { name: "u".into(), password: "secret".into(), ..Default::default() };
        let add = InternalRaftRequest { header: header(), auth_user_add: Some(add), ..Default::default() };
        let grant = LeaseGrantRequest { ttl: 9, id: 0xa0 };
        let grant = InternalRaftRequest { header: header(), lease_grant: Some(grant), ..Default::default() };
        let delete = DeleteRangeRequest { key: "k".into(), ..Default::default() };
        let delete =
            InternalRaftRequest { header: header(), delete_range: Some(delete), ..Default::default() };
        for (entry, text) in [
            (delete, r#"header:{ID:5} delete_range:{key:"k"}"#),
            (put, r#"header:<ID:5> put:<key:"k" value_size:6 >"#),
            (add, "header:<ID:5> auth_user_add:<name:u>"),
            (grant, "header:<ID:5> lease_grant:<ttl:9-second id:00000000000000a0>"),
        ] {
            assert_eq!(request("etcdserverpb.InternalRaftRequest", &entry.encode_to_vec()), text);
        }
    }

    #[test]
    fn keys_of_any_bytes_and_length() {
        let text = |key: &[u8]| {
            let range = RangeRequest { key: key.to_vec().into(), ..Default::default() };
            request("etcdserverpb.RangeRequest", &range.encode_to_vec())
        };
        assert_eq!(text(b"a\n\"\x01\xff\xc2\x85"), r#"key:"a\n\"\x01\xff\u0085""#);
        assert!(text(&[b'x'; 1 << 20]).len() < 5 << 10);
    }
}
