//! Logs and watches over WebSocket, which is how browsers read them.

use std::time::Duration;

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use bytes::Bytes;
use http::{HeaderValue, Response, header, request::Parts};
use http_body_util::BodyExt;
use serve::{
    Answer, Rewound, Streamed, Upgrade,
    budget::{Budget, Share},
    websocket::{
        self,
        frame::{self, Close, Frames, Message, Opcode},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWrite},
    sync::mpsc,
};

use crate::media::Media;
use kube_model::status::{Result, Status};

/// Browsers cannot set headers, so they offer their token as a subprotocol with this prefix.
const BEARER: &str = "base64url.bearer.authorization.k8s.io.";
const BINARY: &str = "binary.k8s.io";
const BASE64: &str = "base64.binary.k8s.io";
/// Limits for a message from the client. Such messages are read and discarded.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
const MESSAGE_TIME: Duration = Duration::from_secs(60);

/// Moves a token from the subprotocols to `Authorization`, so that it is checked and never passed on.
///
/// # Errors
/// `Unauthorized` for a malformed token, for several tokens, and if no subprotocol remains for the response.
pub(super) fn move_token(parts: &mut Parts) -> Result<()> {
    let (tokens, others): (Vec<&str>, Vec<&str>) =
        websocket::protocols(&parts.headers).partition(|protocol| protocol.starts_with(BEARER));
    if tokens.is_empty() || !websocket::is_asked_for(parts) {
        return Ok(());
    }
    let token = URL_SAFE_NO_PAD.decode(&tokens[0][BEARER.len()..]).ok();
    let token = token.filter(|_| tokens.len() == 1 && !others.is_empty()).ok_or_else(Status::unauthorized)?;
    let value = |bytes: Vec<u8>| HeaderValue::try_from(bytes).map_err(|_| Status::unauthorized());
    let others = value(others.join(", ").into())?;
    let token = value([b"Bearer ", &token[..]].concat())?;
    parts.headers.insert(header::SEC_WEBSOCKET_PROTOCOL, others);
    parts.headers.entry(header::AUTHORIZATION).or_insert(token);
    Ok(())
}

/// How a body becomes messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Framing {
    Binary,
    Base64,
    /// A text message for each JSON event.
    Lines,
    /// A message for each protobuf event, without the length prefix.
    Prefixed,
}

impl Framing {
    /// Takes the next message from a piece of the body. The pieces of a watch consist of whole events.
    fn take(self, piece: &mut Bytes) -> (Opcode, Bytes) {
        match self {
            Framing::Binary => (Opcode::Binary, std::mem::take(piece)),
            Framing::Base64 => (Opcode::Text, STANDARD.encode(std::mem::take(piece)).into()),
            Framing::Lines => {
                let end = piece.iter().position(|byte| *byte == b'\n').map_or(piece.len(), |at| at + 1);
                (Opcode::Text, piece.split_to(end))
            }
            Framing::Prefixed => {
                let length = bytes::Buf::get_u32(piece);
                (Opcode::Binary, piece.split_to(length as usize))
            }
        }
    }
}

/// A valid handshake.
pub(super) struct Socket {
    response: Response<Bytes>,
    framing: Framing,
}

impl Socket {
    /// `None` unless the client asks for a WebSocket.
    pub(super) fn for_watch(parts: &Parts, media: Media) -> Result<Option<Socket>> {
        let framing = if media == Media::Protobuf { Framing::Prefixed } else { Framing::Lines };
        Socket::accept(parts, websocket::protocols(&parts.headers).next(), framing)
    }

    /// Like `for_watch`, for a log.
    pub(super) fn for_log(parts: &Parts) -> Result<Option<Socket>> {
        let offered = || websocket::protocols(&parts.headers);
        match offered().find(|protocol| [BINARY, BASE64].contains(protocol)) {
            Some(BASE64) => Socket::accept(parts, Some(BASE64), Framing::Base64),
            None if offered().next().is_some() => Err(Status::bad_request(format!(
                "the WebSocket subprotocol for logs must be {BINARY} or {BASE64}"
            ))),
            protocol => Socket::accept(parts, protocol, Framing::Binary),
        }
    }

    fn accept(parts: &Parts, protocol: Option<&str>, framing: Framing) -> Result<Option<Socket>> {
        if !websocket::is_asked_for(parts) {
            return Ok(None);
        }
        let invalid =
            |_| Status::bad_request("a WebSocket needs GET, Sec-WebSocket-Version 13 and a valid key");
        Ok(Some(Socket { response: websocket::accept(parts, protocol).map_err(invalid)?, framing }))
    }
}

/// Sends the body of an answer over the socket, if there is one.
pub(super) fn carry(socket: Option<Socket>, answer: Answer) -> Answer {
    let Some(Socket { response, framing }) = socket else { return answer };
    let body = answer.response.into_body();
    let upgrade =
        Upgrade::Protocol(Box::new(move |client, early| Box::pin(run(client, early, body, framing))));
    Answer { upgrade: Some(upgrade), ..response.into() }
}

async fn run(client: Rewound, early: Bytes, body: Streamed, framing: Framing) {
    let (reader, mut writer) = tokio::io::split(client);
    let memory = Share::new(Budget::new(MESSAGE_BYTES_MAX));
    let mut frames = Frames::new((&early[..]).chain(reader), MESSAGE_BYTES_MAX, memory, MESSAGE_TIME);
    let (pinged, pings) = mpsc::channel(1);
    let reading = async {
        loop {
            match frames.next().await {
                // A client that pings faster than it reads gets only one pong.
                Ok(Message::Ping(data)) => drop(pinged.try_send(data)),
                Ok(Message::Data(_) | Message::Pong) => {}
                Err(close) => break close,
            }
        }
    };
    let close = tokio::select! {
        close = reading => close,
        code = write(&mut writer, body, framing, pings) => code.map_or(Close::Silent, Close::With),
    };
    websocket::close(&mut writer, close).await;
}

/// Returns the status code with which the socket is closed.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    mut body: Streamed,
    framing: Framing,
    mut pings: mpsc::Receiver<Vec<u8>>,
) -> std::io::Result<u16> {
    if matches!(framing, Framing::Binary | Framing::Base64) {
        // As in Kubernetes, a log begins with an empty message.
        frame::write(writer, framing.take(&mut Bytes::new()).0, true, &[]).await?;
    }
    loop {
        let mut piece = tokio::select! {
            next = body.frame() => match next {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                Some(Err(_)) => return Ok(frame::BROKEN),
                None => return Ok(frame::NORMAL),
            },
            Some(data) = pings.recv() => {
                frame::write(writer, Opcode::Pong, true, &data).await?;
                continue;
            }
        };
        while !piece.is_empty() {
            let (opcode, message) = framing.take(&mut piece);
            frame::write(writer, opcode, true, &message).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_does_not_stay_among_the_subprotocols() {
        let request = http::Request::get("/").header("connection", "upgrade").header("upgrade", "websocket");
        let request = request.header(header::SEC_WEBSOCKET_PROTOCOL, format!("a, {BEARER}dG9r, b"));
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        move_token(&mut parts).unwrap();
        assert_eq!(parts.headers[header::SEC_WEBSOCKET_PROTOCOL], "a, b");
        assert_eq!(parts.headers[header::AUTHORIZATION], "Bearer tok");
    }
}
