//! Lists over WebSocket that the client does not read to the end.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{Harness, client::soon, config, flow::until, gateway::range};

const HANDSHAKE: &str = "GET /v3/kv/range HTTP/1.1\r\nhost: h\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\
    sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";

/// Opens a WebSocket and requests the key `text`.
async fn ask(harness: &Harness, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", harness.port(0))).await.unwrap();
    let request = range(text);
    // A mask of zeros leaves the payload unchanged.
    let head = [0x81, 0x80 | request.len() as u8, 0, 0, 0, 0];
    stream.write_all(&[HANDSHAKE.as_bytes(), &head, request.as_bytes()].concat()).await.unwrap();
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\n") {
        answer.push(soon(stream.read_u8()).await.unwrap());
    }
    assert!(answer.starts_with(b"HTTP/1.1 101"));
    stream
}

/// The next frame: its flags and its payload.
async fn frame(stream: &mut TcpStream) -> (u8, Vec<u8>) {
    let flags = stream.read_u8().await.unwrap();
    let len = match stream.read_u8().await.unwrap() {
        126 => u64::from(stream.read_u16().await.unwrap()),
        127 => stream.read_u64().await.unwrap(),
        short => u64::from(short),
    };
    let mut payload = vec![0; len as usize];
    stream.read_exact(&mut payload).await.unwrap();
    (flags, payload)
}

#[tokio::test]
async fn a_failed_list_is_not_a_complete_message() {
    let harness = Harness::start(config());
    let mut stream = ask(&harness, "broken").await;
    let (flags, payload) = soon(frame(&mut stream)).await;
    assert_eq!((flags, payload.first()), (0x01, Some(&b'{')));
    let end = loop {
        match soon(frame(&mut stream)).await {
            (0x00, _) => {}
            other => break other,
        }
    };
    assert_eq!(end, (0x88, 1011_u16.to_be_bytes().to_vec()));
}

/// An unread list must not pin a state of the store for long.
#[tokio::test]
async fn an_unread_list_is_aborted() {
    let mut config = config();
    config.limits.reader_timeout = Duration::from_millis(100);
    let harness = Harness::start(config);
    let _stream = ask(&harness, "rows:50000").await;
    until(|| harness.server.connections()[0] == 0).await;
}
