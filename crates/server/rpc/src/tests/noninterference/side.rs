//! A member with its own store, and two connections to it: HTTP/2 for gRPC, and HTTP/1.1 for JSON. They are
//! passed to the server as if a listener had accepted them.

use std::{path::Path, sync::Arc};

use bytes::{Bytes, BytesMut};
use h2::client::ResponseFuture;
use node::RunningMember;
use proto::json::{Style, Writer, method as types_of};
use serve::Local;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    task::spawn_local,
};

use super::super::{
    client::{Client, Reply, collect, framed, soon},
    defaults,
};
use crate::{MemberClient, Metrics, Traffic, config::Common, method::Method, thread::Thread};

/// Large enough for all replies of a batch, which are read one after the other.
const WINDOW: u32 = 64 << 20;

pub(super) struct Side {
    node: Option<RunningMember>,
    pub(super) grpc: Client,
    json: UnixStream,
    received: BytesMut,
    _local: Local<Thread>,
}

/// A request that waits for its answer.
pub(super) struct Asked(ResponseFuture);

impl Asked {
    pub(super) async fn answer(self) -> Reply {
        let response = soon(self.0).await.expect("an answer");
        soon(collect(response)).await
    }
}

impl Side {
    pub(super) async fn start() -> Side {
        let config = node::Config {
            seed: 7,
            // These members are never started again.
            reserve_bytes: 0,
            ..node::Config::new("default", Path::new("/data"))
        };
        let node = node::start(config, Arc::new(vfs::SimDisk::new())).expect("a member");
        assert!(node.wait_published(std::time::Duration::from_secs(10)), "the member did not publish itself");
        let config = defaults();
        let network = config.network();
        let metrics = Arc::new(Metrics::new(1));
        let common = Arc::new(Common::new(config, &metrics));
        let local = Local::new(network, |net| Thread::new(MemberClient::new(&node.handle()), common, net));
        let connect = || {
            let (client, server) = UnixStream::pair().expect("a pair of sockets");
            spawn_local(local.serve(server, Traffic::All));
            client
        };
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW).data_frame_budget(1 << 30);
        let grpc = Client::over(connect(), builder).await;
        let json = connect();
        Side { node: Some(node), grpc, json, received: BytesMut::new(), _local: local }
    }

    /// Sends a request. Requests are handled in the order of these calls.
    pub(super) async fn ask(&self, method: Method, token: Option<&str>, body: &[u8]) -> Asked {
        let path = format!("/{}/{}", method.service(), method.name());
        let headers: Vec<_> = token.into_iter().map(|token| ("token", token)).collect();
        let (mut send, response) = self.grpc.open(&path, &headers).await;
        // An error means that the call was answered early.
        let _ = send.send_data(framed(body), true);
        Asked(response)
    }

    pub(super) async fn call(&self, method: Method, token: Option<&str>, body: &[u8]) -> Reply {
        self.ask(method, token, body).await.answer().await
    }

    /// Sends a request over the JSON gateway. Returns the head and body of the answer without the date, or `None` when
    /// the request has no JSON form.
    pub(super) async fn call_json(
        &mut self,
        route: &str,
        method: Method,
        token: Option<&str>,
        body: &[u8],
    ) -> Option<Bytes> {
        let path = format!("/{}/{}", method.service(), method.name());
        let mut json = Vec::new();
        let mut writer = Writer::new(types_of(&path)?.0, Style::Message);
        writer.push(body, &mut json).ok()?;
        writer.finish(&mut json).ok()?;
        let token = token.map(|token| format!("authorization: {token}\r\n")).unwrap_or_default();
        let head =
            format!("POST {route} HTTP/1.1\r\nhost: h\r\n{token}content-length: {}\r\n\r\n", json.len());
        soon(self.json.write_all(&[head.as_bytes(), &json].concat()))
            .await
            .expect("the connection stays open");
        Some(soon(self.response()).await)
    }

    async fn response(&mut self) -> Bytes {
        let head_len = loop {
            if let Some(at) = self.received.windows(4).position(|four| four == b"\r\n\r\n") {
                break at + 4;
            }
            self.receive().await;
        };
        let head = String::from_utf8(self.received.split_to(head_len).to_vec()).expect("a head is text");
        let field = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let mut whole: Vec<u8> = Vec::new();
        for line in head.lines().filter(|line| !line.starts_with("Date:")) {
            whole.extend_from_slice(line.as_bytes());
            whole.push(b'\n');
        }
        if field("Transfer-Encoding:") == Some("chunked") {
            while let Some(chunk) = self.chunk().await {
                whole.extend_from_slice(&chunk);
            }
        } else {
            let len: usize = field("Content-Length:").map_or(0, |len| len.parse().expect("a length"));
            while self.received.len() < len {
                self.receive().await;
            }
            whole.extend_from_slice(&self.received.split_to(len));
        }
        whole.into()
    }

    /// The next chunk of a body; `None` at the end.
    async fn chunk(&mut self) -> Option<Bytes> {
        let line = loop {
            if let Some(at) = self.received.windows(2).position(|two| two == b"\r\n") {
                break self.received.split_to(at + 2);
            }
            self.receive().await;
        };
        let text = std::str::from_utf8(&line).expect("a length is text");
        let len = usize::from_str_radix(text.trim(), 16).expect("a length");
        while self.received.len() < len + 2 {
            self.receive().await;
        }
        let chunk = self.received.split_to(len + 2).split_to(len).freeze();
        (len > 0).then_some(chunk)
    }

    async fn receive(&mut self) {
        let read = self.json.read_buf(&mut self.received).await.expect("the connection stays open");
        assert!(read > 0, "the gateway has closed the connection");
    }

    pub(super) fn stop(mut self) {
        let node = self.node.take().expect("stopped once");
        node.stop().expect("a clean stop");
    }
}
