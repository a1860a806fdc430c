//! The server side of WebSocket (RFC 6455): the opening handshake, and closing a socket.

pub mod frame;

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, Version,
    header::{
        CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION,
        UPGRADE,
    },
    request::Parts,
};
use sha1::{Digest, Sha1};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::timeout,
};

use frame::{Close, Opcode};

/// The constant of RFC 6455 for `Sec-WebSocket-Accept`.
const MAGIC: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Timeout for sending the close frame.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a request asks for a WebSocket.
pub fn is_asked_for(request: &Parts) -> bool {
    request.version == Version::HTTP_11
        && has_word(&request.headers, CONNECTION, "upgrade")
        && has_word(&request.headers, UPGRADE, "websocket")
}

/// The subprotocols that a client offers, the preferred one first.
pub fn protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    words(headers, SEC_WEBSOCKET_PROTOCOL)
}

fn words(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(str::trim).filter(|word| !word.is_empty())
}

fn has_word(headers: &HeaderMap, name: HeaderName, word: &str) -> bool {
    words(headers, name).any(|found| found.eq_ignore_ascii_case(word))
}

/// The response that opens the socket, with the chosen subprotocol.
///
/// # Errors
/// The status of the refusal if the handshake is invalid.
pub fn accept(request: &Parts, protocol: Option<&str>) -> Result<Response<Bytes>, StatusCode> {
    if request.method != Method::GET {
        return Err(StatusCode::METHOD_NOT_ALLOWED);
    }
    let key = request.headers.get(SEC_WEBSOCKET_KEY).map(HeaderValue::as_bytes).unwrap_or_default();
    let is_key = STANDARD.decode(key).is_ok_and(|key| key.len() == 16);
    if !has_word(&request.headers, SEC_WEBSOCKET_VERSION, "13") || !is_key {
        return Err(StatusCode::BAD_REQUEST);
    }
    let digest = Sha1::new().chain_update(key).chain_update(MAGIC).finalize();
    let mut response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(UPGRADE, "websocket")
        .header(CONNECTION, "Upgrade")
        .header(SEC_WEBSOCKET_ACCEPT, STANDARD.encode(digest));
    if let Some(protocol) = protocol {
        response = response.header(SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    response.body(Bytes::new()).map_err(|_| StatusCode::BAD_REQUEST)
}

/// Closes a socket, and sends the reason if the client is still reading.
pub async fn close(writer: &mut (impl AsyncWrite + Unpin), how: Close) {
    let farewell = async {
        if let Close::With(code) = how {
            frame::write(writer, Opcode::Close, true, &code.to_be_bytes()).await?;
        }
        writer.shutdown().await
    };
    // The socket is closed in any case, so errors are ignored.
    let _ = timeout(FAREWELL_TIMEOUT, farewell).await;
}
