//! Messages from other members.

use bytes::{BufMut, BytesMut};
use peer::fuzzing;
use prost::Message;
use proto::raftpb;

use crate::{Target, input::Input, twice};

/// An entry may take only four bytes on the wire. In memory it takes 64 bytes plus its data, and
/// another 64 in a growing list. The decoder therefore counts the size in memory towards
/// [`MESSAGE_BYTES_MAX`](../../../crates/server/peer/src/wire.rs). The received bytes and the decoded
/// message exist at the same time.
fn entries_memory(input: &[u8]) -> usize {
    100 * input.len() + (64 << 10)
}

pub(crate) const RESPONSE: Target = Target {
    name: "peer-response",
    what: "the HTTP response that carries a stream",
    run: |input| in_steps(input, fuzzing::response),
    seeds: || {
        let rests = [
            "Transfer-Encoding: chunked\r\n\r\n2;x\r\nab\r\n0\r\n\r\n",
            "Content-Length: 2\r\n\r\nab",
            "\r\nab",
        ];
        rests.map(|rest| format!("\x03HTTP/1.1 200 OK\r\n{rest}").into_bytes()).to_vec()
    },
    memory: answer_memory,
    len_max: 16 << 10,
};

pub(crate) const APPENDS: Target = Target {
    name: "peer-appends",
    what: "the stream of appends (msgappv2)",
    run: |input| in_steps(input, fuzzing::appends),
    seeds: append_seeds,
    memory: entries_memory,
    len_max: 16 << 10,
};

pub(crate) const MESSAGES: Target = Target {
    name: "peer-messages",
    what: "the stream of messages",
    run: |input| in_steps(input, fuzzing::messages),
    seeds: || messages().iter().map(|message| [&[255][..], &framed(message)].concat()).collect(),
    memory: entries_memory,
    len_max: 16 << 10,
};

pub(crate) const MESSAGE: Target = Target {
    name: "peer-message",
    what: "a posted message",
    run: |input| drop(fuzzing::message(input)),
    seeds: messages,
    memory: entries_memory,
    len_max: 16 << 10,
};

pub(crate) const ENVELOPE: Target = Target {
    name: "peer-snapshot",
    what: "the message before the file of a snapshot",
    run: |input| {
        let _ = fuzzing::envelope(input);
    },
    seeds: || messages().iter().map(|message| [&framed(message)[..], b"file"].concat()).collect(),
    memory: entries_memory,
    len_max: 16 << 10,
};

pub(crate) const ANSWER: Target = Target {
    name: "peer-answer",
    what: "responses to requests between members (hashes, promotions, leases), and their headers",
    run: answer,
    seeds: answer_seeds,
    memory: answer_memory,
    len_max: 4 << 10,
};

pub(crate) const REPAIR_QUESTION: Target = Target {
    name: "peer-repair-question",
    what: "requests for lost entries",
    run: fuzzing::repair_question,
    seeds: || {
        let two = br#"{"entries":[{"index":7,"term":2},{"term":18446744073709551615,"index":8}]}"#;
        vec![two.to_vec(), br#"{"entries":[]}"#.to_vec()]
    },
    memory: twice,
    len_max: 16 << 10,
};

pub(crate) const REPAIR_ANSWER: Target = Target {
    name: "peer-repair-answer",
    what: "responses with lost entries",
    run: fuzzing::repair_answer,
    seeds: || vec![repair_answer_seed(), vec![0; 4000]],
    memory: entries_memory,
    len_max: 16 << 10,
};

/// Two bytes of JSON become a value of 32 bytes in `serde_json`. Responses from members are limited to 1 MiB before
/// they are parsed.
fn answer_memory(input: &[u8]) -> usize {
    100 * input.len() + twice(input)
}

fn in_steps(input: &[u8], run: fn(&[u8], usize)) {
    let mut input = Input(input);
    let step = usize::from(input.byte());
    run(input.0, step);
}

fn answer(input: &[u8]) {
    let mut input = Input(input);
    let status = [200, 400, 404, 412, 500][input.choice(5)];
    fuzzing::answer(status, input.0);
    let _ = proto::decode::<proto::etcdserverpb::LeaseKeepAliveResponse>(input.0.to_vec().into());
    let _ = proto::decode::<proto::leasepb::LeaseInternalResponse>(input.0.to_vec().into());
}

/// One message of each kind that members exchange.
pub(super) fn messages() -> Vec<Vec<u8>> {
    let entry = |index: u64, len: usize| raftpb::Entry {
        term: Some(2),
        index: Some(index),
        r#type: None,
        data: Some(vec![7; len].into()),
    };
    let conf = raftpb::ConfState { voters: vec![1, 2, 3], learners: vec![4], ..Default::default() };
    let metadata = raftpb::SnapshotMetadata { conf_state: Some(conf), index: Some(9), term: Some(2) };
    let snapshot = raftpb::Snapshot { data: Some("data".into()), metadata: Some(metadata) };
    (0..24)
        .map(|kind| raftpb::Message {
            r#type: Some(kind),
            to: Some(1),
            from: Some(2),
            term: Some(2),
            log_term: Some(2),
            index: Some(3),
            entries: if kind == 3 { vec![entry(4, 0), entry(5, 30)] } else { Vec::new() },
            commit: Some(3),
            snapshot: (kind == 7).then(|| snapshot.clone()),
            reject: Some(kind % 2 == 0),
            reject_hint: Some(1),
            context: (kind > 14).then(|| "ctx".into()),
            ..Default::default()
        })
        .map(|message| message.encode_to_vec())
        .collect()
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u64).to_be_bytes()[..], message].concat()
}

fn append_seeds() -> Vec<Vec<u8>> {
    let whole = messages().swap_remove(3);
    let mut stream = BytesMut::new();
    stream.put_u8(255);
    stream.put_u8(0);
    stream.put_u8(2);
    stream.put_slice(&framed(&whole));
    stream.put_u8(1);
    stream.put_u64(2);
    for _ in 0..2 {
        stream.put_slice(&framed(&[0x10, 2, 0x18, 6, 0x22, 1, 9]));
    }
    stream.put_u64(5);
    // An enormous number of empty entries.
    let none = [&[255, 1][..], &u64::MAX.to_be_bytes(), &[0; 4000]].concat();
    vec![stream.to_vec(), none]
}

fn repair_answer_seed() -> Vec<u8> {
    let entry =
        |index| raftpb::Entry { term: Some(2), index: Some(index), r#type: None, data: Some("data".into()) };
    let mut frames = BytesMut::new();
    for entry in [entry(7), entry(8)] {
        let bytes = entry.encode_to_vec();
        frames.put_u32(bytes.len() as u32);
        frames.put_slice(&bytes);
    }
    frames.to_vec()
}

fn answer_seeds() -> Vec<Vec<u8>> {
    let texts: [&[u8]; 6] = [
        br#"[{"id":18446744073709551615,"peerURLs":["http://a:1"],"isLearner":true,"name":"m"}]"#,
        br#"{"header":{"revision":3},"hash":12,"compact_revision":1,"hash_revision":3}"#,
        b"mvcc: required revision has been compacted\n",
        b"x-server-version:3.7.1\nx-min-cluster-version:3.0.0\nx-etcd-cluster-id:cdf8",
        b"http://[::1]:2380",
        &[0x0a, 2, 8, 1, 0x10, 7, 0x18, 9],
    ];
    let mut seeds = Vec::new();
    for (number, text) in texts.iter().enumerate() {
        seeds.push([&[0][..], text].concat());
        seeds.push([&[number as u8][..], text].concat());
    }
    seeds
}
