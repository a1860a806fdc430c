//! Serves the client of a floor process. The client gets replies of the right form and size, with made-up content.

use std::{
    collections::VecDeque,
    io::IoSlice,
    task::{Context, Poll},
};

use anyhow::Result;
use bytes::{BufMut, Bytes};
use http2::{Connection, Limits, PREFACE, Reply, Request};
use prost::Message;
use proto::{
    etcdserverpb::{RangeResponse, ResponseHeader, TxnResponse, WatchResponse},
    mvccpb::{Event, KeyValue},
};
use tokio::{io::AsyncReadExt, net::TcpStream};

use super::wire::{Tls, Wire};

const VALUE: &[u8] = &[b'v'; 4096];
const LIMITS: Limits = Limits {
    stream_window: 256 << 10,
    connection_window: 1 << 20,
    header_bytes_max: 16 << 10,
    streams_max: 10_000,
};

/// A call that needs the other processes.
pub(super) enum Call {
    Update(Vec<u8>),
    Get,
}

/// Data that waits for the client's window, or for the next write.
struct Outgoing {
    reply: Reply,
    data: VecDeque<Bytes>,
}

pub(super) struct Client {
    wire: Wire,
    frames: Connection<()>,
    /// Requests with the part of their message that has arrived.
    arriving: Vec<(Request<()>, Vec<u8>)>,
    updates: VecDeque<Reply>,
    gets: VecDeque<Reply>,
    watch: Option<(http2::Body, Outgoing)>,
    answers: Vec<Outgoing>,
    is_gone: bool,
}

impl Client {
    pub(super) async fn accept(socket: TcpStream, tls: &Tls) -> Result<Client> {
        let mut stream = tls.accept(socket).await?;
        stream.read_exact(&mut [0; PREFACE.len()]).await?;
        Ok(Client {
            wire: Wire::new(stream),
            frames: Connection::new(LIMITS),
            arriving: Vec::new(),
            updates: VecDeque::new(),
            gets: VecDeque::new(),
            watch: None,
            answers: Vec::new(),
            is_gone: false,
        })
    }

    pub(super) fn next_call(&mut self, cx: &mut Context<'_>) -> Option<Call> {
        self.is_gone |= self.wire.read(cx).is_err() || self.frames.receive(&self.wire.input).is_err();
        self.wire.input.clear();
        while let Some(request) = self.frames.next_request() {
            if request.head.parts.uri.path().ends_with("/Watch") {
                let created = WatchResponse { header: header(0), created: true, ..Default::default() };
                self.watch = Some((request.body, Outgoing::begin(request.reply, &created)));
            } else {
                self.arriving.push((request, Vec::new()));
            }
        }
        let whole = self.arriving.iter_mut().position(|(request, message)| {
            message.extend_from_slice(&request.body.arrived().unwrap_or_default());
            matches!(request.body.poll_data(cx), Poll::Ready(None))
        })?;
        let (request, message) = self.arriving.remove(whole);
        if request.head.parts.uri.path().ends_with("/Txn") {
            self.updates.push_back(request.reply);
            Some(Call::Update(message))
        } else {
            self.gets.push_back(request.reply);
            Some(Call::Get)
        }
    }

    /// Sends the event of an entry, and the reply if it was this client's update.
    pub(super) fn applied(&mut self, revision: i64, is_own: bool) {
        if is_own && let Some(reply) = self.updates.pop_front() {
            let answer = TxnResponse { header: header(revision), succeeded: true, responses: Vec::new() };
            self.answers.push(Outgoing::begin(reply, &answer));
        }
        if let Some((_, watch)) = &mut self.watch {
            let event = Event { kv: Some(row(revision)), prev_kv: Some(row(1)), ..Default::default() };
            let reply = WatchResponse { header: header(revision), events: vec![event], ..Default::default() };
            watch.data.push_back(framed(&reply));
        }
    }

    pub(super) fn answer_get(&mut self) {
        let answer = RangeResponse { header: header(1), kvs: vec![row(1)], more: false, count: 1 };
        self.answers.extend(self.gets.pop_front().map(|reply| Outgoing::begin(reply, &answer)));
    }

    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Result<()> {
        anyhow::ensure!(!self.is_gone, "the client is gone");
        for mut answer in self.answers.extract_if(.., |answer| answer.send()) {
            answer.reply.fields(true, |encoder, out| encoder.known("grpc-status", "0", out))?;
        }
        if let Some((_, watch)) = &mut self.watch {
            watch.send();
        }
        self.frames.answer_probe_if_due();
        let mut output = self.frames.output_mut();
        while !output.is_empty() {
            let mut slices = [IoSlice::new(&[]); 16];
            let filled = output.slices(&mut slices);
            let before = self.wire.output.len();
            slices[..filled].iter().for_each(|slice| self.wire.output.put_slice(slice));
            output.advance(self.wire.output.len() - before);
        }
        drop(output);
        self.frames.make_room();
        self.wire.write(cx)
    }
}

impl Outgoing {
    fn begin(mut reply: Reply, message: &impl Message) -> Outgoing {
        // Errors are ignored: a disconnected client is detected on its socket.
        let _ = reply.fields(false, |encoder, out| {
            encoder.status(200, out);
            encoder.known("content-type", "application/grpc", out);
        });
        Outgoing { reply, data: [framed(message)].into() }
    }

    /// Returns whether all is sent.
    fn send(&mut self) -> bool {
        while let Some(data) = self.data.front_mut() {
            let room = self.reply.capacity(data.len());
            if room == 0 || self.reply.data(data.split_to(room), false).is_err() {
                return false;
            }
            self.data.pop_front_if(|data| data.is_empty());
        }
        true
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..Default::default() })
}

fn row(mod_revision: i64) -> KeyValue {
    KeyValue {
        key: "/registry/everyday/object".into(),
        value: VALUE.into(),
        mod_revision,
        ..Default::default()
    }
}

fn framed(message: &impl Message) -> Bytes {
    let mut framed = Vec::with_capacity(crate::client::PREFIX + message.encoded_len());
    framed.put_u8(0);
    framed.put_u32(message.encoded_len() as u32);
    message.encode(&mut framed).expect("a vector grows");
    framed.into()
}
