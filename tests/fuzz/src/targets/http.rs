//! Bodies, headers and frames of HTTP requests.

use rpc::{Method, fuzzing};

use super::grpc::SAMPLES;
use crate::{Target, input::Input, twice};

pub(crate) const JSON: Target = Target {
    name: "json",
    what: "request bodies of the JSON gateway for each method: split into values and converted to messages",
    run: json,
    seeds: json_seeds,
    memory: json_memory,
    len_max: 16 << 10,
};

/// While the body is split, memory holds two copies of it and one of the protobuf message. A growing vector briefly
/// takes 1.5 times its new capacity, which is up to twice its length. A short array of empty objects, `[{},{}]`, needs
/// six bytes of protobuf for every three of JSON, because lengths are written with five bytes. Each level of nesting
/// also remembers which fields it has seen.
fn json_memory(input: &[u8]) -> usize {
    24 * input.len() + (64 << 10)
}

fn json(input: &[u8]) {
    let mut input = Input(input);
    let method = Method::ALL[input.choice(Method::ALL.len())];
    let step = usize::from(input.byte()).max(1);
    let path = format!("/{}/{}", method.service(), method.name());
    let (kind, _) = proto::json::method(&path).unwrap();
    let mut values = proto::json::Values::default();
    for piece in input.0.chunks(step) {
        values.push(piece);
        loop {
            match values.next_value() {
                Ok(Some(value)) => drop(kind.read(&value)),
                Ok(None) => break,
                Err(_) => return,
            }
        }
    }
    if let Ok(Some(value)) = values.last_value()
        && let Ok(message) = kind.read(&value)
    {
        // The output must be a valid message that can be written as JSON again.
        let mut writer = proto::json::Writer::new(kind, proto::json::Style::Message);
        let mut out = Vec::new();
        writer.push(&message, &mut out).and_then(|()| writer.finish(&mut out)).unwrap();
    }
}

fn json_seeds() -> Vec<Vec<u8>> {
    let mut seeds: Vec<Vec<u8>> =
        SAMPLES.iter().map(|(method, json)| [&[*method as u8, 255][..], json.as_bytes()].concat()).collect();
    let odd = [
        r#"{"key":"\u00e9\ud83d\ude00\ud83d","limit":1e2,"revision":"0x1","sortOrder":2,"unknown":[{"a":[null,true]}]}"#,
        r#"{"key":null,"limit":9223372036854775808,"countOnly":"true"} {"key":"-_-_"} []"#,
        "[[[[[[[[{\"a\":{}}]]]]]]]]",
        "  ",
    ];
    seeds.extend(odd.map(|json| [&[Method::Range as u8, 3][..], json.as_bytes()].concat()));
    seeds
}

pub(crate) const HEAD: Target = Target {
    name: "head",
    what: "request headers, as read by gRPC, the gateway, WebSockets and HTTP pages; requests of other members",
    run: head,
    seeds: head_seeds,
    memory: head_memory,
    len_max: 8 << 10,
};

/// `http` uses 120 bytes for a four-byte header. The listener has already limited all headers to 16 KiB.
fn head_memory(input: &[u8]) -> usize {
    100 * input.len() + (64 << 10)
}

fn head(input: &[u8]) {
    fuzzing::head(input);
    fuzzing::asked_revision(input);
}

fn head_seeds() -> Vec<Vec<u8>> {
    [
        "POST /etcdserverpb.KV/Range\ncontent-type: application/grpc+proto\ngrpc-timeout: 12S\ngrpc-encoding: gzip\ntoken: abc.12\nhasleader: true\nclient-api-version: 3.7.1\nauthorization: Bearer x",
        "POST /v3/kv/range\nGrpc-Metadata-Token: a\ngrpc-timeout: -3m\nauthorization: Bearer b\ngrpc-metadata-hasleader: true",
        "GET /v3/watch\nconnection: keep-alive, Upgrade\nupgrade: websocket\nsec-websocket-version: 13\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\nsec-websocket-protocol: Bearer, tok\ncookie: a=b; token=\"c\"",
        "GET /health?exclude=NOSPACE&exclude=%41%zz&serializable=true\nhost: a",
        "GET /readyz/data_corruption?verbose",
        "{\"revision\":12}",
        "{\"revision\":-9223372036854775809}",
    ]
    .map(|text| text.as_bytes().to_vec())
    .to_vec()
}

pub(crate) const GUNZIP: Target = Target {
    name: "gunzip",
    what: "a compressed message of at most 64 KiB",
    run: |input| fuzzing::gunzip(input, GUNZIPPED_MAX),
    seeds: || vec![GZIPPED.to_vec(), [GZIPPED, GZIPPED].concat()],
    memory: |input| twice(input) + 4 * GUNZIPPED_MAX,
    len_max: 4 << 10,
};

/// Compressed zeros expand to this limit even from a tiny input. The product reserves the limit in its memory budget.
const GUNZIPPED_MAX: usize = 64 << 10;
const GZIPPED: &[u8] = &[
    0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 0xcb, 0x48, 0xcd, 0xc9, 0xc9, 0x57, 0xc8, 0x40, 0x27, 0, 0x86, 0xa6,
    0x10, 0x36, 5, 0, 0, 0,
];

pub(crate) const WEBSOCKET: Target = Target {
    name: "websocket",
    what: "frames of a WebSocket",
    run: fuzzing::websocket,
    seeds: websocket_seeds,
    memory: websocket_memory,
    len_max: 64 << 10,
};

/// Frames are read in chunks of 64 KiB, so a length field alone allocates 64 KiB, and twice that when the buffer grows.
fn websocket_memory(input: &[u8]) -> usize {
    3 * input.len() + 4 * (64 << 10)
}

fn websocket_seeds() -> Vec<Vec<u8>> {
    let frame =
        |flags: u8, payload: &[u8]| [&[flags, 0x80 | payload.len() as u8, 1, 2, 3, 4][..], payload].concat();
    let long = [&[0x82, 0xfe, 1, 0, 1, 2, 3, 4][..], &[7; 256]].concat();
    let longer = [&[0x82, 0xff, 0, 0, 0, 0, 0, 0, 1, 0, 1, 2, 3, 4][..], &[7; 256]].concat();
    let parts =
        [frame(0x01, b"{\"key\":"), frame(0x89, b"ping"), frame(0x80, b"1}"), frame(0x88, &[3, 0xe8])];
    let mut all = vec![long, longer, parts.concat()];
    all.push(all.concat());
    all
}
