//! The gateway over WebSocket: each message of the client is a piece of the request's body, and each line of
//! the answer is a message to the client (upstream: github.com/tmc/grpc-websocket-proxy).

use std::{io, pin::pin, rc::Rc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderMap, HeaderValue, Method, Response, StatusCode,
    header::{AUTHORIZATION, COOKIE, ORIGIN, REFERER, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION},
    request::Parts,
};
use http_body_util::BodyExt;
use tokio::{
    io::{AsyncReadExt, AsyncWrite},
    sync::mpsc,
    time::timeout,
};

use super::{InTime, serve};
use crate::{
    documents::{Inbound, JSON_FACTOR},
    response::error_page,
    thread::Thread,
};
use serve::{
    Peer, Rewound,
    websocket::{
        self,
        frame::{self, Close, Frames, Message, Opcode},
    },
};

/// Name of a cookie that may contain the token.
const COOKIE_NAME: &str = "token";
/// The subprotocol that announces a token. The token follows it in the list of subprotocols.
const BEARER: &str = "Bearer";

/// A valid handshake.
pub(crate) struct Opening {
    response: Response<Bytes>,
    /// The request for the gateway.
    request: Parts,
}

impl Opening {
    /// Reads the handshake.
    ///
    /// # Errors
    /// Returns the status of the refusal if the handshake is invalid.
    pub(crate) fn of(mut request: Parts) -> Result<Opening, StatusCode> {
        let protocol = request.headers.get(SEC_WEBSOCKET_PROTOCOL);
        let bearer = protocol.is_some_and(|value| value.as_bytes().starts_with(BEARER.as_bytes()));
        let response = websocket::accept(&request, bearer.then_some(BEARER))?;
        request.headers = forwarded(&request.headers);
        request.method = Method::POST;
        Ok(Opening { response, request })
    }

    /// The answer to the handshake.
    pub(crate) fn response(&self) -> Response<Bytes> {
        self.response.clone()
    }
}

/// The answer to an invalid handshake.
pub(crate) fn refusal(status: StatusCode) -> Response<Bytes> {
    let mut page = error_page(status, status.canonical_reason().unwrap_or_default());
    page.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
    page
}

/// The headers for the gateway. Browsers cannot set headers on WebSockets, so a token comes as a subprotocol
/// or as a cookie.
fn forwarded(headers: &HeaderMap) -> HeaderMap {
    let mut inner = HeaderMap::new();
    for name in [ORIGIN, REFERER] {
        if let Some(value) = headers.get(&name) {
            inner.insert(name, value.clone());
        }
    }
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let protocol = headers.get(SEC_WEBSOCKET_PROTOCOL).map(text).filter(|protocol| !protocol.is_empty());
    let from_protocol = protocol.map(|protocol| match protocol.split_once("Bearer,") {
        Some((_, token)) => format!("Bearer {}", token.trim_matches(' ')),
        None => String::new(),
    });
    let cookies = headers.get_all(COOKIE).into_iter().map(text).collect::<Vec<_>>().join(";");
    let from_cookie = cookies
        .split(';')
        .filter_map(|pair| pair.trim().split_once('='))
        .find(|(name, _)| *name == COOKIE_NAME)
        .map(|(_, token)| format!("Bearer {}", token.trim_matches('"')));
    let token = from_cookie.or(from_protocol).and_then(|token| HeaderValue::from_str(&token).ok());
    if let Some(token) = token {
        inner.insert(AUTHORIZATION, token);
    }
    inner
}

/// Reads all messages of a client.
pub(super) async fn read_frames(bytes: &[u8], len_max: usize, share: Rc<serve::budget::Share>) {
    let mut frames = Frames::new(bytes, len_max, share, Duration::MAX);
    while let Ok(message) = frames.next().await {
        if let Message::Data(data) = message {
            assert!(data.len() <= len_max, "a message is longer than allowed");
        }
    }
}

/// Serves an open socket until it ends. `early`: bytes that were already read.
pub(crate) async fn run(thread: &Rc<Thread>, peer: &Peer, opening: Opening, stream: Rewound, early: Bytes) {
    let (reader, mut writer) = tokio::io::split(stream);
    let len_max = thread.common.message_bytes_max().saturating_mul(JSON_FACTOR);
    let limits = &thread.common.limits;
    let reader = (&early[..]).chain(reader);
    let mut frames = Frames::new(reader, len_max, Rc::clone(&thread.net.share), limits.sender_timeout);
    let (requests, inbound) = mpsc::channel(1);
    let (pongs, mut pongs_due) = mpsc::channel(1);
    let (pieces, mut pieces_due) = mpsc::channel(1);
    let reading = async {
        loop {
            match frames.next().await {
                Ok(Message::Data(mut data)) => {
                    data.push(b'\n');
                    // An error means that the call accepts no more requests. The response is still sent.
                    let _ = requests.send((Bytes::from(data), frames.take_hold())).await;
                }
                // A client that pings faster than it reads gets only one pong.
                Ok(Message::Ping(data)) => drop(pongs.try_send(data)),
                Ok(Message::Pong) => {}
                Err(close) => break close,
            }
        }
    };
    let answering = async {
        let response = serve(thread, peer, &opening.request, Inbound::Socket(inbound)).await;
        let in_time = response.extensions().get::<InTime>().is_some();
        let time_limit = if in_time { limits.reader_timeout } else { Duration::MAX };
        let mut body = pin!(response.into_body());
        while let Some(frame) = body.frame().await {
            let piece = frame.map(|frame| frame.into_data().unwrap_or_default());
            // An error means that the writer has exited.
            if timeout(time_limit, pieces.send(piece)).await.is_err() {
                return;
            }
        }
        drop(pieces);
        std::future::pending::<()>().await;
    };
    let writing = write(&mut writer, &mut pieces_due, &mut pongs_due);
    let close = tokio::select! {
        close = reading => close,
        // The client has stopped reading, possibly in the middle of a frame, so no close frame is sent.
        () = answering => Close::Silent,
        close = writing => close,
    };
    websocket::close(&mut writer, close).await;
}

/// Writes the answer, which may end early. Each line is a message, and so are the bytes after the last line.
/// A line in several pieces is sent as a fragmented message.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    pieces: &mut mpsc::Receiver<io::Result<Bytes>>,
    pongs: &mut mpsc::Receiver<Vec<u8>>,
) -> Close {
    match write_all(writer, pieces, pongs).await {
        Ok(()) => Close::With(frame::NORMAL),
        Err(close) => close,
    }
}

async fn write_all(
    writer: &mut (impl AsyncWrite + Unpin),
    pieces: &mut mpsc::Receiver<io::Result<Bytes>>,
    pongs: &mut mpsc::Receiver<Vec<u8>>,
) -> Result<(), Close> {
    let mut opcode = Opcode::Text;
    // Each piece is held back until we know whether it ends its message.
    let mut kept: Option<Bytes> = None;
    loop {
        let piece = tokio::select! {
            piece = pieces.recv() => piece,
            Some(data) = pongs.recv() => {
                frame::write(writer, Opcode::Pong, true, &data).await?;
                continue;
            }
        };
        // On an error, the final fragment is never sent, which tells the client that the answer is
        // incomplete.
        let piece = piece.transpose().map_err(|_| Close::With(frame::BROKEN))?;
        if let Some(kept) = kept.take() {
            frame::write(writer, opcode, piece.is_none(), &kept).await?;
            opcode = Opcode::More;
        }
        let Some(piece) = piece else { return Ok(()) };
        match piece.strip_suffix(b"\n") {
            Some(line) => {
                frame::write(writer, opcode, true, line).await?;
                opcode = Opcode::Text;
            }
            None => kept = Some(piece),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, header::SEC_WEBSOCKET_ACCEPT};
    use serve::websocket::is_asked_for;

    use super::*;

    const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";

    fn request(method: &str, headers: &[(&str, &str)]) -> Parts {
        let mut builder = Request::builder().method(method).uri("/v3/watch");
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn handshakes() {
        let asked = [("connection", "keep-alive, Upgrade"), ("upgrade", "WebSocket")];
        assert!(is_asked_for(&request("GET", &asked)));
        assert!(!is_asked_for(&request("GET", &asked[..1])) && !is_asked_for(&request("GET", &asked[1..])));
        let good = [("sec-websocket-version", "13"), ("sec-websocket-key", KEY)];
        let opening = Opening::of(request("GET", &good)).ok().unwrap();
        // The example of RFC 6455.
        assert_eq!(opening.response().headers()[SEC_WEBSOCKET_ACCEPT], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert!(!opening.response().headers().contains_key(SEC_WEBSOCKET_PROTOCOL));
        assert_eq!(opening.request.method, Method::POST);
        for (method, headers, status) in [
            ("POST", &good[..], 405),
            ("GET", &good[..1], 400),
            ("GET", &good[1..], 400),
            ("GET", &[good[0], ("sec-websocket-key", "short")][..], 400),
        ] {
            let refused = Opening::of(request(method, headers)).err().unwrap();
            assert_eq!(refused.as_u16(), status);
            assert_eq!(refusal(refused).headers()[SEC_WEBSOCKET_VERSION], "13");
        }
    }

    #[test]
    fn tokens() {
        let token = |headers: &[(&str, &str)]| {
            let inner = forwarded(&request("GET", headers).headers);
            inner.get(AUTHORIZATION).map(|value| value.to_str().unwrap().to_owned())
        };
        let protocol = ("sec-websocket-protocol", "Bearer, a.1");
        assert_eq!(token(&[protocol]).as_deref(), Some("Bearer a.1"));
        assert_eq!(token(&[("sec-websocket-protocol", "Bearer,a.1")]).as_deref(), Some("Bearer a.1"));
        assert_eq!(token(&[protocol, ("cookie", "x=y; token=b.2")]).as_deref(), Some("Bearer b.2"));
        assert_eq!(token(&[("sec-websocket-protocol", "chat")]).as_deref(), Some(""));
        // Browsers cannot send this header, so it is ignored.
        assert_eq!(token(&[("authorization", "Bearer a.1")]), None);
    }
}
